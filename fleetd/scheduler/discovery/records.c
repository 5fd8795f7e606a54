/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/discovery/records.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hostname.h"
#include "base/numbering.h"
#include "fleetd/scheduler/containers.h"
#include "fleetd/scheduler/copies.h"
#include "fleetd/scheduler/discovery/ports.h"
#include "fleetd/scheduler/urls/verdict.h"
#include "raftstore/registry/addresses.h"
#include "units/name.h"
#include "units/privacy.h"

/* So many bytes of instances are in a record at most: it must fit into a frame. */
#define RECORD_BYTES_MAX (1024u * 1024)

/* A record lists so many announced ports at most. Further ones are served only while their unit is active. */
#define RECORD_PORTS_MAX 16384u

/* ---- which instances there are ---- */

enum presence {
    ABSENT,
    STARTING,            /* It is not active yet. */
    UNRESPONSIVE,        /* It was active when its machine responded last (pings.h). */
    LEAVING_NOT_SERVING, /* It is both NOT_SERVING and LEAVING. */
    NOT_SERVING,         /* It is active, but has not passed its probe. */
    LEAVING,             /* It is active, but only for now. */
    PRESENT,
};

/* The presence that an instance would have if it passed its probe. */
static enum presence presence_without_probe(enum presence presence)
{
    switch (presence) {
    case LEAVING_NOT_SERVING: return LEAVING;
    case NOT_SERVING: return PRESENT;
    default: return presence;
    }
}

/* A container that is not in the index runs where its pod does. */
static bool is_presumed(const struct scheduler *scheduler, const struct host *host,
                        const struct registry_unit *unit)
{
    const struct service_unit *indexed = service_unit_find(scheduler, unit->name);

    if (indexed == NULL)
        indexed = service_pod_of(scheduler, unit->name);
    return indexed != NULL && name_set_has(&indexed->presumed, host->id);
}

/* A machine that has not called this leader may run what an earlier leader has assigned to it. */
static bool may_be_active(const struct scheduler *scheduler, const struct host *host,
                          const struct registry_unit *unit)
{
    const struct registry_machine *machine;
    const struct registry_copy *previous;

    if (!host_is_unknown(host) || unit->desired != UNIT_STATE_LAUNCHED)
        return false;
    machine = registry_machine(scheduler->registry, host->id);
    if (machine == NULL || machine->lost)
        return false;
    if (unit->requirements->global)
        return unit->runs.launch <= scheduler->first_version && is_presumed(scheduler, host, unit);
    previous = registry_previous_on(unit, host->id);
    return streq(unit->target, host->id) || (previous != NULL && previous->role == COPY_BEING_REPLACED);
}

/* True from the assignment on, because the unit may look up its name before the machine has reported. */
static bool is_starting(const struct host *host, const struct registry_unit *unit,
                        const struct scheduler_report *report)
{
    const uint64_t assigned = host_assigned_generation(host, unit->name);

    return assigned != 0 && unit->desired == UNIT_STATE_LAUNCHED &&
           (!copy_has_reached(report, assigned) || copy_phase(report) == PHASE_STARTING);
}

/* What the revision of the surge copy announces; NULL: none serves the unit's clients on the host. */
static const struct service_rules *surge_rules(const struct scheduler *scheduler,
                                               const struct registry_unit *unit,
                                               const struct scheduler_report *report)
{
    const struct registry_content *content =
        report != NULL && report->details->surge_hash != NULL
            ? registry_find_content(scheduler->registry, unit, report->details->surge_hash)
            : NULL;
    const struct service_rules *rules =
        content != NULL ? &registry_requirements(unit, content)->service : NULL;

    return rules != NULL && rules->dynamic ? rules : NULL;
}

/* A port that has never served is no reason to avoid a copy, unless the copy serves no port at all. */
static bool fails_probe(const struct registry_machine *machine, const struct scheduler_report *report,
                        const struct registry_unit *unit)
{
    return copy_has_stopped_serving(report) || copy_lacks_port(report, unit) ||
           (machine->level >= FEATURE_LEVEL_SERVING && service_is_offered(&unit->requirements->service) &&
            copy_unserved_ports(report, UINT32_MAX) == UINT32_MAX);
}

