/* SPDX-License-Identifier: Apache-2.0 */
/* Law 23: names, ports and reservations are those of the revision that each copy runs. Compares GET /services
 * and GET /usage with the processes, while nothing changes. */
#include <config.h>

#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/agent/ports/port_map.h"
#include "tests/sim/swarm/swarm.h"

#define GIB       ((uint64_t)1024 * 1024 * 1024)
#define INSTALLED (16 * GIB) /* As in sim-usage.c. */
#define CAPACITY  (15 * GIB)

/* The item of the list whose 'key' has that value, and, unless it is NULL, that is on the host. */
static const json_t *find(const json_t *list, const char *key, const char *value, const struct sim_host *host)
{
    const json_t *item;
    size_t i;

    json_array_foreach (list, i, item)
        if (streq(swarm_text(item, key), value) &&
            (host == NULL || streq(swarm_text(item, "machineID"), host->machine_id)))
            return item;
    return NULL;
}

static uint64_t number(const json_t *object, const char *key)
{
    return (uint64_t)json_integer_value(json_object_get(object, key));
}

/* ---- names and ports ---- */

/* Then the names lead to either of the two. */
static bool has_surge_copy(const struct sim_host *host, const char *unit)
{
    return sim_surge_ports(host, unit).count > 0;
}

/* Whether the backup lacks the running revision, and so its names and ports. */
static bool has_lost_revision(const struct sim_unit *unit)
{
    const struct registry_unit *stored = registry_unit(sim_truth(), unit->name);

    return unit->first_began_ms < swarm.restored_ms && stored != NULL &&
           registry_find_content(sim_truth(), stored, unit->running_hash) == NULL;
}

static void check_name(const json_t *services, const char *name, const struct sim_host *host,
                       const struct sim_unit *unit, const struct announced_port *port)
{
    const json_t *instance =
        find(json_object_get(find(services, "name", name, NULL), "instances"), "unit", unit->name, host);
    const json_t *listed = find(json_object_get(instance, "ports"), "name", port->name, NULL);
    const unsigned own =
        swarm_rules_of(unit)->service.dynamic ? port_map_find(&unit->running_ports, port->port) : port->port;

    if (has_lost_revision(unit))
        return;
    if (instance == NULL)
        sim_fail("law 23: %s is active on %s, and the name %s does not lead there", unit->name, host->name,
                 name);
    if (number(listed, "port") != own)
        sim_fail("law 23: %s on %s has the port %u, and the name %s gives %llu", unit->name, host->name, own,
                 name, (unsigned long long)number(listed, "port"));
}

static void check_announced(const json_t *services, const struct sim_host *host, const struct sim_unit *unit)
{
    const struct service_rules *rules = &swarm_rules_of(unit)->service;
    _cleanup_(freep) char *own = service_name_of(unit->name);

    for (size_t i = 0; i < rules->port_count && !has_surge_copy(host, unit->name); i++) {
        check_name(services, own, host, unit, &rules->ports[i]);
        if (rules->ports[i].name[0] != '\0')
            check_name(services, rules->ports[i].name, host, unit, &rules->ports[i]);
    }
}

static void check_listed(const char *name, const json_t *instance)
{
    const struct sim_host *host = sim_host_by_id(swarm_text(instance, "machineID"));
    const struct sim_unit *unit = sim_systemd_unit(host, swarm_text(instance, "unit"));
    _cleanup_(strlist_done) struct strlist names = {0};

    if (unit != NULL && unit->state == SIM_ACTIVE && has_lost_revision(unit))
        return;
    if (unit != NULL && unit->state == SIM_ACTIVE)
        service_add_names(&swarm_rules_of(unit)->service, unit->name, &names);
    if (!strlist_has(&names, name) && !has_surge_copy(host, swarm_text(instance, "unit")))
        sim_fail("law 23: the name %s leads to %s on %s, where no such copy announces it", name,
                 swarm_text(instance, "unit"), host->name);
}

static void check_services(const json_t *services)
{
    const json_t *service, *instance;
    size_t i, j;

    for (unsigned h = 0; h < swarm.host_count; h++)
        for (const struct sim_unit *unit = sim_systemd_units(&sim.hosts[h]); unit != NULL; unit = unit->next)
            if (unit->state == SIM_ACTIVE)
                check_announced(services, &sim.hosts[h], unit);
    json_array_foreach (services, i, service)
        json_array_foreach (json_object_get(service, "instances"), j, instance)
            check_listed(swarm_text(service, "name"), instance);
}

/* ---- reservations ---- */

static bool has_current_copy(const struct registry_unit *unit, const struct sim_host *host)
{
    const struct registry_copy *copy = registry_copy_on(unit, host->machine_id);

    return copy != NULL && copy->role == COPY_CURRENT;
}

