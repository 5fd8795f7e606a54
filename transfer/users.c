/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "transfer/users.h"

#include <assert.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/sysmacros.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "base/parse.h"
#include "base/times.h"
#include "fleetd/worker/move/progress.h"

#define LOOKS_MAX     4u /* A short command, such as a health check, ends meanwhile. */
#define PAUSE_US      250000
#define ANCESTORS_MAX 64u
#define HEAD_SIZE     4096u
#define PIDS_SIZE_MAX (1u << 20)

/* An inode that a process holds. */
struct hold {
    uint64_t device, inode;
    unsigned pid;
    char link[64]; /* Below /proc/PID; "": it is a mount. */
};

struct look {
    const struct users_search *search;
    struct hold *holds;
    size_t count, capacity;
    size_t lookups, lookups_max;
    struct strlist namespaces; /* Their mounts are in 'holds'. */
    unsigned user;             /* The result; 0: there is none. */
};

static void look_done(struct look *look)
{
    free(look->holds);
    strlist_done(&look->namespaces);
}

/* ---- processes ---- */

/* The text is empty if the process has ended. */
static char *read_head(unsigned pid, const char *name, char text[static HEAD_SIZE])
{
    _cleanup_(freep) char *path = xasprintf("/proc/%u/%s", pid, name);

    if (file_read_head(path, text, HEAD_SIZE) < 0)
        text[0] = '\0';
    return text;
}

/* Appends the parts of its path in the unified hierarchy of control groups. */
static void read_cgroup(unsigned pid, struct strlist *parts)
{
    char text[HEAD_SIZE], *path = strstr(read_head(pid, "cgroup", text), "0::/");

    if (path == NULL)
        return;
    path[strcspn(path, "\n")] = '\0';
    strlist_add_split(parts, path + strlen("0::/"), '/');
}

static unsigned parent_of(unsigned pid)
{
    char text[HEAD_SIZE];
    const char *line = strstr(read_head(pid, "status", text), "\nPPid:");

    return line != NULL ? (unsigned)strtoul(line + strlen("\nPPid:"), NULL, 10) : 0;
}

/* A child may be in another control group than its unit, for example in the session that su(1) opens. */
static bool may_work_for(unsigned pid, const struct strlist *units)
{
    for (unsigned depth = 0; pid > 1 && depth < ANCESTORS_MAX; depth++, pid = parent_of(pid)) {
        _cleanup_(strlist_done) struct strlist parts = {0};

        read_cgroup(pid, &parts);
        for (size_t i = 0; i < parts.count; i++)
            if (strlist_has(units, parts.items[i]) || str_has_prefix(parts.items[i], "libpod-") ||
                str_has_prefix(parts.items[i], "docker-") || str_has_prefix(parts.items[i], "fleetd-") ||
                str_has_prefix(parts.items[i], "fleet-"))
                return true;
    }
    return false;
}

/* The sender of a failed move, or of a destroyed unit's round, may still wait for its target. It only reads.
 */
static bool is_task_of_move(unsigned pid)
{
    char text[HEAD_SIZE];

    return strstr(read_head(pid, "cgroup", text), "/system.slice/" MOVE_SERVICE_PREFIX) != NULL;
}

static int refuse(unsigned pid, struct err *err)
{
    _cleanup_(strlist_done) struct strlist parts = {0};
    const char *unit = "no unit";
    char command[HEAD_SIZE];

    read_head(pid, "comm", command);
    read_cgroup(pid, &parts);
    for (size_t i = 0; i < parts.count; i++)
        if (str_has_suffix(parts.items[i], ".service") || str_has_suffix(parts.items[i], ".scope"))
            unit = parts.items[i];
    return err_set(err, -EBUSY, "process %u (%.*s) of %s uses it", pid, (int)strcspn(command, "\n"), command,
                   unit);
}

/* ---- what they hold ---- */

static void add_inode(struct look *look, uint64_t device, uint64_t inode, unsigned pid, const char *link)
{
    GROW(look->holds, look->capacity, look->count + 1);
    look->holds[look->count] = (struct hold){.device = device, .inode = inode, .pid = pid};
    (void)snprintf(look->holds[look->count++].link, sizeof look->holds->link, "%s", link);
}

/* The flags keep a dead file server from blocking the call. */
static void add_path(struct look *look, unsigned pid, const char *name, bool is_mount)
{
    _cleanup_(freep) char *path = xasprintf("/proc/%u/%s", pid, name);
    struct statx st;

    look->lookups++;
    if (statx(AT_FDCWD, path, AT_STATX_DONT_SYNC | AT_NO_AUTOMOUNT, STATX_INO | STATX_TYPE, &st) == 0 &&
        (S_ISREG(st.stx_mode) || S_ISDIR(st.stx_mode)))
        add_inode(look, makedev(st.stx_dev_major, st.stx_dev_minor), st.stx_ino, pid, is_mount ? "" : name);
}