static enum presence own_presence(const struct scheduler *scheduler, const struct registry_unit *unit,
                                  const struct host *host)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, host->id);
    const struct scheduler_report *report = host_report(host, unit->name);
    const bool active = report == NULL ? may_be_active(scheduler, host, unit) : copy_serves(report);
    const bool surges = surge_rules(scheduler, unit, report) != NULL;
    bool serves;

    if (machine == NULL || host->state == MACHINE_LOST || host->shutdown == SHUTDOWN_READY ||
        host_is_letting_go(host, unit->name) || host_has_stray(host, unit->name))
        return ABSENT;
    if (!active && !surges)
        return is_starting(host, unit, report) ? STARTING : ABSENT;
    if (surges)
        serves = !report->details->surge_lacks_url;
    else
        serves = !fails_probe(machine, report, unit) && !urls_avoid_copy(scheduler, host, unit);
    if (host->state == MACHINE_MISSING || scheduler_drain_cause(scheduler, machine) != NULL ||
        host_withdrawn_ms(host, unit->name) != 0 ||
        (!surges && copy_is_behind(report, host_assigned_generation(host, unit->name))) ||
        (!unit->requirements->global && !streq(unit->target, host->id)))
        return serves ? LEAVING : LEAVING_NOT_SERVING;
    return serves ? PRESENT : NOT_SERVING;
}

/* A pod does not wait for a container that ends, nor for one that waits for the pod's own service. */
static bool is_vital(const struct registry_unit *member, const struct registry_unit *pod)
{
    const struct strlist *needs = &member->requirements->service.needs;
    _cleanup_(strlist_done) struct strlist names = {0};

    if (needs->count > 0)
        service_add_names(&pod->requirements->service, pod->name, &names);
    for (size_t i = 0; i < names.count; i++)
        if (strlist_has(needs, names.items[i]))
            return false;
    return !member->requirements->job.ends;
}

/* A pod is only as present as its containers are. An older revision of it may lack some of them. */
static enum presence presence_on(const struct scheduler *scheduler, const struct registry_unit *unit,
                                 const struct host *host)
{
    const struct service_unit *indexed =
        unit->requirements->quadlet != NULL ? service_unit_find(scheduler, unit->name) : NULL;
    enum presence presence = own_presence(scheduler, unit, host);
    const struct registry_content *content;
    _cleanup_(strlist_done) struct strlist older = {0};

    if (indexed == NULL || indexed->member_count == 0)
        return presence;
    content = scheduler_content_on(scheduler, host, unit);
    if (content != unit->content)
        pod_list_members(unit, content, &older);
    for (size_t i = 0; i < indexed->member_count && presence > STARTING; i++) {
        const struct registry_unit *member = registry_unit(scheduler->registry, indexed->members[i].name);
        enum presence its;

        if (member == NULL || !is_vital(member, unit) ||
            (content != unit->content && !strlist_has(&older, member->name)))
            continue;
        its = own_presence(scheduler, member, host);
        if (its < presence)
            presence = its == ABSENT ? STARTING : its;
    }
    return presence;
}

struct place {
    const struct registry_unit *unit;
    const struct host *host;
    const struct service_rules *rules;  /* Of the revision that runs there. */
    const struct reported_ports *ports; /* Those of its host. NULL: the machine has not reported. */
    enum presence presence;
};

struct place_list {
    struct place *items;
    size_t count, capacity;
    enum presence best;        /* Clients get the instances that have it. */
    enum presence best_listed; /* The same without probes, for the lists of all instances. */
};

static bool announces(const struct service_rules *rules, const char *unit, const struct service *service)
{
    for (size_t i = 0; i < rules->port_count; i++)
        if (service_has_port(service->name, unit, rules, &rules->ports[i]))
            return true;
    return service_has_all_ports(service->name, unit, rules);
}

static unsigned dynamic_port(const struct place *place, unsigned announced)
{
    return place->ports != NULL ? reported_port(place->ports, announced)
                                : stored_port(place->unit, announced);
}

/* The UDP port of the image's EXPOSE that the copy's port with this index stands for; 0: none. */
static unsigned exposed_port(const struct place *place, const char *service, size_t index)
{
    const unsigned port = service_exposed_port(place->ports->items[index].announced);

    if (port == 0 || service_names_port(place->rules, port, true))
        return 0;
    return service_has_all_ports(service, place->unit->name, place->rules) ? port : 0;
}

static size_t reported_count(const struct place *place)
{
    return place->ports != NULL ? place->ports->count : 0;
}

/* A copy cannot be reached before its machine has reported the dynamic ports to some leader. The gate counts
 * only if there is no other way to the copy. */
