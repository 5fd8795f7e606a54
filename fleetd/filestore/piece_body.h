/* SPDX-License-Identifier: Apache-2.0 */
/* Parses the body of POST /uploads (docs/api): a line of JSON, and then bytes of the file. Pure. */
#pragma once

#include <jansson.h>

#include "base/err.h"
#include "fleetd/filestore/catalog/file_id.h"

struct piece_body {
    struct file_id id;
    uint64_t offset;
    const char *bytes; /* Borrowed from the body. */
    size_t size;
    size_t file_bytes;  /* They stand for so many bytes of the file, which end within it. */
    bool is_compressed; /* They are a frame for piece_decompress(), of UPLOAD_UNCOMPRESSED_MAX at most. */
    bool can_list;      /* The client sends lists of chunks on request. */
    bool is_list;       /* The bytes are such a list. */
};

/* Both fail with -EINVAL and a text. */
int piece_body_parse(const char *body, size_t size, struct piece_body *ret, struct err *err);
int file_id_from_json(const json_t *object, struct file_id *ret, struct err *err); /* "sha256" and "size". */
