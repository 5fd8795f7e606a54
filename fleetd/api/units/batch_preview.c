/* SPDX-License-Identifier: Apache-2.0 */
/* What a dry run of "apply" says besides the action: which units would restart, and which would find no
 * machine. Any "apply" also warns of ports that are taken or shared, and of overfilled machines. */
#include <config.h>

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "constraints/forecast.h"
#include "fleetd/api/units/batch.h"
#include "fleetd/api/units/overfill.h"
#include "fleetd/http/json.h"
#include "fleetd/scheduler/credentials.h"
#include "fleetd/scheduler/placement/facts.h"
#include "fleetd/scheduler/status.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/replicas.h"
#include "raftstore/registry/shared_ports.h"
#include "units/instances.h"
#include "units/name.h"

static bool changes(const struct item *item)
{
    return item->apply && item->action != APPLY_NOTHING;
}

/* 'now' is the instance if it is stored. */
static enum unit_state state_after(const struct item *item, const struct registry_unit *now)
{
    switch (item->desired) {
    case FLEET__DESIRED_STATE__DESIRED_LAUNCHED: return UNIT_STATE_LAUNCHED;
    case FLEET__DESIRED_STATE__DESIRED_LOADED: return UNIT_STATE_LOADED;
    case FLEET__DESIRED_STATE__DESIRED_INACTIVE: return UNIT_STATE_INACTIVE;
    default: break;
    }
    if (now != NULL)
        return now->desired;
    return item->before != NULL ? registry_wanted_state(item->before) : UNIT_STATE_INACTIVE;
}

/* Removes the instances of a stored unit, but for the first 'kept'. */
static void add_removed(struct forecast *forecast, const struct batch *batch,
                        const struct registry_unit *unit, size_t kept)
{
    const struct registry_unit *instance;

    for (size_t i = kept; (instance = registry_rollout_instance(batch->registry, unit, i)) != NULL; i++)
        forecast_add(forecast, instance->name, NULL, UNIT_STATE_INACTIVE);
}

static void add_item(struct forecast *forecast, const struct batch *batch, const struct item *item)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(strlist_done) struct strlist names = {0};

    if (changes(item) && unit_file_parse(item->text.text, item->text.size, &file, NULL) >= 0) {
        if (unit_name_is_template(item->name))
            batch_add_replicas(batch, item, &names);
        else
            strlist_add(&names, item->name);
    }
    for (size_t i = 0; i < names.count; i++) {
        const enum unit_state state = state_after(item, registry_unit(batch->registry, names.items[i]));

        if (i > 0 && instances_are_alike(file, names.items[i]))
            forecast_add_alike(forecast, names.items[i], state);
        else
            forecast_add(forecast, names.items[i], file, state);
    }
    if (item->before != NULL && (file != NULL || item->destroy))
        add_removed(forecast, batch, item->before, names.count);
}

/* Comparing files is slow, and most instances have the same one. */
struct comparison {
    const struct registry_content *content;
    bool restarts_all;
};

static bool revision_restarts(const struct batch *batch, const struct item *item,
                              const struct registry_unit *unit, struct comparison *last)
{
    if (last->content != unit->content) {
        last->content = unit->content;
        last->restarts_all = unit_name_restarts(unit->name) &&
                             !registry_content_runs_alike(unit->content, item->text.text, item->text.size);
    }
    return last->restarts_all || scheduler_revision_restarts(batch->scheduler, batch->registry, unit,
                                                             item->text.text, item->text.size);
}

enum impact { IMPACT_NONE, IMPACT_RESTART, IMPACT_RUN };

/* What the item does to an instance that exists already. */
static enum impact impact_on(const struct batch *batch, const struct plan *plan, const struct item *item,
                             const struct forecast_unit *after, struct comparison *last)
{
    const struct registry_unit *now = registry_unit(batch->registry, after->name);
    const struct plan_change *move = plan_find_change(plan, after->name);
    _cleanup_(scheduler_status_freep) struct scheduler_status *status = NULL;

    if (now == NULL || after->desired == UNIT_STATE_INACTIVE || item->action != APPLY_CHANGE)
        return IMPACT_NONE;
    if ((move == NULL || move->from == NULL) && !revision_restarts(batch, item, now, last))
        return IMPACT_NONE;
    if (after->requirements->job.ends || now->desired != UNIT_STATE_LAUNCHED)
        status = scheduler_status_brief(batch->scheduler, now->name);
    if (after->requirements->job.ends && status->outcome != OUTCOME_ACTIVE)
        return after->desired == UNIT_STATE_LAUNCHED ? IMPACT_RUN : IMPACT_NONE;
    if (now->desired == UNIT_STATE_LAUNCHED)
        return now->target[0] != '\0' || now->requirements->global ? IMPACT_RESTART : IMPACT_NONE;
    /* A socket has started it. A timer's run would go on. */
    return status->serves && !scheduler_is_at_work(batch->scheduler, now) ? IMPACT_RESTART : IMPACT_NONE;
}

