/* SPDX-License-Identifier: Apache-2.0 */
/* What happens in the world: to the leader, to machines and their units, and by users. */
#include <config.h>

#include "tests/unit/support/scheduler-world-parts.h"

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/drains/start_result.h"
#include "fleetd/scheduler/prepare/requests.h"

/* ---- the leader and its registry ---- */

void leads(struct world *w)
{
    struct effects effects = {0};

    effect_free(TAKE_PTR(w->held));
    for (size_t i = 0; i < MACHINES_ALL; i++) {
        w->machines[i].session = 0;
        w->machines[i].heard_ms = w->now_ms;
        lose_mail(&w->machines[i]);
    }
    scheduler_lead(w->scheduler, ++w->term, w->now_ms, &effects);
    while (scheduler_is_loading(w->scheduler))
        scheduler_tick(w->scheduler, w->now_ms, &effects);
    carry_out(w, &effects);
    check_status(w, ""); /* Everybody who waits has asked the new leader. */
}

void may_place(struct world *w, bool placing)
{
    struct effects effects = {0};

    scheduler_set_placing(w->scheduler, placing, w->now_ms, &effects);
    carry_out(w, &effects);
}

void is_restored(struct world *w, const char *name)
{
    registry_renew(w->registry,
                   &(struct registry_renewal){.machine_id = machine_of(w, name)->id,
                                              .server_id = 999, /* No name gives it. */
                                              .cluster_id = (const uint8_t *)"restored cluster"});
}

struct registry *registry_from_snapshot(struct world *w)
{
    struct registry_snapshot *snapshot = registry_snapshot_new(w->registry);
    _cleanup_(strbuf_done) struct strbuf bytes = {0};
    struct registry *copy = registry_new();

    for (size_t i = 0; i < snapshot->count; i++)
        strbuf_add_bytes(&bytes, snapshot->pieces[i].base, snapshot->pieces[i].size);
    registry_snapshot_free(w->registry, snapshot);
    assert_int_equal(registry_restore(copy, bytes.text, bytes.size, NULL), 0);
    return copy;
}

void cluster_sets(struct world *w, const char *setting, const char *value)
{
    Fleet__Setting change = FLEET__SETTING__INIT, *list[] = {&change};
    Fleet__ChangeSettings body = FLEET__CHANGE_SETTINGS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change.name = (char *)setting;
    change.reset = value == NULL;
    if (value != NULL)
        change.value = (char *)value;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_SETTINGS;
    command.change_settings = &body;
    applies(w, &command);
}

/* ---- machines ---- */

void registers(struct world *w, const char *name, const char *metadata)
{
    Fleet__Label label = FLEET__LABEL__INIT, *labels[] = {&label};
    Fleet__RegisterMachine body = FLEET__REGISTER_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    _cleanup_(freep) char *text = xstrdup(metadata), *host = xasprintf("host-%s", name);
    char id[MACHINE_ID_SIZE];

    if (w->unchecked)
        snprintf(id, sizeof id, "%s", name);
    else
        memcpy(id, machine_of(w, name)->id, sizeof id);
    if (text != NULL) {
        label.value = strchr(text, '=') + 1;
        label.value[-1] = '\0';
        label.key = text;
    }
    body.machine_id = id;
    body.hostname = host;
    for (const char *letter = name; *letter != '\0'; letter++) /* Each machine needs its own. */
        body.server_id = (body.server_id * 131 + 1 + (uint64_t)*letter) & INT64_MAX;
    body.boot_id = (char *)BOOT;
    body.level = w->level;
    body.joins = true; /* The machine may have been removed before. */
    body.metadata = labels;
    body.n_metadata = text != NULL;
    command.body_case = FLEET__COMMAND__BODY_REGISTER_MACHINE;
    command.register_machine = &body;
    applies(w, &command);
}

void is_removed(struct world *w, const char *name)
{
    Fleet__RemoveMachine body = FLEET__REMOVE_MACHINE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    machine_of(w, name)->dead = true;
    body.machine_id = machine_of(w, name)->id;
    command.body_case = FLEET__COMMAND__BODY_REMOVE_MACHINE;
    command.remove_machine = &body;
    applies(w, &command);
}

void becomes(struct world *w, const char *name, Fleet__Availability availability)
{
    Fleet__MachineChange change = FLEET__MACHINE_CHANGE__INIT;

    change.machine_id = machine_of(w, name)->id;
    change.availability = availability;
    change_machine(w, &change);
}

