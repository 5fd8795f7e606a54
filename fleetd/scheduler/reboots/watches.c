/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/reboots/watches.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "fleetd/scheduler/state.h"

static void watch_done(void *value)
{
    struct reboot_watch *watch = value;

    free(watch->waits_for);
    free(watch->refusal);
}

struct reboot_watch *reboot_watch_find(const struct reboot_watches *watches, const char *machine_id,
                                       uint64_t version)
{
    struct reboot_watch *watch = name_map_get(&watches->by_machine, machine_id);

    return watch != NULL && watch->version == version ? watch : NULL;
}

struct reboot_watch *reboot_watch_get(struct reboot_watches *watches, const struct registry_reboot *reboot)
{
    struct reboot_watch *watch =
        NAME_MAP_ENSURE(&watches->by_machine, reboot->machine_id, struct reboot_watch);

    if (watch->version != reboot->version) {
        watch_done(watch);
        *watch = (struct reboot_watch){.version = reboot->version};
    }
    return watch;
}

void reboot_watches_clear(struct reboot_watches *watches)
{
    name_map_done(&watches->by_machine, watch_done);
    free(watches->obstacle);
    *watches = (struct reboot_watches){0};
}

void scheduler_init_reboots(struct scheduler *scheduler)
{
    scheduler->reboots = NEW0(struct reboot_watches);
}

void scheduler_forget_reboots(struct scheduler *scheduler)
{
    reboot_watches_clear(scheduler->reboots);
    free(scheduler->reboots);
}