/* How many instances a rollout of the item has to update. Those of a global unit are its machines. */
static size_t count_outdated(const struct batch *batch, const struct forecast *forecast,
                             const struct item *item, size_t first, size_t end)
{
    size_t count = 0, machine_count;
    const struct registry_machine *const *machines = registry_machines(batch->registry, &machine_count);

    for (size_t i = 0; item->requirements->global && i < machine_count; i++)
        count += scheduler_machine_state(batch->scheduler, machines[i]->id) != MACHINE_LOST &&
                 plan_global_fits(forecast->plan, item->name, machines[i]->id);
    for (size_t i = first; i < end && !item->requirements->global; i++) {
        const struct registry_unit *now = registry_unit(batch->registry, forecast->units[i].name);

        count += now == NULL || !streq(now->content->hash, item->text.hash);
    }
    return count;
}

static bool pauses_after_canary(const struct batch *batch, const struct forecast *forecast,
                                const struct item *item, size_t first, size_t end)
{
    const size_t canary = item->requirements->update.canary;
    size_t outdated;

    if (canary == 0 || batch->at_once || item->action != APPLY_CHANGE || item->requirements->job.run_once ||
        registry_wanted_state(item->before) != UNIT_STATE_LAUNCHED)
        return false;
    outdated = count_outdated(batch, forecast, item, first, end);
    return outdated > 0 && (item->requirements->global ? outdated : end - first) > canary;
}

static bool stays_paused(const struct item *item)
{
    const struct registry_revision *rollout =
        item->apply && item->before != NULL ? registry_rollout(item->before) : NULL;

    return rollout != NULL && rollout->state == ROLLOUT_PAUSED && rollout->paused_for_needs == 0;
}

/* The item's instances are the units of the forecast from 'first' to 'end'. */
static void describe_places(const struct batch *batch, const struct forecast *forecast,
                            const struct item *item, size_t first, size_t end, json_t *json)
{
    _cleanup_(freep) char *unplaced = NULL;

    for (size_t i = first; i < end && unplaced == NULL; i++) {
        _cleanup_(freep) char *why = forecast_why_unplaced(forecast, &forecast->units[i]);

        if (why != NULL)
            unplaced = xasprintf("%s would have no machine: %s", forecast->units[i].name, why);
    }
    http_json_set_text(json, "unplaced", unplaced);
    http_json_set_if_true(json, "pauses", pauses_after_canary(batch, forecast, item, first, end));
}

/* Adds the instances that restart to 'restarted'. It reads their status, so the forecast must have ended. */
static void describe_impact(const struct batch *batch, const struct forecast *forecast,
                            const struct item *item, size_t first, size_t end, json_t *json,
                            struct strlist *restarted)
{
    struct comparison last = {0};
    size_t restarts = 0;
    bool runs = false;

    for (size_t i = first; i < end; i++) {
        const struct forecast_unit *unit = &forecast->units[i];
        const enum impact impact = impact_on(batch, forecast->plan, item, unit, &last);

        restarts += impact == IMPACT_RESTART;
        if (impact == IMPACT_RESTART)
            strlist_add(restarted, unit->name);
        runs = runs || impact == IMPACT_RUN;
    }
    http_json_set_count(json, "restarts", restarts);
    json_object_set_new(json, "runsAgain", json_boolean(runs));
}

/* Returns where the instances of each item begin in the forecast, and where the last ones end. The caller
 * owns the array. */
static size_t *fill_forecast(const struct batch *batch, struct forecast *forecast)
{
    size_t *bounds = xcalloc(batch->count + 1, sizeof *bounds);

    for (size_t i = 0; i < batch->count; i++) {
        add_item(forecast, batch, &batch->items[i]);
        bounds[i + 1] = forecast->count;
    }
    for (size_t i = 0; i < batch->pruned.count; i++)
        add_removed(forecast, batch, registry_unit(batch->registry, batch->pruned.items[i]), 0);
    return bounds;
}