void is_stopped(struct world *w, const char *name)
{
    Fleet__MachineChange change = FLEET__MACHINE_CHANGE__INIT;

    session_ends(w, name);
    change.machine_id = machine_of(w, name)->id;
    change.daemon = FLEET__DAEMON_STATE__DAEMON_STOPPED;
    change_machine(w, &change);
}

void accepts_probes(struct world *w, const char *name, bool accepts)
{
    struct machine *m = machine_of(w, name);

    m->kernel = accepts ? KERNEL_ACCEPTS : KERNEL_REFUSES;
    m->kernel_since_ms = w->now_ms;
}

void loses_power(struct world *w, const char *name)
{
    struct machine *m = machine_of(w, name);

    lose_mail(m);
    while (m->count > 0)
        item_remove(m, m->items);
    m->off = m->was_booted = true;
    m->beats = false;
    m->kernel = KERNEL_SILENT;
}

void is_repaired(struct world *w, const char *name)
{
    struct machine *m = machine_of(w, name);

    for (size_t i = 0; i < m->count; i++)
        if (!streq(m->items[i].active, "active"))
            m->items[i].carried_out = 0;
}

void is_confirmed_lost(struct world *w, const char *name)
{
    Fleet__MachineChange change = FLEET__MACHINE_CHANGE__INIT;

    change.machine_id = machine_of(w, name)->id;
    change.verdict = FLEET__VERDICT__VERDICT_LOST;
    change.confirmed = true;
    machine_of(w, name)->dead = true;
    change_machine(w, &change);
}

void gets_metadata(struct world *w, const char *name, const char *key, const char *value)
{
    Fleet__MetadataChange change = FLEET__METADATA_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeMetadata body = FLEET__CHANGE_METADATA__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change.machine_id = machine_of(w, name)->id;
    change.key = (char *)key;
    change.value = (char *)value;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_METADATA;
    command.change_metadata = &body;
    applies(w, &command);
}

/* ---- sessions ---- */

void opens_session(struct world *w, const char *name)
{
    struct machine *m = machine_of(w, name);
    _cleanup_(freep) Fleet__UnitReport **list = xcalloc(m->count, sizeof *list);
    struct effects effects = {0};
    size_t count = m->count;

    lose_mail(m);
    m->off = m->given_up = m->dead = m->ready = false;
    m->kernel = KERNEL_SILENT;
    m->session = ++w->sessions;
    m->called_term = w->term;
    m->shares_taken = 0;
    m->beats = true;
    m->heard_ms = w->now_ms;
    for (size_t i = 0; i < count; i++)
        list[i] = report_new(&m->items[i], false, 0);
    scheduler_session_open(w->scheduler, m->id, m->session, list, count, m->was_booted, m->shuts_down,
                           w->now_ms, &effects);
    m->was_booted = false;
    for (size_t i = 0; i < count; i++)
        fleet__unit_report__free_unpacked(list[i], NULL);
    carry_out(w, &effects);
}

void is_shut_down(struct world *w, const char *name, bool begins)
{
    struct machine *m = machine_of(w, name);
    struct effects effects = {0};

    m->shuts_down = begins;
    m->ready = false;
    m->heard_ms = w->now_ms;
    scheduler_session_shutdown(w->scheduler, m->id, m->session, begins, w->shutdown_wait_ms, w->now_ms,
                               &effects);
    carry_out(w, &effects);
}

void watches(struct world *w, const char *name, const char *service)
{
    const struct machine *m = machine_of(w, name);
    Fleet__WatchServices message = FLEET__WATCH_SERVICES__INIT;
    struct effects effects = {0};

    message.added = (char *[]){(char *)service};
    message.n_added = 1;
    scheduler_watch_services(w->scheduler, m->id, m->session, &message, w->now_ms, &effects);
    carry_out(w, &effects);
}

void prepares(struct world *w, const char *name, const char *unit, Fleet__PreparationState state,
              const char *text)
{
    const struct machine *m = machine_of(w, name);
    const struct prepare_request *request = prepare_request_find(w->scheduler, unit, "");
    Fleet__PreparationReport report = FLEET__PREPARATION_REPORT__INIT;
    struct effects effects = {0};

    report.unit = (char *)unit;
    report.request = request != NULL ? request->number : 0;
    report.state = state;
    report.text = (char *)text;
    scheduler_session_preparation(w->scheduler, m->id, m->session, &report, w->now_ms, &effects);
    carry_out(w, &effects);
}

void opens_unchecked_session(struct world *w, const char *id, uint64_t session)
{
    struct effects effects = {0};

    scheduler_session_open(w->scheduler, id, session, NULL, 0, false, false, w->now_ms, &effects);
    carry_out(w, &effects);
}

