/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/discovery/services.h"

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hostname.h"
#include "base/network.h"
#include "fleetd/scheduler/discovery/addresses.h"
#include "fleetd/scheduler/discovery/index.h"
#include "fleetd/scheduler/discovery/lost.h"
#include "fleetd/scheduler/discovery/needs.h"
#include "fleetd/scheduler/discovery/records.h"
#include "fleetd/scheduler/discovery/withdrawal.h"
#include "raftstore/registry/reboots/reboots.h"

/* A message to one machine has at most about so many bytes. */
#define ANSWER_BYTES (512u * 1024)

/* After a record was made, the next one waits 10 ms for each time that it has this size: making it takes
 * time, too. */
#define MAKING_BYTES 20000u

/* ---- what has changed ---- */

static void mark_services(struct scheduler *scheduler)
{
    if (name_map_count(&scheduler->services->units) == 0)
        return;
    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next)
        service_mark_served(scheduler, mark->unit);
}

/* The service has got its first active instance, or has lost the last one. */
static void note_needers(struct scheduler *scheduler, const struct service *service)
{
    for (const struct service_link *need = service->needers; need != NULL; need = need->next) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, need->unit->name);

        if (service->active)
            scheduler_mark(scheduler, need->unit->name);
        if (unit != NULL && unit->requirements->job.run_once && unit->target[0] == '\0') {
            scheduler_outdate(scheduler, unit->name);
            scheduler_replan(scheduler);
        }
    }
}

static void note_presumed(struct scheduler *scheduler, const struct mark *mark)
{
    struct service_unit *indexed = service_unit_find(scheduler, mark->unit);
    const struct registry_unit *unit = indexed != NULL ? mark->found : NULL;
    const struct host_list *hosts = mark->everywhere ? &scheduler->index.silent : &mark->hosts;

    if (unit == NULL || !unit->requirements->global)
        return;
    HOST_FOREACH (host, hosts)
        if (host_is_unknown(host) && scheduler_machine_wants(scheduler, host->id, unit))
            name_set_add(&indexed->presumed, host->id);
        else
            name_set_remove(&indexed->presumed, host->id);
}

void scheduler_note_services(struct scheduler *scheduler, struct effects *out)
{
    struct service *service;

    /* A machine may have reported another revision, with other names. */
    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next)
        service_index_mark(scheduler, mark);
    for (const struct mark *mark = scheduler->marks.table; mark != NULL; mark = mark->hh.next)
        note_presumed(scheduler, mark);
    scheduler_note_withdrawals(scheduler);
    scheduler_note_needs(scheduler);
    mark_services(scheduler);
    DL_FOREACH2 (scheduler->services->listed, service, listed_next) {
        const bool was_active = service->active;

        if (service->needers == NULL)
            continue;
        scheduler_review_variables(scheduler, service);
        service->active = service_is_active(scheduler, service);
        if (service->active != was_active)
            note_needers(scheduler, service);
    }
}

/* Whether the unit is, or may be, on the machine. */
static void mark_services_in(struct scheduler *scheduler, enum registry_index index, const char *key)
{
    const struct registry_unit *known;

    REGISTRY_FOREACH (known, scheduler->registry, index, key) {
        const struct service_unit *unit = service_unit_find(scheduler, known->name);

        if (unit != NULL)
            service_mark_announced(scheduler, unit);
    }
}

void scheduler_mark_services_on(struct scheduler *scheduler, const char *machine_id)
{
    mark_services_in(scheduler, INDEX_ON_MACHINE, machine_id);
    mark_services_in(scheduler, INDEX_GLOBAL, "");
}

static void mark_name(struct scheduler *scheduler, const char *name)
{
    struct service *service = name != NULL ? service_find(scheduler, name) : NULL;

    if (service != NULL)
        service_mark(scheduler, service);
}

static void note_machine(struct scheduler *scheduler, const char *id, const struct registry_machine *machine)
{
    const bool exists = machine != NULL;
    _cleanup_(freep) char *facts =
        exists
            ? xasprintf("%s %s %d", machine->hostname, service_machine_address(scheduler->registry, machine),
                        machine_availability_in_effect(machine) == MACHINE_DRAINING)
            : xstrdup("");
    struct service_machine *known =
        NAME_MAP_ENSURE(&scheduler->services->machines, id, struct service_machine);

    if (known->facts != NULL && streq(known->facts, facts))
        return;
    mark_name(scheduler, known->name);
    free(known->name);
    free(known->facts);
    known->name = exists ? hostname_machine_name(machine->hostname) : NULL;
    known->facts = TAKE_PTR(facts);
    mark_name(scheduler, known->name);
    scheduler_mark_services_on(scheduler, id);
}

