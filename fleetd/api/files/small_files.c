/* SPDX-License-Identifier: Apache-2.0 */
/* /files and /missing-files: the manifests and small files in the registry. */
#include <config.h>

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/authorize.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "protocol/base64.h"
#include "protocol/file_limits.h"
#include "protocol/variables_file.h"
#include "raftstore/registry/files.h"

/* Reads a body whose member 'key' is an array of strings. */
static int read_strings(const Fleet__ApiRequest *message, const char *key, struct strlist *ret,
                        struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *body = NULL;
    const json_t *array = NULL;
    const struct http_json_member members[] = {{key, .array = &array}};
    int r = api_read_body(message, members, ARRAY_SIZE(members), &body, err);

    if (r < 0)
        return r;
    if (json_array_size(array) > API_FILES_MAX)
        return err_set(err, -E2BIG, "\"%s\" has %zu items, the limit is %u", key, json_array_size(array),
                       API_FILES_MAX);
    for (size_t i = 0; i < json_array_size(array); i++) {
        if (!json_is_string(json_array_get(array, i)))
            return err_set(err, -EINVAL, "item %zu of \"%s\" is not a string", i + 1, key);
        strlist_add(ret, json_string_value(json_array_get(array, i)));
    }
    return 0;
}

int api_file_get(struct api_request *request, struct err *err)
{
    const struct registry_file *file = registry_file(api_registry(request), request->name);
    _cleanup_(freep) char *data = NULL;

    if (file == NULL)
        return err_set(err, -ENOENT, "the cluster has no small file with this hash");
    /* The bytes decide, so this also holds for an upload that no manifest names yet. */
    if (variables_file_is(file->bytes, file->size) && api_admit(request, PKI_ROLE_OPERATOR, err) < 0)
        return err_prefix(err, -EACCES, "the file has the values of an env_file");
    data = base64_from_bytes(file->bytes, file->size);
    return api_answer_json(request, json_pack("{s:s}", "data", data));
}

/* ---- POST /missing-files ---- */

static void hashes_free(void *hashes)
{
    strlist_done(hashes);
    free(hashes);
}

int api_missing_files_begin(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    struct strlist *hashes = api_work_new(request, sizeof *hashes, hashes_free);
    int r = read_strings(message, "hashes", hashes, err);

    for (size_t i = 0; i < hashes->count && r == 0; i++)
        if (!file_hash_is_valid(hashes->items[i]))
            r = err_set(err, -EINVAL, "item %zu of \"hashes\" is not a SHA-256 in lower-case hex", i + 1);
    return r;
}

/* An upload that no unit uses counts as missing, because it may be about to expire. */
int api_missing_files_get(struct api_request *request, struct err *err)
{
    const struct strlist *hashes = request->work;
    json_t *missing;

    if (registry_level(api_registry(request)) < FEATURE_LEVEL_APPLICATIONS)
        return api_answer_error(request, 409, "files require fleet %s or newer on all machines",
                                level_row(FEATURE_LEVEL_APPLICATIONS)->version);
    missing = json_array();
    for (size_t i = 0; i < hashes->count; i++) {
        const struct registry_file *file = registry_file(api_registry(request), hashes->items[i]);

        if (file == NULL || file->uses == 0)
            json_array_append_new(missing, json_string(hashes->items[i]));
    }
    return api_answer_json(request, json_pack("{s:o}", "missing", missing));
}

/* ---- POST /files ---- */

/* Decodes all files into 'bytes', one after the other. 'files' point into it. */
static int decode_files(const struct strlist *texts, struct strbuf *bytes, ProtobufCBinaryData *files,
                        struct err *err)
{
    for (size_t i = 0; i < texts->count; i++) {
        const size_t before = bytes->size;

        if (!base64_to_bytes(texts->items[i], bytes))
            return err_set(err, -EINVAL, "item %zu of \"files\" is not base64", i + 1);
        files[i].len = bytes->size - before;
    }
    if (bytes->size > API_FILES_BYTES_MAX)
        return err_set(err, -E2BIG, "the files have %zu bytes, the limit for one request is %zu", bytes->size,
                       API_FILES_BYTES_MAX);
    for (size_t i = 0, at = 0; i < texts->count; at += files[i++].len)
        files[i].data = (uint8_t *)bytes->text + at;
    return 0;
}

int api_files_post(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    _cleanup_(strlist_done) struct strlist texts = {0};
    _cleanup_(strbuf_done) struct strbuf bytes = {0};
    _cleanup_(freep) ProtobufCBinaryData *files = NULL;
    Fleet__StoreFiles body = FLEET__STORE_FILES__INIT;
    int r = read_strings(message, "files", &texts, err);

    files = xcalloc(texts.count, sizeof *files);
    if (r == 0)
        r = decode_files(&texts, &bytes, files, err);
    if (r < 0)
        return r;
    body.files = files;
    body.n_files = texts.count;
    return api_propose(request, &body.base, api_answer_done);
}