static void add_descriptors(struct look *look, unsigned pid)
{
    _cleanup_(freep) char *path = xasprintf("/proc/%u/fd", pid);
    _cleanup_(closedirp) DIR *dir = opendir(path);

    DIRECTORY_FOREACH (entry, dir) {
        _cleanup_(freep) char *name = xasprintf("fd/%s", entry->d_name);

        add_path(look, pid, name, false);
    }
}

/* A line of "maps" is "START-END MODE OFFSET MAJOR:MINOR INODE PATH". On btrfs, stat(2) has another device,
 * which only the link shows. But root of a user namespace may not follow that link. */
static void take_mapping(struct look *look, unsigned pid, char *line)
{
    const uint64_t start = strtoull(line, &line, 16), end = strtoull(line + 1, &line, 16);
    _cleanup_(freep) char *name = NULL;
    unsigned major_number, minor_number;

    if (strlen(line) < strlen(" rw-s") || line[4] != 's' || (look->search->only_writers && line[2] != 'w'))
        return;
    (void)strtoull(line + strlen(" rw-s"), &line, 16);
    major_number = (unsigned)strtoul(line, &line, 16);
    minor_number = (unsigned)strtoul(line + 1, &line, 16);
    name = xasprintf("map_files/%" PRIx64 "-%" PRIx64, start, end);
    add_inode(look, makedev(major_number, minor_number), strtoull(line, NULL, 10), pid, name);
    add_path(look, pid, name, false);
}

/* A line of "mountinfo" is "ID PARENT DEVICE ROOT POINT OPTIONS ...", with octal escapes. A mount of a whole
 * file system is no use of one directory in it. */
static void take_mount(struct look *look, unsigned pid, char *line)
{
    enum { ROOT = 3, POINT, OPTIONS };
    _cleanup_(strlist_done) struct strlist words = {0};
    _cleanup_(strbuf_done) struct strbuf name = {0};

    strlist_add_split(&words, line, ' ');
    if (words.count <= OPTIONS || streq(words.items[ROOT], "/") ||
        (look->search->only_writers && !str_has_prefix(words.items[OPTIONS], "rw")))
        return;
    strbuf_add(&name, "root");
    for (const char *p = words.items[POINT]; *p != '\0'; p++) {
        const bool is_escape = *p == '\\' && strspn(p + 1, "01234567") >= 3;

        strbuf_addf(&name, "%c", is_escape ? (p[1] - '0') << 6 | (p[2] - '0') << 3 | (p[3] - '0') : *p);
        p += is_escape ? 3 : 0;
    }
    add_path(look, pid, name.text, true);
}

static void add_lines(struct look *look, unsigned pid, const char *name,
                      void (*take)(struct look *, unsigned, char *))
{
    _cleanup_(freep) char *path = xasprintf("/proc/%u/%s", pid, name), *line = NULL;
    _cleanup_(fclosep) FILE *file = fopen(path, "re");
    size_t size = 0;

    while (file != NULL && getline(&line, &size, file) > 0)
        take(look, pid, line);
}

static bool has_new_namespace(struct look *look, unsigned pid)
{
    _cleanup_(freep) char *path = xasprintf("/proc/%u/ns/mnt", pid);
    char name[64] = "";

    if (readlink(path, name, sizeof name - 1) <= 0 || strlist_has(&look->namespaces, name))
        return false;
    strlist_add(&look->namespaces, name);
    return true;
}

/* A mount of the host itself shows no process that uses it. So only those of other namespaces count. */
static int add_processes(struct look *look, struct err *err)
{
    _cleanup_(closedirp) DIR *dir = opendir("/proc");
    uint64_t pid;

    if (dir == NULL)
        return err_set(err, -EIO, "cannot list the processes: %s", strerror(errno));
    (void)has_new_namespace(look, 1);
    DIRECTORY_FOREACH (entry, dir) {
        if (parse_uint64(entry->d_name, 1, INT_MAX, &pid) < 0 || (pid_t)pid == getpid())
            continue;
        add_path(look, pid, "cwd", false);
        add_path(look, pid, "root", false);
        add_descriptors(look, pid);
        add_lines(look, pid, "maps", take_mapping);
        if (!look->search->is_mounted && has_new_namespace(look, pid))
            add_lines(look, pid, "mountinfo", take_mount);
    }
    return 0;
}

