/* SPDX-License-Identifier: Apache-2.0 */
/* The laws of mirrors. They keep their own ledger of when each writer ran, and of each migration.
 *
 * 41. After its first round, a mirror always has a complete copy of the newest data.
 * 42. A failover reports at least the real loss, and an automatic one keeps FailoverMaxLossSec=.
 * 43. No writer runs on the old home when a failover commits.
 * 44. No automatic failover uses a copy from before a restore, or before a job or first start that can have
 *     reached the data.
 * 45. At rest, each unit that can have a mirror has a current one. One with FailoverMaxLossSec= can fail
 *     over, or has a problem that says why not. Each that may fail over has done so.
 */
#include <config.h>

#include <inttypes.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "fleetd/scheduler/mirrors/choice.h"
#include "fleetd/scheduler/mirrors/failover.h"
#include "fleetd/scheduler/mirrors/state.h"
#include "fleetd/scheduler/mirrors/tag.h"
#include "fleetd/scheduler/move/fit.h"
#include "fleetd/scheduler/problems/problems.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/reboots/reboots.h"
#include "tests/sim/sim-swarm.h"
#include "tests/sim/swarm/mirrors.h"

#define RECORDS_MAX 256u
#define WRITERS_MAX 128u
#define ROUND_MS    6000u  /* A round, and the wait for its turn. */
#define SILENT_MS   11000u /* A lease ends at most this long after its heartbeat. */
#define RUN_ON_MS   26000u /* A lease, a stop and their margins. */

struct sim_mirror_counts sim_mirror_counts;

static struct {
    struct record { /* A mirror or a move, as of the last command. */
        uint64_t id;
        enum move_phase phase;
    } records[RECORDS_MAX];
    struct writer { /* The last process of a unit on a host. */
        char unit[32];
        const struct sim_host *host;
        uint64_t ended_ms;
    } writers[WRITERS_MAX];
    size_t record_count, writer_count;
    struct migration {
        uint64_t ms, began_ms;
        unsigned round; /* Of the draft that it was for. */
        char unit[32], application[REGISTRY_SET_KEY_SIZE];
    } migrations[APPS_MAX];
    uint64_t event_number;
    uint64_t off_ms[SIM_HOSTS_MAX], off_term[SIM_HOSTS_MAX]; /* When a host's processes last lost power. */
} ledger;

void swarm_mirrors_begin(void)
{
    memset(&ledger, 0, sizeof ledger);
    swarm_slots_begin();
}

void swarm_mirrors_restored(void)
{
    ledger.record_count = 0;
    ledger.event_number = registry_last_event_number(sim_truth());
    for (const struct registry_move *move = registry_open_moves(sim_truth()); move != NULL; move = move->next)
        ledger.records[ledger.record_count++] = (struct record){move->id, move->phase};
}

/* ---- the ledger ---- */

void swarm_mirrors_changed(const struct sim_host *host, const struct sim_unit *unit, enum sim_state before)
{
    struct writer *writer = ledger.writers;

    if (!swarm.has_mirrors || before == SIM_INACTIVE || before == SIM_FAILED ||
        (host->powered ? unit->running : !unit->running))
        return;
    while (writer < ledger.writers + ledger.writer_count &&
           (writer->host != host || !streq(writer->unit, unit->name)))
        writer++;
    assert(writer < ledger.writers + WRITERS_MAX);
    ledger.writer_count += writer->host == NULL;
    *writer = (struct writer){.host = host, .ended_ms = sim.now_ms};
    (void)snprintf(writer->unit, sizeof writer->unit, "%s", unit->name);
    if (!host->powered) {
        if (host->suspended_until_ms > sim.now_ms) /* It has written nothing while it stood still. */
            writer->ended_ms = host->suspended_ms;
        ledger.off_ms[host->index] = sim.now_ms;
        ledger.off_term[host->index] = sim_leader_term();
    }
}

static unsigned round_of(const char *text)
{
    const char *word = strstr(text, "ROUND=");

    return word != NULL ? (unsigned)strtoul(word + strlen("ROUND="), NULL, 10) : 0;
}

