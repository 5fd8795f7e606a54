/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/files/local_tree.h"

#include <dirent.h>
#include <fcntl.h>
#include <glob.h>
#include <nettle/sha2.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "base/hex.h"
#include "fleetctl/files/confinement.h"
#include "fleetctl/files/overlay.h"
#include "units/files/named_paths.h"

#define READ_SIZE   ((size_t)256 * 1024)
#define SAMPLE_SIZE 4096

struct walk {
    struct local_tree *tree;
    struct strlist paths; /* All that were met, in this order. A directory appends its entries. */
    json_t *seen;         /* The same, as keys. */
    bool has_any;         /* One of the named paths exists. */
    bool is_too_wide;     /* A pattern has matched too many paths. */
};

static void walk_done(struct walk *walk)
{
    strlist_done(&walk->paths);
    json_decref(walk->seen);
}

void local_tree_done(struct local_tree *tree)
{
    free(tree->directory);
    manifest_done(&tree->manifest);
    json_decref(tree->texts);
    *tree = (struct local_tree){0};
}

static char *lower_path(const struct local_tree *tree, const char *path)
{
    return xasprintf("%s%s%s", tree->directory, streq(tree->directory, "/") ? "" : "/", path);
}

static char *path_in(const struct local_tree *tree, const char *path)
{
    _cleanup_(freep) char *lower = lower_path(tree, path);

    return overlay_find(lower);
}

char *local_tree_path(const struct local_tree *tree, const struct manifest_entry *entry)
{
    return path_in(tree, entry->path);
}

static const char *text_of(const struct local_tree *tree, const struct manifest_entry *entry)
{
    return json_string_value(json_object_get(tree->texts, entry->path));
}

const char *local_tree_below(const char *path, const char *directory)
{
    const size_t size = streq(directory, "/") ? 0 : strlen(directory);

    return strncmp(path, directory, size) == 0 && (path[size] == '/' || path[size] == '\0') ? path + size
                                                                                            : NULL;
}

/* ---- the named paths ---- */

/* Appends the paths in 'directory' that match one component of a pattern, with its slash if it has one.
 * 'prefix' is that directory on the disk. */
static void match_component(const char *prefix, const char *directory, const char *pattern, size_t size,
                            struct strlist *ret)
{
    static const char *const dots[] = {".", "./", "..", "../"};
    _cleanup_(strbuf_done) struct strbuf whole = {0};
    glob_t matches = {0};

    for (const char *p = prefix; *p != '\0'; p++)
        strbuf_addf(&whole, "%s%c", strchr("*?[\\", *p) != NULL ? "\\" : "", *p);
    strbuf_add_bytes(&whole, pattern, size);
    if (glob(whole.text, 0, NULL, &matches) == 0)
        for (size_t i = 0; i < matches.gl_pathc; i++) {
            const char *name = matches.gl_pathv[i] + strlen(prefix);

            if (STR_INDEX(dots, name) < 0 && str_has_suffix(name, "/") == (pattern[size - 1] == '/'))
                strlist_take(ret, xasprintf("%s%s", directory, name));
        }
    globfree(&matches);
}

/* Fills the empty list 'ret' level by level, because links can multiply the paths at each one. */
static void add_matches(struct walk *walk, const char *pattern, struct strlist *ret)
{
    strlist_add(ret, "");
    for (size_t size; *pattern != '\0'; pattern += size) {
        _cleanup_(strlist_done) struct strlist directories = *ret;

        *ret = (struct strlist){0};
        size = strcspn(pattern, "/") + (strchr(pattern, '/') != NULL);
        for (size_t i = 0; i < directories.count && !walk->is_too_wide; i++) {
            _cleanup_(freep) char *lower = lower_path(walk->tree, directories.items[i]);
            _cleanup_(strlist_done) struct strlist layers = {0};

            overlay_list(lower, &layers);
            for (size_t j = layers.count; j-- > 0;)
                match_component(layers.items[j], directories.items[i], pattern, size, ret);
            walk->is_too_wide = ret->count > MANIFEST_ENTRIES_MAX;
        }
    }
}

/* A path that cannot be examined counts, so that the error says why. */
static bool is_on_disk(const char *path, bool is_pattern, void *data)
{
    struct walk *walk = data;
    _cleanup_(strlist_done) struct strlist matches = {0};
    _cleanup_(freep) char *whole = path_in(walk->tree, path);
    struct stat st;
    bool exists;

    if (image_files_have(walk->tree->image, path))
        return walk->has_any = true;
    if (is_pattern)
        add_matches(walk, path, &matches);
    exists = is_pattern ? matches.count > 0 : lstat(whole, &st) == 0 || errno == EACCES || errno == ELOOP;
    walk->has_any = walk->has_any || exists;
    return exists;
}

