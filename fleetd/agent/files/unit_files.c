/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/files/unit_files.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "base/log.h"
#include "base/str.h"
#include "units/file.h"
#include "units/instances.h"
#include "units/name.h"
#include "units/requirements.h"

#define TEMPORARY_PREFIX ".fleet-"

int agent_files_make_directories(const char *path)
{
    _cleanup_(freep) char *part = xstrdup(path);
    int r;

    for (char *p = part + 1; *p != '\0'; p++) {
        if (*p != '/')
            continue;
        *p = '\0';
        r = file_make_directory(part);
        if (r < 0)
            return r;
        *p = '/';
    }
    return file_make_directory(part);
}

int agent_files_open(const char *directory, int *ret, struct err *err)
{
    int r, fd;

    r = agent_files_make_directories(directory);
    if (r < 0)
        return err_set(err, r, "cannot create the units directory %s: %s", directory, strerror(-r));
    fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (fd < 0)
        return err_set(err, -errno, "cannot open the units directory %s: %s", directory, strerror(errno));
    *ret = fd;
    return 0;
}

/* Reads at most UNIT_FILE_SIZE_MAX bytes. The agent has not written a larger file, or one that is not
 * regular. */
static int read_file(int directory, const char *name, char **ret_text, size_t *ret_size)
{
    return file_read_at(directory, name, FILE_NO_LINK | FILE_REGULAR, UNIT_FILE_SIZE_MAX, ret_text, ret_size);
}

static bool is_same_time(const struct timespec *a, const struct timespec *b)
{
    return a->tv_sec == b->tv_sec && a->tv_nsec == b->tv_nsec;
}

static bool is_same_file(const struct agent_file_id *a, const struct agent_file_id *b)
{
    return a->device == b->device && a->inode == b->inode && a->size == b->size &&
           is_same_time(&a->modified, &b->modified) && is_same_time(&a->changed, &b->changed);
}

enum agent_content agent_files_compare(int fd, const char *name, const char *text, size_t size,
                                       struct agent_file_id *id)
{
    _cleanup_(freep) char *found = NULL;
    struct agent_file_id now;
    size_t found_size = 0;
    struct stat st;
    int r;

    if (fstatat(fd, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
        return errno == ENOENT || errno == ENOTDIR ? AGENT_CONTENT_GONE : AGENT_CONTENT_OTHER;
    now = (struct agent_file_id){st.st_dev, st.st_ino, st.st_size, st.st_mtim, st.st_ctim};
    if (is_same_file(&now, id))
        return AGENT_CONTENT_SAME;
    r = read_file(fd, name, &found, &found_size);
    if (r == -EMFILE || r == -ENFILE) /* No descriptors are left: read it another time. */
        return AGENT_CONTENT_SAME;
    if (r < 0 || found_size != size || memcmp(found, text, size) != 0)
        return r == -ENOENT ? AGENT_CONTENT_GONE : AGENT_CONTENT_OTHER;
    *id = now; /* The identity from before the file was read: a change during the read is found the next time.
                */
    return AGENT_CONTENT_SAME;
}

static bool enables(const struct unit_option *option)
{
    static const char *const names[] = {"Alias", "Also", "RequiredBy", "UpheldBy", "WantedBy"};

    return STR_INDEX(names, option->name) >= 0 && option->value[0] != '\0';
}

enum agent_install agent_files_install(const struct unit_file *file)
{
    enum agent_install install = AGENT_INSTALL_NONE;

    if (file == NULL)
        return install; /* systemd reports what is wrong. */
    for (size_t i = 0; i < file->count; i++) {
        if (!streq(file->options[i].section, "Install"))
            continue;
        if (enables(&file->options[i]))
            return AGENT_INSTALL_SOME;
        install = AGENT_INSTALL_EMPTY;
    }
    return install;
}

bool agent_files_mean_the_same(int fd, const char *name, const struct unit_file *file)
{
    _cleanup_(unit_file_freep) struct unit_file *old = NULL;
    _cleanup_(freep) char *old_text = NULL;
    size_t old_size;

    return read_file(fd, name, &old_text, &old_size) >= 0 &&
           unit_file_parse(old_text, old_size, &old, NULL) >= 0 && file != NULL &&
           requirements_only_differ(old, file);
}

char *agent_files_conditions(const struct unit_file *file)
{
    _cleanup_(strbuf_done) struct strbuf found = {0};
    size_t count = 0;

    if (file == NULL)
        return xstrdup("a condition");
    for (size_t i = 0; i < file->count; i++) {
        const struct unit_option *option = &file->options[i];

        if (streq(option->section, "Unit") && str_has_prefix(option->name, "Condition") &&
            option->value[0] != '\0')
            strbuf_addf(&found, "%s%s=%s", count++ > 0 ? ", " : "", option->name, option->value);
    }
    if (count == 0)
        return xstrdup("a condition of a drop-in");
    return xasprintf("%s%s", count > 1 ? "one of " : "", found.text);
}

bool agent_files_is(int fd, const char *name, const char *path)
{
    struct stat ours, theirs;

    return fstatat(fd, name, &ours, 0) == 0 && stat(path, &theirs) == 0 && ours.st_dev == theirs.st_dev &&
           ours.st_ino == theirs.st_ino;
}

static bool is_our_name(const char *name)
{
    return unit_name_check_stored(name, NULL) >= 0;
}

int agent_files_scan(int fd, const char *directory,
                     void (*each)(const char *name, const char *text, size_t size, void *data), void *data,
                     struct err *err)
{
    _cleanup_(closedirp) DIR *dir = directory_open_at(fd, ".", 0);
    _cleanup_(freep) char *first = NULL;
    size_t foreign = 0;

    DIRECTORY_FOREACH (entry, dir) {
        _cleanup_(freep) char *text = NULL;
        size_t size = 0;

        if (str_has_prefix(entry->d_name, TEMPORARY_PREFIX)) {
            unlinkat(fd, entry->d_name, 0);
        } else if (is_our_name(entry->d_name) && read_file(fd, entry->d_name, &text, &size) >= 0) {
            each(entry->d_name, text, size, data);
        } else if (foreign++ == 0) {
            first = xstrdup(entry->d_name);
        }
    }
    if (errno != 0)
        return err_set(err, -errno, "cannot read the units directory %s: %s", directory, strerror(errno));
    if (foreign > 0)
        log_warn("%s: %zu entries are not unit files (such as '%s'); ignoring them", directory, foreign,
                 first);
    return 0;
}

static bool is_later(const struct timespec *a, const struct timespec *b)
{
    return a->tv_sec != b->tv_sec ? a->tv_sec > b->tv_sec : a->tv_nsec > b->tv_nsec;
}

static int set_time(int directory, const char *name, int fd, bool keep_time)
{
    struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}};
    struct stat old, new;