static void note_migration(const struct sim_unit *unit, unsigned round)
{
    struct migration *migration = &ledger.migrations[swarm_app_of(unit->name) - swarm.apps];

    *migration = (struct migration){.ms = sim.now_ms, .began_ms = unit->began_ms, .round = round};
    registry_application_of(sim_truth(), unit->name, migration->application);
    (void)snprintf(migration->unit, sizeof migration->unit, "%s", unit->name);
}

/* Whether the unit has got its present revision while it was launched on one machine, and has stayed so. */
static bool is_updated(const char *name, unsigned round)
{
    const struct history *history = sim_history_of(name);
    const struct version *last = &history->versions[history->count - 1];

    for (const struct version *version = last; version >= history->versions; version--) {
        if (!version->exists || version->desired != UNIT_STATE_LAUNCHED || version->target[0] == '\0' ||
            !streq(version->target, last->target))
            return false;
        if (round_of(sim_content_text(version->hash)) != round)
            return version != last;
    }
    return false;
}

void swarm_mirrors_began(const struct sim_host *host, const struct sim_unit *unit)
{
    const struct app *app = swarm_app_of(unit->name);
    const unsigned round = round_of(sim_process_text(unit));
    struct migration *last = &ledger.migrations[app - swarm.apps];

    if (!swarm.has_mirrors || (app->kind & (APP_SERVICE | APP_TEMPLATE)) == 0 || round <= last->round)
        return;
    if (is_updated(unit->name, round))
        note_migration(unit, round);
    else
        *last = (struct migration){.round = round};
}

void swarm_mirrors_succeeded(const struct sim_host *host, const struct sim_unit *unit)
{
    if (swarm.has_mirrors && swarm_app_of(unit->name)->kind == APP_JOB)
        note_migration(unit, 0);
}

/* ---- law 41 ---- */

void swarm_mirrors_round_begins(const struct mirror_task *task)
{
    const struct registry_move *mirror = registry_move(sim_truth(), task->mirror_id);

    for (size_t i = 0; mirror != NULL && mirror->phase == MOVE_MIRRORING && i < mirror->group.units.count;
         i++) {
        const char *unit = mirror->group.units.items[i];
        const struct sim_host *newest = swarm_writes(unit, mirror) ? swarm_data_host(unit) : NULL;

        /* Another unit may have other data of that name elsewhere. Law 36 says when. */
        if (newest != NULL && newest != task->host && streq(swarm_data_writer(unit), unit) &&
            swarm_slot(mirror->id, mirror->to)->has_copy)
            sim_fail("law 41: %s sends a round of %s, but the newest data is on %s", task->host->name, unit,
                     newest->name);
    }
}

void swarm_mirrors_deletes(const struct mirror_task *task)
{
    const struct registry_move *mirror = registry_move(sim_truth(), task->mirror_id);

    if (mirror != NULL && mirror->phase != MOVE_OBSOLETE && streq(mirror->to, task->host->machine_id) &&
        task->kind != MOVE_TASK_PURGE)
        sim_fail("law 41: %s deletes the mirror's copy of %s", task->host->name, move_unit(mirror));
    for (const struct registry_move *move = registry_open_moves(sim_truth()); move != NULL; move = move->next)
        if (!move_sends_data(move) && move->phase == MOVE_INSTALLING && move->mirror_id == task->mirror_id &&
            streq(move->to, task->host->machine_id) && task->kind != MOVE_TASK_PURGE)
            sim_fail("law 41: %s deletes the copy that the failover of %s needs", task->host->name,
                     move_unit(move));
}

static bool was_cleaned(void)
{
    const struct registry_event *event;
    struct event_reader reader;

    event_reader_init(&reader, sim_truth(), ledger.event_number);
    while ((event = event_reader_next(&reader)) != NULL)
        if (event->kind == EVENT_CLEANED)
            return true;
    return false;
}

