/* SPDX-License-Identifier: Apache-2.0 */
/* import: copies local data to the machines on which the containers of a directory will run, and makes those
 * their homes. tar packs and unpacks it, through "fleetctl run --pipe". All data is unpacked beside its place
 * first, so no container ever finds a part of it. */
#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <spawn.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "base/alloc.h"
#include "base/file.h"
#include "fleetctl/changes/apply_request.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs.h"
#include "units/name.h"
#include "units/quadlet/rules.h"
#include "units/requirements.h"

#define LEVEL_IMPORT 13

/* The arguments are a volume's name or a path, a step, the name of a single file, and the umask for the
 * parents. Data takes the steps "unpack" and "install", and an empty directory "check" and "create". With
 * uid=, Podman leaves the volume's owner alone at the first start. */
#define SCRIPT                                                                                             \
    "to=$1; "                                                                                              \
    "case $to in /*) ;; *) podman volume exists -- \"$1\" || podman volume create --opt=o=uid=0 "          \
    "--opt=nocopy -- \"$1\" "                                                                              \
    ">/dev/null; "                                                                                         \
    "to=$(podman volume inspect --format={{.Mountpoint}} -- \"$1\");; esac; "                              \
    "[ $2 != create ] || exec mkdir -p -- \"$to\"; "                                                       \
    "to=$(realpath -m -- \"$to\"); new=$to.fleet-import; "                                                 \
    "[ $2 != check ] || { [ -e \"$to\" ] && [ -n \"$(find \"$to\" ! -type d -print -quit)\" ]; } || exit " \
    "0; "                                                                                                  \
    "if [ -e \"$to\" ] && [ -n \"$(ls -A -- \"$to\")\" ] || mountpoint -q -- \"$to\"; then "               \
    "echo \"$1 on $(uname -n) has files or is a mount point: move those away, or leave it out if it has "  \
    "the data\" >&2; exit 1; fi; "                                                                         \
    "if [ $2 = install ]; then sync -f -- \"$new\"; mv -T -- \"$new/$3\" \"$to\"; [ -z \"$3\" ] || rmdir " \
    "-- \"$new\"; exec sync -f -- \"$to\"; fi; "                                                           \
    "rm -rf -- \"$new\"; (umask $4; mkdir -p -- \"$new\"); "                                               \
    "exec tar --extract --numeric-owner --same-permissions --acls --xattrs --directory=\"$new\""

struct source {
    const char *volume, *path; /* Of the argument. 'path' "": an empty directory. */
    char *name;                /* On the machine: Podman's name of the volume, or the path. */
    char *machine_id;
    char *directory, *file; /* What tar packs. 'file' "": the whole directory. */
    struct strlist units;   /* The sticky units that mount it. */
    struct strlist peers;   /* MachineOf= of the containers that mount it. */
    bool is_written;        /* A container may write to it. */
    bool is_kept;           /* It counts as the data of one of 'units'. */
    bool is_pinned;         /* A container that mounts it has MachineID=. */
    bool is_there;          /* The machine is this computer, and the path is the same. */
};

struct import {
    struct ctl *ctl;
    struct apply_request request;
    struct strlist words; /* The arguments, split at "=". */
    json_t *homes;        /* Unit -> machine id */
    struct source *sources;
    size_t count;
};

static void import_done(struct import *import)
{
    for (struct source *source = import->sources; source < import->sources + import->count; source++) {
        free(source->name);
        free(source->machine_id);
        free(source->directory);
        free(source->file);
        strlist_done(&source->units);
        strlist_done(&source->peers);
    }
    free(import->sources);
    json_decref(import->homes);
    strlist_done(&import->words);
    apply_request_done(&import->request);
}

/* ---- the plan ---- */

static bool is_same_source(const char *mounted, const char *given)
{
    _cleanup_(strlist_done) struct strlist a = {0}, b = {0};
    _cleanup_(freep) char *left = NULL, *right = NULL;

    strlist_add_split(&a, mounted, '/');
    strlist_add_split(&b, given, '/');
    strlist_remove(&a, ".");
    left = strlist_join(&a, "/");
    right = strlist_join(&b, "/");
    return mounted[0] == given[0] && streq(left, right);
}

/* A volume with a device or driver is not in Podman's own directory. */
static bool is_elsewhere(const struct apply_file *file, const char *volume)
{
    _cleanup_(freep) char *path = local_file_template_path(file->local->path, volume), *text = NULL;
    _cleanup_(unit_file_freep) struct unit_file *parsed = NULL;
    size_t size;

    return quadlet_kind_of(volume) == QUADLET_VOLUME &&
           file_read(path, UNIT_FILE_SIZE_MAX, &text, &size) == 0 &&
           unit_file_parse(text, size, &parsed, NULL) == 0 &&
           (unit_file_get(parsed, "Volume", "Device") != NULL ||
            unit_file_get(parsed, "Volume", "Driver") != NULL);
}