static bool has_ports(const struct place *place)
{
    if (place->rules->port_count == 0)
        return dynamic_port(place, PORT_KEY_GATE) != 0;
    for (size_t i = 0; i < place->rules->port_count && place->rules->dynamic; i++)
        if (dynamic_port(place, place->rules->ports[i].port) == 0)
            return false;
    return true;
}

static void add_place(const struct scheduler *scheduler, const struct service *service,
                      const struct registry_unit *unit, const struct host *host, struct place_list *list)
{
    static const struct reported_ports no_ports;
    struct place place = {unit, host, .presence = host != NULL ? presence_on(scheduler, unit, host) : ABSENT};
    const struct scheduler_report *report;

    if (place.presence == ABSENT)
        return;
    report = host_report(host, unit->name);
    place.rules = surge_rules(scheduler, unit, report);
    if (report != NULL)
        place.ports = place.rules != NULL ? &report->details->surge_ports : &report->details->ports;
    else if (registry_machine(scheduler->registry, host->id)->awaited || !streq(unit->target, host->id))
        place.ports = &no_ports; /* Stored ports are the target's, and those of a backup may be outdated. */
    if (place.rules == NULL)
        place.rules = &scheduler_requirements_on(scheduler, host, unit)->service;
    if (!announces(place.rules, unit->name, service) || (place.presence != STARTING && !has_ports(&place)))
        return;
    if (place.presence != STARTING && host->is_unresponsive)
        place.presence = UNRESPONSIVE;
    GROW(list->items, list->capacity, list->count + 1);
    list->items[list->count++] = place;
    if (place.presence > list->best)
        list->best = place.presence;
    if (presence_without_probe(place.presence) > list->best_listed)
        list->best_listed = presence_without_probe(place.presence);
}

static bool is_everywhere(const struct registry_unit *unit)
{
    return unit->requirements->global || unit->was_global;
}

static void add_places(const struct scheduler *scheduler, const struct service *service,
                       const struct registry_unit *unit, struct place_list *list)
{
    if (is_everywhere(unit)) {
        for (const struct host *host = scheduler->hosts; host != NULL; host = host->hh.next)
            add_place(scheduler, service, unit, host, list);
        return;
    }
    for (const struct registry_copy *copy = registry_first_copy(unit); copy != NULL;
         copy = registry_next_copy(copy))
        add_place(scheduler, service, unit, host_find(scheduler->hosts, copy->machine_id), list);
}

/* Whether any instance of the service fits the question. */
static bool has_place(const struct scheduler *scheduler, const struct service *service,
                      bool (*fits)(const struct place *place, const struct place *other),
                      const struct place *other)
{
    struct place_list list = {0};
    bool found = false;

    for (const struct service_link *link = service->announcers; link != NULL && !found; link = link->next) {
        const struct registry_unit *known = registry_unit(scheduler->registry, link->unit->name);

        if (known != NULL)
            add_places(scheduler, service, known, &list);
        for (size_t i = 0; i < list.count && !found; i++)
            found = fits(&list.items[i], other);
        list.count = 0;
    }
    free(list.items);
    return found;
}

static bool has_called(const struct place *place, const struct place *other)
{
    return place->presence != STARTING && place->host->state != MACHINE_EXPECTED;
}

bool service_is_active(const struct scheduler *scheduler, const struct service *service)
{
    return has_place(scheduler, service, has_called, NULL);
}

static bool is_other(const struct place *place, const struct place *other)
{
    return place->presence == PRESENT && (place->host != other->host || place->unit != other->unit);
}

bool service_has_other(const struct scheduler *scheduler, const struct service *service, const char *unit,
                       const struct host *host)
{
    const struct place own = {.unit = registry_unit(scheduler->registry, unit), .host = host};

    return has_place(scheduler, service, is_other, &own);
}

/* The other instances need not wait for an unresponsive machine. */
static bool is_awaited(const struct host *host, bool has_others)
{
    return host != NULL && host->state == MACHINE_EXPECTED && !(host->is_unresponsive && has_others);
}

bool service_is_unknown(const struct scheduler *scheduler, const struct service *service)
{
    const bool has_others = service_is_active(scheduler, service);

    for (const struct service_link *link = service->announcers; link != NULL; link = link->next) {
        const struct registry_unit *known = registry_unit(scheduler->registry, link->unit->name);

        if (known == NULL)
            continue;
        for (const struct host *host = is_everywhere(known) ? scheduler->hosts : NULL; host != NULL;
             host = host->hh.next)
            if (is_awaited(host, has_others))
                return true;
        for (const struct registry_copy *copy = registry_first_copy(known); copy != NULL;
             copy = registry_next_copy(copy))
            if (is_awaited(host_find(scheduler->hosts, copy->machine_id), has_others))
                return true;
    }
    return false;
}