static bool is_assumed(const char *path, bool is_pattern, void *data)
{
    is_on_disk(path, strpbrk(path, "*?[") != NULL, data);
    return false;
}

/* Whether a file exists for any path of the unit, also behind a path that is missing. */
static bool has_any_file(struct walk *walk, const struct unit_file *file)
{
    for (size_t i = 0; i < file->count && !walk->has_any; i++) {
        _cleanup_(strlist_done) struct strlist none = {0};

        named_paths_find(&(struct unit_file){.options = &file->options[i], .count = 1}, is_assumed, walk,
                         &none, NULL);
    }
    return walk->has_any;
}

/* ---- directories ---- */

static void enqueue(struct walk *walk, const char *path)
{
    if (json_object_get(walk->seen, path) != NULL)
        return;
    json_object_set_new_nocheck(walk->seen, path, json_true());
    strlist_add(&walk->paths, path);
}

static void enqueue_named(struct walk *walk, const char *path)
{
    _cleanup_(strlist_done) struct strlist matches = {0};

    if (image_files_have(walk->tree->image, path))
        return;
    if (is_on_disk(path, false, walk))
        enqueue(walk, path);
    else
        add_matches(walk, path, &matches);
    for (size_t i = 0; i < matches.count; i++)
        enqueue(walk, matches.items[i]);
}

/* Whether the directory 'real' contains the place where 'path' is listed. */
static bool leads_upwards(const struct local_tree *tree, const char *path, const char *real)
{
    _cleanup_(freep) char *parent = path_in(tree, path), *real_parent = NULL;

    *strrchr(parent, '/') = '\0';
    real_parent = realpath(parent, NULL);
    return real_parent != NULL && local_tree_below(real_parent, real) != NULL;
}

static int list_directory(const struct local_tree *tree, const char *path, const char *real,
                          struct strlist *ret, struct err *err)
{
    _cleanup_(closedirp) DIR *dir = opendir(real);
    const struct dirent *entry;

    if (dir == NULL)
        return err_set(err, -EINVAL, "%s", strerror(errno));
    if (leads_upwards(tree, path, real))
        return err_set(err, -EINVAL, "it is a link to a directory that contains it");
    while (ret->count <= MANIFEST_ENTRIES_MAX && (entry = directory_next(dir)) != NULL)
        strlist_take(ret, xasprintf("%s/%s", path, entry->d_name));
    return ret->count <= MANIFEST_ENTRIES_MAX && errno != 0 ? err_set(err, -EINVAL, "%s", strerror(errno))
                                                            : 0;
}

static int visit_directory(struct walk *walk, const char *path, const char *real, struct err *err)
{
    _cleanup_(freep) char *lower = lower_path(walk->tree, path);
    _cleanup_(strlist_done) struct strlist paths = {0}, below = {0}, layers = {0};
    struct stat st;
    int r = list_directory(walk->tree, path, real, &paths, err);

    overlay_list(lower, &layers);
    if (r == 0 && layers.count > 1 && stat(layers.items[1], &st) == 0 && S_ISDIR(st.st_mode))
        r = list_directory(walk->tree, path, layers.items[1], &below, err);
    if (r < 0)
        return r;
    for (size_t i = 0; i < below.count; i++)
        strlist_add(&paths, below.items[i]);
    strlist_sort(&paths);
    for (size_t i = 0; i < paths.count; i++)
        enqueue(walk, paths.items[i]);
    if (paths.count == 0)
        manifest_add(&walk->tree->manifest,
                     &(struct manifest_entry){.path = (char *)path, .kind = MANIFEST_DIRECTORY});
    return 0;
}

static const char *type_of(mode_t mode)
{
    return S_ISFIFO(mode) ? "FIFO" : S_ISSOCK(mode) ? "socket" : "device";
}

/* Resolves all links of the path. The caller owns *ret. */
static int resolve(const struct local_tree *tree, const char *path, char **ret, struct err *err)
{
    _cleanup_(freep) char *whole = path_in(tree, path), *real = realpath(whole, NULL);

    if (real == NULL)
        return err_set(err, -EINVAL, "%s",
                       errno == ENOENT ? "it is a link to a missing file" : strerror(errno));
    if (local_tree_below(real, tree->directory) == NULL && overlay_shipped_root(real) == NULL)
        return err_set(err, -EINVAL,
                       "a link leads out of the unit's directory, to %s; copy the file into the directory",
                       real);
    if (confinement_refusal(real) != NULL)
        return err_set(err, -EINVAL, "%s", confinement_refusal(real));
    *ret = TAKE_PTR(real);
    return 0;
}

