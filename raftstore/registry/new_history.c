/* SPDX-License-Identifier: Apache-2.0 */
/* Makes a registry the beginning of a new history: after the loss of a majority, or from a backup
 * (docs/design/consensus.md §10). */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/name_index.h"
#include "raftstore/registry/homes/lost_uses.h"
#include "raftstore/registry/state.h"

/* Forgets what was true only of a member of the old cluster. Metadata and availability stay, because they are
 * decisions about the machine and hold when it joins again. */
static void await_machine(struct registry_machine *machine)
{
    machine->awaited = machine->registered;
    machine->daemon_stopped = machine->shuts_down = false;
    machine->server_id = 0;
    free(machine->boot_id);
    machine->boot_id = xstrdup("");
    registry_forget_credentials(machine);
}

static void begin_cluster(struct registry *registry, const uint8_t *cluster_id,
                          const Fleet__Authority *authority)
{
    memcpy(registry->cluster_id, cluster_id, CLUSTER_ID_SIZE);
    registry_requests_forget(registry);
    registry_security_clear(registry);
    if (authority == NULL) /* Any host could join, and be sent them. */
        registry_credentials_drop_values(registry);
    if (authority != NULL && registry_set_authority(&registry->authorities.issuing, authority) < 0)
        abort(); /* This host has made the authority itself. */
    if (authority != NULL && registry->level < FEATURE_LEVEL_SECURE)
        registry->level = FEATURE_LEVEL_SECURE;
    for (struct registry_machine *machine = registry->machines; machine != NULL; machine = machine->hh.next)
        await_machine(machine);
}

/* The lost changes may have moved a unit (fleetd/scheduler/homes/restore.h). */
static void doubt_homes(struct registry *registry)
{
    for (const struct registry_home *home = registry_first_home(registry); home != NULL;
         home = registry_next_home(registry, home)) {
        struct registry_home *restored = (struct registry_home *)home;

        restored->backup_version = home->backup_version ?: registry->lost_since;
        restored->stage = HOME_USED; /* The unit may have started since. */
    }
}

/* The new history begins on this machine, so its fleetd runs. */
static void begin_machine(struct registry_machine *machine, uint64_t server_id)
{
    machine->server_id = server_id;
    machine->awaited = false;
    machine->daemon_stopped = machine->shuts_down = false;
}

/* The other hosts join a restored cluster with new keys, and nothing tells them from hosts with a copy of
 * their machine id. The administrator has chosen this host for the restore, so it stays in its scopes. */
static void lapse_awaited(struct registry *registry)
{
    for (const struct registry_machine *machine = registry->machines; machine != NULL;
         machine = machine->hh.next)
        if (machine->awaited)
            registry_credentials_lapse(registry, machine->id, SCOPE_LAPSED_IN_USE);
}

/* A unit may have had a larger fencing token in the lost changes. A running process keeps its own. */
static void renew_tokens(struct registry *registry)
{
    for (struct registry_unit *unit = registry->units; unit != NULL; unit = unit->hh.next)
        if (unit->token != 0) {
            registry_unit_open(registry, unit);
            unit->token = registry->version;
        }
    registry_close_units(registry);
}

uint64_t registry_lost_since(const struct registry *registry)
{
    return registry->lost_since;
}

/* A version beyond the registry's is from an earlier restore of the same backup. */
bool registry_is_lost_version(const struct registry *registry, uint64_t version)
{
    const uint64_t since = registry->lost_since;

    return since != 0 && version > since &&
           (version < since + REGISTRY_VERSION_LEAP || version > registry->version);
}

void registry_renew(struct registry *registry, const struct registry_renewal *renewal)
{
    struct registry_machine *own;

    registry->lost_since = registry->version;
    registry->version += REGISTRY_VERSION_LEAP;
    registry->history = renewal->history;
    if (renewal->cluster_id != NULL)
        begin_cluster(registry, renewal->cluster_id, renewal->authority);
    own = name_index_item(&registry->machines_by_id, renewal->machine_id);
    if (own != NULL)
        begin_machine(own, renewal->server_id);
    if (registry_is_secure(registry))
        lapse_awaited(registry);
    renew_tokens(registry);
    doubt_homes(registry);
    NAME_MAP_FOREACH (struct lost_use, use, &registry->lost_uses)
        if (lost_use_is_settled(use))
            name_map_remove(&registry->lost_uses, use);
    registry_moves_restored(registry);
    registry_points_restored(registry);
    registry->wall_ms = renewal->wall_ms;
    if (renewal->cluster_id != NULL)
        registry_note(registry, EVENT_CLUSTER_RESTORED, "", renewal->machine_id, "from a backup");
    else
        registry_note(registry, EVENT_CLUSTER_RECOVERED, "", renewal->machine_id,
                      "from the data of this machine");
    registry_reboots_abandon(registry);
    registry->changes.machines = true;
    registry->changes.everything = true;
}
