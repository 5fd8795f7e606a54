/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/piece_body.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>

#include "base/cleanup.h"
#include "fleetd/http/json.h"
#include "protocol/upload_limits.h"

int file_id_from_json(const json_t *object, struct file_id *ret, struct err *err)
{
    const char *hash;
    uint64_t size;
    int r = json_is_object(object) ? http_json_get_string(object, "sha256", &hash, err)
                                   : err_set(err, -EINVAL, "a file must be an object");

    if (r >= 0)
        r = http_json_get_count(object, "size", 0, &size, err);
    if (r < 0)
        return r;
    if (!file_hash_is_valid(hash))
        return err_set(err, -EINVAL, "\"sha256\" must be 64 hex digits in lower case");
    return file_id_make(hash, size, ret) ? 0 : err_set(err, -EINVAL, "a file may have at most 8 GiB");
}

int piece_body_parse(const char *body, size_t size, struct piece_body *ret, struct err *err)
{
    const char *newline = memchr(body, '\n', MIN(size, UPLOAD_LINE_MAX));
    const size_t line_size = newline != NULL ? (size_t)(newline + 1 - body) : size;
    _cleanup_(http_json_decrefp) json_t *json = NULL;
    struct piece_body piece = {.bytes = body + line_size, .size = size - line_size};
    uint64_t uncompressed_size;
    int r;

    if (line_size > UPLOAD_LINE_MAX)
        return err_set(err, -EINVAL, "the body must begin with a line of JSON");
    r = http_json_parse_object(body, line_size, &json, err);
    if (r >= 0)
        r = file_id_from_json(json, &piece.id, err);
    if (r >= 0)
        r = http_json_get_count(json, "offset", 0, &piece.offset, err);
    if (r >= 0)
        r = http_json_get_bool(json, "canList", &piece.can_list, err);
    if (r >= 0)
        r = http_json_get_bool(json, "isList", &piece.is_list, err);
    if (r >= 0)
        r = http_json_get_count(json, "uncompressedSize", 0, &uncompressed_size, err);
    if (r < 0)
        return err_prefix(err, -EINVAL, "unable to decode body");
    if (uncompressed_size > UPLOAD_UNCOMPRESSED_MAX)
        return err_set(err, -EINVAL, "\"uncompressedSize\" is above the limit of %zu: send smaller pieces",
                       UPLOAD_UNCOMPRESSED_MAX);
    piece.is_compressed = uncompressed_size > 0;
    if (piece.is_compressed && piece.is_list)
        return err_set(err, -EINVAL, "a list of chunks cannot be compressed: leave \"uncompressedSize\" out");
    if (!piece.is_list)
        piece.file_bytes = piece.is_compressed ? uncompressed_size : piece.size;
    if (piece.offset > piece.id.size || piece.file_bytes > piece.id.size - piece.offset)
        return err_set(err, -EINVAL, "the bytes reach beyond the end of the file");
    *ret = piece;
    return 0;
}