static int add_user(struct source *source, const struct apply_file *file, struct err *err)
{
    _cleanup_(requirements_freep) struct requirements *r = requirements_new(file->local->file, file->name);

    for (size_t i = 0; r->quadlet != NULL && i < r->quadlet->mount_count; i++) {
        const struct quadlet_mount *mount = &r->quadlet->mounts[i];

        if (!is_same_source(mount->source, source->volume) ||
            (mount->volume == NULL && source->volume[0] != '/'))
            continue;
        if (r->global || unit_name_is_template(file->name) || is_elsewhere(file, mount->source))
            return err_set(err, -EINVAL, "%s may use it on several machines: put the data there yourself",
                           file->name);
        source->name = source->name ?: xstrdup(mount->volume ?: source->volume);
        source->is_written |= mount->is_writable;
        source->is_pinned |= r->has_machine_id;
        for (size_t j = 0; j < r->machine_of.count; j++)
            strlist_add(&source->peers, r->machine_of.items[j]);
        if (r->state.sticky != STICKY_YES && !state_is_sticky_by_volume(r))
            continue;
        source->is_kept |= mount->is_writable;
        if (!strlist_has(&source->units, file->name))
            strlist_add(&source->units, file->name);
    }
    return 0;
}

static int read_source(struct import *import, struct source *source, struct err *err)
{
    const struct apply_files *files = &import->request.files;
    _cleanup_(freep) char *real = realpath(source->path, NULL);
    struct stat st = {.st_mode = S_IFDIR};
    int r = 0;

    if (source->path[0] != '\0' && (real == NULL || stat(real, &st) < 0))
        return err_set(err, -errno, "cannot read %s: %s", source->path, strerror(errno));
    if (!S_ISDIR(st.st_mode) && (!S_ISREG(st.st_mode) || source->volume[0] != '/'))
        return err_set(err, -ENOTDIR, "%s is no directory", source->path);
    source->file = xstrdup(S_ISDIR(st.st_mode) ? "" : basename(real));
    source->directory = real != NULL ? xstrndup(real, strlen(real) - strlen(source->file)) : NULL;
    for (size_t i = 0; i < files->count && r == 0; i++)
        r = add_user(source, &files->items[i], err);
    if (r == 0 && source->name == NULL)
        return err_set(err, -ENOENT, "no container of the directory has that before the colon in Volume=");
    /* On another machine, a missing file fails the start, but a directory or volume may just be empty. */
    if (r == 0 && (source->units.count == 0 || (!source->is_kept && S_ISDIR(st.st_mode))))
        return err_set(err, -EINVAL,
                       "no container would keep the data: add Sticky=PATH to one that mounts it, with the "
                       "path in that container");
    return r;
}

/* The home of a unit that the cluster does not have yet; NULL: there is none. */
static const char *home_of(const struct import *import, const char *unit)
{
    return json_string_value(json_object_get(import->homes, unit));
}

/* A dry run ignores the homes from an earlier import. Units that it has planned together follow such a home.
 */
static const char *machine_of(const struct import *import, const json_t *unit)
{
    const char *planned = ctl_api_text(unit, "plannedMachineID"),
               *home = home_of(import, ctl_api_text(unit, "name"));

    JSON_FOREACH (other, import->request.change.replies)
        if (home == NULL && planned[0] != '\0' && streq(ctl_api_text(other, "plannedMachineID"), planned))
            home = home_of(import, ctl_api_text(other, "name"));
    return home ?: planned;
}

static int read_homes(struct import *import, struct err *err)
{
    int r = 0;

    import->homes = json_object();
    for (size_t i = 0; i < import->request.files.count && r >= 0; i++) {
        const char *unit = import->request.files.items[i].name;
        _cleanup_(freep) char *escaped = ctl_api_escape(unit), *path = xasprintf("homes?unit=%s", escaped);
        json_auto_t *reply = NULL;

        r = ctl_api_call(import->ctl->api, "GET", path, NULL, 0, &reply, err);
        JSON_FOREACH (home, json_object_get(reply, "homes"))
            json_object_set(import->homes, unit, json_object_get(home, "machineID"));
    }
    return r < 0 ? r : 0;
}