    if (fstatat(directory, name, &old, AT_SYMLINK_NOFOLLOW) < 0)
        return errno == ENOENT ? 0 : -errno;
    if (fstat(fd, &new) < 0)
        return -errno;
    if (!keep_time && is_later(&new.st_mtim, &old.st_mtim))
        return 0;
    times[1] = old.st_mtim;
    times[1].tv_nsec += keep_time ? 0 : 1000000;
    if (times[1].tv_nsec >= 1000000000) {
        times[1].tv_sec++;
        times[1].tv_nsec -= 1000000000;
    }
    return futimens(fd, times) < 0 ? -errno : 0;
}

static int write_renamed(int directory, const char *name, const char *temporary, const char *text,
                         size_t size, bool keep_time)
{
    _cleanup_(closep) int fd =
        openat(directory, temporary, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0644);
    int r;

    if (fd < 0)
        return -errno;
    r = fchmod(fd, 0644) < 0 ? -errno : file_write_all(fd, text, size);
    if (r >= 0)
        r = set_time(directory, name, fd, keep_time);
    if (r < 0)
        return r;
    return renameat(directory, temporary, directory, name) < 0 ? -errno : 0;
}

/* What fleet may add to a user's unit (docs/design/agent.md, "What fleet adds to a unit").
 *
 * Above all, it adds no command. Each Exec*= line runs with the unit's environment and opens the unit's
 * output files again, also with the prefix "+". Work that needs root belongs in a unit of fleet's own.
 * agent_files_write() applies this rule to every drop-in. That page gives the reason for each option. */
static const char *const allowed[] = {
    "After",    "BindsTo",     "ConditionPathExists", "Environment", "FinalKillSignal",
    "KillMode", "SendSIGKILL", "TimeoutStopSec",      "TimeoutSec",  "Wants",
};

/* Returns -EPERM if the text of a drop-in has an option that fleet must not add, or -EINVAL if systemd might
 * read other options in it than fleet does. */
static int dropin_rule_check(const char *text, size_t size, struct err *err)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    int r;

    /* fleet's parser and systemd's differ at these, also in comments. */
    if (memchr(text, '\r', size) != NULL || memchr(text, '\0', size) != NULL ||
        memmem(text, size, "\\\n", 2) != NULL || memmem(text, size, "\\ \n", 3) != NULL)
        return err_set(err, -EINVAL, "a drop-in must not have a continued line or a control character");
    r = unit_file_parse(text, size, &file, err);
    if (r >= 0)
        r = unit_file_check(file, err);
    if (r < 0)
        return r;
    for (size_t i = 0; i < file->count; i++)
        if (STR_INDEX(allowed, file->options[i].name) < 0)
            return err_set(err, -EPERM, "fleet must not add %s= to a unit", file->options[i].name);
    return 0;
}

int agent_files_write(int fd, const char *name, const char *text, size_t size, bool keep_time,
                      struct err *err)
{
    /* Without the unit's name, which may already have the maximum length of a file name. */
    static const char temporary[] = TEMPORARY_PREFIX "new";
    int r = str_has_suffix(name, ".conf") ? dropin_rule_check(text, size, err) : 0;

