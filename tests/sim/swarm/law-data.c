/* SPDX-License-Identifier: Apache-2.0 */
/* Law 36: nothing starts away from its newest data without "move". The law follows the data by its name, and
 * knows from the user's files who uses it. It reads the registry's homes only to see what a backup knows. */
#include <config.h>

#include <stdlib.h>

#include "base/alloc.h"
#include "tests/sim/swarm/swarm.h"
#include "units/name.h"

#define INSTANCES_MAX 16u

/* A volume or state directory. */
struct datum {
    const struct sim_host *host; /* Where it was last written; NULL: nowhere, or a user has given it up. */
    const char *writer;          /* The unit that has done that. */
    uint64_t since_version;      /* When it was first written there. */
    uint64_t freed_version;      /* An assignment before this version does not bind the data. */
    bool is_forgotten;           /* The restored backup lacks its writer, which has not run since. */
};

static struct {
    struct datum items[APPS_MAX][INSTANCES_MAX];
    uint64_t event_number;
} data;

void swarm_data_begin(void)
{
    memset(&data, 0, sizeof data);
}

/* NULL: the unit uses no data. */
static struct datum *datum_of(const char *unit)
{
    const struct app *owner = swarm_app_of(unit)->data_owner;

    if (owner == NULL || str_has_suffix(unit, ".timer"))
        return NULL;
    return &data.items[owner - swarm.apps]
                      [owner->kind == APP_TEMPLATE ? strtol(unit + 2, NULL, 10) % INSTANCES_MAX : 0];
}

static bool writes(const char *unit)
{
    return swarm_app_of(unit)->data_owner == swarm_app_of(unit);
}

const struct sim_host *swarm_data_host(const char *unit)
{
    return datum_of(unit)->host;
}

const char *swarm_data_writer(const char *unit)
{
    return datum_of(unit)->writer;
}

char *swarm_data_name(const struct app *app)
{
    const struct app *owner = app->data_owner;

    return xasprintf("rows%u%s", (unsigned)(owner - swarm.apps), owner->kind == APP_TEMPLATE ? "-%i" : "");
}

void swarm_data_create(struct sim_host *host, const char *unit)
{
    const struct app *app = swarm_app_of(unit);

    if (datum_of(unit) != NULL) {
        _cleanup_(freep) char *pattern = swarm_data_name(app), *name = unit_name_expand(unit, pattern);

        sim_file_write(host, app->is_container ? SIM_VOLUMES : SIM_DIRECTORIES, name, "");
    }
}

bool swarm_fails_in_podman(const struct sim_host *host, const struct sim_unit *unit)
{
    return swarm_app_of(unit->name)->is_container && sim_text_fails_on(host, sim_process_text(unit));
}

/* ---- what users allow ---- */

/* Whether the user has said that the unit may run without its data (docs/guide/local-state.md). */
static bool is_loose(const char *unit, const struct requirements *rules)
{
    if (rules->state.sticky != STICKY_UNSET)
        return rules->state.sticky == STICKY_NO;
    return rules->global ||
           (!swarm_app_of(unit)->is_container &&
            (rules->update.start_first || registry_setting_number(sim_truth(), SETTING_STICKY_STATE) == 0));
}

static void give_up(const char *unit, uint64_t version)
{
    if (datum_of(unit) != NULL && writes(unit) && datum_of(unit)->freed_version != UINT64_MAX)
        *datum_of(unit) = (struct datum){.freed_version = version};
}

/* Whether two existing units write the same data. A user who moves or frees one of them splits that data. */
static bool has_twin(const char *unit)
{
    const struct app *app = swarm_app_of(unit);

    return registry_unit(sim_truth(), app->name) != NULL &&
           registry_unit(sim_truth(), app->other_name ?: "") != NULL;
}

/* A move to the machine that has the data gives nothing up. */
static bool moves_in_place(const struct registry_event *event)
{
    const struct datum *datum = datum_of(event->unit);

    return datum != NULL && datum->host != NULL && streq(datum->host->machine_id, event->machine_id) &&
           !has_twin(event->unit);
}

void swarm_data_committed(void)
{
    const struct registry_event *event;
    struct event_reader reader;
    size_t count;
    const struct registry_unit *const *units = registry_units(sim_truth(), &count);

    event_reader_init(&reader, sim_truth(), data.event_number);
    while ((event = event_reader_next(&reader)) != NULL)
        if ((event->kind == EVENT_MOVED && !moves_in_place(event)) || event->kind == EVENT_FAILED_OVER ||
            event->kind == EVENT_CLEANED)
            give_up(event->unit,
                    event->kind != EVENT_CLEANED && has_twin(event->unit) ? UINT64_MAX : sim_truth_version());
    data.event_number = registry_last_event_number(sim_truth());
    for (size_t i = 0; i < count; i++)
        if (is_loose(units[i]->name, units[i]->requirements))
            give_up(units[i]->name, has_twin(units[i]->name) ? UINT64_MAX : sim_truth_version() + 1);
}

