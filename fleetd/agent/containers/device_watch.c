/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/device_watch.h"

#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/log.h"
#include "fleetd/agent/containers/commands.h"
#include "fleetd/agent/containers/device_check.h"
#include "fleetd/agent/containers/disk.h"
#include "fleetd/agent/containers/task.h"

#define FILE_NAME      "devices"
#define ROUND_MS       10000u
#define CDI_MS         (5 * 60000u) /* A CDI name costs a container. */
#define RETRIES        (CDI_MS / ROUND_MS)
#define TASK_NAMES_MAX 64u

enum device_state { STATE_UNCHECKED, STATE_ABSENT, STATE_PRESENT, STATE_GONE, STATE_COUNT };

static const char *const words[STATE_COUNT] = {
    [STATE_UNCHECKED] = "unchecked",
    [STATE_ABSENT] = "no",
    [STATE_PRESENT] = DEVICE_PRESENT,
    [STATE_GONE] = DEVICE_GONE,
};

struct device {
    enum device_state state;
    bool is_due;
    unsigned retries; /* Rounds in which it is checked after its loss: Podman may have failed, or the driver
                         be late. */
};

/* ---- the results ---- */

void agent_device_labels(const struct agent *agent, struct strlist *ret)
{
    const struct device_watch *watch = &agent->podman.devices;
    size_t count = 0;

    if (watch->checked[0] != '\0') {
        strlist_add(ret, DEVICES_CHECKED_KEY);
        strlist_add(ret, watch->checked);
    }
    NAME_MAP_FOREACH (struct device, device, &watch->devices)
        if (device->state >= STATE_PRESENT && count++ < DEVICES_PER_MACHINE_MAX) {
            strlist_take(ret, xasprintf(DEVICE_KEY_PREFIX "%s", name_map_name(device)));
            strlist_add(ret, words[device->state]);
        }
}

static void update_digest(struct device_watch *watch)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    NAME_MAP_FOREACH (struct device, device, &watch->devices) {
        if (device->state == STATE_UNCHECKED)
            return;
        strlist_add(&names, name_map_name(device));
    }
    strlist_sort(&names);
    devices_digest(&names, watch->checked);
}

static void publish(struct agent *agent)
{
    struct device_watch *watch = &agent->podman.devices;
    struct strbuf text = {0};
    struct err err = {0};
    int r = 0;

    update_digest(watch);
    NAME_MAP_FOREACH (struct device, device, &watch->devices)
        strbuf_addf(&text, "%s %s\n", words[device->state], name_map_name(device));
    if (streq(text.text ?: "", watch->saved ?: "")) {
        strbuf_done(&text);
        return;
    }
    free(watch->saved);
    watch->saved = strbuf_take(&text);
    if (watch->directory != NULL)
        r = podman_file_write(watch->directory, FILE_NAME, watch->saved, strlen(watch->saved), &err);
    if (r < 0)
        log_warn("Cannot save the list of devices: %s", err_text(&err, r));
    if (agent->callbacks->on_devices != NULL)
        agent->callbacks->on_devices(agent->data);
}

void device_watch_load(struct agent *agent, const char *directory)
{
    struct device_watch *watch = &agent->podman.devices;

    if (directory == NULL)
        return;
    watch->directory = xstrdup(directory);
    watch->saved = podman_file_read(directory, FILE_NAME);
    for (enum device_state state = 0; state < STATE_COUNT && watch->saved != NULL; state++) {
        _cleanup_(strlist_done) struct strlist names = {0};

        podman_output_values(watch->saved, words[state], &names);
        for (size_t i = 0; i < names.count && i < DEVICE_NAMES_MAX; i++)
            if (device_name_is_valid(names.items[i]))
                *NAME_MAP_ENSURE(&watch->devices, names.items[i], struct device) =
                    (struct device){.state = state, .retries = state >= STATE_PRESENT ? RETRIES : 0};
    }
    update_digest(watch);
}

void agent_watch_devices(struct agent *agent, const Fleet__DeviceNames *message)
{
    struct device_watch *watch = &agent->podman.devices;
    _cleanup_(strlist_done) struct strlist names = {0};

    for (size_t i = 0; i < message->n_names && i < DEVICE_NAMES_MAX; i++)
        if (device_name_is_valid(message->names[i]))
            strlist_add(&names, message->names[i]);
    strlist_sort(&names);
    NAME_MAP_FOREACH (struct device, device, &watch->devices)
        if (!strlist_sorted_has(&names, name_map_name(device)))
            name_map_remove(&watch->devices, device);
    for (size_t i = 0; i < names.count; i++)
        if (name_map_get(&watch->devices, names.items[i]) == NULL)
            NAME_MAP_ENSURE(&watch->devices, names.items[i], struct device)->is_due = true;
    agent_wake_prepare(agent);
}

/* ---- the checks ---- */

static bool is_active(const struct local_unit *unit)
{
    return unit->state.active == ACTIVE_STATE_ACTIVE;
}

