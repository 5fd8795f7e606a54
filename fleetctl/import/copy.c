/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/import/copy.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <spawn.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/parse.h"
#include "base/size.h"
#include "fleetctl/output/output.h"
#include "fleetctl/program.h"

#define SELF   "/proc/self/exe"
#define ASK_MS (UINT64_C(60) * 60 * 1000) /* A step may write all data to the disk. */
#define STEP(step, source) \
    ((const char *const[]){"fleet-data", "import", step, (source)->name, (source)->file, NULL})

bool import_overlaps(const char *a, const char *b)
{
    const size_t size = MIN(strlen(a) - str_has_suffix(a, "/"), strlen(b) - str_has_suffix(b, "/"));

    return size > 0 && strncmp(a, b, size) == 0 && strchr("/", a[size]) != NULL &&
           strchr("/", b[size]) != NULL;
}

/* ---- commands on the machines ---- */

bool import_is_here(const char *machine_id)
{
    char own_id[64] = "";

    file_read_head("/etc/machine-id", own_id, sizeof own_id);
    return str_has_prefix(own_id, machine_id);
}

static void compose_run(const struct ctl *ctl, const char *machine_id, const char *const *command,
                        struct strlist *ret)
{
    strlist_add(ret, SELF);
    ctl_options_repeat(&ctl->options, ret);
    strlist_remove(ret, "--apply");
    strlist_remove(ret, "--prepare");
    strlist_add_split(ret, "run,--pipe,--quiet,--description=fleetctl import,--machine", ',');
    strlist_add(ret, machine_id);
    for (; *command != NULL; command++)
        strlist_add(ret, *command);
}

int import_ask(const struct ctl *ctl, const char *machine_id, const char *const *command,
               struct strbuf *output, struct err *err)
{
    _cleanup_(strlist_done) struct strlist argv = {0};
    _cleanup_(strbuf_done) struct strbuf errors = {0};
    int r;

    compose_run(ctl, machine_id, command, &argv);
    strlist_take(&argv, NULL);
    r = program_run((const char *const *)argv.items, (const char *const *)environ, ASK_MS, output, &errors);
    if (r > 0 && errors.size > 0)
        return err_set(err, -EIO, "%.*s", (int)errors.size - str_has_suffix(errors.text, "\n"), errors.text);
    return r == 0 ? 0 : err_set(err, -EIO, "%s has failed: %s", command[0], strerror(r < 0 ? -r : EIO));
}

/* ---- before the copy ---- */

/* The old application still runs, so files may vanish. */
static int measure(const struct source *source, uint64_t *ret_bytes, struct err *err)
{
    FTS *tree =
        fts_open((char *[]){(char *)source->path, NULL}, FTS_COMFOLLOW | FTS_PHYSICAL | FTS_NOCHDIR, NULL);
    int r = 0;

    if (tree == NULL)
        return err_set(err, -errno, "cannot read %s: %s", source->path, strerror(errno));
    for (const FTSENT *entry; r == 0 && (entry = fts_read(tree)) != NULL;) {
        const bool is_file = entry->fts_info == FTS_F;
        const int code = is_file && access(entry->fts_path, R_OK) < 0 ? errno : entry->fts_errno;

        if (code != 0 && code != ENOENT)
            r = err_set(err, -code, "cannot read %s here: %s; run the command as root", entry->fts_path,
                        strerror(code));
        else if (is_file)
            *ret_bytes +=
                (uint64_t)entry->fts_statp->st_blocks * S_BLKSIZE / (entry->fts_statp->st_nlink ?: 1);
    }
    fts_close(tree);
    return r;
}

/* Whether the machine has the space after it has dropped what it can do without. */
static bool makes_space(const struct ctl *ctl, const struct source *source, uint64_t bytes)
{
    _cleanup_(freep) char *number = xasprintf("%ju", (uintmax_t)bytes);
    _cleanup_(strbuf_done) struct strbuf reply = {0};

    return import_ask(ctl, source->machine_id,
                      (const char *const[]){"fleet-data", "import", "make-space", source->name, number, NULL},
                      &reply, &(struct err){0}) == 0;
}

/* 'reply' is "FREE-BYTES DEVICE". 'needed' has the bytes of the earlier sources for each disk. */
static int check_space(const struct ctl *ctl, const struct source *source, const char *reply, json_t *needed,
                       struct err *err)
{
    _cleanup_(freep) char *disk = NULL, *wanted = NULL, *available = NULL;
    uint64_t free_bytes, bytes;

    if (parse_uint64_prefix(&reply, 0, UINT64_MAX, &free_bytes) < 0)
        return err_set(err, -EPROTO, "the machine has not reported its free space");
    disk = xasprintf("%s%s", source->machine_id, reply);
    bytes = (uint64_t)ctl_api_number(needed, disk);
    if (measure(source, &bytes, err) < 0)
        return -EIO;
    json_object_set_new(needed, disk, json_integer((json_int_t)bytes));
    if (bytes <= free_bytes || makes_space(ctl, source, bytes))
        return 0;
    wanted = size_format(bytes);
    available = size_format(free_bytes);
    return err_set(err, -ENOSPC,
                   "the import needs %s of that disk, but %s are free: free some space, or name another "
                   "machine in MachineID=",
                   wanted, available);
}