/* The commit of a move gives the data to another machine. */
static bool has_successor(const struct registry_move *mirror)
{
    for (const struct registry_move *other = registry_mirrors(sim_truth()); other != NULL;
         other = other->next)
        if (other->phase != MOVE_OBSOLETE && swarm_slot(other->id, other->to)->has_copy &&
            state_overlaps(&other->group.directories, &mirror->group.directories))
            return true;
    for (const struct registry_move *move = registry_open_moves(sim_truth()); move != NULL; move = move->next)
        if (move->phase == MOVE_INSTALLING && mirror_has_data(mirror, move->from, &move->group.directories))
            return true;
    return false;
}

static bool has_other_mirror(const struct registry_move *mirror, const char *unit)
{
    for (const struct registry_move *other = registry_mirrors(sim_truth()); other != NULL;
         other = other->next)
        if (other != mirror && other->phase == MOVE_MIRRORING && streq(other->from, mirror->from) &&
            swarm_writes(unit, other))
            return true;
    return false;
}

/* Whether the unit asks for a mirror of data that only this one has: after a rename, or a split of the group.
 */
static bool is_heir(const struct registry_move *mirror, const struct registry_unit *unit)
{
    return swarm_writes(unit->name, mirror) && registry_binding(sim_truth(), unit) != NULL &&
           streq(registry_binding(sim_truth(), unit)->machine_id, mirror->from) &&
           !has_other_mirror(mirror, unit->name);
}

static bool has_heir(const struct registry_move *mirror)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, sim_truth(), INDEX_MIRRORED, "")
        if (is_heir(mirror, unit))
            return true;
    return false;
}

/* A user may have changed the unit again since the leader's decision. */
static bool was_unwanted(const struct registry_move *mirror)
{
    for (size_t i = 0; i < mirror->group.units.count; i++) {
        const struct history *history = sim_history_of(mirror->group.units.items[i]);
        bool has_always_asked = true;

        for (size_t j = history->count > 3 ? history->count - 3 : 0; j < history->count; j++)
            has_always_asked = has_always_asked && history->versions[j].exists &&
                               history->versions[j].rules->mirror.interval_ms > 0;
        if (has_always_asked)
            return false;
    }
    return !has_heir(mirror);
}

/* A move has taken only a part of the mirror's data. */
static bool is_left_behind(const struct registry_move *mirror)
{
    const struct registry_unit *unit;

    for (const struct registry_move *move = registry_open_moves(sim_truth()); move != NULL; move = move->next)
        if (move->phase == MOVE_INSTALLING && mirror_has_data(mirror, move->from, &move->group.directories))
            REGISTRY_FOREACH (unit, sim_truth(), INDEX_MIRRORED, "")
                if (is_heir(mirror, unit) &&
                    !strlist_has_all(&move->group.directories, &unit->requirements->state.directories))
                    return true;
    return false;
}

static void check_obsolete(const struct registry_move *mirror, enum move_phase before)
{
    const struct sim_host *host = sim_host_by_id(mirror->to);

    if (swarm_slot(mirror->id, mirror->to)->has_copy && !was_cleaned() &&
        (!has_successor(mirror) || is_left_behind(mirror)) &&
        laws.hosts[host->index].removed_version < mirror->id &&
        (before == MOVE_KEPT || !was_unwanted(mirror)))
        sim_fail("law 41: the only copy of %s, on %s, is given up", move_unit(mirror), host->name);
}

/* ---- laws 42 to 44 ---- */

/* A host that stood still at the end of its lease stops its units late. A person may be wrong about a loss.
 */
static bool may_run_on(const struct sim_host *home, bool under_lease)
{
    const struct registry_machine *machine = registry_machine(sim_truth(), home->machine_id);

    return (home->suspended_until_ms > 0 && home->suspended_until_ms >= sim_lease_end_ms(home)) ||
           (!under_lease && (machine == NULL || !machine->registered || machine->lost_confirmed));
}