/* ---- groups of ports ---- */

/* Ports of one protocol are in a group if they have the same name, or no name and the same template. A unit
 * has at most one port in each group (units/service.c). */
static uint32_t group_of(struct numbering *groups, const char *unit, const char *port_name, bool udp)
{
    _cleanup_(freep) char *template = port_name[0] == '\0' ? unit_name_template(unit) : NULL;
    const char *owner = template != NULL ? template : unit;
    _cleanup_(freep) char *key = xasprintf("%d %s", udp, port_name[0] != '\0' ? port_name : owner);

    return numbering_intern(groups, key);
}

static void set_groups(struct numbering *groups, Fleet__ServiceInstance *instance)
{
    for (size_t i = 0; i < instance->n_ports; i++)
        instance->ports[i]->group =
            group_of(groups, instance->unit, instance->ports[i]->name, instance->ports[i]->udp);
}

static Fleet__ServicePort *new_port(const struct announced_port *announced, uint32_t group)
{
    Fleet__ServicePort *port = NEW0(Fleet__ServicePort);

    fleet__service_port__init(port);
    port->port = announced->port;
    port->udp = announced->udp;
    port->group = group;
    return port;
}

/* The ports that a service's address accepts, while they are being listed. */
struct announced {
    const struct service *service;
    struct numbering *groups, listed;
    Fleet__ServiceRecord *record;
    size_t capacity;
};

/* The port's name in the record. The caller owns it. */
static char *name_exposed(unsigned port)
{
    return xasprintf("exposed-%u", port);
}

static void add_one(struct announced *to, const char *unit, const struct announced_port *port)
{
    Fleet__ServiceRecord *record = to->record;
    _cleanup_(freep) char *key = NULL;
    unsigned group;

    if (record->n_announced >= RECORD_PORTS_MAX)
        return;
    group = group_of(to->groups, unit, port->name, port->udp);
    key = xasprintf("%u %u", group, port->port);
    if (numbering_intern(&to->listed, key) <= record->n_announced)
        return;
    GROW(record->announced, to->capacity, record->n_announced + 1);
    record->announced[record->n_announced++] = new_port(port, group);
}

static void add_announced(struct announced *to, const char *unit, const struct service_rules *rules)
{
    for (size_t i = 0; i < rules->port_count; i++)
        if (service_has_port(to->service->name, unit, rules, &rules->ports[i]))
            add_one(to, unit, &rules->ports[i]);
}

static void add_exposed(struct announced *to, const struct place *place)
{
    for (size_t i = 0; i < reported_count(place); i++) {
        const unsigned port = exposed_port(place, to->service->name, i);
        _cleanup_(freep) char *name = port != 0 ? name_exposed(port) : NULL;

        if (port != 0)
            add_one(to, place->unit->name, &(struct announced_port){.name = name, .port = port, .udp = true});
    }
}

/* Lists the ports of all stored units of the service, and of the older revisions that still run: each number
 * of a group once. */
static void fill_announced(const struct scheduler *scheduler, const struct service *service,
                           const struct place_list *places, struct numbering *groups,
                           Fleet__ServiceRecord *record)
{
    struct announced announced = {.service = service, .groups = groups, .record = record};

    for (const struct service_link *link = service->announcers; link != NULL; link = link->next) {
        const struct registry_unit *unit = registry_unit(scheduler->registry, link->unit->name);

        if (unit != NULL)
            add_announced(&announced, unit->name, &unit->requirements->service);
    }
    for (size_t i = 0; i < places->count; i++)
        if (places->items[i].rules != &places->items[i].unit->requirements->service)
            add_announced(&announced, places->items[i].unit->name, places->items[i].rules);
    for (size_t i = 0; i < places->count; i++)
        add_exposed(&announced, &places->items[i]);
    numbering_done(&announced.listed);
}

/* ---- the record ---- */

static Fleet__ServiceInstance *new_instance(const struct registry *registry,
                                            const struct registry_machine *machine)
{
    const char *address = service_machine_address(registry, machine);
    Fleet__ServiceInstance *instance = NEW0(Fleet__ServiceInstance);

    fleet__service_instance__init(instance);
    instance->machine_id = xstrdup(machine->id);
    instance->hostname = xstrdup(machine->hostname);
    if (address[0] != '\0') {
        instance->addresses = xcalloc(1, sizeof *instance->addresses);
        instance->addresses[instance->n_addresses++] = xstrdup(address);
    }
    return instance;
}

