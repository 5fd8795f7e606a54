/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/queries/unit_state.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/mman.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/libexec.h"
#include "base/times.h"
#include "fleetd/http/json.h"
#include "fleetd/worker/queries/podman_state.h"
#include "fleetd/worker/queries/unit_actions.h"
#include "protocol/data_query.h"
#include "protocol/limits.h"
#include "protocol/move_task.h"
#include "units/local_state/rules.h"
#include "units/quadlet/quadlet.h"

#define SYSTEMD "org.freedesktop.systemd1"

enum presence { PRESENCE_NONE, PRESENCE_EMPTY, PRESENCE_DATA };

/* Whether the path is below a directory that is closed to fleetd, and certainly does not exist. */
static bool is_hidden_and_absent(struct podman_asker *asker, const char *path)
{
    struct stat status;

    return stat(path, &status) < 0 && errno == EACCES && script_confirms(asker, "test ! -e \"$0\"", path);
}

static bool is_closed_and_empty(struct podman_asker *asker, const char *path)
{
    return script_confirms(asker, "files=$(ls -A \"$0\") && test -z \"$files\" -o \"$files\" = lost+found",
                           path);
}

/* A directory that cannot be read may have data. A new file system has only lost+found. */
static enum presence look_at(struct podman_asker *asker, const char *path)
{
    _cleanup_(closedirp) DIR *directory = opendir(path);

    if (directory == NULL && (errno == ENOENT || is_hidden_and_absent(asker, path)))
        return PRESENCE_NONE;
    if (directory == NULL)
        return is_closed_and_empty(asker, path) ? PRESENCE_EMPTY : PRESENCE_DATA;
    DIRECTORY_FOREACH (entry, directory)
        if (!streq(entry->d_name, "lost+found"))
            return PRESENCE_DATA;
    return PRESENCE_EMPTY;
}

/* NULL: the state directory is no volume. */
static const char *volume_of(const char *name)
{
    return str_has_prefix(name, QUADLET_VOLUME_PREFIX) ? name + strlen(QUADLET_VOLUME_PREFIX) : NULL;
}

static void find_volume(struct podman_asker *asker, const char *name, json_t *found)
{
    _cleanup_(freep) char *words = xasprintf("the volume %s", name);

    if (podman_name_is_valid(name) && !podman_lacks_volume(asker, name))
        json_object_set_new(found, words, json_boolean(!podman_volume_is_empty(asker, name)));
}

static void find_directory(struct podman_asker *asker, const char *name, json_t *found)
{
    _cleanup_(freep) char *path = xasprintf(STATE_ROOT "%s", name),
                          *private = xasprintf(STATE_PRIVATE_ROOT "%s", name);
    enum presence presence = look_at(asker, private);

    if (presence == PRESENCE_NONE)
        presence = look_at(asker, path);
    if (presence != PRESENCE_NONE)
        json_object_set_new(found, path, json_boolean(presence == PRESENCE_DATA));
}

json_t *unit_state_find(sd_bus *bus, const Fleet__HostRequest *request, int cancel_fd)
{
    struct podman_asker asker = {
        .bus = bus, .cancel_fd = cancel_fd, .request = request->id, .until_ms = now_ms() + PODMAN_ASK_MS};
    json_t *found = json_object();

    for (size_t i = 0; i < request->n_state_directories && i < STATE_DIRECTORIES_MAX; i++) {
        const char *name = request->state_directories[i], *volume = volume_of(name);

        if (volume != NULL)
            find_volume(&asker, volume, found);
        else if (state_directory_is_valid(name))
            find_directory(&asker, name, found);
    }
    return found;
}

/* ---- data from before a unit's first start ---- */

/* Succeeds if one of the lines of $0 names data. It lists Podman's volumes at most once. */
#define HAS_DATA                                                                        \
    "has() { ls -A \"$1/\" 2>/dev/null | grep -qvx lost+found; }; "                     \
    "case $0 in *" QUADLET_VOLUME_PREFIX "*) "                                          \
    "all=$(podman volume ls --format '" QUADLET_VOLUME_PREFIX                           \
    "{{.Name}} {{.Mountpoint}}' 2>/dev/null);; esac; "                                  \
    "printf '%s\\n' \"$0\" | { while read -r name; do "                                 \
    "{ has \"" STATE_ROOT "$name\" || has \"" STATE_PRIVATE_ROOT "$name\"; } && exit; " \
    "printf '%s\\n' \"$all\" | { while read -r volume path; do "                        \
    "test \"$volume\" = \"$name\" && has \"$path\" && exit; done; exit 1; } && exit; done; exit 1; }"

static bool may_exist(const char *root, const char *name)
{
    _cleanup_(freep) char *path = xasprintf("%s%s", root, name);
    struct stat status;

    return stat(path, &status) == 0 || (errno != ENOENT && errno != ENOTDIR);
}

static void confirm(json_t *response, const char *name)
{
    _cleanup_(freep) char *key = xasprintf(DATA_QUERY_PREFIX "%s", name);

    json_object_set_new(response, key, json_true());
}

