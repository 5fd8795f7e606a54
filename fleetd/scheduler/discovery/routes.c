/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/discovery/routes.h"

#include "base/cleanup.h"
#include "fleetd/scheduler/credentials.h"
#include "fleetd/scheduler/proposals.h"
#include "fleetd/scheduler/state.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/route_claims.h"
#include "raftstore/registry/route_table.h"
#include "units/name.h"

#define RETRY_MS 10000u /* If the cluster has no capacity for the table. */

struct routes {
    uint64_t seen_changes; /* registry_route_changes() when the credential was last found current. */
    uint64_t retry_ms;
};

void scheduler_init_routes(struct scheduler *scheduler)
{
    scheduler->routes = NEW0(struct routes);
    scheduler->routes->seen_changes = UINT64_MAX;
}

void scheduler_forget_routes(struct scheduler *scheduler)
{
    free(scheduler->routes);
}

/* ---- the table ---- */

bool scheduler_routes_are_current(const struct scheduler *scheduler)
{
    return scheduler->routes->seen_changes == registry_route_changes(scheduler->registry);
}

uint64_t scheduler_routes_deadline_ms(const struct scheduler *scheduler)
{
    if (registry_level(scheduler->registry) < FEATURE_LEVEL_NAMES || scheduler_routes_are_current(scheduler))
        return UINT64_MAX;
    return later_ms(scheduler->routes->retry_ms, proposal_next_ms(&scheduler->proposals[PROPOSAL_ROUTES]));
}

/* Until the first route, there is no credential. A user's credential is never overwritten. */
static bool is_current(const struct registry_credential *stored, const char *table)
{
    if (route_table_is_displaced_by(stored) || (table[0] == '\0' && !route_is_table(stored)))
        return true;
    return registry_credential_has_value(stored, table, strlen(table));
}

void scheduler_write_routes(struct scheduler *scheduler, struct effects *out)
{
    const struct registry *registry = scheduler->registry;
    Fleet__SetCredential body = FLEET__SET_CREDENTIAL__INIT;
    _cleanup_(freep) char *table = NULL;

    if (scheduler->now_ms < scheduler_routes_deadline_ms(scheduler))
        return;
    table = registry_route_table(registry);
    if (is_current(registry_credential(registry, CREDENTIAL_ROUTES), table)) {
        scheduler->routes->seen_changes = registry_route_changes(registry);
        return;
    }
    body.value.len = strlen(table);
    if (registry_check_credential(registry, CREDENTIAL_ROUTES, body.value.len, 0, NULL) < 0) {
        scheduler->routes->retry_ms = scheduler->now_ms + RETRY_MS;
        return;
    }
    body.name = xstrdup(CREDENTIAL_ROUTES);
    body.user = xstrdup(ROUTE_TABLE_WRITER);
    body.value.data = (uint8_t *)TAKE_PTR(table);
    scheduler_propose(scheduler, PROPOSAL_ROUTES, &body.base, out);
}

/* ---- restarts ---- */

/* A template stands for its instances, because the end of its rollout does not mark them. */
static bool lacks_table(const struct scheduler *scheduler, const struct registry_unit *unit,
                        const struct registry_credential *table)
{
    const struct registry_unit *instance;

    if (!unit_name_is_template(unit->name))
        return scheduler_lacks_value(scheduler, scheduler->registry, unit, table);
    for (size_t i = 0; (instance = registry_rollout_instance(scheduler->registry, unit, i)) != NULL; i++)
        if (scheduler_lacks_value(scheduler, scheduler->registry, instance, table))
            return true;
    return false;
}

/* A unit is restarted at most once for each table, whatever its machines report. */
static bool needs_restart(const struct scheduler *scheduler, const struct registry_unit *instance)
{
    const struct registry *registry = scheduler->registry;
    const struct registry_credential *table;
    const struct registry_revision *rollout;
    const struct registry_unit *unit;

    if (!route_table_is_loaded_by(instance))
        return false;
    table = registry_credential(registry, CREDENTIAL_ROUTES);
    unit = registry_history_owner(registry, instance);
    rollout = registry_rollout(unit);
    if (!registry_credential_is_set(table) || !route_is_table(table) ||
        (!credential_restarts(unit) && !credential_restarts_replicas(registry, unit)) ||
        credential_has_restarted(table, unit) || (rollout != NULL && rollout->state == ROLLOUT_RUNNING) ||
        credential_meets_pause(registry, unit))
        return false;
    /* The previous table may be the cause of a pause. */
    return (rollout != NULL && rollout->state == ROLLOUT_PAUSED && rollout->since < table->since) ||
           lacks_table(scheduler, instance, table);
}

static bool add_restart(const struct scheduler *scheduler, const struct registry_unit *instance, void *data)
{
    const struct registry_unit *unit = registry_history_owner(scheduler->registry, instance);
    Fleet__ChangeUnits *body = data;
    Fleet__UnitChange *change;

    for (size_t i = 0; i < body->n_changes; i++)
        if (streq(body->changes[i]->name, unit->name))
            return true;
    if (body->n_changes == 0)
        body->message = xasprintf("credential " CREDENTIAL_ROUTES ", version %u",
                                  registry_credential(scheduler->registry, CREDENTIAL_ROUTES)->version);
    change = PROPOSAL_ADD(body, changes, fleet__unit_change__init);
    change->name = xstrdup(unit->name);
    change->if_generation = unit->generation;
    credential_fill_restart(scheduler->registry, unit, change);
    return true;
}

const struct unit_batch proxy_restarts_batch = {
    .kind = PROPOSAL_ROUTES,
    .body = &fleet__change_units__descriptor,
    .is_due = needs_restart,
    .add = add_restart,
};