static int set_homes(struct import *import, const struct source *source, struct err *err)
{
    int r = 0;

    for (size_t i = 0; i < source->units.count && r >= 0; i++) {
        json_auto_t *body = json_pack("{s:s, s:s, s:s}", "unit", source->units.items[i], "state", "imported",
                                      "machineID", source->machine_id);

        if (json_object_get(import->stored, source->units.items[i]) == NULL)
            r = ctl_api_call(import->ctl->api, "POST", "homes", body, 0, NULL, err);
    }
    return r < 0 ? r : 0;
}

/* The homes are set before the data is in place, so the data is never on a machine that its units may avoid.
 */
int import_reserve(struct import *import, struct err *err)
{
    json_auto_t *needed = json_object();
    int r = 0;

    for (const struct source *source = import->sources; source < import->sources + import->count; source++) {
        _cleanup_(strbuf_done) struct strbuf reply = {0};

        /* Without --prepare, the application is down, and the step "unpack" checks its own place. */
        if (source->is_there || (source->directory != NULL && !import->ctl->options.prepare))
            continue;
        r = import_ask(import->ctl, source->machine_id,
                       STEP(source->directory != NULL ? "check" : "check-empty", source), &reply, err);
        if (r == 0 && source->directory != NULL)
            r = check_space(import->ctl, source, reply.text ?: "", needed, err);
        if (r < 0)
            return err_prefix(err, r, "%s on %s", source->volume,
                              ctl_hostname(import->ctl, source->machine_id));
    }
    for (size_t i = 0; i < import->count && r == 0; i++)
        r = set_homes(import, &import->sources[i], err);
    return r;
}

/* ---- the copy ---- */

/* Empties 'argv'. Returns the process, or -1. A descriptor of -1 is /dev/null. */
static pid_t start(struct strlist *argv, int input, int output)
{
    posix_spawn_file_actions_t files;
    pid_t pid;
    int r;

    posix_spawn_file_actions_init(&files);
    if (input >= 0)
        posix_spawn_file_actions_adddup2(&files, input, STDIN_FILENO);
    else
        posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    posix_spawn_file_actions_adddup2(&files, output, STDOUT_FILENO);
    strlist_take(argv, NULL);
    r = posix_spawnp(&pid, argv->items[0], &files, NULL, argv->items, environ);
    if (r != 0)
        print_error("Cannot run %s: %s", argv->items[0], strerror(r));
    posix_spawn_file_actions_destroy(&files);
    strlist_done(argv);
    return r == 0 ? pid : -1;
}

static bool succeeds(pid_t pid)
{
    int status;

    return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
}

/* Files that all users may read are often protected only by a directory above them, such as a home. */
static bool has_private_parent(const struct source *source)
{
    _cleanup_(freep) char *path = xstrdup(source->directory ?: "");
    struct stat st;

    for (char *slash; (slash = strrchr(path, '/')) != NULL;) {
        *slash = '\0';
        if (stat(path, &st) == 0 && (st.st_mode & S_IXOTH) == 0)
            return true;
    }
    return false;
}

/* tar fails for a file that it cannot read, and for one that changes meanwhile. */
static bool unpack(const struct import *import, const struct source *source)
{
    struct strlist argv = {0};
    pid_t sender, receiver;
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) < 0)
        return false;
    strlist_add_split(
        &argv, "tar --create --file=- --blocking-factor=1 --numeric-owner --sparse --acls --xattrs", ' ');
    strlist_take(&argv, xasprintf("--directory=%s", source->directory));
    strlist_take(&argv, xasprintf("./%s", source->file));
    sender = start(&argv, -1, ends[1]);
    compose_run(import->ctl, source->machine_id,
                STEP(has_private_parent(source) ? "unpack-private" : "unpack", source), &argv);
    receiver = start(&argv, ends[0], STDOUT_FILENO);
    close(ends[0]);
    close(ends[1]);
    return succeeds(sender) + succeeds(receiver) == 2;
}

int import_copy(struct import *import, struct err *err)
{
    _cleanup_(strbuf_done) struct strbuf output = {0};
    const struct source *end = import->sources + import->count;

    for (const struct source *source = import->sources; source < end; source++) {
        if (source->directory != NULL)
            print_line("Copying %s to %s", source->volume, ctl_hostname(import->ctl, source->machine_id));
        fflush(stdout);
        if (source->directory != NULL && !source->is_there && !unpack(import, source))
            return err_set(err, -EIO,
                           "%s was not copied, so nothing is imported: stop what writes to it, and repeat "
                           "the command as a user who can read all of it",
                           source->volume);
    }
    for (int is_empty = 0; is_empty <= 1; is_empty++) /* An empty directory may be within another one. */
        for (const struct source *source = import->sources; source < end; source++) {
            if ((source->directory == NULL) != is_empty)
                continue;
            if (!source->is_there &&
                import_ask(import->ctl, source->machine_id, STEP(is_empty ? "create" : "install", source),
                           &output, err) < 0)
                return err_prefix(
                    err, -EIO,
                    "%s is not in place (repeat the command without the volumes that are imported)",
                    source->volume);
            print_line("%s %s", is_empty ? "Created" : "Imported", source->volume);
            fflush(stdout);
        }
    return 0;
}
