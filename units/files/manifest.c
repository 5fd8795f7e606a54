/* SPDX-License-Identifier: Apache-2.0 */
/* An encoded manifest has a record for each entry, in the order of the paths. Each record ends with a NUL:
 *
 *     KIND PLACE HASH SIZE PATH     KIND: "file" or "program"; PLACE: "small" or "large"
 *     directory PATH
 */
#include <config.h>

#include "units/files/manifest.h"

#include <inttypes.h>
#include <limits.h>
#include <nettle/sha2.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/hex.h"
#include "base/size.h"
#include "base/str.h"
#include "units/files/private_paths.h"

static const char *const kind_words[] = {
    [MANIFEST_FILE] = "file", [MANIFEST_PROGRAM] = "program", [MANIFEST_DIRECTORY] = "directory"};

void manifest_done(struct manifest *manifest)
{
    for (size_t i = 0; i < manifest->count; i++)
        free(manifest->entries[i].path);
    free(manifest->entries);
    *manifest = (struct manifest){0};
}

void file_hash(const void *bytes, size_t size, char ret[static FILE_HASH_SIZE])
{
    uint8_t digest[SHA256_DIGEST_SIZE];
    struct sha256_ctx ctx;

    sha256_init(&ctx);
    if (size > 0)
        sha256_update(&ctx, size, bytes);
    sha256_digest(&ctx, sizeof digest, digest);
    id_to_hex(digest, sizeof digest, ret);
}

bool file_hash_is_valid(const char *text)
{
    return strspn(text, "0123456789abcdef") == FILE_HASH_SIZE - 1 && text[FILE_HASH_SIZE - 1] == '\0';
}

int manifest_check_path(const char *path, struct err *err)
{
    unsigned depth = 0;

    if (strlen(path) > MANIFEST_PATH_MAX)
        return err_set(err, -EINVAL, "the path is longer than %u bytes", MANIFEST_PATH_MAX);
    for (const char *p = path;; p++) {
        const size_t size = strcspn(p, "/");

        if (size <= 2 && strspn(p, ".") == size)
            return err_set(err, -EINVAL, "the path is absolute, or has \".\", \"..\" or \"//\" in it");
        if (size > NAME_MAX)
            return err_set(err, -EINVAL, "a name in the path is longer than %d bytes", NAME_MAX);
        if (++depth > MANIFEST_DEPTH_MAX)
            return err_set(err, -EINVAL, "the path has more than %u levels", MANIFEST_DEPTH_MAX);
        p += size;
        if (*p == '\0')
            return 0;
    }
}

void manifest_add(struct manifest *manifest, const struct manifest_entry *entry)
{
    GROW(manifest->entries, manifest->capacity, manifest->count + 1);
    manifest->entries[manifest->count] = *entry;
    manifest->entries[manifest->count++].path = xstrdup(entry->path);
}

bool manifest_entry_is_small(const struct manifest_entry *entry)
{
    return entry->kind != MANIFEST_DIRECTORY && !entry->is_large;
}

/* ---- lookups ---- */