void session_ends(struct world *w, const char *name)
{
    struct machine *m = machine_of(w, name);
    struct effects effects = {0};
    uint64_t session = m->session;

    m->session = 0;
    lose_mail(m);
    scheduler_session_closed(w->scheduler, m->id, session, w->now_ms, &effects);
    carry_out(w, &effects);
}

void falls_silent(struct world *w, const char *name)
{
    machine_of(w, name)->beats = false;
}

void sends_heartbeat(struct world *w, const char *name)
{
    struct machine *m = machine_of(w, name);

    m->beats = true;
    send_heartbeat(w, m);
}

/* ---- units on a machine ---- */

static struct item *carries_out(struct world *w, struct machine *m, const char *unit)
{
    struct item *item = item_of(m, unit);

    if (item == NULL)
        fail_msg("%.1s was not told to have %s", m->id, unit);
    carry_out_item(item);
    return item;
}

void reports(struct world *w, const char *name, const char *unit, const char *active)
{
    struct machine *m = machine_of(w, name);
    struct item *item = carries_out(w, m, unit);
    const struct registry_unit *stored = registry_unit(w->registry, unit);

    if (streq(active, "active") && stored != NULL && !stored->requirements->global && !w->hashes)
        strcpy(item->hash, stored->content->hash);
    strcpy(item->active, active);
    strcpy(item->result, "done");
    item->sub[0] = '\0';
    send_report(w, m, item, false);
}

void reports_sub(struct world *w, const char *name, const char *unit, const char *active, const char *sub)
{
    struct machine *m = machine_of(w, name);
    struct item *item = carries_out(w, m, unit);

    strcpy(item->active, active);
    strcpy(item->sub, sub);
    strcpy(item->result, "done");
    send_report(w, m, item, false);
}

void fails(struct world *w, const char *name, const char *unit, const char *result)
{
    struct machine *m = machine_of(w, name);
    struct item *item = carries_out(w, m, unit);

    strcpy(item->active, "failed");
    item->sub[0] = '\0';
    strcpy(item->result, result);
    send_report(w, m, item, false);
}

void fails_for_now(struct world *w, const char *name, const char *unit)
{
    struct machine *m = machine_of(w, name);
    struct item *item = carries_out(w, m, unit);

    strcpy(item->active, "activating");
    strcpy(item->sub, "auto-restart");
    strcpy(item->result, "failed");
    send_report(w, m, item, false);
}

static Fleet__UnitReport *run_report_new(const struct world *w, struct machine *m, const char *unit,
                                         Fleet__RunResult result, const char *reason)
{
    const struct item *item = item_of(m, unit);
    const struct registry_unit *known = registry_unit(w->registry, unit);
    Fleet__UnitReport *report = report_new(item, false, m->shares_taken);
    uint8_t invocation[INVOCATION_SIZE] = {0};
    Fleet__Run *run = NEW0(Fleet__Run);

    memcpy(invocation, &w->runs, sizeof w->runs);
    fleet__run__init(run);
    run->unit = xstrdup(unit);
    run->invocation = (ProtobufCBinaryData){sizeof invocation, xmemdup(invocation, sizeof invocation)};
    run->result = result;
    run->end_wall_ms = w->now_ms;
    run->machine_id = xstrdup("");
    run->hash = xstrdup(known != NULL ? known->content->hash : "");
    run->reason = xstrdup(reason);
    run->exit_status = result == FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED ? 0 : 3;
    run->generation = item->asked > item->carried_out ? item->asked : item->carried_out;
    report->ended_runs = NEW0(Fleet__Run *);
    report->ended_runs[0] = run;
    report->n_ended_runs = 1;
    return report;
}

static void reports_run(struct world *w, const char *name, const char *unit, Fleet__RunResult result,
                        const char *reason)
{
    struct machine *m = machine_of(w, name);

    deliver_report(w, m, run_report_new(w, m, unit, result, reason));
}

void reports_last_run(struct world *w, const char *name, const char *unit, Fleet__RunResult result)
{
    reports_run(w, name, unit, result,
                result == FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED ? "" : "exit status 3");
}

void job_is_restarted(struct world *w, const char *name, const char *unit)
{
    w->runs++;
    reports_run(w, name, unit, FLEET__RUN_RESULT__RUN_RESULT_INTERRUPTED, RUN_REASON_RESTARTED);
}