static bool is_closed(const struct registry *registry, const struct service_rules *rules,
                      const struct announced_port *port)
{
    const uint64_t setting = registry_setting_number(registry, SETTING_PRIVATE_PORTS);

    return privacy_closes(CONTAINER_OF(rules, struct requirements, service), port,
                          setting != PRIVATE_PORTS_NO, setting == PRIVATE_PORTS_ALL);
}

/* A machine reports a file with a fixed port as soon as it is written. Until its restart, the process has the
 * dynamic port of an earlier revision. */
static bool keeps_dynamic_port(const struct registry *registry, const struct place *place, unsigned announced)
{
    const struct registry_unit *owner;

    if (place->ports == NULL || reported_port(place->ports, announced) == 0)
        return false;
    owner = registry_history_owner(registry, place->unit);
    for (size_t i = 0; i < owner->revision_count; i++)
        if (registry_requirements(place->unit, owner->revisions[i].content)->service.dynamic)
            return true;
    return false;
}

static void add_ports(const struct registry *registry, Fleet__ServiceInstance *instance, const char *service,
                      const struct place *place)
{
    const struct service_rules *rules = place->rules;

    instance->ports = xcalloc(rules->port_count + reported_count(place), sizeof *instance->ports);
    for (size_t i = 0; i < rules->port_count; i++) {
        Fleet__ServicePort *port;

        if (!service_has_port(service, instance->unit, rules, &rules->ports[i]))
            continue;
        port = new_port(&rules->ports[i], 0);
        if (rules->dynamic || keeps_dynamic_port(registry, place, rules->ports[i].port))
            port->port = dynamic_port(place, rules->ports[i].port);
        port->name = xstrdup(rules->ports[i].name);
        port->is_private = is_closed(registry, rules, &rules->ports[i]);
        instance->ports[instance->n_ports++] = port;
    }
}

/* Comes after add_ports(). A finished service has no container, so its gate would let clients wait. */
static void add_unannounced_ports(Fleet__ServiceInstance *instance, const char *service,
                                  const struct place *place)
{
    if (service_has_all_ports(service, instance->unit, place->rules) &&
        !copy_has_finished(host_report(place->host, instance->unit), place->unit))
        instance->gate = dynamic_port(place, PORT_KEY_GATE);
    for (size_t i = 0; i < reported_count(place); i++) {
        const unsigned exposed = exposed_port(place, service, i);
        Fleet__ServicePort *port;

        if (exposed == 0)
            continue;
        port = new_port(&(struct announced_port){.port = place->ports->items[i].port, .udp = true}, 0);
        port->name = name_exposed(exposed);
        port->is_private = true;
        instance->ports[instance->n_ports++] = port;
    }
}

static Fleet__ServiceInstance *new_unit_instance(const struct scheduler *scheduler, const char *service,
                                                 const struct place *place)
{
    Fleet__ServiceInstance *instance =
        new_instance(scheduler->registry, registry_machine(scheduler->registry, place->host->id));
    struct unit_name_parts parts;

    instance->unit = xstrdup(place->unit->name);
    if (unit_name_split(place->unit->name, &parts) == 0)
        instance->instance = xstrndup(parts.instance, parts.instance_size);
    instance->is_preferred_locally = place->rules->prefers_local;
    add_ports(scheduler->registry, instance, service, place);
    add_unannounced_ports(instance, service, place);
    return instance;
}

/* The gate of a container that waits for its first health check, which may need its peers; 0: none. Before a
 * restart there is no container, so the gate would let clients wait. */
static unsigned starting_gate(const char *service, const struct place *place)
{
    const struct scheduler_report *report = host_report(place->host, place->unit->name);

    if (copy_phase(report) != PHASE_STARTING || copy_awaits_restart(report) || place->host->is_unresponsive ||
        !service_has_all_ports(service, place->unit->name, place->rules))
        return 0;
    return dynamic_port(place, PORT_KEY_GATE);
}

/* They need no ports, and get the space that the active instances have left: the record has 'bytes' so far.
 */