    if (r < 0)
        return r;
    r = write_renamed(fd, name, temporary, text, size, keep_time);
    if (r < 0) {
        unlinkat(fd, temporary, 0);
        return err_set(err, r, "cannot write the unit file: %s", strerror(-r));
    }
    return 0;
}

int agent_files_overwrite(const char *directory, const char *name, const char *text, size_t size)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", directory, name);
    _cleanup_(closep) int fd = open(path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0644);

    return fd < 0 ? -errno : file_write_all(fd, text, size);
}

int agent_files_remove(int fd, const char *name, struct err *err)
{
    if (unlinkat(fd, name, 0) < 0 && errno != ENOENT)
        return err_set(err, -errno, "cannot remove the unit file: %s", strerror(errno));
    return 0;
}

bool agent_files_leads_to(int directory, const char *link, const char *path)
{
    char target[PATH_MAX];
    ssize_t size = readlinkat(directory, link, target, sizeof target - 1);

    if (size < 0)
        return false;
    target[size] = '\0';
    return streq(target, path);
}

void agent_files_links(const char *links, const char *directory, void (*each)(const char *name, void *data),
                       void *data)
{
    _cleanup_(closedirp) DIR *dir = opendir(links);

    DIRECTORY_FOREACH (entry, dir) {
        _cleanup_(freep) char *path = xasprintf("%s/%s", directory, entry->d_name);

        if (is_our_name(entry->d_name) && agent_files_leads_to(dirfd(dir), entry->d_name, path))
            each(entry->d_name, data);
    }
}

void agent_files_touch(int directory)
{
    struct timespec times[2] = {{.tv_nsec = UTIME_OMIT}};

    if (clock_gettime(CLOCK_REALTIME, &times[1]) == 0)
        futimens(directory, times);
}

bool agent_files_link(const char *links, const char *directory, const char *name)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", directory, name);
    const int r = file_make_directory(links);
    _cleanup_(closep) int fd = r >= 0 ? open(links, O_RDONLY | O_DIRECTORY | O_CLOEXEC) : -1;

    if (fd >= 0 && symlinkat(path, fd, name) == 0) {
        agent_files_touch(fd);
        return true;
    }
    if (r < 0 || errno != EEXIST)
        log_debug("cannot create the link %s/%s, leaving it to systemd: %s", links, name,
                  strerror(r < 0 ? -r : errno));
    return false;
}

/* The name that the unit gets for 'alias': an instance takes a template's name with its own instance. NULL:
 * systemd refuses the alias. The caller owns it. */
static char *alias_name(const char *name, const char *alias)
{
    struct unit_name_parts own, other;

    if (unit_name_check(alias, NULL) < 0 || unit_name_split(name, &own) < 0 ||
        unit_name_split(alias, &other) < 0 || !streq(own.suffix, other.suffix) || own.has_at != other.has_at)
        return NULL;
    if (!unit_name_is_template(alias))
        return xstrdup(alias);
    return xasprintf("%.*s%s", (int)other.name_size, alias, own.instance);
}

void agent_aliases_link(const char *links, const char *name, const struct unit_file *file)
{
    _cleanup_(strlist_done) struct strlist aliases = {0};
    _cleanup_(freep) char *target = xasprintf("%s/%s", links, name);

    if (file != NULL)
        instances_find_aliases(file, name, &aliases);
    for (size_t i = 0; i < aliases.count; i++) {
        _cleanup_(freep) char *alias = alias_name(name, aliases.items[i]),
                              *link = alias != NULL ? xasprintf("%s/%s", links, alias) : NULL;

        if (link != NULL && symlink(target, link) < 0 && errno != EEXIST)
            log_debug("cannot create the link %s, leaving it to systemd: %s", link, strerror(errno));
    }
}

static bool holds_links(const char *directory)
{
    return str_has_suffix(directory, ".wants") || str_has_suffix(directory, ".requires") ||
           str_has_suffix(directory, ".upholds");
}

void agent_files_unlink(const char *links, const char *directory, const char *name)
{
    _cleanup_(freep) char *path = xasprintf("%s/%s", directory, name),
                          *link = xasprintf("%s/%s", links, name);
    _cleanup_(closedirp) DIR *dir = NULL;

    if (!agent_files_leads_to(AT_FDCWD, link, path))
        return; /* The usual case: systemd has removed the unit's links. */
    dir = opendir(links);
    DIRECTORY_FOREACH (entry, dir) {
        _cleanup_(freep) char *inner = xasprintf("%s/%s", entry->d_name, name);

        if (agent_files_leads_to(dirfd(dir), entry->d_name, path))
            unlinkat(dirfd(dir), entry->d_name, 0);
        else if (holds_links(entry->d_name) && agent_files_leads_to(dirfd(dir), inner, path))
            unlinkat(dirfd(dir), inner, 0);
    }
}