static int find_machine(struct import *import, struct source *source, struct err *err)
{
    _cleanup_(freep) char *real = realpath(source->name, NULL);
    char own_id[64] = "";

    JSON_FOREACH (unit, import->request.change.replies) {
        const char *name = ctl_api_text(unit, "name"), *id = machine_of(import, unit);

        if (!strlist_has(&source->units, name))
            continue;
        if (ctl_api_text(unit, "unplaced")[0] != '\0')
            return err_set(err, -EBUSY, "%s", ctl_api_text(unit, "unplaced"));
        if (id[0] == '\0' || ctl_api_get(import->ctl->api, "units", name, NULL, NULL) != -ENOENT)
            return err_set(err, -EBUSY,
                           "the cluster has %s already, which may have written data: destroy that unit with "
                           "its data first",
                           name);
        if (source->machine_id != NULL && !streq(source->machine_id, id))
            return err_set(err, -EINVAL,
                           "its containers would run on different machines: add MachineOf= to %s", name);
        source->machine_id = source->machine_id ?: xstrdup(id);
    }
    if (source->machine_id == NULL)
        return err_set(err, -EPROTO, "the leader has planned no machine for %s", source->units.items[0]);
    file_read_head("/etc/machine-id", own_id, sizeof own_id);
    source->is_there = source->name[0] == '/' && str_has_prefix(own_id, source->machine_id) && real != NULL &&
                       streq(source->path, source->name);
    return 0;
}

/* Whether two volumes or paths are the same, or one is inside the other. */
static bool overlaps(const char *a, const char *b)
{
    const size_t size = MIN(strlen(a) - str_has_suffix(a, "/"), strlen(b) - str_has_suffix(b, "/"));

    return size > 0 && strncmp(a, b, size) == 0 && strchr("/", a[size]) != NULL &&
           strchr("/", b[size]) != NULL;
}

/* 'home' is an item of GET /data, and 'unit' its unit. */
static int check_sharer(struct import *import, const json_t *home, const json_t *unit, struct err *err)
{
    const char *name = ctl_api_text(home, "name");
    _cleanup_(requirements_freep) struct requirements *r = cluster_units_requirements(unit, name);

    for (size_t i = 0; r->quadlet != NULL && i < r->quadlet->mount_count; i++)
        for (const struct source *source = import->sources; source < import->sources + import->count;
             source++) {
            const struct quadlet_mount *mount = &r->quadlet->mounts[i];

            if (overlaps(source->name, mount->volume ?: mount->source) &&
                (mount->is_writable || source->is_written) && !source->is_pinned &&
                !strlist_has(&source->peers, name))
                return err_set(
                    err, -EBUSY,
                    "%s: %s mounts %s on %s: to share that data, add MachineOf=%s to %s, and leave out what "
                    "is there already; for a separate copy, add MachineID= of another machine",
                    source->volume, name, mount->source, ctl_api_text(home, "hostname"), name,
                    source->units.items[0]);
        }
    return 0;
}

/* Applications that have shared a directory on one host must not get a copy each, and others must not meet in
 * one by chance. "apply" refuses only two writers of the very same path. */
static int check_sharers(struct import *import, struct err *err)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    _cleanup_(strlist_done) struct strlist names = {0};
    json_auto_t *homes = NULL;
    int r = ctl_read_all(import->ctl, "data", "data", false, &homes, err);

    JSON_FOREACH (home, homes)
        strlist_add(&names, ctl_api_text(home, "name"));
    if (r == 0)
        r = cluster_units_init_named(&stored, import->ctl, &names, err);
    for (size_t i = 0; i < names.count && r == 0; i++) {
        const json_t *unit;

        r = cluster_units_get(&stored, names.items[i], &unit, err);
        if (r == 0 && unit != NULL)
            r = check_sharer(import, json_array_get(homes, i), unit, err);
    }
    return r;
}

/* Whatever "apply" would refuse is found before the first byte is copied. */
static int plan(struct import *import, struct err *err)
{
    json_int_t level;
    int r = apply_request_read_level(import->ctl, &level, err);

    if (r == 0 && level < LEVEL_IMPORT)
        return err_set(err, -EPROTO,
                       "import requires fleet 3.1.0 or newer on all machines (fleetctl list-machines shows "
                       "the older ones)");
    if (r == 0)
        r = apply_request_prepare(&import->request, import->ctl, level, err);
    if (r == 0)
        r = apply_request_send(&import->request, import->ctl, true, err) ?: read_homes(import, err);
    for (size_t i = 0; i < import->count && r == 0; i++) {
        struct source *source = &import->sources[i];

        r = read_source(import, source, err) ?: find_machine(import, source, err);
        for (size_t j = 0; j < i && r == 0; j++)
            if (source->directory != NULL && import->sources[j].directory != NULL &&
                overlaps(source->name, import->sources[j].name))
                r = err_set(err, -EINVAL, "it overlaps with %s: leave out the inner one",
                            import->sources[j].volume);
        if (r < 0)
            return err_prefix(err, r, "%s", source->volume);
    }
    return r ?: check_sharers(import, err);
}