/* Mostly no name has data, and one script shows that. */
static void bisect(struct podman_asker *asker, struct strlist names, json_t *response)
{
    _cleanup_(freep) char *lines = strlist_join(&names, "\n");
    const size_t half = names.count / 2;

    if (names.count == 0 || !script_confirms(asker, HAS_DATA, lines))
        return;
    if (half > 0) {
        bisect(asker, (struct strlist){.items = names.items, .count = half}, response);
        bisect(asker, (struct strlist){.items = names.items + half, .count = names.count - half}, response);
        return;
    }
    confirm(response, lines);
}

void unit_state_add_data(struct podman_asker *asker, const Fleet__HostRequest *request, json_t *response)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    for (size_t i = 0; i < request->n_state_directories && i < DATA_QUERY_NAMES_MAX; i++) {
        const char *name = request->state_directories[i];

        if (name[0] == '/' && access(name, F_OK) == 0)
            confirm(response, name);
        if (volume_of(name) != NULL ? podman_name_is_valid(volume_of(name))
                                    : state_directory_is_valid(name) && (may_exist(STATE_ROOT, name) ||
                                                                         may_exist(STATE_PRIVATE_ROOT, name)))
            strlist_add(&names, name);
    }
    bisect(asker, names, response);
}

/* ---- deleting ---- */

/* Such a directory goes with the outer one. */
static bool is_inside_another(const Fleet__HostRequest *request, const char *name)
{
    for (size_t i = 0; i < request->n_state_directories; i++)
        if (str_has_prefix(name, request->state_directories[i]) &&
            name[strlen(request->state_directories[i])] == '/')
            return true;
    return false;
}

/* A valid name has no "$", which systemd would replace. */
static int make_command(const Fleet__HostRequest *request, const char *verb, struct strlist *argv,
                        struct err *err)
{
    strlist_take(argv, xasprintf("%s/fleet-clean", libexec_directory()));
    strlist_add(argv, verb);
    for (size_t i = 0; i < request->n_state_directories; i++) {
        const char *name = request->state_directories[i];

        if (!state_directory_is_valid(name))
            return err_set(err, -EINVAL, "\"%.64s\" is not a state directory", name);
        if (!is_inside_another(request, name) && volume_of(name) == NULL)
            strlist_add(argv, name);
    }
    return 0;
}

static int check_stopped(sd_bus *bus, const char *unit, struct err *err)
{
    _cleanup_(freep) char *path = NULL, *state = NULL;
    int r = sd_bus_path_encode("/org/freedesktop/systemd1/unit", unit, &path);

    if (r >= 0)
        r = sd_bus_get_property_string(bus, SYSTEMD, path, SYSTEMD ".Unit", "ActiveState", NULL, &state);
    if (r < 0)
        return err_set(err, r, "cannot query its systemd: %s", strerror(-r));
    return streq(state, "inactive") || streq(state, "failed")
               ? 0
               : err_set(err, -EBUSY, "the unit is still %s there", state);
}

/* The command has ended, so its message is in the pipe. */
static int explain_failure(int pipe, const char *unit, const char *error, struct err *err)
{
    char text[ERR_TEXT_MAX];
    const ssize_t size = read(pipe, text, sizeof text - 1);

    if (size <= 0)
        return err_set(err, -EIO, "%s (see journalctl -u %s there)", error, unit);
    text[size - (text[size - 1] == '\n')] = '\0';
    for (char *c = text; *c != '\0'; c++) /* The service's user has chosen the names of the files. */
        *c = (char)(*c >= ' ' && *c < 0x7f ? *c : '?');
    return err_set(err, -EIO, "%s", text);
}

int unit_state_run(sd_bus *bus, struct unit_order order, struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *answers = NULL;
    _cleanup_(closep) int reader = -1, writer = -1;
    const char *error;
    int ends[2], r;

    if (pipe2(ends, O_CLOEXEC | O_NONBLOCK) < 0)
        return err_set(err, -errno, "cannot create a pipe: %s", strerror(errno));
    reader = ends[0];
    writer = ends[1];
    order.error_fd = &writer;
    r = unit_order_run(bus, &order, &answers, err);
    if (r < 0)
        return r;
    error = json_string_value(json_object_get(json_object_get(answers, order.units[0]), "error"));
    return error != NULL ? explain_failure(reader, order.units[0], error, err) : 0;
}

/* Runs a command in a temporary service, before which the unit does not start. */
static int run_command(sd_bus *bus, const Fleet__HostRequest *request, enum process_kind kind,
                       const struct strlist *argv, size_t number, int cancel_fd, struct err *err)
{
    _cleanup_(freep) char *name =
        xasprintf("fleetd-clean-%" PRIu64 "-%" PRIu64 "-%zu.service", now_ms(), request->id, number);
    const struct unit_order order = {.units = &name,
                                     .unit_count = 1,
                                     .command = argv,
                                     .before = request->unit,
                                     .kind = kind,
                                     .until_ms = now_ms() + API_ORDER_WAIT_MS_MAX,
                                     .cancel_fd = cancel_fd};
    const int r = check_stopped(bus, request->unit, err);

    return r < 0 ? r : unit_state_run(bus, order, err);
}