static uint64_t last_write_ms(const struct registry_move *move)
{
    const struct sim_host *home = sim_host_by_id(move->from);

    for (const struct sim_unit *unit = sim_systemd_units(home); unit != NULL; unit = unit->next)
        if (unit->running && swarm_writes(unit->name, move) && !may_run_on(home, unit->under_lease))
            sim_fail("law 43: %s fails over while it runs on %s", unit->name, home->name);
    return may_run_on(home, true) ? 0 : swarm_last_write_ms(home, move);
}

uint64_t swarm_last_write_ms(const struct sim_host *host, const struct registry_move *move)
{
    uint64_t last_ms = 0;

    for (const struct writer *writer = ledger.writers; writer < ledger.writers + ledger.writer_count;
         writer++)
        if (writer->host == host && swarm_writes(writer->unit, move))
            last_ms = later_ms(last_ms, writer->ended_ms);
    return last_ms;
}

/* The leader measures by its own clock, which may be the slowest one. */
static uint64_t by_slowest_clock(uint64_t ms)
{
    uint64_t rate = 1000;

    for (unsigned i = 0; i < swarm.host_count; i++)
        rate = earlier_ms(rate, sim.hosts[i].clock_rate);
    return ms * rate / 1000;
}

/* Whether the registry had the migration when the move began, and no user has taken it back. */
static bool counts(const struct migration *migration, const struct registry_move *move)
{
    const struct registry_unit *unit = registry_unit(sim_truth(), migration->unit);
    const struct history *history = sim_history_of(migration->unit);

    if (!strlist_has(&move->group.units, migration->unit) &&
        (migration->application[0] == '\0' ||
         !registry_application_has(sim_truth(), migration->application, move_unit(move))))
        return false;
    if (migration->round == 0)
        return history->success_launch == history->done_launch && history->success_version < move->id &&
               (unit == NULL || unit->runs.launch == history->done_launch);
    return unit != NULL && round_of(unit->content->text) == migration->round;
}

/* A job cannot migrate the data after its last writer has ended. For a revision that starts after the home's
 * last heartbeat, the event must warn. */
static bool is_too_late(const struct migration *migration, const struct registry_move *move)
{
    const struct sim_host *home = sim_host_by_id(move->from);

    if (migration->round == 0)
        return migration->began_ms > last_write_ms(move);
    return move->remark != NULL &&
           (migration->ms > last_write_ms(move) || migration->ms + SILENT_MS > sim_lease_end_ms(home));
}

static void check_automatic(const struct registry_move *move, const struct slot *slot)
{
    const struct mirror_rules rules = move_group_mirror_rules(sim_truth(), &move->group);

    if (move->loss_ms > rules.max_loss_ms)
        sim_fail("law 42: %s fails over with a loss of %" PRIu64 " ms, and its limit is %" PRIu64,
                 move_unit(move), move->loss_ms, rules.max_loss_ms);
    if (slot->moment_ms < swarm.restored_ms)
        sim_fail("law 44: %s fails over to a copy from before the restore", move_unit(move));
    for (const struct migration *migration = ledger.migrations; migration < ledger.migrations + APPS_MAX;
         migration++)
        if (migration->ms > slot->moment_ms && counts(migration, move) && !is_too_late(migration, move))
            sim_fail("law 44: %s fails over to a copy from before the %s of %s", move_unit(move),
                     migration->round == 0 ? "success" : "update", migration->unit);
}

static void check_failover(const struct registry_move *move)
{
    const struct slot *slot = swarm_slot(move->mirror_id, move->to);
    const uint64_t written_ms = last_write_ms(move);

    if (!slot->has_copy)
        sim_fail("law 41: %s fails over to a machine without a copy", move_unit(move));
    if (written_ms > slot->moment_ms && by_slowest_clock(written_ms - slot->moment_ms) > move->loss_ms)
        sim_fail("law 42: %s loses the writes of %" PRIu64 " ms, and the cluster reports %" PRIu64,
                 move_unit(move), written_ms - slot->moment_ms, move->loss_ms);
    swarm_points_failover(move, slot->moment_ms);
    if (move->kind == MOVE_FAILOVER)
        check_automatic(move, slot);
    for (size_t i = 0; i < move->group.units.count; i++)
        sim_law_failed_over(sim_host_by_id(move->from), move->group.units.items[i]);
}