/* A process whose first thread has ended shows neither its files nor its program. */
static bool add_group(struct look *look, const char *group)
{
    _cleanup_(closedirp) DIR *dir = opendir(group);
    _cleanup_(strlist_done) struct strlist pids = {0};
    _cleanup_(freep) char *text = NULL;
    bool is_whole = true;

    if (dir == NULL || file_read_at(dirfd(dir), "cgroup.procs", 0, PIDS_SIZE_MAX, &text, NULL) < 0)
        return false;
    strlist_add_split(&pids, text, '\n');
    for (size_t i = 0; i < pids.count && is_whole; i++) {
        const unsigned pid = (unsigned)strtoul(pids.items[i], NULL, 10);
        _cleanup_(freep) char *program = xasprintf("/proc/%u/exe", pid);

        add_descriptors(look, pid);
        add_lines(look, pid, "maps", take_mapping);
        is_whole = readlink(program, (char[1]){0}, 1) > 0 && look->lookups <= look->lookups_max;
    }
    DIRECTORY_FOREACH (entry, dir) {
        _cleanup_(freep) char *child =
            entry->d_type == DT_DIR ? xasprintf("%s/%s", group, entry->d_name) : NULL;

        is_whole = is_whole && (child == NULL || add_group(look, child));
    }
    return is_whole;
}

bool users_list_held(const struct strlist *groups, size_t lookups_max,
                     void (*on_inode)(uint64_t inode, void *data), void *data)
{
    _cleanup_(look_done) struct look look = {.search = &(struct users_search){.is_mounted = true},
                                             .lookups_max = lookups_max};
    bool is_whole = groups != NULL || add_processes(&look, NULL) == 0;

    for (size_t i = 0; groups != NULL && i < groups->count; i++)
        is_whole = is_whole && add_group(&look, groups->items[i]);
    for (size_t i = 0; i < look.count; i++)
        on_inode(look.holds[i].inode, data);
    return is_whole;
}

/* ---- the tree ---- */

static int compare(const void *a, const void *b)
{
    return memcmp(a, b, offsetof(struct hold, pid));
}

/* The mode of a link in /proc says how its file was opened. A directory lets a process create files. */
static bool may_write(const struct hold *hold, const struct stat *st)
{
    _cleanup_(freep) char *path = xasprintf("/proc/%u/%s", hold->pid, hold->link);
    struct statvfs mount;
    struct stat link;

    if (hold->link[0] == '\0')
        return true;
    if (S_ISDIR(st->st_mode))
        return statvfs(path, &mount) == 0 && (mount.f_flag & ST_RDONLY) == 0;
    return lstat(path, &link) == 0 && (link.st_mode & S_IWUSR) != 0;
}

/* systemd itself holds the files of units, such as those of ListenFIFO= and its store of descriptors. */
static bool counts(const struct users_search *search, const struct hold *hold, const struct stat *st)
{
    if ((search->only_writers && !may_write(hold, st)) || is_task_of_move(hold->pid))
        return false;
    return search->running == NULL || (hold->pid != 1 && !may_work_for(hold->pid, search->running));
}

static bool on_entry(const struct scan_entry *entry, void *data)
{
    struct look *look = data;
    const struct hold key = {.device = entry->st.st_dev, .inode = entry->st.st_ino},
                      *hold = bsearch(&key, look->holds, look->count, sizeof key, compare);

    while (hold != NULL && hold > look->holds && compare(hold - 1, &key) == 0)
        hold--;
    for (; hold != NULL && hold < look->holds + look->count && compare(hold, &key) == 0; hold++)
        if (look->user == 0 && counts(look->search, hold, &entry->st))
            look->user = hold->pid;
    return look->user == 0 && (look->search->until_ms == 0 || now_ms() < look->search->until_ms);
}

static bool may_be_held(const struct look *look)
{
    const struct stamps *inodes = look->search->inodes;

    for (size_t i = 0; i < look->count; i++)
        if (inodes == NULL ||
            stamps_have(inodes, scan_inode_key(look->holds[i].device, look->holds[i].inode)))
            return true;
    return false;
}

static int look_once(int directory, const struct users_search *search, struct err *err)
{
    _cleanup_(look_done) struct look look = {.search = search};
    struct scan_entry top = {0};

    if (fstat(directory, &top.st) < 0)
        return err_set(err, -EIO, "cannot examine it: %s", strerror(errno));
    if (add_processes(&look, err) < 0)
        return -EIO;
    if (!may_be_held(&look))
        return 0;
    assert(look.holds != NULL);
    qsort(look.holds, look.count, sizeof *look.holds, compare);
    if (on_entry(&top, &look) && scan_walk(directory, on_entry, &look, err) < 0)
        return -EIO;
    return look.user != 0 ? refuse(look.user, err) : 0;
}

int users_check(int directory, const struct users_search *search, struct err *err)
{
    for (unsigned looks = 1;; looks++) {
        struct err why = {0};
        const int r = look_once(directory, search, &why);

        if (r == 0)
            return 0;
        if (r != -EBUSY || looks == LOOKS_MAX ||
            (search->until_ms != 0 && now_ms() + PAUSE_US / 1000 >= search->until_ms))
            return err_set(err, r, "%s", why.text);
        usleep(PAUSE_US);
    }
}
