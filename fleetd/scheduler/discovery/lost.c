/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/discovery/lost.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/network.h"
#include "fleetd/scheduler/discovery/index.h"

/* Making the list visits every machine, so the next list waits a millisecond for this number of them. */
#define MACHINES_PER_MS 50u

/* A host without a session learns of an ended boot if it has one again within this time. */
#define ENDED_MS  (5u * 60 * 1000)
#define ENDED_MAX 256u

/* Takes over the boot id and the address of 'known'. */
static void end_boot(struct scheduler *scheduler, struct service_machine *known)
{
    struct lost_machines *lost = &scheduler->services->lost;
    const char *id = name_map_name(known);

    for (size_t i = lost->ended_count; i-- > 0;)
        if (streq(lost->ended[i].machine_id, id) || (i == 0 && lost->ended_count == ENDED_MAX))
            service_forget_boot(lost, i);
    GROW(lost->ended, lost->ended_capacity, lost->ended_count + 1);
    lost->ended[lost->ended_count++] = (struct ended_boot){
        xstrdup(id), TAKE_PTR(known->boot_id), TAKE_PTR(known->address), scheduler->now_ms + ENDED_MS};
    lost->outdated = lost->has_new_boot = true;
}

static void note_boot(struct scheduler *scheduler, const char *id, const struct registry_machine *machine)
{
    struct service_machine *known = name_map_get(&scheduler->services->machines, id);

    if (known->boot_id != NULL && known->boot_id[0] != '\0' &&
        (machine == NULL || (machine->boot_id[0] != '\0' && !streq(machine->boot_id, known->boot_id))))
        end_boot(scheduler, known);
    free(known->boot_id);
    free(known->address);
    known->boot_id = xstrdup(machine != NULL ? machine->boot_id : "");
    known->address = machine != NULL ? network_address_normalize(machine->public_ip) : NULL;
}

void lost_note_machine(struct scheduler *scheduler, const char *id, const struct registry_machine *machine)
{
    struct lost_machines *lost = &scheduler->services->lost;

    note_boot(scheduler, id, machine);
    if (machine != NULL && machine->lost)
        name_set_add(&lost->ids, id);
    if (name_set_count(&lost->ids) > 0)
        lost->outdated = true;
    if ((machine == NULL || !machine->lost) && name_set_has(&lost->ids, id)) {
        name_set_remove(&lost->ids, id);
        lost_note_watcher(scheduler, id);
    }
}

void lost_note_watcher(struct scheduler *scheduler, const char *id)
{
    name_set_add(&scheduler->services->lost.untold, id);
}

/* A machine chooses its address, so an address that another machine has, too, is not lost. */
static void list_addresses(const struct scheduler *scheduler, struct strlist *ret)
{
    _cleanup_(name_set_done) struct name_set addresses = {0};
    size_t count;
    const struct registry_machine *const *machines = registry_machines(scheduler->registry, &count);

    for (int is_lost = 1; is_lost >= 0; is_lost--)
        for (size_t i = 0; i < count; i++) {
            _cleanup_(freep) char *address =
                machines[i]->lost == is_lost ? network_address_normalize(machines[i]->public_ip) : NULL;

            if (address != NULL && !is_lost)
                name_set_remove(&addresses, address);
            else if (address != NULL && address[0] != '\0')
                name_set_add(&addresses, address);
        }
    NAME_SET_FOREACH (entry, &addresses)
        strlist_add(ret, entry->name);
    strlist_sort(ret);
}

/* The same holds for the address of an ended boot. */
static void forget_shared_boots(struct scheduler *scheduler)
{
    struct lost_machines *lost = &scheduler->services->lost;
    size_t count;
    const struct registry_machine *const *machines = registry_machines(scheduler->registry, &count);

    for (size_t i = 0; i < count && lost->ended_count > 0; i++) {
        _cleanup_(freep) char *address = network_address_normalize(machines[i]->public_ip);

        for (size_t j = lost->ended_count; j-- > 0;)
            if (streq(lost->ended[j].address, address) && !streq(lost->ended[j].machine_id, machines[i]->id))
                service_forget_boot(lost, j);
    }
}

/* Returns whether the list has changed. */
static bool renew(struct scheduler *scheduler)
{
    struct lost_machines *lost = &scheduler->services->lost;
    _cleanup_(strlist_done) struct strlist addresses = {0};
    bool changed;

    list_addresses(scheduler, &addresses);
    forget_shared_boots(scheduler);
    changed = lost->has_new_boot || addresses.count != lost->addresses.count;
    for (size_t i = 0; i < addresses.count && !changed; i++)
        changed = !streq(addresses.items[i], lost->addresses.items[i]);
    strlist_copy(&lost->addresses, &addresses);
    lost->outdated = lost->has_new_boot = false;
    lost->paced_until_ms =
        scheduler->now_ms + name_map_count(&scheduler->services->machines) / MACHINES_PER_MS;
    return changed;
}

static struct effect *add_effect(const struct lost_machines *lost, struct effects *out)
{
    Fleet__EndedBoot boots[ENDED_MAX], *ended[ENDED_MAX];
    Fleet__LostMachines list = FLEET__LOST_MACHINES__INIT;
    Fleet__ServiceRecords message = FLEET__SERVICE_RECORDS__INIT;
    struct effect *effect = effects_add(out, EFFECT_SERVICES);

    for (size_t i = 0; i < lost->ended_count; i++) {
        fleet__ended_boot__init(ended[i] = &boots[i]);
        boots[i].address = lost->ended[i].address;
        boots[i].boot_id = lost->ended[i].boot_id;
    }
    list.ended = ended;
    list.n_ended = lost->ended_count;
    list.addresses = lost->addresses.items;
    list.n_addresses = lost->addresses.count;
    message.lost = &list;
    effect->records = xmalloc(fleet__service_records__get_packed_size(&message));
    effect->records_size = fleet__service_records__pack(&message, effect->records);
    return effect;
}

/* A machine that has just returned would find its own address in the list. It waits for the verdict. */
static void tell(struct scheduler *scheduler, const struct name_set *ids, struct effects *out)
{
    struct services *services = scheduler->services;
    struct effect *effect = NULL;

    NAME_SET_FOREACH (entry, ids) {
        if (name_map_get(&services->watchers, entry->name) == NULL ||
            name_set_has(&services->lost.ids, entry->name))
            continue;
        if (effect == NULL)
            effect = add_effect(&services->lost, out);
        strlist_add(&effect->names, entry->name);
    }
    if (effect != NULL)
        services->lost.paced_until_ms += effect->records_size * effect->names.count / SERVICES_PACE_BYTES;
}

uint64_t lost_send(struct scheduler *scheduler, struct effects *out)
{
    struct lost_machines *lost = &scheduler->services->lost;
    bool changed;

    while (lost->ended_count > 0 && lost->ended[0].until_ms <= scheduler->now_ms)
        service_forget_boot(lost, 0);
    if (registry_setting(scheduler->registry, "service_network") == NULL) {
        name_set_done(&lost->untold);
        return UINT64_MAX;
    }
    if (lost->outdated && scheduler->now_ms < lost->paced_until_ms)
        return lost->paced_until_ms;
    changed = lost->outdated && renew(scheduler);
    if (changed)
        NAME_MAP_FOREACH (const struct service_watcher, watcher, &scheduler->services->watchers)
            lost_note_watcher(scheduler, name_map_name(watcher));
    if (changed ||
        lost->addresses.count + lost->ended_count > 0) /* A host begins each session with an empty list. */
        tell(scheduler, &lost->untold, out);
    name_set_done(&lost->untold);
    return UINT64_MAX;
}