/* The process of the earlier revision runs on while the host prepares the one that it was assigned. The room
 * for that one must be reserved by then. A surge copy is the last step of that preparation, and is tried
 * again if it fails. */
static const struct requirements *reserving_rules(const struct sim_host *host, const struct sim_unit *process)
{
    const struct registry_unit *unit = registry_unit(sim_truth(), process->name);

    if (unit != NULL && has_current_copy(unit, host) &&
        (unit->requirements->prepare.commands.count > 0 || has_surge_copy(host, unit->name) ||
         sim_surge_fails(unit, host)) &&
        !streq(process->hash, unit->content->hash))
        return unit->requirements;
    /* So it does until the host has its first lease for that one, which it has written already. */
    if (unit != NULL && has_current_copy(unit, host) && unit->requirements->stop_ms > 0 &&
        !process->under_lease && streq(process->hash, unit->content->hash))
        return unit->requirements;
    /* The cluster cannot know what a revision reserves that a restore has lost. */
    if (unit != NULL && registry_is_held_back(unit, host->machine_id) &&
        registry_find_content(sim_truth(), unit, process->running_hash) == NULL)
        return registry_requirements(unit, registry_content_on(sim_truth(), unit, host->machine_id, ""));
    return swarm_rules_of(process);
}

static void check_reservations(const json_t *machines, const struct sim_host *host)
{
    const json_t *listed = json_object_get(find(machines, "machineID", host->machine_id, NULL), "units");
    uint64_t sum = 0;

    for (const struct sim_unit *unit = sim_systemd_units(host); unit != NULL; unit = unit->next) {
        const struct requirements *rules = unit->state == SIM_ACTIVE ? reserving_rules(host, unit) : NULL;
        const json_t *item = find(listed, "name", unit->name, NULL);
        uint64_t memory;

        if (rules == NULL)
            continue;
        memory = reservation_memory(&rules->reservation, INSTALLED);
        sum += rules->global ? 0 : memory;
        if (number(item, "reservedMemory") != memory ||
            number(item, "reservedCpuPercent") != rules->reservation.cpu)
            sim_fail("law 23: %s on %s does not reserve what its revision says", unit->name, host->name);
    }
    if (sum > CAPACITY && !swarm.may_overfill)
        sim_fail("law 23: the copies on %s reserve more memory than it has", host->name);
}

/* What the planner counts, as external schedulers see it. Loaded units reserve, too, so it may be more. */
static void check_counted(const json_t *machines, const struct sim_host *host)
{
    const json_t *machine = find(machines, "id", host->machine_id, NULL);
    uint64_t sum = 0;

    for (const struct sim_unit *unit = sim_systemd_units(host); unit != NULL; unit = unit->next)
        if (unit->state == SIM_ACTIVE)
            sum += reservation_memory(&reserving_rules(host, unit)->reservation, INSTALLED);
    if (json_integer_value(json_object_get(machine, "freeMemory")) >
        (json_int_t)(sum < CAPACITY ? CAPACITY - sum : 0))
        sim_fail("law 23: %s offers memory that its copies reserve", host->name);
}

/* The response, if the digest is still 'steady' when it arrives; otherwise NULL. */
static json_t *get_steady(const char *path, uint64_t steady)
{
    bool is_busy;
    const uint64_t begin_ms = sim.now_ms, term = sim_leader_term();
    json_t *reply = swarm_get(path);

    if (swarm_digest(&is_busy) == steady && swarm_is_quiet_since(begin_ms) && sim_leader_term() == term)
        return reply;
    json_decref(reply);
    return NULL;
}

void swarm_check_revisions(void)
{
    bool is_busy;
    const uint64_t digest = swarm_digest(&is_busy);
    json_t *reply = swarm.options[XFLEET_ANNOUNCE] ? get_steady("services", digest) : NULL;

    if (reply != NULL)
        check_services(json_object_get(reply, "services"));
    json_decref(reply);
    if (!swarm.options[XFLEET_RESERVE_MEMORY] && !swarm.options[XFLEET_RESERVE_CPU] && !swarm.has_memory_max)
        return;
    reply = get_steady("cluster", digest);
    for (unsigned i = 0; reply != NULL && i < swarm.host_count; i++)
        check_counted(json_object_get(reply, "machines"), &sim.hosts[i]);
    json_decref(reply);
    reply = get_steady("usage", digest);
    for (unsigned i = 0; reply != NULL && i < swarm.host_count; i++)
        check_reservations(json_object_get(reply, "machines"), &sim.hosts[i]);
    json_decref(reply);
}