/* ---- commands ---- */

/* Returns the phase after the last command; MOVE_FORGOTTEN: it is new. */
static enum move_phase note_phase(const struct registry_move *move)
{
    struct record *record = ledger.records;
    enum move_phase before;

    while (record < ledger.records + ledger.record_count && record->id != move->id)
        record++;
    assert(record < ledger.records + RECORDS_MAX);
    if (record == ledger.records + ledger.record_count)
        ledger.records[ledger.record_count++] = (struct record){move->id, MOVE_FORGOTTEN};
    before = record->phase;
    record->phase = move->phase;
    if (before != move->phase)
        sim_note(NULL, "%s %" PRIu64 " of %s, from %s to %s, is %s %s",
                 move_is_mirror(move)     ? "mirror"
                 : move_is_failover(move) ? "failover"
                                          : "move",
                 move->id, move_unit(move), sim_host_by_id(move->from)->name, sim_host_by_id(move->to)->name,
                 move_phase_to_string(move->phase), move->reason);
    return before;
}

static void note_move(const struct registry_move *move)
{
    if (note_phase(move) == move->phase || move->kind == MOVE_PLAIN)
        return;
    swarm_disturb(move->from, move->to);
    if (move->phase != MOVE_INSTALLING)
        return;
    sim_mirror_counts.moves += move->kind == MOVE_TO_MIRROR;
    sim_mirror_counts.failovers += move->kind == MOVE_FAILOVER;
    sim_mirror_counts.takeovers += move->kind == MOVE_TAKEOVER;
    sim_mirror_counts.switchovers += move->kind == MOVE_SWITCHOVER;
    sim_mirror_counts.returns += move->undoes != 0;
    if (move_is_failover(move) || move->kind == MOVE_SWITCHOVER) /* The latter reports no loss. */
        check_failover(move);
    if (move->kind == MOVE_REVERT && last_write_ms(move) > swarm_slot(move->mirror_id, move->from)->moment_ms)
        sim_fail("law 42: %s returns without what it has written since its failover", move_unit(move));
}

void swarm_mirrors_committed(void)
{
    if (!swarm.has_mirrors)
        return;
    for (const struct registry_move *move = registry_open_moves(sim_truth()); move != NULL; move = move->next)
        note_move(move);
    for (const struct registry_move *mirror = registry_mirrors(sim_truth()); mirror != NULL;
         mirror = mirror->next) {
        const enum move_phase before = note_phase(mirror);

        if (before != mirror->phase && mirror->phase == MOVE_OBSOLETE)
            check_obsolete(mirror, before);
        if (before != mirror->phase && mirror->phase == MOVE_REPLACED) {
            sim_mirror_counts.replacements++;
            swarm_disturb(mirror->from, mirror->to);
        }
    }
    ledger.event_number = registry_last_event_number(sim_truth());
}

/* ---- law 45 ---- */

static char verdict[2048];

#define UNLIKE(...) (snprintf(verdict, sizeof verdict, "law 45: " __VA_ARGS__), verdict)

static bool has_problem(const char *unit, enum problem_kind kind)
{
    for (const struct problem *problem = scheduler_problems(sim_leader()->scheduler, kind); problem != NULL;
         problem = problem->next)
        if (streq(problem->unit, unit))
            return true;
    return false;
}

static bool can_run(const struct move_group *group, const struct sim_host *host)
{
    _cleanup_(freep) char *misfit = move_misfit(sim_leader()->scheduler, group, host->machine_id);

    return swarm_is_up(host->machine_id) && misfit == NULL && !swarm.has_bad_preparation &&
           registry_check_target(sim_truth(), group, host->machine_id, &(struct err){0}) == 0;
}

static bool is_verified(const struct move_group *group)
{
    for (size_t i = 0; i < group->units.count; i++) {
        const struct registry_home *home = registry_recorded_home(sim_truth(), group->units.items[i]);

        if (home != NULL && (home->backup_version != 0 || home->rival_id[0] != '\0'))
            return false;
    }
    return true;
}