static void read_machine(struct scheduler *scheduler, const char *id)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, id);
    struct services *services = scheduler->services;

    if (machine != NULL && !machine->registered)
        machine = NULL;
    note_machine(scheduler, id, machine);
    lost_note_machine(scheduler, id, machine);
    if (machine != NULL && network_address_scope(machine->public_ip) == ADDRESS_LOOPBACK)
        name_set_add(&services->on_loopback, id);
    else
        name_set_remove(&services->on_loopback, id);
    if (machine == NULL)
        service_forget_machine(scheduler, name_map_get(&services->machines, id));
}

void scheduler_note_machine(struct scheduler *scheduler, const char *id)
{
    read_machine(scheduler, id);
    NAME_SET_FOREACH (entry, &scheduler->services->on_loopback)
        note_machine(scheduler, entry->name, registry_machine(scheduler->registry, entry->name));
}

void scheduler_note_machines(struct scheduler *scheduler)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(scheduler->registry, &count);

    for (size_t i = 0; i < count; i++)
        read_machine(scheduler, machines[i]->id);
    NAME_MAP_FOREACH (const struct service_machine, known, &scheduler->services->machines)
        if (registry_machine(scheduler->registry, name_map_name(known)) == NULL)
            read_machine(scheduler, name_map_name(known));
}

/* A container has the addresses of the services that it needs in its /etc/hosts. */
static void mark_needing_containers(struct scheduler *scheduler, const struct service *service)
{
    for (const struct service_link *need = service != NULL ? service->needers : NULL; need != NULL;
         need = need->next) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, need->unit->name);

        if (unit != NULL && unit->requirements->quadlet != NULL)
            scheduler_mark(scheduler, unit->name)->environment = true;
    }
}

void scheduler_note_addresses(struct scheduler *scheduler, const struct strlist *names)
{
    for (size_t i = 0; i < names->count; i++) {
        mark_name(scheduler, names->items[i]);
        mark_needing_containers(scheduler, service_find(scheduler, names->items[i]));
    }
    if (names->count > 0 && scheduler->services->used_up) {
        scheduler->services->used_up = false;
        scheduler_check_addresses(scheduler);
    }
}

void scheduler_note_domain(struct scheduler *scheduler)
{
    const bool closes_all =
        registry_setting_number(scheduler->registry, SETTING_PRIVATE_PORTS) == PRIVATE_PORTS_ALL;

    NAME_MAP_FOREACH (struct service_watcher, watcher, &scheduler->services->watchers) {
        watcher->knows_domain = false;
        name_set_add(&scheduler->services->due_watchers, name_map_name(watcher));
    }
    NAME_MAP_FOREACH (const struct service_unit, unit, &scheduler->services->units)
        if (unit->need_count > 0 || closes_all) /* The assignment has ShareUnit.closes_ports. */
            scheduler_mark(scheduler, unit->name)->environment = true;
}

/* ---- what the machines get ---- */

static struct effect *add_effect(struct effects *out, const uint8_t *bytes, size_t size)
{
    struct effect *effect = effects_add(out, EFFECT_SERVICES);

    effect->records = xmemdup(bytes, size);
    effect->records_size = size;
    return effect;
}

static void flush_answer(struct service_watcher *watcher, struct effects *out)
{
    if (watcher->answer.size == 0)
        return;
    strlist_add(&add_effect(out, (const uint8_t *)watcher->answer.text, watcher->answer.size)->names,
                name_map_name(watcher));
    strbuf_done(&watcher->answer);
}

static void add_domain(const struct scheduler *scheduler, struct service_watcher *watcher)
{
    _cleanup_(freep) char *domain = registry_setting_text(scheduler->registry, SETTING_DNS_DOMAIN),
                          *network = registry_setting_text(scheduler->registry, SETTING_SERVICE_NETWORK);
    Fleet__ServiceRecords message = FLEET__SERVICE_RECORDS__INIT;
    _cleanup_(freep) uint8_t *bytes = NULL;

    message.domain = domain;
    message.network = network;
    bytes = xmalloc(fleet__service_records__get_packed_size(&message));
    strbuf_add_bytes(&watcher->answer, bytes, fleet__service_records__pack(&message, bytes));
    watcher->knows_domain = true;
}

