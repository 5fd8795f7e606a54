/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/discovery/addresses.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/network.h"
#include "fleetd/scheduler/discovery/index.h"
#include "protocol/limits.h"
#include "raftstore/registry/addresses.h"

#define CHANGES_MAX 500u /* In one command. */

void scheduler_check_addresses(struct scheduler *scheduler)
{
    struct strlist *unchecked = &scheduler->services->unchecked;

    for (const struct service *service = scheduler->services->all; service != NULL;
         service = service->hh.next)
        strlist_add(unchecked, service->name);
    for (const struct registry_address *address = registry_addresses(scheduler->registry); address != NULL;
         address = address->hh.next)
        strlist_add(unchecked, address->service);
}

static uint32_t hash_of(const char *name) /* FNV-1a */
{
    uint32_t hash = 2166136261u;

    for (; *name != '\0'; name++)
        hash = (hash ^ (uint8_t)*name) * 16777619u;
    return hash;
}

/* The first free address from the one that follows from the name. NULL: there is none. The caller owns it. */
static char *choose(const struct scheduler *scheduler, const struct network *network, const char *service,
                    const struct strlist *chosen)
{
    const uint32_t count = network_size(network) - 2, first = hash_of(service) % count; /* Not both ends. */
    const uint32_t tries = count < SERVICE_ADDRESSES_MAX ? count : SERVICE_ADDRESSES_MAX;

    for (uint32_t i = 0; i < tries; i++) {
        char *address = network_address(network, 1 + (uint32_t)(((uint64_t)first + i) % count));

        if (registry_service_at(scheduler->registry, address) == NULL && !strlist_has(chosen, address))
            return address;
        free(address);
    }
    return NULL;
}

/* Adds the change that the service needs, if any. */
static void check(struct scheduler *scheduler, const struct network *network, const char *service,
                  struct effect *effect)
{
    const char *present = registry_service_address(scheduler->registry, service);
    const bool announced = network->family != 0 && service_announcer(scheduler, service) != NULL;
    char *address;

    if (announced ? present != NULL && network_has(network, present) : present == NULL)
        return;
    address = announced ? choose(scheduler, network, service, &effect->addresses) : xstrdup("");
    scheduler->services->used_up = scheduler->services->used_up || address == NULL;
    if (address == NULL && present == NULL)
        return;
    strlist_add(&effect->names, service);
    strlist_take(&effect->addresses, address != NULL ? address : xstrdup(""));
}

void scheduler_assign_addresses(struct scheduler *scheduler, struct effects *out)
{
    struct services *services = scheduler->services;
    _cleanup_(freep) char *text = NULL;
    struct effect effect = {.kind = EFFECT_ADDRESSES, .term = scheduler->term};
    struct network network = {0};
    size_t i;

    if (services->unchecked.count == 0 || services->assigning ||
        scheduler->now_ms < services->assign_again_ms ||
        registry_level(scheduler->registry) < FEATURE_LEVEL_JOBS)
        return;
    text = registry_setting_text(scheduler->registry, SETTING_SERVICE_NETWORK);
    if (*text != '\0')
        network_parse(text, &network, NULL);
    strlist_sort(&services->unchecked);
    for (i = 0; i < services->unchecked.count && effect.names.count < CHANGES_MAX; i++)
        if (i == 0 || !streq(services->unchecked.items[i], services->unchecked.items[i - 1]))
            check(scheduler, &network, services->unchecked.items[i], &effect);
    if (effect.names.count == 0) {
        strlist_done(&services->unchecked);
        return;
    }
    /* They stay in the list, and are checked again when the outcome is known. */
    services->assigning = true;
    *effects_add(out, EFFECT_ADDRESSES) = effect;
}

void scheduler_end_assignment(struct scheduler *scheduler, bool applied)
{
    scheduler->services->assigning = false;
    scheduler->services->assign_again_ms = applied ? 0 : scheduler->now_ms + SCHEDULER_RETRY_MS;
}

uint64_t scheduler_addresses_deadline_ms(const struct scheduler *scheduler)
{
    const struct services *services = scheduler->services;

    return services->unchecked.count > 0 && !services->assigning && services->assign_again_ms > 0
               ? services->assign_again_ms
               : UINT64_MAX;
}
