/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/units/devices.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/authorize.h"
#include "fleetd/scheduler/placement/devices.h"
#include "raftstore/registry/feature_level.h"
#include "units/quadlet/devices.h"

#define WAIT_MS     (API_BRIEF_WORK_MS - 1000u)
#define PATIENCE_MS 30000u        /* For all requests after a new name. */
#define KEEP_MS     (10 * 60000u) /* From a dry run to the change, which may follow a build. */

void api_device_names(struct api *api, struct strlist *ret)
{
    const struct registry *registry = api->backend.registry(api->data);

    registry_index_add_keys(registry, INDEX_DEVICES, ret);
    NAME_MAP_FOREACH (uint64_t, until_ms, &api->asked_devices)
        if (*until_ms <= api_now_ms(api))
            name_map_remove(&api->asked_devices, until_ms);
        else if (registry_index_count(registry, INDEX_DEVICES, name_map_name(until_ms)) == 0)
            strlist_add(ret, name_map_name(until_ms));
    strlist_sort(ret);
    while (ret->count > DEVICE_NAMES_MAX)
        free(ret->items[--ret->count]);
}

static bool may_name_devices(const json_t *options)
{
    const json_t *option;
    size_t i;

    json_array_foreach (options, i, option) {
        const char *name = json_string_value(json_object_get(option, "name")) ?: "";

        if (streq(name, "AddDevice") || streq(name, "PodmanArgs"))
            return true;
    }
    return false;
}

/* Returns whether the item has a device. The checks report a faulty file. */
static bool ask_for(struct api *api, const struct item *item)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(quadlet_freep) struct quadlet *quadlet = NULL;
    const struct strlist *devices;
    struct err ignored;

    if (item->destroy || !may_name_devices(item->options) ||
        api_change_read_options(item->options, &file, &ignored) < 0)
        return false;
    quadlet = quadlet_new(file, item->name);
    devices = quadlet_devices(quadlet);
    for (size_t i = 0; i < devices->count && name_map_count(&api->asked_devices) < DEVICE_NAMES_MAX; i++) {
        uint64_t *until_ms = NAME_MAP_ENSURE(&api->asked_devices, devices->items[i], uint64_t);

        if (*until_ms == 0)
            api->devices_patience_ms = api_now_ms(api) + PATIENCE_MS;
        *until_ms = api_now_ms(api) + KEEP_MS;
    }
    return devices->count > 0;
}

static bool all_have_reported(const struct api_request *request)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    char digest[DEVICES_DIGEST_SIZE];
    size_t count;
    const struct registry_machine *const *machines = registry_machines(api_registry(request), &count);

    api_device_names(request->api, &names);
    devices_digest(&names, digest);
    for (size_t i = 0; i < count; i++)
        if (!streq(devices_checked_by(machines[i]), digest) &&
            scheduler_machine_state(api_scheduler(request), machines[i]->id) == MACHINE_READY)
            return false;
    return true;
}

static uint64_t due_ms(const struct api_request *request)
{
    return all_have_reported(request) ? 0 : request->devices_until_ms;
}

int api_devices_await(struct api_request *request, const struct batch *batch,
                      void (*resume)(struct api_request *request), struct err *err)
{
    bool has_device = false;

    /* Others must not learn which files a host has. */
    if (api_admit(request, PKI_ROLE_OPERATOR, NULL) < 0 ||
        registry_level(api_registry(request)) < FEATURE_LEVEL_DEVICES)
        return 0;
    for (size_t i = 0; i < batch->count; i++)
        has_device |= ask_for(request->api, &batch->items[i]);
    if (!has_device || api_now_ms(request->api) >= request->api->devices_patience_ms ||
        all_have_reported(request))
        return 0;
    if (request->devices_until_ms != 0)
        return err_set(err, -EAGAIN, "the machines are still looking for the devices; try again");
    request->devices_until_ms = api_now_ms(request->api) + WAIT_MS;
    api_request_enlist(request, API_SLEEPERS, due_ms, resume);
    return 1;
}