static void fill_starting(const struct scheduler *scheduler, const char *service,
                          const struct place_list *list, size_t bytes, Fleet__ServiceRecord *record)
{
    record->starting = xcalloc(list->count, sizeof *record->starting);
    for (size_t i = 0; i < list->count && bytes < RECORD_BYTES_MAX; i++) {
        const struct place *place = &list->items[i];
        Fleet__ServiceInstance *instance;
        struct unit_name_parts parts;
        unsigned gate;

        if (place->presence != STARTING || unit_name_split(place->unit->name, &parts) < 0)
            continue;
        gate = starting_gate(service, place);
        if (parts.instance_size == 0 && gate == 0)
            continue;
        instance = new_instance(scheduler->registry, registry_machine(scheduler->registry, place->host->id));
        instance->instance = xstrndup(parts.instance, parts.instance_size);
        instance->gate = gate;
        bytes += fleet__service_instance__get_packed_size(instance);
        record->starting[record->n_starting++] = instance;
    }
}

static void fill_service(const struct scheduler *scheduler, const struct service *service,
                         Fleet__ServiceRecord *record)
{
    const char *address = registry_service_address(scheduler->registry, service->name);
    struct place_list list = {0};
    _cleanup_(numbering_done) struct numbering groups = {0};
    size_t bytes = 0;

    for (const struct service_link *link = service->announcers; link != NULL; link = link->next) {
        const struct registry_unit *known = registry_unit(scheduler->registry, link->unit->name);

        if (known == NULL)
            continue;
        record->exists = true;
        add_places(scheduler, service, known, &list);
    }
    if (address != NULL) {
        record->address = xstrdup(address);
        fill_announced(scheduler, service, &list, &groups, record);
        bytes = fleet__service_record__get_packed_size(record);
    }
    record->instances = xcalloc(list.count, sizeof *record->instances);
    record->leaving = xcalloc(list.count, sizeof *record->leaving);
    for (size_t i = 0; i < list.count && bytes < RECORD_BYTES_MAX; i++) {
        const enum presence presence = list.items[i].presence;
        Fleet__ServiceInstance *instance;

        if (presence == STARTING)
            continue;
        instance = new_unit_instance(scheduler, service->name, &list.items[i]);
        instance->is_unready = presence != list.best && presence_without_probe(presence) == list.best_listed;
        if (address != NULL)
            set_groups(&groups, instance);
        bytes += fleet__service_instance__get_packed_size(instance);
        if (presence == list.best)
            record->instances[record->n_instances++] = instance;
        else
            record->leaving[record->n_leaving++] = instance;
    }
    fill_starting(scheduler, service->name, &list, bytes, record);
    free(list.items);
}

/* ---- machines ---- */

/* Host names may differ only in their domain. Then the name belongs to the machine that joined first. */
static void fill_machine(const struct scheduler *scheduler, Fleet__ServiceRecord *record)
{
    const struct registry_machine *first = NULL;

    NAME_MAP_FOREACH (const struct service_machine, known, &scheduler->services->machines) {
        const struct registry_machine *machine = registry_machine(scheduler->registry, name_map_name(known));

        if (known->name == NULL || !streq(known->name, record->name) || machine == NULL ||
            !machine->registered)
            continue;
        if (first == NULL || first->awaited ||
            (!machine->awaited && machine->joined_wall_ms < first->joined_wall_ms))
            first = machine;
    }
    record->exists = first != NULL;
    if (first == NULL)
        return;
    record->instances = xcalloc(1, sizeof *record->instances);
    record->instances[record->n_instances++] = new_instance(scheduler->registry, first);
}

const struct service *service_behind(const struct scheduler *scheduler, const char *name)
{
    const char *owner = registry_service_at(scheduler->registry, name);

    return service_find(scheduler, owner != NULL ? owner : name);
}

Fleet__ServiceRecord *scheduler_service(const struct scheduler *scheduler, const char *name)
{
    const struct service *service = service_behind(scheduler, name);
    Fleet__ServiceRecord *record = NEW0(Fleet__ServiceRecord);

    fleet__service_record__init(record);
    record->name = xstrdup(name);
    if (str_has_suffix(name, MACHINE_NAMES))
        fill_machine(scheduler, record);
    else if (service != NULL)
        fill_service(scheduler, service, record);
    return record;
}

uint8_t *service_record_encode(const struct scheduler *scheduler, const char *name, size_t *ret_size)
{
    Fleet__ServiceRecord *record = scheduler_service(scheduler, name);
    Fleet__ServiceRecords message = FLEET__SERVICE_RECORDS__INIT;
    uint8_t *bytes;

    message.records = &record;
    message.n_records = 1;
    bytes = xmalloc(fleet__service_records__get_packed_size(&message));
    *ret_size = fleet__service_records__pack(&message, bytes);
    fleet__service_record__free_unpacked(record, NULL);
    return bytes;
}