/* ---- the copy ---- */

/* Empties 'argv'. Returns the process, or -1. A descriptor of -1 is /dev/null. */
static pid_t start(const char *program, struct strlist *argv, int input, int output)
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
    r = posix_spawnp(&pid, program, &files, NULL, argv->items, environ);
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

static pid_t start_script(const struct import *import, const struct source *source, const char *step,
                          int input)
{
    const char *const words[] = {"run",
                                 "--pipe",
                                 "--quiet",
                                 "--machine",
                                 source->machine_id,
                                 "--description=fleetctl import",
                                 "/bin/sh",
                                 "-ec",
                                 SCRIPT,
                                 "import",
                                 source->name,
                                 step,
                                 source->file,
                                 has_private_parent(source) ? "077" : "022"};
    struct strlist argv = {0};

    strlist_add(&argv, "fleetctl");
    ctl_options_repeat(&import->ctl->options, &argv);
    strlist_remove(&argv, "--apply");
    for (size_t i = 0; i < ARRAY_SIZE(words); i++)
        strlist_add(&argv, words[i]);
    return start("/proc/self/exe", &argv, input, STDOUT_FILENO);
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
    sender = start("tar", &argv, -1, ends[1]);
    receiver = start_script(import, source, "unpack", ends[0]);
    close(ends[0]);
    close(ends[1]);
    return succeeds(sender) + succeeds(receiver) == 2;
}

static int set_homes(struct import *import, const struct source *source, struct err *err)
{
    int r = 0;

    for (size_t i = 0; i < source->units.count && r >= 0; i++) {
        json_auto_t *body = json_pack("{s:s, s:s, s:s}", "unit", source->units.items[i], "state", "imported",
                                      "machineID", source->machine_id);

        r = ctl_api_call(import->ctl->api, "POST", "homes", body, 0, NULL, err);
    }
    return r;
}

/* The homes are set before the data is in place, so the data is never on a machine that its units may avoid.
 */
static int copy(struct import *import, struct err *err)
{
    const struct source *end = import->sources + import->count;

    for (const struct source *source = import->sources; source < end; source++) {
        if (source->directory != NULL)
            print_line("Copying %s to %s", source->volume, ctl_hostname(import->ctl, source->machine_id));
        fflush(stdout);
        if (set_homes(import, source, err) < 0)
            return -EIO;
        if (source->directory == NULL && !succeeds(start_script(import, source, "check", -1)))
            return err_set(err, -EIO, "%s cannot start empty, so nothing is imported", source->volume);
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
                !succeeds(start_script(import, source, is_empty ? "create" : "install", -1)))
                return err_set(err, -EIO,
                               "%s is not in place: repeat the command without the volumes that are imported",
                               source->volume);
            print_line("%s %s", is_empty ? "Created" : "Imported", source->volume);
            fflush(stdout);
        }
    return 0;
}

int verb_import(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(import_done) struct import import = {.ctl = ctl, .request.is_strict = true};
    const struct strlist directory = {.items = args->items, .count = 1};
    struct err err = {0};
    int r;

    import.sources = xcalloc(args->count, sizeof *import.sources);
    for (size_t i = 1; i < args->count; i++) {
        char *path = xstrdup(args->items[i]);
        const char *volume;

        strlist_take(&import.words, path);
        volume = strsep(&path, "=");
        if (volume[0] == '\0' || (path == NULL && volume[0] != '/'))
            return ctl_usage("fleetctl import: expected VOLUME=SOURCE, as in shop-data.volume=./data");
        import.sources[import.count++] = (struct source){.volume = volume, .path = path ?: volume};
    }
    r = apply_request_read(&import.request, ctl, &directory);
    if (r != CTL_EXIT_DONE)
        return r;
    r = plan(&import, &err) ?: copy(&import, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error importing data");
    r = ctl->options.apply ? verb_apply(ctl, &directory) : CTL_EXIT_DONE;
    if (r != CTL_EXIT_DONE)
        print_error("The data is imported. To try again, run only: fleetctl apply %s", args->items[0]);
    return r;
}