static int visit(struct walk *walk, const char *path, struct err *err)
{
    struct manifest_entry entry = {.path = (char *)path};
    _cleanup_(freep) char *real = NULL;
    struct stat st;
    int r = manifest_check_path(path, err);

    if (r >= 0)
        r = resolve(walk->tree, path, &real, err);
    if (r < 0)
        return r;
    if (stat(real, &st) < 0)
        return err_set(err, -EINVAL, "%s", strerror(errno));
    if (S_ISDIR(st.st_mode))
        return visit_directory(walk, path, real, err);
    if (!S_ISREG(st.st_mode))
        return err_set(err, -EINVAL, "it is a %s; only files and directories can be sent",
                       type_of(st.st_mode));
    entry.kind = (st.st_mode & S_IXUSR) != 0 ? MANIFEST_PROGRAM : MANIFEST_FILE;
    entry.size = (uint64_t)st.st_size;
    memset(entry.hash, '0', FILE_HASH_SIZE - 1); /* The limits are checked before anything is read. */
    manifest_add(&walk->tree->manifest, &entry);
    return 0;
}

static int visit_all(struct walk *walk, struct err *err)
{
    const struct manifest *manifest = &walk->tree->manifest;

    for (size_t i = 0; i < walk->paths.count; i++) {
        const char *path = walk->paths.items[i];
        const int r = visit(walk, path, err);

        if (r < 0)
            return err_prefix(err, r, "%%Y/%.300s", path);
        if (manifest->count > MANIFEST_ENTRIES_MAX ||
            walk->paths.count > (size_t)MANIFEST_ENTRIES_MAX * MANIFEST_DEPTH_MAX)
            return err_set(err, -E2BIG,
                           "the unit has more than %u files: send an archive, or an image for MountImages=",
                           MANIFEST_ENTRIES_MAX);
    }
    return 0;
}

/* ---- bytes ---- */

static int refuse_changed(struct err *err)
{
    return err_set(err, -EINVAL, "it has changed while fleetctl was reading it");
}

int local_tree_hash_file(const char *real, uint64_t size, char ret_hash[static FILE_HASH_SIZE],
                         struct strbuf *ret_bytes, struct err *err)
{
    _cleanup_(closep) int fd = open(real, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC);
    _cleanup_(freep) uint8_t *buffer = NULL;
    uint8_t digest[SHA256_DIGEST_SIZE];
    struct sha256_ctx ctx;
    uint64_t total = 0;
    ssize_t n = 0;

    if (fd < 0)
        return err_set(err, -EINVAL, "%s", strerror(errno));
    buffer = xmalloc(READ_SIZE);
    sha256_init(&ctx);
    while (total <= size && (n = read(fd, buffer, READ_SIZE)) > 0) {
        total += (uint64_t)n;
        sha256_update(&ctx, (size_t)n, buffer);
        if (ret_bytes != NULL)
            strbuf_add_bytes(ret_bytes, buffer, (size_t)n);
    }
    if (n < 0)
        return err_set(err, -EINVAL, "%s", strerror(errno));
    sha256_digest(&ctx, sizeof digest, digest);
    id_to_hex(digest, sizeof digest, ret_hash);
    return total == size ? 0 : refuse_changed(err);
}

static int hash_entry(const struct local_tree *tree, struct manifest_entry *entry, struct read_meter *meter,
                      struct err *err)
{
    _cleanup_(freep) char *real = NULL;
    const char *known;
    int r;

    if (image_files_have(tree->image, entry->path))
        return 0;
    if (text_of(tree, entry) != NULL)
        return entry->is_large
                   ? err_set(err, -E2BIG,
                             "the unit has too many small files besides it: send those as an archive")
                   : 0;
    r = resolve(tree, entry->path, &real, err);
    if (r < 0)
        return r;
    known = name_map_get(&meter->hashes, real);
    if (known != NULL) {
        memcpy(entry->hash, known, sizeof entry->hash);
        return 0;
    }
    read_meter_show(meter, entry->path);
    r = local_tree_hash_file(real, entry->size, entry->hash, NULL, err);
    if (r < 0)
        return r;
    memcpy(name_map_ensure(&meter->hashes, real, FILE_HASH_SIZE), entry->hash, FILE_HASH_SIZE);
    return entry->is_large ? read_meter_add(meter, &meter->hashed, entry->hash, entry->size, err) : 0;
}