void job_ends(struct world *w, const char *name, const char *unit, Fleet__RunResult result)
{
    struct item *item = item_of(machine_of(w, name), unit);

    if (item->wanted != 0)
        carry_out_item(item);
    strcpy(item->active, result == FLEET__RUN_RESULT__RUN_RESULT_FAILED ? "failed" : "inactive");
    strcpy(item->result, "done");
    item->sub[0] = '\0';
    w->runs++;
    reports_last_run(w, name, unit, result);
}

void has_no_resources(struct world *w, const char *name, const char *unit)
{
    struct item *item = item_of(machine_of(w, name), unit);

    carry_out_item(item);
    strcpy(item->active, "failed");
    strcpy(item->result, "failed");
    item->sub[0] = '\0';
    w->runs++;
    reports_last_run(w, name, unit, FLEET__RUN_RESULT__RUN_RESULT_INTERRUPTED);
}

void takes_over(struct world *w, const char *name, const char *unit)
{
    reports(w, name, unit, "active");
    advance(w, FATE_ACTIVE_MS);
}

void begins(struct world *w, const char *name, const char *unit)
{
    struct machine *m = machine_of(w, name);
    struct item *item = item_of(m, unit);

    item->launched = true;
    item->asked = item->wanted;
    strcpy(item->active, "activating");
    item->sub[0] = '\0';
    send_report(w, m, item, false);
}

void start_fails(struct world *w, const char *name, const char *unit)
{
    struct machine *m = machine_of(w, name);
    struct item *item = item_of(m, unit);

    item->launched = true;
    strcpy(item->active, "failed");
    send_report(w, m, item, false);
    fails(w, name, unit, "failed");
}

void refuses(struct world *w, const char *name, const char *unit, const char *active)
{
    struct machine *m = machine_of(w, name);
    /* Whether an older copy runs without a lease. */
    bool unleased = item_of(m, unit) != NULL && item_of(m, unit)->unleased;
    struct item *item = carries_out(w, m, unit);

    item->unleased = unleased;
    strcpy(item->hash, registry_unit(w->registry, unit)->content->hash);
    strcpy(item->active, active);
    strcpy(item->result, "error");
    send_report(w, m, item, false);
}

void has_no_room(struct world *w, const char *name, const char *unit)
{
    struct machine *m = machine_of(w, name);
    struct item *item = carries_out(w, m, unit);

    strcpy(item->active, "inactive");
    strcpy(item->result, "error");
    item->error = "cannot write it: No space left on device";
    send_report(w, m, item, false);
    item->error = NULL;
}

void keeps_previous_run(struct world *w, const char *name, const char *unit, const char *result)
{
    struct machine *m = machine_of(w, name);
    struct item *item = item_of(m, unit);

    item->carried_out = item->wanted;
    strcpy(item->active, "activating");
    strcpy(item->result, result);
    item->error = "it is not ready";
    send_report(w, m, item, false);
}

void repeats_previous_run(struct world *w, const char *name, const char *unit)
{
    struct machine *m = machine_of(w, name);
    const struct item *item = item_of(m, unit);
    Fleet__UnitReport *report;

    w->runs++;
    report = run_report_new(w, m, unit, FLEET__RUN_RESULT__RUN_RESULT_SUCCEEDED, "");
    free(report->ended_runs[0]->hash);
    report->ended_runs[0]->hash = xstrdup(item->hash);
    report->ended_runs[0]->generation = item->asked;
    deliver_report(w, m, report);
}

void is_stopped_by_its_lease(struct world *w, const char *name, const char *unit)
{
    struct machine *m = machine_of(w, name);
    struct item *item = item_of(m, unit);

    item->carried_out = 0;
    strcpy(item->active, "inactive");
    send_report(w, m, item, false);
}

void lets_go(struct world *w, const char *name, const char *unit)
{
    struct machine *m = machine_of(w, name);
    struct item item = *item_of(m, unit);

    item.unit = xstrdup(unit);
    item_remove(m, item_of(m, unit));
    send_report(w, m, &item, true);
    free(item.unit);
}

void lets_go_before(struct world *w, const char *name, const char *unit, uint64_t shares)
{
    struct machine *m = machine_of(w, name);

    deliver_report(w, m, report_new(item_of(m, unit), true, shares));
}

/* ---- users ---- */

static void user_changes(struct world *w, const char *unit, const char *text, Fleet__DesiredState desired,
                         bool destroy)
{
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    if (text == NULL && !destroy && registry_unit(w->registry, unit) == NULL)
        text = PLAIN;
    change.name = (char *)unit;
    change.has_text = text != NULL;
    if (text != NULL)
        change.text = (ProtobufCBinaryData){.len = strlen(text), .data = (uint8_t *)text};
    change.desired = desired;
    change.destroy = destroy;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    applies(w, &command);
}

