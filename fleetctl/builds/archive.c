/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/builds/archive.h"

#include <jansson.h>
#include <sys/param.h>
#include <tar.h>

#include "base/alloc.h"
#include "base/file.h"
#include "fleetctl/builds/scratch.h"
#include "units/quadlet/values.h"

#define BLOCK_SIZE    512u
#define COPY_SIZE     ((size_t)256 * 1024)
#define MEMBERS_MAX   1000u
#define JSON_SIZE_MAX ((size_t)4 << 20)
#define MEDIA_TYPE    "application/vnd.docker." /* With OCI's types, Podman ignores the image's HEALTHCHECK. */

struct header {
    char name[100], mode_and_owner[24], size[12], time_and_checksum[20], type, link[100], magic[6], rest[249];
};
_Static_assert(sizeof(struct header) == BLOCK_SIZE, "a header is one block");

struct reader {
    int fd;
    const struct manifest *held;
    struct name_map members; /* Name -> int: the descriptor of its temporary file. */
    struct image_files *files;
    char *buffer;
    struct err *err;
};

static void reader_done(struct reader *rd)
{
    NAME_MAP_FOREACH (int, fd, &rd->members)
        closep(fd);
    name_map_done(&rd->members, NULL);
    free(rd->buffer);
}

static int refuse(const struct reader *rd, const char *why)
{
    return err_set(rd->err, -EBADMSG, "the builder's archive %s: push the image to a registry instead", why);
}

static int refuse_short(const struct reader *rd)
{
    return err_set(rd->err, -ENODATA, "the builder's archive is incomplete");
}

/* The held file whose hash is a part of the text; NULL: there is none. */
static const struct manifest_entry *find_held(const struct reader *rd, const char *text)
{
    for (size_t i = 0; i < rd->held->count; i++)
        if (rd->held->entries[i].is_large && strstr(text, rd->held->entries[i].hash) != NULL)
            return &rd->held->entries[i];
    return NULL;
}

/* ---- tar ---- */

/* With 'fd' -1, the bytes are dropped. */
static int copy_member(const struct reader *rd, uint64_t size, int fd)
{
    while (size > 0) {
        const size_t wanted = MIN(size, COPY_SIZE), padded = roundup(wanted, BLOCK_SIZE);

        if (file_read_all(rd->fd, rd->buffer, padded) != (ssize_t)padded)
            return refuse_short(rd);
        if (fd >= 0 && scratch_write(fd, rd->buffer, wanted, rd->err) < 0)
            return -EIO;
        size -= wanted;
    }
    return 0;
}

static int read_member(struct reader *rd, const struct header *header)
{
    _cleanup_(freep) char *name = xstrndup(header->name, sizeof header->name),
                          *digits = xstrndup(header->size, sizeof header->size);
    char *end;
    const uint64_t size = strtoull(digits, &end, 8);
    int fd = -1;

    if (memcmp(header->magic, TMAGIC, strlen(TMAGIC)) != 0 || end == digits || size > MANIFEST_FILE_SIZE_MAX)
        return refuse(rd, "is no tar file, or has a layer of 8 GiB or more");
    /* A smaller held file may be the configuration, which is read later. */
    if (header->type == REGTYPE && name_map_get(&rd->members, name) == NULL &&
        (size <= JSON_SIZE_MAX || find_held(rd, name) == NULL)) {
        fd = scratch_open("", rd->err);
        if (fd < 0)
            return fd;
        *NAME_MAP_ENSURE(&rd->members, name, int) = fd;
    }
    return copy_member(rd, size, fd);
}

static int read_members(struct reader *rd)
{
    struct header header;
    int r = 0;

    for (unsigned count = 0; count < MEMBERS_MAX && r == 0; count++) {
        if (file_read_all(rd->fd, &header, sizeof header) != sizeof header)
            return refuse_short(rd);
        if (header.name[0] == '\0') /* Only padding follows. */
            return file_read_all(rd->fd, rd->buffer, COPY_SIZE) < 0 ? refuse_short(rd) : 0;
        r = read_member(rd, &header);
    }
    return r ?: refuse(rd, "has too many files, or a layer of 8 GiB or more");
}

/* ---- the image ---- */

/* The caller owns the descriptor. -1: there is no such regular file. */
static int take_member(const struct reader *rd, const char *name)
{
    int *fd = name_map_get(&rd->members, name ?: "");

    return fd != NULL ? TAKE_FD(*fd) : -1;
}

static json_t *read_json(int fd, char ret_hash[static FILE_HASH_SIZE])
{
    _cleanup_(freep) char *text = NULL;
    size_t size;

    if (fd < 0 || lseek(fd, 0, SEEK_SET) < 0 || file_read_fd(fd, JSON_SIZE_MAX, &text, &size) < 0)
        return NULL;
    file_hash(text, size, ret_hash);
    return json_loadb(text, size, JSON_ALLOW_NUL, NULL);
}

/* With containerd's image store, Docker saves compressed layers. A small change would alter all their chunks.
 */