void batch_add_to_forecast(const struct batch *batch, struct forecast *forecast)
{
    free(fill_forecast(batch, forecast));
}

/* Plans the cluster as it will be after the request, unless that changes nothing. Returns the same. */
static size_t *run_forecast(const struct batch *batch, struct forecast *forecast)
{
    size_t *bounds = fill_forecast(batch, forecast);
    bool any = false;

    for (size_t i = 0; i < batch->count; i++)
        any = any || changes(&batch->items[i]);
    if (any)
        scheduler_forecast(batch->scheduler, forecast, !batch->at_once);
    return bounds;
}

static bool may_clash(const struct item *item)
{
    return changes(item) && item->requirements->global && item->requirements->service.announces;
}

static void find_shared_port(const struct batch *batch, struct item *item)
{
    const struct registry_unit *replica;
    unsigned port = 0;

    if (!item->apply || item->before == NULL ||
        (!item->before->shares_ports && registry_level(batch->registry) >= FEATURE_LEVEL_SHARED_PORTS))
        return;
    for (size_t i = 0;
         port == 0 && (replica = registry_rollout_instance(batch->registry, item->before, i)) != NULL; i++)
        port = registry_shared_port(batch->registry, replica);
    if (port != 0)
        strlist_take(&item->warnings,
                     xasprintf("its replicas share port %u on a machine, which only templates stored before "
                               "fleet 2.8 may do; use DynamicPort=yes, or a port with %%i",
                               port));
}

void batch_find_port_clashes(struct batch *batch)
{
    _cleanup_(forecast_done) struct forecast forecast = {0};
    _cleanup_(freep) size_t *bounds = NULL;

    for (size_t i = 0; i < batch->count; i++) {
        struct item *item = &batch->items[i];
        _cleanup_(freep) char *clash = NULL;

        find_shared_port(batch, item);
        if (!may_clash(item))
            continue;
        if (bounds == NULL)
            bounds = run_forecast(batch, &forecast);
        for (size_t j = bounds[i]; j < bounds[i + 1] && clash == NULL; j++)
            clash = plan_global_port_clash(forecast.plan, forecast.units[j].name);
        if (clash != NULL)
            strlist_take(
                &item->warnings,
                xasprintf("%s; a global unit starts there anyway, so use another port, or Conflicts=",
                          clash));
    }
}

/* Whether the item reserves more, and no rollout checks its machines: for example, a timer's service. */
static bool may_overfill(const struct batch *batch, const struct item *item)
{
    return changes(item) && item->before != NULL &&
           (batch->at_once || state_after(item, NULL) == UNIT_STATE_LOADED) &&
           plan_recheck_for(item->before->requirements, item->requirements).room;
}

void batch_find_overfills(struct batch *batch)
{
    _cleanup_(forecast_done) struct forecast forecast = {0};
    struct name_map present = {0};

    for (size_t i = 0; i < batch->count; i++) {
        struct item *item = &batch->items[i];
        const struct registry_unit *unit;

        if (!may_overfill(batch, item))
            continue;
        if (forecast.plan == NULL) {
            overfill_read_present(batch->registry, batch->scheduler, &present);
            free(run_forecast(batch, &forecast));
        }
        for (size_t j = 0; (unit = registry_rollout_instance(batch->registry, item->before, j)) != NULL;
             j++) {
            const struct registry_machine *machine = registry_machine(batch->registry, unit->target);

            if (machine != NULL)
                overfill_compare(&present, forecast.plan, machine, "the new revision", &item->warnings);
        }
    }
    name_map_done(&present, NULL);
}

void batch_preview(const struct batch *batch, json_t *units)
{
    _cleanup_(forecast_done) struct forecast forecast = {0};
    _cleanup_(freep) size_t *bounds = run_forecast(batch, &forecast);
    _cleanup_(strlist_done) struct strlist restarted = {0};

    for (size_t i = 0; i < batch->count; i++)
        if (changes(&batch->items[i]))
            describe_places(batch, &forecast, &batch->items[i], bounds[i], bounds[i + 1],
                            json_array_get(units, i));
    forecast_end(&forecast);
    for (size_t i = 0; i < batch->count; i++)
        if (changes(&batch->items[i]))
            describe_impact(batch, &forecast, &batch->items[i], bounds[i], bounds[i + 1],
                            json_array_get(units, i), &restarted);
        else
            http_json_set_if_true(json_array_get(units, i), "pauses", stays_paused(&batch->items[i]));
    batch_count_dependents(batch, &restarted, units);
}