static const char *check_mirrored(const struct registry_unit *unit, const struct move_group *group)
{
    const struct registry_move *mirror = registry_mirror_of(sim_truth(), unit->name);
    const struct slot *slot = mirror != NULL ? swarm_slot(mirror->id, mirror->to) : NULL;
    const uint64_t interval_ms = move_group_mirror_rules(sim_truth(), group).interval_ms;
    const bool is_current = slot != NULL && swarm_is_up(mirror->to) &&
                            swarm_slot_has_age(mirror->id, mirror->to) &&
                            sim.now_ms - slot->moment_ms < interval_ms + interval_ms / 10 + ROUND_MS;
    const struct mirror_run *run = mirror_run_find(sim_leader()->scheduler, mirror);
    bool has_machine = false;

    if (run != NULL && !run->is_judged && !run->is_behind && has_problem(unit->name, PROBLEM_MIRROR_BEHIND))
        return UNLIKE("the leader neither confirms nor ends the problem of the mirror of %s", unit->name);
    for (unsigned i = 0; i < swarm.host_count; i++)
        has_machine = has_machine || can_run(group, &sim.hosts[i]);
    if (!has_machine || !is_verified(group) || mirror_other_owner(sim_truth(), unit->name, group) != NULL)
        return is_current || has_problem(unit->name, PROBLEM_MIRROR_BEHIND)
                   ? NULL
                   : UNLIKE("%s has no current mirror, and no problem", unit->name);
    if (!is_current)
        return UNLIKE("%s has no current mirror", unit->name);
    if (mirror_lacking_directory(mirror, group) != NULL)
        return UNLIKE("the mirror of %s lacks a directory", unit->name);
    if (has_problem(unit->name, PROBLEM_MIRROR_BEHIND) && interval_ms >= ROUND_MS / 2)
        return UNLIKE("the mirror of %s is current, and has a problem", unit->name);
    return slot->note_tag != mirror_tag_now(sim_leader()->scheduler, mirror, NULL)
               ? UNLIKE("no automatic failover could use the mirror of %s", unit->name)
               : NULL;
}

static const char *check_protected(const struct registry_unit *unit)
{
    const struct failover forecast =
        failover_forecast(sim_leader()->scheduler, registry_mirror_of(sim_truth(), unit->name));

    return unit->requirements->mirror.max_loss_ms > 0 && unit->desired == UNIT_STATE_LAUNCHED &&
                   forecast.verdict == FAILOVER_BLOCKED && !has_problem(unit->name, PROBLEM_MIRROR_BEHIND) &&
                   !has_problem(unit->name, PROBLEM_FAILOVER_BLOCKED)
               ? UNLIKE("%s cannot fail over, and has no problem: %s", unit->name, forecast.why.text)
               : NULL;
}

static bool has_any_problem(const char *unit)
{
    for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT; kind++)
        if (has_problem(unit, kind))
            return true;
    return false;
}

