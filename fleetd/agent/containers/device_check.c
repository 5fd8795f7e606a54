/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/device_check.h"

#include <assert.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/libexec.h"
#include "fleetd/agent/containers/commands.h"
#include "fleetd/agent/containers/task.h"
#include "protocol/container_trial.h"
#include "units/exec_line.h"
#include "units/quadlet/devices.h"

#define AGAIN_MS 2000u

/* $0 is a static program, and the arguments are the names. An empty directory is no device. */
static const char script[] =
    "for name; do "
    "if [ -z \"${name##/*}\" ]; then "
    "[ -z \"$(find -H \"$name\" ! -type d -print -quit 2>/dev/null)\" ] || [ ! -e \"$name\" ] || echo \"has "
    "$name\"; "
    "continue; fi; "
    "root=$(mktemp -d /run/fleet-device-XXXXXX) || exit; "
    "if said=$(timeout 60 " PODMAN_PROGRAM " --events-backend=none run --rm --network=none --log-driver=none "
    "--security-opt=label=disable \"--volume=$0:/trial:ro\" \"--device=$name\" --rootfs \"$root\" "
    "/trial " CONTAINER_TRIAL_VERB " 2>&1); then echo \"has $name\"; "
    "else printf 'lacks %s %s\\n' \"$name\" \"$(printf %s \"$said\" | tail -n 1)\"; fi; "
    "rm -rf --one-file-system \"$root\"; "
    "done";

struct unit_file *device_check_service(const struct strlist *names)
{
    struct unit_file *service = unit_file_new();
    _cleanup_(strlist_done) struct strlist command = {0};
    _cleanup_(freep) char *line = NULL;
    struct err err = {0};
    int r;

    strlist_add(&command, "/bin/sh");
    strlist_add(&command, "-c");
    strlist_add(&command, script);
    strlist_take(&command, xasprintf("%s/fleet-health", libexec_directory()));
    for (size_t i = 0; i < names->count; i++) {
        assert(device_name_is_valid(names->items[i]));
        strlist_add(&command, names->items[i]);
    }
    r = exec_line_new(&command, false, &line, &err);
    assert(r >= 0);
    unit_file_add(service, "Service", "ExecStart", line);
    unit_file_add(service, "Service", "LogLevelMax", "notice"); /* It runs all day. */
    return service;
}

bool device_check_has(const char *output, const char *name)
{
    _cleanup_(strlist_done) struct strlist present = {0};

    podman_output_values(output, "has", &present);
    return strlist_has(&present, name);
}

/* ---- the step ---- */

struct device_state {
    struct podman_task *task; /* NULL: the next check is due at 'again_ms'. */
    uint64_t again_ms;
    char *missing; /* The result of the last check; NULL: there was none. */
};

/* A command of the unit may create its device, as modprobe does. Then only the start can tell. */
static bool applies(const struct preparation *p)
{
    return quadlet_devices(p->requirements->quadlet)->count > 0 && assignment_launches(p->assignment) &&
           !p->requirements->quadlet->may_create_devices;
}

/* NULL: the host has all. The caller owns the text. */
static char *describe_missing(const struct strlist *names, const char *output)
{
    for (size_t i = 0; i < names->count; i++) {
        _cleanup_(freep) char *key = xasprintf("lacks %s", names->items[i]);
        _cleanup_(strlist_done) struct strlist said = {0};

        if (device_check_has(output, names->items[i]))
            continue;
        podman_output_values(output, key, &said);
        return said.count > 0
                   ? xasprintf("Podman cannot use the device %s: %.300s", names->items[i], said.items[0])
                   : xasprintf("the device %s is missing", names->items[i]);
    }
    return NULL;
}

/* A machine gets a global unit before it has reported its devices, and then loses it again. That is no
 * failure. */
static enum prepare_result await_leader(struct preparation *p, struct device_state *state)
{
    prepare_wake_in(p, state->again_ms - uv_now(p->agent->loop));
    return prepare_wait(p, "%s", state->missing);
}

static enum prepare_result check(struct preparation *p, void **data)
{
    const struct strlist *names = &p->requirements->quadlet->devices;
    struct device_state *state = *data ?: (*data = NEW0(struct device_state));
    enum prepare_result result;
    const char *text;

    /* The unit runs with this revision, and keeps running. A host without Podman fails in the next step. */
    if (p->is_carried_out || p->agent->podman.version[0] == '\0')
        return PREPARE_DONE;
    if (state->task == NULL && uv_now(p->agent->loop) < state->again_ms)
        return await_leader(p, state);
    if (state->task == NULL) {
        _cleanup_(unit_file_freep) struct unit_file *service = device_check_service(names);

        state->task = podman_task_start(
            p->agent, &(struct podman_order){.description = "Check the devices of a unit of fleet",
                                             .service = service,
                                             .on_end = prepare_wake,
                                             .data = p});
    }
    result = podman_task_result(state->task, &text);
    if (result == PREPARE_WAITING)
        return prepare_wait(p, "%s", state->missing ?: "checking its devices");
    free(state->missing);
    state->missing = result == PREPARE_DONE ? describe_missing(names, text)
                                            : xasprintf("cannot check its devices: %s", text);
    podman_task_free(TAKE_PTR(state->task));
    if (state->missing == NULL)
        return PREPARE_DONE;
    if (!p->requirements->global || p->is_ahead)
        return prepare_fail(p, "%s", state->missing);
    state->again_ms = uv_now(p->agent->loop) + AGAIN_MS;
    return await_leader(p, state);
}

static void release(struct preparation *p, void *data)
{
    struct device_state *state = data;

    podman_task_free(state->task);
    free(state->missing);
    free(state);
}

const struct prepare_step prepare_devices_step = {
    .name = "devices", .applies = applies, .prepare = check, .release = release};
