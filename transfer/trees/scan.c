/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/trees/scan.h"

#include <fcntl.h>
#include <limits.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/xattr.h>
#include <time.h>

#include <nettle/sha2.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"

#define STAMPS_SIZE_MAX (1u << 30)
#define RECENT_SECONDS  2
#define TICK_US         20000 /* The clock of file times advances at least this often. */

static int compare(const void *a, const void *b)
{
    return memcmp(a, b, sizeof(uint64_t));
}

static uint64_t hash_facts(const char *salt, const char *path, const void *facts, size_t size)
{
    struct sha256_ctx hash;
    uint64_t stamp;

    sha256_init(&hash);
    sha256_update(&hash, size, facts);
    sha256_update(&hash, strlen(salt) + 1, (const uint8_t *)salt);
    sha256_update(&hash, strlen(path), (const uint8_t *)path);
    sha256_digest(&hash, sizeof stamp, (uint8_t *)&stamp);
    return stamp;
}

static uint64_t stamp_of(const char *salt, const char *path, const struct stat *st)
{
    const uint64_t facts[] = {st->st_dev, st->st_ino, st->st_size, st->st_ctim.tv_sec, st->st_ctim.tv_nsec};

    return hash_facts(salt, path, facts, sizeof facts);
}

/* The kernel allocates and clears the whole size, which takes longer than a stat(2). */
ssize_t scan_list_attributes(const char *path, char names[static XATTR_LIST_MAX])
{
    const ssize_t size = llistxattr(path, names, XATTR_NAME_MAX + 1);

    return size < 0 && errno == ERANGE ? llistxattr(path, names, XATTR_LIST_MAX) : size;
}

/* Each host has its own labels of SELinux, and rsync's jail hides the namespace "trusted". */
static uint64_t hash_extended_attributes(const struct scan_entry *entry)
{
    static char names[XATTR_LIST_MAX], value[XATTR_SIZE_MAX];
    _cleanup_(freep) char *path = xasprintf("/proc/self/fd/%d/%s", entry->directory, entry->name);
    const ssize_t list_size = scan_list_attributes(path, names);
    uint64_t sum = 0;

    for (const char *name = names; name < names + MAX(list_size, 0); name += strlen(name) + 1) {
        const ssize_t size = streq(name, "security.selinux") || str_has_prefix(name, "trusted.")
                                 ? -1
                                 : lgetxattr(path, name, value, sizeof value);

        sum += size >= 0 ? hash_facts("", name, value, (size_t)size) : 0;
    }
    return sum;
}

static uint64_t metadata_of(const struct scan_entry *entry)
{
    const struct stat *st = &entry->st;
    const uint64_t size = S_ISDIR(st->st_mode) ? 0 : st->st_size,
                   links = S_ISDIR(st->st_mode) ? 0 : st->st_nlink;
    const uint64_t facts[] = {size,
                              links,
                              st->st_mode,
                              st->st_uid,
                              st->st_gid,
                              st->st_rdev,
                              st->st_mtim.tv_sec,
                              st->st_mtim.tv_nsec,
                              hash_extended_attributes(entry)};
    char target[PATH_MAX];
    const ssize_t length =
        S_ISLNK(st->st_mode) ? readlinkat(entry->directory, entry->name, target, sizeof target - 1) : 0;

    target[MAX(length, 0)] = '\0';
    return hash_facts(target, entry->path, facts, sizeof facts);
}

uint64_t scan_inode_key(uint64_t device, uint64_t inode)
{
    return device << 32 ^ inode;
}

uint64_t scan_hash(const char *text)
{
    return stamp_of("", text, &(struct stat){0});
}

int scan_read_boot_id(char ret[static SCAN_SALT_SIZE], struct err *err)
{
    return file_read_head("/proc/sys/kernel/random/boot_id", ret, SCAN_SALT_SIZE) != SCAN_SALT_SIZE - 1
               ? err_set(err, -EIO, "cannot read the boot id")
               : 0;
}

void stamps_add(struct stamps *stamps, uint64_t stamp)
{
    GROW(stamps->items, stamps->capacity, stamps->count + 1);
    stamps->items[stamps->count++] = stamp;
}

void stamps_sort(struct stamps *stamps)
{
    if (stamps->count > 0)
        qsort(stamps->items, stamps->count, sizeof(uint64_t), compare);
}

bool stamps_have(const struct stamps *stamps, uint64_t stamp)
{
    return stamps->count > 0 && bsearch(&stamp, stamps->items, stamps->count, sizeof stamp, compare) != NULL;
}

struct stamps stamps_read(const char *path)
{
    char *bytes = NULL;
    size_t size = 0;

    if (file_read(path, STAMPS_SIZE_MAX, &bytes, &size) < 0)
        return (struct stamps){0};
    return (struct stamps){.items = (void *)bytes, .count = size / sizeof(uint64_t)};
}