/* The first entry whose path does not sort before 'path'; NULL: there is none. */
static const struct manifest_entry *first_from(const struct manifest *manifest, const char *path)
{
    size_t low = 0, high = manifest->count;

    while (low < high) {
        const size_t middle = low + (high - low) / 2;

        if (strcmp(manifest->entries[middle].path, path) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low < manifest->count ? &manifest->entries[low] : NULL;
}

const struct manifest_entry *manifest_find(const struct manifest *manifest, const char *path)
{
    const struct manifest_entry *entry = first_from(manifest, path);

    return entry != NULL && streq(entry->path, path) ? entry : NULL;
}

static bool has_below(const struct manifest *manifest, const char *path)
{
    _cleanup_(freep) char *prefix = xasprintf("%s/", path);
    const struct manifest_entry *entry = first_from(manifest, prefix);

    return entry != NULL && str_has_prefix(entry->path, prefix);
}

bool manifest_has(const struct manifest *manifest, const char *path)
{
    return manifest_find(manifest, path) != NULL || has_below(manifest, path);
}

/* ---- rules ---- */

static int check_entry(const struct manifest *manifest, size_t index, struct err *err)
{
    const struct manifest_entry *entry = &manifest->entries[index];
    const int r = manifest_check_path(entry->path, err);

    if (r < 0)
        return r;
    if (index > 0 && strcmp(entry[-1].path, entry->path) >= 0)
        return err_set(err, -EINVAL, "it is listed twice, or out of order");
    if (has_below(manifest, entry->path))
        return err_set(err, -EINVAL, "other entries are listed below it");
    if (entry->size > MANIFEST_FILE_SIZE_MAX) {
        _cleanup_(freep) char *limit = size_format(MANIFEST_FILE_SIZE_MAX);

        return err_set(err, -E2BIG, "it has %" PRIu64 " bytes, the limit is %s", entry->size, limit);
    }
    return 0;
}

static int check(const struct manifest *manifest, struct err *err)
{
    uint64_t small_bytes = 0;
    size_t small_count = 0;

    if (manifest->count == 0)
        return err_set(err, -EINVAL, "the manifest is empty");
    if (manifest->count > MANIFEST_ENTRIES_MAX)
        return err_set(err, -E2BIG, "the unit has more than %u files", MANIFEST_ENTRIES_MAX);
    for (size_t i = 0; i < manifest->count; i++) {
        const struct manifest_entry *entry = &manifest->entries[i];
        const int r = check_entry(manifest, i, err);

        if (r < 0)
            return err_prefix(err, r, "%.200s", entry->path);
        if (manifest_entry_is_small(entry)) {
            small_count++;
            small_bytes += entry->size;
        }
    }
    if (small_count > MANIFEST_SMALL_COUNT_MAX || small_bytes > MANIFEST_SMALL_BYTES_MAX)
        return err_set(err, -E2BIG, "a unit can have at most %u small files, with %zu bytes together",
                       MANIFEST_SMALL_COUNT_MAX, MANIFEST_SMALL_BYTES_MAX);
    return 0;
}

/* ---- encoding ---- */

char *manifest_encode(const struct manifest *manifest, size_t *ret_size)
{
    struct strbuf b = {0};

    for (size_t i = 0; i < manifest->count; i++) {
        const struct manifest_entry *entry = &manifest->entries[i];

        strbuf_addf(&b, "%s ", kind_words[entry->kind]);
        if (entry->kind != MANIFEST_DIRECTORY)
            strbuf_addf(&b, "%s %s %" PRIu64 " ", entry->is_large ? "large" : "small", entry->hash,
                        entry->size);
        strbuf_add_bytes(&b, entry->path, strlen(entry->path) + 1);
    }
    *ret_size = b.size;
    return strbuf_take(&b);
}

/* Takes the record apart in place. Whether it is written in the canonical way is checked later. */
static bool read_record(char *record, struct manifest_entry *ret)
{
    const int kind = STR_INDEX(kind_words, strsep(&record, " "));

    if (kind < 0)
        return false;
    ret->kind = (enum manifest_kind)kind;
    if (ret->kind != MANIFEST_DIRECTORY) {
        const char *place = strsep(&record, " "), *hash = strsep(&record, " "), *size = strsep(&record, " ");

        if (size == NULL || !file_hash_is_valid(hash))
            return false;
        ret->is_large = streq(place, "large");
        memcpy(ret->hash, hash, sizeof ret->hash);
        ret->size = strtoull(size, NULL, 10);
    }
    ret->path = record;
    return record != NULL;
}

int manifest_parse(const void *bytes, size_t size, struct manifest *ret, struct err *err)
{
    _cleanup_(manifest_done) struct manifest manifest = {0};
    _cleanup_(freep) char *again = NULL;
    size_t again_size;
    int r;

    if (size > MANIFEST_SIZE_MAX)
        return err_set(err, -E2BIG, "the manifest has %zu bytes, the limit is %zu", size, MANIFEST_SIZE_MAX);
    for (size_t at = 0; at < size && manifest.count <= MANIFEST_ENTRIES_MAX;) {
        _cleanup_(freep) char *record = xstrndup((const char *)bytes + at, size - at);
        struct manifest_entry entry = {0};

        at += strlen(record) + 1;
        if (!read_record(record, &entry))
            return err_set(err, -EINVAL, "entry %zu of the manifest is malformed", manifest.count + 1);
        manifest_add(&manifest, &entry);
    }
    r = check(&manifest, err);
    if (r < 0)
        return r;
    again = manifest_encode(&manifest, &again_size);
    if (again_size != size || memcmp(again, bytes, size) != 0)
        return err_set(err, -EINVAL, "the manifest is not in its canonical form");
    *ret = manifest;
    manifest = (struct manifest){0};
    return 0;
}

/* ---- building ---- */

static int compare_paths(const void *a, const void *b)
{
    const struct manifest_entry *x = a, *y = b;

    return strcmp(x->path, y->path);
}

/* The private variables come first, because no request reads a large file. */
static int compare_sizes(const void *a, const void *b)
{
    const struct manifest_entry *x = a, *y = b;

    if (private_path_has_variables(x->path) != private_path_has_variables(y->path))
        return private_path_has_variables(x->path) ? -1 : 1;
    return x->size != y->size ? (x->size > y->size) - (x->size < y->size) : compare_paths(a, b);
}

static void sort(struct manifest *manifest, int (*compare)(const void *, const void *))
{
    if (manifest->count > 1)
        qsort(manifest->entries, manifest->count, sizeof *manifest->entries, compare);
}

static void drop_repeated(struct manifest *manifest)
{
    size_t kept = 0;

    sort(manifest, compare_paths);
    for (size_t i = 0; i < manifest->count; i++)
        if (kept > 0 && streq(manifest->entries[kept - 1].path, manifest->entries[i].path))
            free(manifest->entries[i].path);
        else
            manifest->entries[kept++] = manifest->entries[i];
    manifest->count = kept;
}

static void choose_large(struct manifest *manifest)
{
    uint64_t bytes = 0;
    size_t count = 0;

    sort(manifest, compare_sizes);
    for (size_t i = 0; i < manifest->count; i++) {
        struct manifest_entry *entry = &manifest->entries[i];

        if (entry->kind == MANIFEST_DIRECTORY || entry->is_large)
            continue;
        bytes += entry->size;
        entry->is_large = ++count > MANIFEST_SMALL_COUNT_MAX || bytes > MANIFEST_SMALL_BYTES_MAX;
    }
    sort(manifest, compare_paths);
}

int manifest_finish(struct manifest *manifest, struct err *err)
{
    size_t size;
    int r;

    drop_repeated(manifest);
    choose_large(manifest);
    r = check(manifest, err);
    if (r < 0)
        return r;
    free(manifest_encode(manifest, &size));
    if (size > MANIFEST_SIZE_MAX)
        return err_set(err, -E2BIG, "the list of the unit's files has %zu bytes, the limit is %zu", size,
                       MANIFEST_SIZE_MAX);
    return 0;
}

/* ---- the line in the unit file ---- */

const char *manifest_of_unit(const struct unit_file *file)
{
    return unit_file_get(file, MANIFEST_SECTION, MANIFEST_OPTION);
}

bool manifest_of_text(const char *text, size_t size, char ret[static FILE_HASH_SIZE])
{
    static const char head[] = "\n[" MANIFEST_SECTION "]\n" MANIFEST_OPTION "=";
    const size_t head_size = sizeof head - 1, digits = FILE_HASH_SIZE - 1;
    const char *found = size > 0 ? memmem(text, size, head, head_size) : NULL;
    char hash[FILE_HASH_SIZE] = "";

    if (found == NULL || (size_t)(text + size - found) <= head_size + digits ||
        found[head_size + digits] != '\n')
        return false;
    memcpy(hash, found + head_size, digits);
    if (!file_hash_is_valid(hash))
        return false;
    memcpy(ret, hash, sizeof hash);
    return true;
}

/* A line that is there keeps its place, so that the output of "fleetctl cat" gives the same text again. */
void manifest_set_in_unit(struct unit_file *file, const char *hash)
{
    _cleanup_(freep) char *value = xstrdup(hash);
    size_t kept = 0;

    for (size_t i = 0; i < file->count; i++) {
        struct unit_option option = file->options[i];

        if (!streq(option.section, MANIFEST_SECTION)) {
            file->options[kept++] = option;
            continue;
        }
        free(option.name);
        free(option.value);
        if (value == NULL) {
            free(option.section);
            continue;
        }
        option.name = xstrdup(MANIFEST_OPTION);
        option.value = TAKE_PTR(value);
        file->options[kept++] = option;
    }
    file->count = kept;
    if (value != NULL)
        unit_file_add(file, MANIFEST_SECTION, MANIFEST_OPTION, value);
}