void user_submits(struct world *w, const char *unit, const char *text, Fleet__DesiredState desired)
{
    user_changes(w, unit, text, desired, false);
}

void user_starts(struct world *w, const char *unit)
{
    user_changes(w, unit, NULL, FLEET__DESIRED_STATE__DESIRED_LAUNCHED, false);
}

void user_loads(struct world *w, const char *unit)
{
    user_changes(w, unit, NULL, FLEET__DESIRED_STATE__DESIRED_LOADED, false);
}

void user_restarts(struct world *w, const char *unit)
{
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change.name = (char *)unit;
    change.restart = true;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    applies(w, &command);
}

static void packer_asks(struct world *w, uint64_t index, const struct scheduler_wanted *wanted, size_t count)
{
    const struct scheduler_request request = {
        .id = 1, .index = index, .scheduler = "packer", .user = "test", .wanted = wanted, .count = count};
    struct effects effects = {0};

    strlist_done(&w->answer);
    scheduler_place(w->scheduler, &request, w->now_ms, &effects);
    carry_out(w, &effects);
}

void packer_places(struct world *w, uint64_t index, const char *unit, const char *machine)
{
    packer_asks(w, index, &(struct scheduler_wanted){unit, machine}, 1);
}

void packer_places_both(struct world *w, uint64_t index, const char *unit, const char *machine,
                        const char *other, const char *other_machine)
{
    packer_asks(w, index, (struct scheduler_wanted[]){{unit, machine}, {other, other_machine}}, 2);
}

static Fleet__UnitChange apply_change(const struct world *w, const char *unit, const char *text)
{
    const char *replicas = strstr(text, "Replicas=");
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT;

    change.name = (char *)unit;
    change.has_text = true;
    change.text = (ProtobufCBinaryData){.len = strlen(text), .data = (uint8_t *)text};
    change.file_replicas = replicas != NULL ? 1 + (uint32_t)atoi(replicas + strlen("Replicas=")) : 0;
    change.desired = registry_unit(w->registry, unit) != NULL ? FLEET__DESIRED_STATE__DESIRED_UNCHANGED
                                                              : FLEET__DESIRED_STATE__DESIRED_LAUNCHED;
    change.roll = true;
    change.at_once = w->at_once;
    return change;
}

static void apply_changes(struct world *w, Fleet__UnitChange **changes, size_t count)
{
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.changes = changes;
    body.n_changes = count;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    applies(w, &command);
}

void user_applies(struct world *w, const char *unit, const char *text)
{
    Fleet__UnitChange change = apply_change(w, unit, text), *list[] = {&change};

    apply_changes(w, list, 1);
}

void user_applies_both(struct world *w, const char *unit, const char *text, const char *other,
                       const char *other_text)
{
    Fleet__UnitChange changes[] = {apply_change(w, unit, text), apply_change(w, other, other_text)},
                      *list[] = {&changes[0], &changes[1]};

    apply_changes(w, list, 2);
}

void user_scales(struct world *w, const char *unit, unsigned replicas)
{
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change.name = (char *)unit;
    change.scale = true;
    change.replicas = replicas;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    applies(w, &command);
}

void user_changes_rollout(struct world *w, const char *unit, Fleet__RolloutStep step)
{
    Fleet__RolloutChange change = FLEET__ROLLOUT_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeRollouts body = FLEET__CHANGE_ROLLOUTS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change.unit = (char *)unit;
    change.revision = registry_newest_revision(registry_unit(w->registry, unit))->number;
    change.step = step;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_ROLLOUTS;
    command.change_rollouts = &body;
    applies(w, &command);
}

void user_stops(struct world *w, const char *unit)
{
    user_changes(w, unit, NULL, FLEET__DESIRED_STATE__DESIRED_INACTIVE, false);
}

void user_cleans(struct world *w, const char *unit, const char *machine)
{
    Fleet__HomeChange change = FLEET__HOME_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeHomes body = FLEET__CHANGE_HOMES__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change.step = FLEET__HOME_STEP__HOME_STEP_CLEANED;
    change.unit = (char *)unit;
    change.from = machine_of(w, machine)->id;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_HOMES;
    command.change_homes = &body;
    applies(w, &command);
}

void user_destroys(struct world *w, const char *unit)
{
    user_changes(w, unit, NULL, FLEET__DESIRED_STATE__DESIRED_UNCHANGED, true);
}