static int uncompress(const struct reader *rd, int *fd)
{
    _cleanup_(closep) int packed = -1;
    const char *program;
    char magic[4] = "";

    if (pread(*fd, magic, sizeof magic, 0) < 0)
        return refuse(rd, "is unreadable");
    program = memcmp(magic, "\x1f\x8b\x08", 3) == 0       ? "gzip"
              : memcmp(magic, "\x28\xb5\x2f\xfd", 4) == 0 ? "zstd"
                                                          : NULL;
    if (program == NULL)
        return 0;
    packed = *fd;
    *fd = scratch_open("", rd->err);
    if (*fd < 0)
        return *fd;
    if (scratch_wait(scratch_start((const char *[]){program, "-dc", NULL}, NULL, packed, *fd)) == 0)
        return 0;
    return err_set(rd->err, -EIO,
                   "%s cannot uncompress a layer: install it, or set TMPDIR if the disk is full", program);
}

static const struct manifest_entry *find_file(const struct reader *rd, const char *hash)
{
    for (size_t i = 0; i < rd->files->manifest.count; i++)
        if (streq(rd->files->manifest.entries[i].hash, hash))
            return &rd->files->manifest.entries[i];
    return NULL;
}

/* Takes over 'fd'. If it is -1, the file is a held one. */
static void add_file(const struct reader *rd, const char *name, const char *hash, int fd)
{
    struct manifest_entry entry = {.path = (char *)name,
                                   .is_large = true,
                                   .size = fd >= 0 ? (uint64_t)lseek(fd, 0, SEEK_END)
                                                   : find_held(rd, hash)->size};

    memcpy(entry.hash, hash, sizeof entry.hash);
    image_files_add(rd->files, &entry, fd);
}

/* A layer that repeats an earlier one may be a link, or absent. */
static int add_layer(const struct reader *rd, const char *hash, const char *member)
{
    _cleanup_(closep) int fd = -1;

    if (find_file(rd, hash) != NULL)
        return 0;
    if (find_held(rd, hash) == NULL) {
        fd = take_member(rd, member);
        if (fd < 0)
            return refuse(rd, "lacks a layer");
        if (uncompress(rd, &fd) < 0)
            return -EIO;
    }
    add_file(rd, hash, hash, TAKE_FD(fd));
    return 0;
}

static json_t *describe(const struct reader *rd, const char *type, const char *hash)
{
    return json_pack("{s:s+, s:I, s:s+}", "mediaType", MEDIA_TYPE, type, "size",
                     (json_int_t)find_file(rd, hash)->size, "digest", "sha256:", hash);
}

static int add_manifest(const struct reader *rd, const char *id, json_t *layers)
{
    _cleanup_(json_decrefp) json_t *manifest = json_pack(
        "{s:i, s:s, s:o, s:O}", "schemaVersion", 2, "mediaType", MEDIA_TYPE "distribution.manifest.v2+json",
        "config", describe(rd, "container.image.v1+json", id), "layers", layers);
    _cleanup_(freep) char *text = json_dumps(manifest, JSON_COMPACT | JSON_SORT_KEYS);
    const int fd = scratch_open(text, rd->err);
    char hash[FILE_HASH_SIZE];

    if (fd < 0)
        return fd;
    file_hash(text, strlen(text), hash);
    add_file(rd, "manifest.json", hash, fd);
    return 0;
}

static int read_image(const struct reader *rd, char ret_id[static FILE_HASH_SIZE])
{
    _cleanup_(closep) int index_fd = take_member(rd, "manifest.json");
    _cleanup_(json_decrefp) json_t *index = read_json(index_fd, (char[FILE_HASH_SIZE]){0});
    const json_t *image = json_array_get(index, 0), *members = json_object_get(image, "Layers");
    _cleanup_(closep) int config_fd = take_member(rd, json_string_value(json_object_get(image, "Config")));
    _cleanup_(json_decrefp) json_t *config = read_json(config_fd, ret_id), *layers = json_array();
    const json_t *digests = json_object_get(json_object_get(config, "rootfs"), "diff_ids");

    if (config == NULL || json_array_size(index) != 1 ||
        json_array_size(digests) != json_array_size(members) || json_array_size(members) > MEMBERS_MAX)
        return refuse(rd, "does not describe exactly one image");
    add_file(rd, ret_id, ret_id, TAKE_FD(config_fd));
    for (size_t i = 0; i < json_array_size(digests); i++) {
        const char *digest = json_string_value(json_array_get(digests, i)) ?: "";
        int r;

        if (!quadlet_digest_is_valid(digest))
            return refuse(rd, "has a layer without a SHA-256");
        digest += strlen("sha256:");
        r = add_layer(rd, digest, json_string_value(json_array_get(members, i)));
        if (r < 0)
            return r;
        json_array_append_new(layers, describe(rd, "image.rootfs.diff.tar", digest));
    }
    return add_manifest(rd, ret_id, layers);
}

int archive_read(int fd, const struct manifest *held, struct image_files *ret,
                 char ret_id[static FILE_HASH_SIZE], struct err *err)
{
    _cleanup_(reader_done) struct reader rd = {
        .fd = fd, .held = held, .files = ret, .buffer = xmalloc(COPY_SIZE), .err = err};

    return read_members(&rd) ?: read_image(&rd, ret_id);
}