void stamps_write(const char *path, const struct stamps *stamps)
{
    const char *name = strrchr(path, '/') + 1;
    _cleanup_(freep) char *above = xstrndup(path, (size_t)(name - path));
    _cleanup_(closep) int directory = open(above, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    (void)file_replace(directory, name, stamps->items ?: (uint64_t[1]){0}, stamps->count * sizeof(uint64_t),
                       0600);
}

bool scan_is_recent(const struct stat *st, time_t synced_at)
{
    return st->st_ctim.tv_sec + RECENT_SECONDS > synced_at;
}

uint64_t scan_disk_bytes(const struct stat *st)
{
    const uint64_t bytes = (uint64_t)st->st_blocks * S_BLKSIZE;

    return !S_ISDIR(st->st_mode) && st->st_nlink > 1 ? bytes / st->st_nlink : bytes;
}

/* Returns whether the entry has changed. */
static bool take_stamp(struct scan *scan, const struct scan_entry *entry)
{
    const struct stat *st = &entry->st;
    uint64_t stamp;

    if (scan->sums_metadata)
        scan->metadata += metadata_of(entry);
    if (scan->salt == NULL)
        return false;
    stamp = stamp_of(scan->salt, entry->path, st);
    scan->digest += stamp;
    if (scan->is_last)
        stamps_add(&scan->inodes, scan_inode_key(st->st_dev, st->st_ino));
    else if (!scan_is_recent(st, time(NULL)))
        stamps_add(&scan->stamps, stamp);
    if (stamps_have(&scan->copied, stamp))
        return false;
    if (scan->is_last && S_ISDIR(st->st_mode)) {
        strbuf_add(&scan->changed_directories, entry->path);
        strbuf_add_bytes(&scan->changed_directories, "/", sizeof "/");
    }
    return true;
}

static bool on_entry(const struct scan_entry *entry, void *data)
{
    struct scan *scan = data;
    const char *path = entry->path;
    const struct stat *st = &entry->st;
    const uint64_t disk_bytes = (uint64_t)st->st_blocks * S_BLKSIZE;

    scan->count++;
    scan->disk_bytes += scan_disk_bytes(st);
    scan->has_links = scan->has_links || (!S_ISDIR(st->st_mode) && st->st_nlink > 1);
    if (!take_stamp(scan, entry))
        return true;
    scan->changed_count++;
    strbuf_add_bytes(&scan->changed, path, strlen(path) + 1);
    if (S_ISREG(st->st_mode)) {
        scan->changed_bytes += st->st_size;
        scan->changed_data_bytes += MIN((uint64_t)st->st_size, disk_bytes);
        scan->has_holes = scan->has_holes || disk_bytes < (uint64_t)st->st_size;
    }
    return true;
}

static int fail_unless_gone(const char *path, struct err *err)
{
    return errno == 0 || errno == ENOENT || errno == ENOTDIR || errno == ELOOP
               ? 0
               : err_set(err, -EIO, "cannot read %.200s: %s", path, strerror(errno));
}

static int check_length(const char *path, size_t size, struct err *err)
{
    return size < PATH_MAX - NAME_MAX - 1
               ? 0
               : err_set(err, -ENAMETOOLONG, "the path %.100s... is too long for rsync", path);
}

/* 'path' has 'size' bytes, and room for PATH_MAX. Returns 1 if the visitor has ended the walk. */
static int walk(int parent, const char *name, char *path, size_t size, scan_visitor *visit, void *data,
                struct err *err)
{
    _cleanup_(closedirp) DIR *dir = directory_open_at(parent, name, O_NOFOLLOW);

    DIRECTORY_FOREACH (found, dir) {
        struct scan_entry entry = {.directory = dirfd(dir), .name = found->d_name, .path = path};
        const size_t child_size = (size_t)(stpcpy(stpcpy(path + size, "/"), found->d_name) - path);
        int r = 0;

        if (check_length(path, child_size, err) < 0)
            return -ENAMETOOLONG;
        if (fstatat(entry.directory, entry.name, &entry.st, AT_SYMLINK_NOFOLLOW) < 0)
            r = fail_unless_gone(path, err);
        else if (!visit(&entry, data))
            r = 1;
        else if (S_ISDIR(entry.st.st_mode))
            r = walk(entry.directory, entry.name, path, child_size, visit, data, err);
        if (r != 0)
            return r;
    }
    path[size] = '\0';
    return fail_unless_gone(path, err);
}

int scan_walk_below(const struct scan_entry *top, scan_visitor *visit, void *data, struct err *err)
{
    char path[PATH_MAX];
    const size_t size = (size_t)(stpcpy(path, top->path) - path);

    return walk(top->directory, top->name, path, size, visit, data, err) < 0 ? -EIO : 0;
}

int scan_walk(int directory, scan_visitor *visit, void *data, struct err *err)
{
    return scan_walk_below(&(struct scan_entry){directory, ".", .path = "."}, visit, data, err);
}

int scan_path(int directory, const char *path, scan_visitor *visit, void *data, struct err *err)
{
    _cleanup_(freep) char *parts = xstrdup(path);
    _cleanup_(closep) int parent = -1;
    char *rest = parts + (streq(path, ".") ? 0 : strlen("./"));
    struct scan_entry entry = {directory, strsep(&rest, "/"), .path = path};

    for (; rest != NULL; entry.name = strsep(&rest, "/")) {
        entry.directory = openat(entry.directory, entry.name, O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
        if (entry.directory < 0)
            return fail_unless_gone(path, err);
        closep(&parent);
        parent = entry.directory;
    }
    if (fstatat(entry.directory, entry.name, &entry.st, AT_SYMLINK_NOFOLLOW) < 0)
        return fail_unless_gone(path, err);
    if (check_length(path, strlen(path), err) < 0)
        return -EIO;
    (void)visit(&entry, data);
    return 0;
}

int scan_list(int directory, const struct strlist *only, scan_visitor *visit, void *data, struct err *err)
{
    if (only == NULL)
        return scan_walk(directory, visit, data, err);
    for (size_t i = 0; i < only->count; i++)
        if (!streq(only->items[i], ".") && scan_path(directory, only->items[i], visit, data, err) < 0)
            return -EIO;
    return 0;
}

int scan_tree(struct scan *scan, int directory, struct err *err)
{
    struct scan_entry top = {directory, ".", .path = "."};
    int r;

    if (fstat(directory, &top.st) == 0)
        (void)take_stamp(scan, &top);
    r = scan_list(directory, scan->only, on_entry, scan, err);
    stamps_sort(&scan->stamps);
    stamps_sort(&scan->inodes);
    return r;
}

void scan_done(struct scan *scan)
{
    free(scan->copied.items);
    free(scan->stamps.items);
    free(scan->inodes.items);
    strbuf_done(&scan->changed);
    strbuf_done(&scan->changed_directories);
}

struct lasting_digest {
    const char *salt;
    bool has_attributes;
    uint64_t sum;
};

/* A boot may renumber the devices, and the directories of an overlay. Without attributes, a copy has the same
 * digest. */
uint64_t scan_entry_digest(const char *salt, const struct scan_entry *entry, bool has_attributes)
{
    const struct stat *st = &entry->st;
    struct stat facts = {.st_size = S_ISDIR(st->st_mode) ? 0 : st->st_size};

    if (has_attributes) {
        facts.st_ino = S_ISDIR(st->st_mode) ? 0 : st->st_ino;
        facts.st_ctim = st->st_ctim;
    } else if (S_ISREG(st->st_mode) || S_ISLNK(st->st_mode)) {
        facts.st_ctim = st->st_mtim;
    } else if (!S_ISDIR(st->st_mode)) {
        return 0;
    }
    return stamp_of(salt, entry->path, &facts) << has_attributes;
}

static bool on_digested(const struct scan_entry *entry, void *data)
{
    struct lasting_digest *digest = data;

    digest->sum += scan_entry_digest(digest->salt, entry, digest->has_attributes);
    return true;
}

int scan_add_digest(int directory, const struct strlist *only, const char *salt, bool has_attributes,
                    uint64_t *sum, struct err *err)
{
    struct lasting_digest digest = {salt, has_attributes, *sum};
    const int r = scan_list(directory, only, on_digested, &digest, err);

    *sum = digest.sum;
    return r;
}

struct change_search {
    struct timespec since;
    char *path;
};

static bool is_later(struct timespec a, struct timespec b)
{
    return a.tv_sec != b.tv_sec ? a.tv_sec > b.tv_sec : a.tv_nsec > b.tv_nsec;
}

static bool on_candidate(const struct scan_entry *entry, void *data)
{
    struct change_search *search = data;

    if (is_later(entry->st.st_ctim, search->since))
        search->path = xstrdup(entry->path);
    return search->path == NULL;
}

int scan_find_change(int directory, struct timespec since, char **ret, struct err *err)
{
    struct change_search search = {.since = since};
    struct stat top;

    if (fstat(directory, &top) < 0)
        return fail_unless_gone(".", err);
    if (scan_walk(directory, on_candidate, &search, err) < 0)
        return -EIO;
    *ret = search.path == NULL && is_later(top.st_mtim, since) ? xstrdup(".") : search.path;
    return 0;
}

bool scan_arm(int directory, const char *name)
{
    _cleanup_(closep) int fd = openat(directory, name, O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    struct stat before, after;
    volatile char *page;
    bool is_synced;

    if (fd < 0 || unlinkat(directory, name, 0) < 0 || write(fd, "", 1) != 1)
        return false;
    page = mmap(NULL, 1, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
    if (page == MAP_FAILED)
        return false;
    *page = 1;
    is_synced = syncfs(fd) == 0 && fstat(fd, &before) == 0;
    usleep(TICK_US);
    *page = 2;
    munmap((void *)page, 1);
    return is_synced && fstat(fd, &after) == 0 && after.st_ctim.tv_nsec != before.st_ctim.tv_nsec;
}