/* Most files differ in their size or their first bytes, so too many are refused before they are read. */
static int sample_all(const struct local_tree *tree, struct read_meter *meter, struct err *err)
{
    int r = 0;

    for (size_t i = 0; i < tree->manifest.count && r == 0; i++) {
        const struct manifest_entry *entry = &tree->manifest.entries[i];
        _cleanup_(freep) char *path = local_tree_path(tree, entry);
        char head[SAMPLE_SIZE] = "", hash[FILE_HASH_SIZE];

        if (!entry->is_large || file_read_head_at(AT_FDCWD, path, FILE_REGULAR, head, sizeof head) < 0)
            continue;
        file_hash(head, sizeof head, hash);
        r = read_meter_add(meter, &meter->sampled, hash, entry->size, err);
    }
    return r;
}

static int hash_all(struct local_tree *tree, struct read_meter *meter, struct err *err)
{
    _cleanup_(freep) char *bytes = NULL;
    size_t size;

    for (size_t i = 0; i < tree->manifest.count; i++) {
        struct manifest_entry *entry = &tree->manifest.entries[i];
        const int r = entry->kind != MANIFEST_DIRECTORY ? hash_entry(tree, entry, meter, err) : 0;

        if (r < 0)
            return err_prefix(err, r, "%%Y/%.300s", entry->path);
    }
    bytes = manifest_encode(&tree->manifest, &size);
    file_hash(bytes, size, tree->hash);
    return 0;
}

int local_tree_load(const struct local_tree *tree, const struct manifest_entry *entry, struct strbuf *ret,
                    struct err *err)
{
    _cleanup_(freep) char *real = NULL, *path = local_tree_path(tree, entry);
    char hash[FILE_HASH_SIZE];
    int r;

    if (text_of(tree, entry) != NULL) {
        strbuf_add(ret, text_of(tree, entry));
        return 0;
    }
    r = resolve(tree, entry->path, &real, err);
    if (r == 0)
        r = local_tree_hash_file(real, entry->size, hash, ret, err);
    if (r == 0 && !streq(hash, entry->hash))
        r = refuse_changed(err);
    return r < 0 ? err_prefix(err, r, "%s", path) : 0;
}

bool local_tree_load_small(const struct local_tree *tree, const struct manifest_entry *entry,
                           struct strbuf *ret)
{
    return entry->size > 0 && manifest_entry_is_small(entry) && local_tree_load(tree, entry, ret, NULL) == 0;
}

/* ---- a unit ---- */

char *local_tree_directory_of(const char *path)
{
    const char *slash = strrchr(path, '/');
    _cleanup_(freep) char *directory =
        slash != NULL ? xstrndup(path, (size_t)(slash + 1 - path)) : xstrdup(".");

    return realpath(directory, NULL);
}

static void add_texts(struct walk *walk)
{
    const char *path;
    json_t *text;

    json_object_foreach (walk->tree->texts, path, text) {
        struct manifest_entry entry = {.path = (char *)path, .size = json_string_length(text)};

        file_hash(json_string_value(text), json_string_length(text), entry.hash);
        manifest_add(&walk->tree->manifest, &entry);
        json_object_set_new_nocheck(walk->seen, path, json_true());
    }
}

int local_tree_read(const char *path, const struct unit_file *file, struct read_meter *meter, json_t *texts,
                    const struct image_files *image, struct local_tree *ret, struct err *err)
{
    _cleanup_(local_tree_done) struct local_tree tree = {
        .directory = local_tree_directory_of(path), .texts = json_incref(texts), .image = image};
    _cleanup_(walk_done) struct walk walk = {.tree = &tree, .seen = json_object()};
    _cleanup_(strlist_done) struct strlist named = {0};
    int r;

    if (tree.directory == NULL)
        return err_set(err, -EINVAL, "%s", strerror(errno));
    if (manifest_of_unit(file) != NULL && !has_any_file(&walk, file))
        return 0;
    add_texts(&walk);
    for (size_t i = 0; image != NULL && i < image->manifest.count; i++)
        manifest_add(&tree.manifest, &image->manifest.entries[i]);
    r = named_paths_find(file, is_on_disk, &walk, &named, err);
    for (size_t i = 0; i < named.count; i++)
        enqueue_named(&walk, named.items[i]);
    if (walk.is_too_wide)
        return err_set(err, -E2BIG,
                       "a pattern below %%Y/ matches more than %u files or directories: narrow it",
                       MANIFEST_ENTRIES_MAX);
    if (r == 0)
        r = visit_all(&walk, err);
    if (r < 0 || tree.manifest.count == 0)
        return r;
    r = manifest_finish(&tree.manifest, err);
    if (r == 0)
        r = sample_all(&tree, meter, err);
    if (r == 0)
        r = hash_all(&tree, meter, err);
    progress_done(&meter->progress);
    if (r < 0)
        return r;
    *ret = tree;
    tree = (struct local_tree){0};
    return 0;
}