bool swarm_backup_knows(const char *unit, const struct sim_host *host)
{
    const struct registry_machine *machine = registry_machine(sim_truth(), host->machine_id);
    const struct registry_home *home = registry_recorded_home(sim_truth(), unit);

    /* The backup may have the unit from a time when it was not sticky. */
    return (home != NULL || registry_unit(sim_truth(), unit) == NULL) && machine != NULL &&
           machine->registered && !machine->lost;
}

/* The backup's assignments have old generations, and bind all the same. */
void swarm_data_restored(void)
{
    data.event_number = registry_last_event_number(sim_truth());
    for (unsigned i = 0; i < swarm.app_count; i++)
        for (struct datum *datum = data.items[i]; datum < data.items[i] + INSTANCES_MAX; datum++) {
            if (datum->freed_version != UINT64_MAX)
                datum->freed_version = 0;
            datum->since_version = sim_truth_version();
            if (datum->host != NULL && !swarm_backup_knows(datum->writer, datum->host))
                datum->host = NULL;
            datum->is_forgotten =
                datum->host != NULL && registry_recorded_home(sim_truth(), datum->writer) == NULL;
        }
}

/* ---- the law ---- */

/* The version that has last brought the unit to the host. */
static const struct version *placement_of(const char *unit, const struct sim_host *host)
{
    const struct history *history = sim_history_of(unit);
    const struct version *version = &history->versions[history->count - 1];

    while (version > history->versions &&
           (!streq(version->target, host->machine_id) || streq(version[-1].target, host->machine_id)))
        version--;
    return version;
}

/* 'unit' may be NULL. */
static bool existed(const char *unit, uint64_t version)
{
    const struct history *history = unit != NULL ? sim_history_of(unit) : NULL;
    const ssize_t then = history != NULL ? sim_history_index(history, version) : -1;

    return then >= 0 && history->versions[then].exists;
}

/* Whether the unit has come straight from another machine without the data. */
static bool was_apart(const char *unit, const struct version *placed, const struct datum *datum)
{
    return placed > sim_history_of(unit)->versions && placed[-1].target[0] != '\0' &&
           !streq(placed[-1].target, datum->host->machine_id);
}

/* Whether a unit that has not written the data itself may be elsewhere. "apply" warns of both cases: the unit
 * had its machine before the data was there, or the user's own rules may keep it away. */
static bool may_be_apart(const char *unit, const struct sim_host *host, const struct datum *datum)
{
    const struct version *placed = placement_of(unit, host);
    const struct app *app = swarm_app_of(datum->writer);
    const struct registry_home *home = registry_recorded_home(sim_truth(), unit);
    const struct requirements *its = placement_of(datum->writer, datum->host)->rules;

    /* Sticky=yes gives a reader a home of its own. */
    if ((!writes(unit) &&
         (placed->version <= datum->since_version || placed->rules->state.sticky == STICKY_YES)) ||
        is_loose(unit, placed->rules) || placed->rules->has_machine_id ||
        placed->rules->placement.scheduler != NULL || placed->rules->update.start_first)
        return true;
    /* The writer's own rules have kept it away from this unit's older home. */
    if (home != NULL && home->since <= datum->since_version && streq(home->machine_id, host->machine_id) &&
        its != NULL && (its->has_machine_id || (service_shares_port(&its->service, &placed->rules->service))))
        return true;
    if (!writes(unit) && datum->is_forgotten)
        return true;
    /* A reader that has run without the data only prefers its machine, which a fault may have taken. */
    if (!writes(unit) && was_apart(unit, placed, datum) && !swarm_is_quiet_since(0))
        return true;
    return (registry_unit(sim_truth(), datum->writer) != NULL ||
            (!writes(unit) &&
             (registry_unit(sim_truth(), app->name) != NULL || was_apart(unit, placed, datum))) ||
            existed(datum->writer, placed->version) ||
            (!writes(unit) &&
             (existed(app->name, placed->version) || existed(app->other_name, placed->version)))) &&
           (placed->rules->machine_of.count + placed->rules->placement.limit_count > 0 ||
            swarm.options[XFLEET_METADATA] || placed->rules->service.announces ||
            swarm.options[XFLEET_CONFLICTS]);
}

void swarm_data_began(const struct sim_host *host, const struct sim_unit *unit)
{
    struct datum *datum = datum_of(unit->name);
    const uint64_t version = unit->triggered_for_wall_ms != 0 ? sim_assigned(host, unit->name)->told_version
                                                              : unit->since_generation;

    swarm_data_create(&sim.hosts[host->index], unit->name);
    if (datum == NULL || version < datum->freed_version || is_loose(unit->name, swarm_rules_of(unit)))
        return;
    if (datum->host != NULL && datum->host != host) {
        if (streq(datum->writer, unit->name) || !may_be_apart(unit->name, host, datum))
            sim_fail("law 36: %s starts on %s, but %s has written its newest data on %s", unit->name,
                     host->name, datum->writer, datum->host->name);
        give_up(unit->name, UINT64_MAX); /* Two machines have data of this name now. */
    } else if (writes(unit->name) && !swarm_fails_in_podman(host, unit)) {
        datum->since_version = datum->host == NULL ? sim_truth_version() : datum->since_version;
        datum->host = host;
        datum->is_forgotten = false;
        datum->writer = sim_history_of(unit->name)->unit;
    }
}
