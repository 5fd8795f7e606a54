/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/queries/unit_state.h"

#include <dirent.h>
#include <errno.h>
#include <inttypes.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/http/json.h"
#include "fleetd/worker/queries/unit_actions.h"
#include "protocol/limits.h"
#include "units/local_state/rules.h"

#define SYSTEMD "org.freedesktop.systemd1"

enum presence { PRESENCE_NONE, PRESENCE_EMPTY, PRESENCE_DATA };

/* A directory that fleetd may not read may have data. A new file system has only lost+found. */
static enum presence look_at(const char *path)
{
    DIR *directory = opendir(path);
    const struct dirent *entry;
    bool any = false;

    if (directory == NULL)
        return errno == ENOENT ? PRESENCE_NONE : PRESENCE_DATA;
    while (!any && (entry = readdir(directory)) != NULL)
        any =
            !streq(entry->d_name, ".") && !streq(entry->d_name, "..") && !streq(entry->d_name, "lost+found");
    closedir(directory);
    return any ? PRESENCE_DATA : PRESENCE_EMPTY;
}

json_t *unit_state_find(const Fleet__HostRequest *request)
{
    json_t *paths = json_object();

    for (size_t i = 0; i < request->n_state_directories && i < STATE_DIRECTORIES_MAX; i++) {
        const char *name = request->state_directories[i];
        _cleanup_(freep) char *path = xasprintf(STATE_ROOT "%s", name),
                              *private = xasprintf(STATE_PRIVATE_ROOT "%s", name);
        enum presence presence = state_directory_is_valid(name) ? look_at(private) : PRESENCE_NONE;

        if (presence == PRESENCE_NONE && state_directory_is_valid(name))
            presence = look_at(path);
        if (presence != PRESENCE_NONE)
            json_object_set_new(paths, path, json_boolean(presence == PRESENCE_DATA));
    }
    return paths;
}

/* The unit's user owns the outer directory, and could replace a part of the inner one's path by a link. */
static bool is_inside_another(const Fleet__HostRequest *request, const char *name)
{
    for (size_t i = 0; i < request->n_state_directories; i++)
        if (str_has_prefix(name, request->state_directories[i]) &&
            name[strlen(request->state_directories[i])] == '/')
            return true;
    return false;
}

static int make_command(const Fleet__HostRequest *request, struct strlist *argv, struct err *err)
{
    strlist_add_split(argv, "/bin/rm -rf --one-file-system --", ' ');
    for (size_t i = 0; i < request->n_state_directories; i++) {
        const char *name = request->state_directories[i];

        if (!state_directory_is_valid(name))
            return err_set(err, -EINVAL, "\"%.64s\" is not a state directory", name);
        if (is_inside_another(request, name))
            continue;
        strlist_take(argv, xasprintf(STATE_ROOT "%s", name));
        strlist_take(argv, xasprintf(STATE_PRIVATE_ROOT "%s", name));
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

int unit_state_delete(sd_bus *bus, const Fleet__HostRequest *request, int cancel_fd, struct err *err)
{
    _cleanup_(strlist_done) struct strlist argv = {0};
    _cleanup_(freep) char *name =
        xasprintf("fleetd-clean-%" PRIu64 "-%" PRIu64 ".service", now_ms(), request->id);
    _cleanup_(http_json_decrefp) json_t *answers = NULL;
    const struct unit_order order = {.units = &name,
                                     .unit_count = 1,
                                     .command = &argv,
                                     .before = request->unit,
                                     .until_ms = now_ms() + API_ORDER_WAIT_MS_MAX,
                                     .cancel_fd = cancel_fd};
    const char *error;
    int r = make_command(request, &argv, err);

    if (r >= 0)
        r = check_stopped(bus, request->unit, err);
    if (r >= 0)
        r = unit_order_run(bus, &order, &answers, err);
    if (r < 0)
        return r;
    error = json_string_value(json_object_get(json_object_get(answers, name), "error"));
    return error != NULL ? err_set(err, -EIO, "%s (see journalctl -u %s there)", error, name) : 0;
}