/* Scripts with a volume as $0, and fleet-clean as $1. Without --force, Podman refuses a volume that another
 * container uses. Only "exists" takes no abbreviation. */
#define CHECK_VOLUME                                                                          \
    "podman volume exists \"$0\" && "                                                         \
    "path=$(podman volume inspect --format '{{.Mountpoint}}' \"$0\" 2>/dev/null) || exit 0; " \
    "exec \"$1\" check-volume \"$path\""
#define DELETE_VOLUME "podman volume exists \"$0\"; test $? = 1 || exec podman volume rm \"$0\""

static int run_for_volumes(sd_bus *bus, const Fleet__HostRequest *request, const char *script, size_t *number,
                           int cancel_fd, struct err *err)
{
    for (size_t i = 0; i < request->n_state_directories; i++) {
        const char *name = volume_of(request->state_directories[i]);
        _cleanup_(strlist_done) struct strlist argv = {0};
        int r;

        if (name == NULL)
            continue;
        if (!podman_name_is_valid(name))
            return err_set(err, -EINVAL, "\"%.64s\" is not the name of a volume", name);
        strlist_add_split(&argv, "/bin/sh -c", ' ');
        strlist_add(&argv, script);
        strlist_add(&argv, name);
        strlist_take(&argv, xasprintf("%s/fleet-clean", libexec_directory()));
        r = run_command(bus, request, PROCESS_QUERY, &argv, (*number)++, cancel_fd, err);
        if (r < 0)
            return err_prefix(err, r, "cannot remove the volume %s", name);
    }
    return 0;
}

/* Reads the lines of fleet-clean. */
static void add_displaced(FILE *output, json_t *response)
{
    json_t *copies = json_array();
    char line[PATH_MAX], *path;
    size_t count = 0;

    for (rewind(output); fgets(line, sizeof line, output) != NULL; count++) {
        const uint64_t id = strtoull(line, &path, 10);

        path[strcspn(path, "\n")] = '\0';
        if (count < DISPLACED_LISTED_MAX)
            json_array_append_new(copies, json_pack("{s:I, s:o}", "id", (json_int_t)id, "path",
                                                    http_json_text(path + strspn(path, " "))));
    }
    http_json_set_count(response, "displaced", count);
    http_json_set_array(response, "displacedCopies", copies);
}

/* The unit may run meanwhile. The program asks Podman, as for a move. */
static int delete_displaced(sd_bus *bus, const Fleet__HostRequest *request, int cancel_fd, json_t *response,
                            struct err *err)
{
    _cleanup_(freep) char *name =
        xasprintf("fleetd-clean-%" PRIu64 "-%" PRIu64 ".service", now_ms(), request->id);
    _cleanup_(fclosep) FILE *output = fdopen(memfd_create("displaced", MFD_CLOEXEC), "r");
    _cleanup_(strlist_done) struct strlist argv = {0};
    const int fd = output != NULL ? fileno(output) : -errno;
    const struct unit_order order = {.units = &name,
                                     .unit_count = 1,
                                     .command = &argv,
                                     .kind = PROCESS_MOVE,
                                     .output_fd = &fd,
                                     .until_ms = now_ms() + API_ORDER_WAIT_MS_MAX,
                                     .cancel_fd = cancel_fd};
    int r;

    if (output == NULL)
        return err_set(err, fd, "cannot create a file in memory: %s", strerror(-fd));
    strlist_take(&argv, xasprintf("%s/fleet-clean", libexec_directory()));
    strlist_take(&argv, xasprintf("%s%sdisplaced", request->is_dry_run ? "check-" : "",
                                  request->only_displaced && !request->is_former_home ? "spare-" : ""));
    for (size_t i = 0; i < request->n_state_directories; i++)
        strlist_add(&argv, request->state_directories[i]);
    r = unit_state_run(bus, order, err);
    add_displaced(output, response);
    return r;
}

int unit_state_delete(sd_bus *bus, const Fleet__HostRequest *request, int cancel_fd, json_t *response,
                      struct err *err)
{
    _cleanup_(strlist_done) struct strlist check = {0}, argv = {0};
    size_t number = 0;
    int r = make_command(request, "delete", &argv, err);

    if (r >= 0 && request->only_displaced)
        return delete_displaced(bus, request, cancel_fd, response, err);
    if (r >= 0)
        r = make_command(request, "check", &check, err);
    if (r >= 0)
        r = run_command(bus, request, PROCESS_CLEAN, &check, number++, cancel_fd, err);
    if (r >= 0)
        r = run_for_volumes(bus, request, CHECK_VOLUME, &number, cancel_fd, err);
    if (r >= 0 && !request->is_dry_run)
        r = run_for_volumes(bus, request, DELETE_VOLUME, &number, cancel_fd, err);
    if (r >= 0 && !request->is_dry_run)
        r = run_command(bus, request, PROCESS_CLEAN, &argv, number, cancel_fd, err);
    return r < 0 ? r : delete_displaced(bus, request, cancel_fd, response, err);
}
