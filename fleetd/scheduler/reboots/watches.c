/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/reboots/watches.h"

#include <stdlib.h>

#include "base/alloc.h"

static void remove_watch(struct reboot_watches *watches, struct reboot_watch *watch)
{
    HASH_DEL(watches->by_machine, watch);
    free(watch->waits_for);
    free(watch->refusal);
    free(watch);
}

struct reboot_watch *reboot_watch_find(const struct reboot_watches *watches, const char *machine_id,
                                       uint64_t version)
{
    struct reboot_watch *watch;

    HASH_FIND_STR(watches->by_machine, machine_id, watch);
    return watch != NULL && watch->version == version ? watch : NULL;
}

struct reboot_watch *reboot_watch_get(struct reboot_watches *watches, const struct registry_reboot *reboot)
{
    struct reboot_watch *watch;

    HASH_FIND_STR(watches->by_machine, reboot->machine_id, watch);
    if (watch != NULL && watch->version == reboot->version)
        return watch;
    if (watch != NULL)
        remove_watch(watches, watch);
    watch = NEW0(struct reboot_watch);
    memcpy(watch->machine_id, reboot->machine_id, sizeof watch->machine_id);
    watch->version = reboot->version;
    HASH_ADD_STR(watches->by_machine, machine_id, watch);
    return watch;
}

void reboot_watches_clear(struct reboot_watches *watches)
{
    while (watches->by_machine != NULL)
        remove_watch(watches, watches->by_machine);
    free(watches->obstacle);
    *watches = (struct reboot_watches){0};
}