static bool is_failing(const struct local_unit *unit)
{
    return unit->state.active == ACTIVE_STATE_FAILED || sub_state_is_auto_restart(unit->state.sub);
}

/* Whether a unit with the device is in that state. */
static bool has_user(const struct agent *agent, const char *name,
                     bool (*is_in_state)(const struct local_unit *unit))
{
    for (const struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next) {
        const bool may_have_devices =
            revision_contains(unit->written, "--device") || revision_contains(unit->written, "--gpus");

        if (is_in_state(unit) && may_have_devices && revision_file(unit->written) != NULL &&
            devices_service_has(revision_file(unit->written), unit->name, name))
            return true;
    }
    return false;
}

/* 'output' is NULL if the task has failed. The next round tries again. */
static void take_result(struct agent *agent, const char *output)
{
    struct device_watch *watch = &agent->podman.devices;

    for (size_t i = 0; i < watch->checking.count && output != NULL; i++) {
        const char *name = watch->checking.items[i];
        struct device *device = name_map_get(&watch->devices, name);

        if (device == NULL)
            continue;
        if (device_check_has(output, name)) {
            device->state = STATE_PRESENT;
            device->retries = RETRIES;
        } else {
            device->state = has_user(agent, name, is_active) ? STATE_GONE : STATE_ABSENT;
            device->retries -= device->retries > 0;
        }
    }
    strlist_done(&watch->checking);
}

/* Changes with each file in the usual directories of CDI. */
static uint64_t cdi_stamp(void)
{
    static const char *const directories[] = {"/etc/cdi", "/run/cdi"};
    uint64_t stamp = 0;

    for (size_t i = 0; i < ARRAY_SIZE(directories); i++) {
        _cleanup_(closedirp) DIR *dir = opendir(directories[i]);
        struct stat status;

        DIRECTORY_FOREACH (entry, dir)
            if (fstatat(dirfd(dir), entry->d_name, &status, 0) == 0)
                stamp += status.st_ino + (uint64_t)status.st_ctim.tv_sec + (uint64_t)status.st_ctim.tv_nsec;
    }
    return stamp;
}

static bool is_in_doubt(const struct agent *agent, const struct device *device)
{
    if (device->state == STATE_PRESENT)
        return has_user(agent, name_map_name(device), is_failing);
    return device->state != STATE_ABSENT || device->retries > 0;
}

static void begin_round(struct agent *agent, uint64_t now_ms)
{
    struct device_watch *watch = &agent->podman.devices;
    const uint64_t stamp = cdi_stamp();
    const bool with_cdi = stamp != watch->cdi_stamp || now_ms >= watch->cdi_ms;

    NAME_MAP_FOREACH (struct device, device, &watch->devices)
        device->is_due = device->is_due || with_cdi || is_in_doubt(agent, device) ||
                         device_name_is_path(name_map_name(device));
    watch->round_ms = now_ms + ROUND_MS;
    watch->cdi_stamp = stamp;
    if (with_cdi)
        watch->cdi_ms = now_ms + CDI_MS;
}

static void start_task(struct agent *agent)
{
    struct device_watch *watch = &agent->podman.devices;
    const bool has_podman = agent->podman.version[0] != '\0';
    _cleanup_(unit_file_freep) struct unit_file *service = NULL;

    NAME_MAP_FOREACH (struct device, device, &watch->devices)
        if (device->is_due && (watch->checking.count < TASK_NAMES_MAX || !has_podman)) {
            device->is_due = false;
            strlist_add(&watch->checking, name_map_name(device));
        }
    if (!has_podman) /* No container runs here. */
        take_result(agent, "");
    if (watch->checking.count == 0)
        return;
    service = device_check_service(&watch->checking);
    watch->task = podman_task_start(agent, &(struct podman_order){.description = "Look for devices for fleet",
                                                                  .service = service,
                                                                  .on_end = agent_wake_prepare,
                                                                  .data = agent});
}

uint64_t device_watch_advance(struct agent *agent)
{
    struct device_watch *watch = &agent->podman.devices;
    const uint64_t now_ms = uv_now(agent->loop);

    if (watch->task != NULL) {
        const char *text;
        const enum prepare_result result = podman_task_result(watch->task, &text);

        if (result == PREPARE_WAITING)
            return UINT64_MAX;
        take_result(agent, result == PREPARE_DONE ? text : NULL);
        podman_task_free(TAKE_PTR(watch->task));
    }
    if (name_map_count(&watch->devices) > 0 && now_ms >= watch->round_ms)
        begin_round(agent, now_ms);
    start_task(agent);
    publish(agent);
    return name_map_count(&watch->devices) > 0 ? watch->round_ms : UINT64_MAX;
}

void device_watch_close(struct agent *agent)
{
    struct device_watch *watch = &agent->podman.devices;

    podman_task_free(watch->task);
    name_map_done(&watch->devices, NULL);
    strlist_done(&watch->checking);
    free(watch->directory);
    free(watch->saved);
}