/* Sends the last record to the machines that have begun to watch the name. */
static void answer_new_watches(struct services *services, struct service *service, struct effects *out)
{
    for (struct service_watch *watch = service->watches; watch != NULL; watch = watch->next) {
        if (watch->answered)
            continue;
        watch->answered = true;
        name_set_add(&services->due_watchers, name_map_name(watch->watcher));
        if (watch->watcher->answer.size + service->record_size > ANSWER_BYTES)
            flush_answer(watch->watcher, out);
        strbuf_add_bytes(&watch->watcher->answer, service->record, service->record_size);
    }
}

/* Sends the record to the machines that have an older one. */
static void tell_watchers(const struct scheduler *scheduler, struct service *service, struct effects *out)
{
    struct effect *effect = NULL;

    for (const struct service_watch *watch = service->watches; watch != NULL; watch = watch->next) {
        if (!watch->answered)
            continue;
        if (effect == NULL)
            effect = add_effect(out, service->record, service->record_size);
        strlist_add(&effect->names, name_map_name(watch->watcher));
    }
    if (effect != NULL)
        service->paced_until_ms += service->record_size * effect->names.count / SERVICES_PACE_BYTES;
}

/* When the service's record may be made; 0: now. A new leader waits a moment for the machines. Until then,
 * what they know from the last leader is better than what it could say. */
static uint64_t held_until_ms(const struct scheduler *scheduler, const struct service *service)
{
    const struct service *behind = service_behind(scheduler, service->name);

    if (scheduler->now_ms < service->paced_until_ms)
        return service->paced_until_ms;
    return scheduler->now_ms < scheduler->placing.gather_until_ms && behind != NULL &&
                   service_is_unknown(scheduler, behind)
               ? scheduler->placing.gather_until_ms
               : 0;
}

/* Returns when to call it again; 0: not before another change. */
static uint64_t send_service(struct scheduler *scheduler, struct service *service, struct effects *out)
{
    const uint64_t held_ms = held_until_ms(scheduler, service);
    uint8_t *record;
    size_t size;

    if (held_ms == 0 && (service->outdated || service->record == NULL)) {
        service->outdated = false;
        record = service_record_encode(scheduler, service->name, &size);
        service->paced_until_ms = scheduler->now_ms + size / MAKING_BYTES * 10;
        if (service->record != NULL && size == service->record_size &&
            memcmp(record, service->record, size) == 0) {
            free(record);
        } else {
            free(service->record);
            service->record = record;
            service->record_size = size;
            tell_watchers(scheduler, service, out);
        }
    }
    if (service->record != NULL)
        answer_new_watches(scheduler->services, service, out);
    return held_ms;
}

void scheduler_send_services(struct scheduler *scheduler, struct effects *out)
{
    struct services *services = scheduler->services;
    struct service *service, *next;

    mark_services(scheduler);
    services->due_ms = UINT64_MAX;
    DL_FOREACH_SAFE2 (services->listed, service, next, listed_next) {
        const uint64_t held_ms = service->watches != NULL ? send_service(scheduler, service, out) : 0;

        if (held_ms != 0) {
            services->due_ms = earlier_ms(services->due_ms, held_ms);
            continue;
        }
        DL_DELETE2(services->listed, service, listed_prev, listed_next);
        service->listed = false;
        if (service->watches == NULL) {
            free(service->record);
            service->record = NULL;
        }
    }
    NAME_SET_FOREACH (entry, &services->due_watchers) {
        struct service_watcher *watcher = name_map_get(&services->watchers, entry->name);

        if (watcher != NULL && !watcher->knows_domain) {
            add_domain(scheduler, watcher);
            lost_note_watcher(scheduler, entry->name);
        }
        if (watcher != NULL)
            flush_answer(watcher, out);
    }
    name_set_done(&services->due_watchers);
    services->due_ms = earlier_ms(services->due_ms, lost_send(scheduler, out));
}

uint64_t scheduler_services_deadline_ms(const struct scheduler *scheduler)
{
    const struct services *services = scheduler->services;

    return earlier_ms(earlier_ms(services->due_ms, services->needs_due_ms), services->withdrawn_due_ms);
}