/* A later leader must assume that the home has run until its election. */
static const char *check_homeless(const struct registry_unit *unit, const struct move_group *group)
{
    const struct registry_move *mirror = registry_mirror_of(sim_truth(), unit->name);
    const struct failover failover = failover_judge(sim_leader()->scheduler, mirror, NULL, false);
    const struct sim_host *home = mirror != NULL ? sim_host_by_id(mirror->from) : NULL;
    const struct slot *slot = mirror != NULL ? swarm_slot(mirror->id, mirror->to) : NULL;

    if (failover.verdict != FAILOVER_BLOCKED)
        return UNLIKE("%s does not fail over: %s", unit->name, failover.why.text);
    if (mirror != NULL && (attempt_machine_is_removed(sim_leader()->scheduler, mirror->from) ||
                           registry_machine(sim_truth(), mirror->from)->shuts_down))
        return unit->requirements->mirror.max_loss_ms > 0 && unit->desired == UNIT_STATE_LAUNCHED &&
                       !has_any_problem(unit->name)
                   ? UNLIKE("%s waits for its home, and has no problem: %s", unit->name, failover.why.text)
                   : NULL;
    if (mirror == NULL || home->powered || group->units.count > 1 || !unit->leased ||
        unit->desired != UNIT_STATE_LAUNCHED || !can_run(group, sim_host_by_id(mirror->to)) ||
        scheduler_machine_state(sim_leader()->scheduler, mirror->from) != MACHINE_LOST ||
        machine_is_down_as_planned(registry_machine(sim_truth(), mirror->from)) ||
        !swarm_slot_has_age(mirror->id, mirror->to) || mirror_lacking_directory(mirror, group) != NULL ||
        slot->note_tag != mirror_tag_needed(sim_truth(), mirror) ||
        ledger.off_term[home->index] != sim_leader_term() ||
        laws.hosts[home->index].lost_ms < ledger.off_ms[home->index])
        return NULL;
    return laws.hosts[home->index].lost_ms - slot->moment_ms + RUN_ON_MS <
                   unit->requirements->mirror.max_loss_ms / 2
               ? UNLIKE("%s may fail over, and waits: %s", unit->name, failover.why.text)
               : NULL;
}

static const char *check_unit(const struct registry_unit *unit)
{
    const struct registry_home *home = registry_home_of(sim_truth(), unit);
    _cleanup_(move_group_done) struct move_group group = {0};

    if (home == NULL || home->stage != HOME_USED || registry_move_of(sim_truth(), unit->name) != NULL ||
        move_group_find(sim_truth(), unit->name, &group, &(struct err){0}) < 0)
        return NULL;
    return swarm_is_up(home->machine_id) ? check_mirrored(unit, &group) ?: check_protected(unit)
                                         : check_homeless(unit, &group);
}

/* Whether the record must end without a user's command. */
static bool is_left_over(const struct registry_move *mirror)
{
    bool has_successor = false;

    if (mirror->phase == MOVE_OBSOLETE)
        return swarm_is_up(mirror->from) && swarm_is_up(mirror->to);
    if (mirror->phase == MOVE_MIRRORING)
        return move_group_mirror_rules(sim_truth(), &mirror->group).interval_ms == 0 && !has_heir(mirror) &&
               !mirror_is_left(sim_truth(), mirror) && swarm_is_up(mirror->to) && swarm_is_up(mirror->from);
    for (const struct registry_move *other = registry_mirrors(sim_truth()); other != NULL;
         other = other->next) {
        const struct slot *slot = swarm_slot(other->id, other->to);

        if (other->phase == MOVE_MIRRORING &&
            mirror_has_data(other, mirror->from, &mirror->group.directories))
            has_successor = has_successor || !slot->has_copy || sim.now_ms - slot->moment_ms > ROUND_MS;
    }
    return mirror->phase == MOVE_REPLACED && !has_successor && !has_heir(mirror) &&
           swarm_is_up(mirror->to); /* As for OBSOLETE. */
}

const char *swarm_mirrors_lack(void)
{
    const struct registry_unit *unit;
    const char *fault = NULL;

    if (!swarm.has_mirrors || sim_leader() == NULL || !swarm_is_quiet_since(sim.now_ms))
        return NULL;
    for (const struct registry_move *move = registry_open_moves(sim_truth()); move != NULL; move = move->next)
        if (move->phase == MOVE_INSTALLING || (move->phase == MOVE_RETIRING && move_swaps_roles(move)))
            return NULL; /* It holds its mirror up, and law 38 says when it must end. */
    for (const struct registry_move *mirror = registry_mirrors(sim_truth()); mirror != NULL;
         mirror = mirror->next)
        if (is_left_over(mirror))
            return UNLIKE("mirror %" PRIu64 " of %s stays %s", mirror->id, move_unit(mirror),
                          move_phase_to_string(mirror->phase));
    REGISTRY_FOREACH (unit, sim_truth(), INDEX_MIRRORED, "")
        fault = fault ?: check_unit(unit);
    return fault;
}
