/* SPDX-License-Identifier: Apache-2.0 */
/* Carries out the effects of the scheduler, and checks its laws. */
#include <config.h>

#include "tests/unit/support/scheduler-world-parts.h"

#include <errno.h>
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
#include "fleetd/scheduler/discovery/needs.h"
#include "fleetd/scheduler/jobs/dependents.h"
#include "fleetd/scheduler/restore_points/driver.h"
#include "fleetd/scheduler/state.h"
#include "protocol/decode.h"

static void write_proposal(struct world *w, const struct effect *effect)
{
    const Fleet__Command *command = effect->command;

    fprintf(w->transcript, "proposal %d", (int)effect->proposal);
    for (size_t i = 0; effect->proposal == PROPOSAL_SCHEDULE && i < command->schedule->n_placements; i++) {
        const Fleet__Placement *placement = command->schedule->placements[i];

        fprintf(w->transcript, " %s:%.4s>%.4s(%s)", placement->unit, placement->from, placement->to,
                placement->reason);
    }
    for (size_t i = 0; effect->proposal == PROPOSAL_MACHINES && i < command->change_machines->n_changes; i++)
        fprintf(w->transcript, " %.4s:%d", command->change_machines->changes[i]->machine_id,
                (int)command->change_machines->changes[i]->verdict);
}

static void write_effect(struct world *w, const struct effect *effect)
{
    if (w->transcript == NULL)
        return;
    fprintf(w->transcript, "%llu %d %.4s %d %s", (unsigned long long)w->now_ms, (int)effect->kind,
            effect->machine_id, effect->complete, effect->text != NULL ? effect->text : "");
    for (size_t i = 0; i < effect->names.count; i++)
        fprintf(w->transcript, " +%s", effect->names.items[i]);
    for (size_t i = 0; i < effect->removed.count; i++)
        fprintf(w->transcript, " -%s", effect->removed.items[i]);
    if (effect->kind == EFFECT_PROPOSE)
        write_proposal(w, effect);
    fprintf(w->transcript, "\n");
}

/* ---- shares ---- */

/* Whether the machine runs the unit without a lease, or may begin to. */
static bool may_run_unleased(const struct machine *m, const char *unit)
{
    const struct item *item = item_of(m, unit);
    const struct mail *mail;

    DL_FOREACH (m->down, mail)
        for (size_t i = 0; i < mail->names.count; i++)
            if (streq(mail->names.items[i], unit) && mail->stop_ms[i] == 0)
                return true;
    return item != NULL && (item->unleased || item->wants_unleased);
}

/* The law of OnDisconnect=stop: the unit is not assigned to a machine while another one may run it under a
 * lease, whatever its state. An older copy without a lease may run for ever, unless a person has confirmed
 * the machine's loss. */
static void check_leases(struct world *w, const struct machine *to, const struct registry_unit *unit)
{
    for (size_t i = 0; i < MACHINES_ALL; i++) {
        const struct machine *m = &w->machines[i];
        const struct item *item = item_of(m, unit->name);
        uint64_t stop_ms = item != NULL ? item->stop_ms : 0;

        if (m != to && stop_ms > 0 && w->now_ms < m->lease_until_ms + stop_ms)
            fail_msg("%llu: %s is given to %.1s while %.1s may run it until %llu",
                     (unsigned long long)w->now_ms, unit->name, to->id, m->id,
                     (unsigned long long)(m->lease_until_ms + stop_ms));
        if (m != to && !m->dead && may_run_unleased(m, unit->name))
            fail_msg("%llu: %s is given to %.1s while %.1s may run it without a lease",
                     (unsigned long long)w->now_ms, unit->name, to->id, m->id);
    }
}

/* The law of single copies: a unit is newly assigned to a machine only if no other machine may have it. If
 * a machine has not called this leader yet, the scheduler knows only from the unit's previous machines
 * what it may have; and it knows a removed machine only while that one has a session, or units that are
 * still placed there. */
static void check_alone(struct world *w, const struct machine *to, const char *name)
{
    const struct registry_unit *unit = registry_unit(w->registry, name);

    if (unit->requirements->global || may_have(to, name) ||
        (registry_kept_copy(unit) != NULL && streq(registry_kept_copy(unit)->machine_id, to->id)))
        return;
    for (size_t i = 0; i < MACHINES_ALL; i++) {
        const struct machine *m = &w->machines[i];
        enum machine_state state = scheduler_machine_state(w->scheduler, m->id);

        /* check_leases() covers this. */
        if (m == to || !may_have(m, name) || state == MACHINE_LOST || m->given_up ||
            (state == MACHINE_HUNG && !may_run_unleased(m, name)) ||
            (m->called_term != w->term && registry_previous_on(unit, m->id) == NULL) ||
            host_find(w->scheduler->hosts, m->id) == NULL ||
            (registry_in_handover(unit) && registry_previous_on(unit, m->id) != NULL))
            continue;
        fail_msg("%llu: %s is given to %.1s while %.1s (%s) may have it", (unsigned long long)w->now_ms, name,
                 to->id, m->id, machine_state_to_string(state));
    }
}

/* Whether more than 'steps' steps lead on from peer to peer. If the cluster has fewer units, they lead
 * through a circle. */
static bool is_endless(const struct world *w, const char *name, size_t steps)
{
    const struct registry_unit *unit = registry_unit(w->registry, name);

    for (size_t i = 0; unit != NULL && i < unit->requirements->machine_of.count; i++)
        if (steps == 0 || is_endless(w, unit->requirements->machine_of.items[i], steps - 1))
            return true;
    return false;
}

/* The laws of company: a unit is newly assigned to a machine after its peers (MachineOf), or together with
 * them, and after the units that it conflicts with were stopped there. A job that has ended is no peer, and
 * neither is a unit that waits for this job. */
static void check_company(struct world *w, const struct machine *to, const struct effect *share,
                          const char *name)
{
    const struct requirements *r = registry_unit(w->registry, name)->requirements;

    if (may_have(to, name))
        return;
    for (size_t i = 0; i < r->machine_of.count && !r->global; i++)
        if (!is_endless(w, name, registry_unit_count(w->registry)) && !may_have(to, r->machine_of.items[i]) &&
            !strlist_has(&share->names, r->machine_of.items[i]) &&
            !scheduler_job_has_ended(w->scheduler, r->machine_of.items[i]) &&
            !scheduler_peer_awaits(w->scheduler, r->machine_of.items[i], registry_unit(w->registry, name)))
            fail_msg("%llu: %s is given to %.1s before %s", (unsigned long long)w->now_ms, name, to->id,
                     r->machine_of.items[i]);
    for (size_t i = 0; i < to->count; i++) {
        const struct registry_unit *other = registry_unit(w->registry, to->items[i].unit);

        if (other != NULL && scheduler_machine_wants(w->scheduler, to->id, other))
            continue; /* Both units are wanted there: that is the planner's decision. */
        for (size_t j = 0; j < r->conflicts.count; j++)
            if (requirements_glob(r->conflicts.items[j], to->items[i].unit))
                fail_msg("%llu: %s is given to %.1s beside %s", (unsigned long long)w->now_ms, name, to->id,
                         to->items[i].unit);
    }
}

static struct machine *machine_by_id(struct world *w, const char *id)
{
    return w->unchecked ? NULL : machine_of(w, id);
}

static void do_share(struct world *w, const struct effect *effect)
{
    struct machine *m = machine_by_id(w, effect->machine_id);
    struct mail *mail;

    w->shares++;
    if (m == NULL)
        return;
    assert_true(m->session != 0);
    if (m->off)
        return;
    for (size_t i = 0; i < effect->templates.count; i++)
        strlist_add(&m->templates, effect->templates.items[i]);
    mail = NEW0(struct mail);
    mail->complete = effect->complete;
    mail->number = effect->share_number;
    mail->generations = xcalloc(effect->names.count, sizeof *mail->generations);
    mail->stop_ms = xcalloc(effect->names.count, sizeof *mail->stop_ms);
    for (size_t i = 0; i < effect->names.count; i++) {
        const char *name = effect->names.items[i];
        struct scheduler_part part;

        assert_true(i == 0 || strcmp(effect->names.items[i - 1], name) < 0);
        check_alone(w, m, name);
        check_company(w, m, effect, name);
        if (scheduler_needs_lease(registry_unit(w->registry, name)) && !may_have(m, name))
            check_leases(w, m, registry_unit(w->registry, name));
        strlist_add(&mail->names, name);
        scheduler_part(w->scheduler, effect->machine_id, registry_unit(w->registry, name), &part);
        if (w->hashes)
            strlist_add(&mail->hashes, part.hash);
        mail->generations[i] = part.generation;
        mail->stop_ms[i] = registry_unit(w->registry, name)->requirements->stop_ms;
    }
    for (size_t i = 0; i < effect->removed.count; i++)
        strlist_add(&mail->removed, effect->removed.items[i]);
    if (w->slow) {
        send_mail(w, &m->down, mail);
        return;
    }
    receive_share(w, m, mail);
    mail_free(mail);
}

/* The request is a share without units. */
static void do_prepare(struct world *w, const struct effect *effect)
{
    struct effect share = {.kind = EFFECT_SHARE, .share_number = effect->share_number};

    memcpy(share.machine_id, effect->machine_id, sizeof share.machine_id);
    do_share(w, &share);
}

static void do_drop(struct world *w, const struct effect *effect)
{
    struct machine *m = machine_by_id(w, effect->machine_id);

    w->drops++;
    if (m == NULL)
        return;
    m->session = 0;
    lose_mail(m);
}

/* ---- commands ---- */

void applies(struct world *w, Fleet__Command *command)
{
    struct registry_changes changes;
    struct effects effects = {0};
    uint8_t *bytes;
    size_t size;
    int status;

    command->format = COMMAND_FORMAT;
    command->wall_ms = command->wall_ms ?: w->wall_ms;
    assert_int_equal(command_encode(command, &bytes, &size), 0);
    status = registry_apply(w->registry, bytes, size)->status;
    if (!w->unchecked)
        assert_null(registry_find_outdated(w->registry));
    /* The registry has changed since the decision. */
    if (status != -ESTALE || command->body_case != FLEET__COMMAND__BODY_SCHEDULE)
        assert_int_equal(status, 0);
    free(bytes);
    scheduler_registry_touched(w->scheduler);
    registry_changes_take(w->registry, &changes);
    scheduler_registry_changed(w->scheduler, &changes, w->now_ms, &effects);
    registry_changes_done(&changes);
    carry_out(w, &effects);
}

void change_machine(struct world *w, Fleet__MachineChange *change)
{
    Fleet__ChangeMachines body = FLEET__CHANGE_MACHINES__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.changes = &change;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_MACHINES;
    command.change_machines = &body;
    applies(w, &command);
}

/* The law of shutdowns: no unit moves to a machine that has announced its shutdown. One that falls back is
 * there already. */
static void check_shutdowns(struct world *w, const Fleet__Placement *placement)
{
    for (size_t i = 0; i < MACHINES_ALL; i++) {
        const struct machine *m = &w->machines[i];

        if (m->session != 0 && m->called_term == w->term && m->shuts_down && streq(placement->to, m->id) &&
            !streq(placement->from, m->id) && !placement->falls_back)
            fail_msg("%llu: %s goes to %.1s, which is being shut down", (unsigned long long)w->now_ms,
                     placement->unit, m->id);
    }
}

static void count_schedule(struct world *w, const Fleet__Schedule *schedule)
{
    w->schedules++;
    w->placements += (unsigned)schedule->n_placements;
    for (size_t i = 0; i < schedule->n_placements; i++) {
        check_shutdowns(w, schedule->placements[i]);
        w->moves += !streq(schedule->placements[i]->from, schedule->placements[i]->to);
    }
}

static void proposal_ends(struct world *w, const struct effect *effect, bool applied)
{
    struct effects effects = {0};

    if (applied)
        applies(w, effect->command);
    if (effect->proposal == PROPOSAL_MACHINES)
        return;
    scheduler_proposal_done(w->scheduler, effect->proposal, effect->command->if_term, applied, w->now_ms,
                            &effects);
    carry_out(w, &effects);
}

static void hold_proposal(struct effect **held, struct effect *effect)
{
    assert_null(*held); /* One command of a kind is in flight at a time. */
    *held = xmemdup(effect, sizeof *effect);
    *effect = (struct effect){.kind = EFFECT_LOG};
}

static void do_propose(struct world *w, struct effect *effect)
{
    struct effect **held = NULL;
    bool applied = true;

    assert_int_equal(effect->command->if_term, w->term);
    switch (effect->proposal) {
    case PROPOSAL_SCHEDULE:
        count_schedule(w, effect->command->schedule);
        if (w->hold) {
            held = &w->held;
        } else if (w->refuse > 0) {
            w->refuse--;
            applied = false;
        }
        break;
    case PROPOSAL_RUNS:
        w->records++;
        held = w->hold_runs ? &w->held_runs : NULL;
        break;
    case PROPOSAL_LEASE:
        w->leases++;
        applied = !w->refuse_lease;
        w->refuse_lease = false;
        break;
    case PROPOSAL_MACHINES:
        w->marks++;
        applied = !w->refuse_marks;
        break;
    case PROPOSAL_ROLLOUTS: w->rollout_steps++; break;
    case PROPOSAL_REPLICAS: applied = !w->refuse_replicas; break;
    case PROPOSAL_TIMER_JOBS: applied = !w->refuse_timer_jobs; break;
    default: break;
    }
    if (held != NULL)
        hold_proposal(held, effect);
    else
        proposal_ends(w, effect, applied);
}

void effect_free(struct effect *effect)
{
    struct effects one = {.items = effect, .count = 1, .capacity = 1};

    if (effect != NULL)
        effects_done(&one); /* This also frees 'effect'. */
}

static void held_proposal_ends(struct world *w, struct effect *effect, bool applied)
{
    assert_non_null(effect);
    proposal_ends(w, effect, applied);
    effect_free(effect);
}

void held_schedule_ends(struct world *w, bool applied)
{
    w->hold = false;
    held_proposal_ends(w, TAKE_PTR(w->held), applied);
}

void held_runs_end(struct world *w, bool applied)
{
    w->hold_runs = false;
    held_proposal_ends(w, TAKE_PTR(w->held_runs), applied);
}

/* ---- the others ---- */

/* The laws of loss: a machine is lost only if it was silent for a ttl, and its kernel has not answered for
 * that long; or a person has confirmed the loss. */
static void check_lost(struct world *w)
{
    for (size_t i = 0; i < MACHINES_ALL; i++) {
        struct machine *m = &w->machines[i];
        const struct host *host = host_find(w->scheduler->hosts, m->id);
        const struct registry_machine *known = registry_machine(w->registry, m->id);
        bool given_up = host == NULL || host->state == MACHINE_LOST;

        if (host != NULL && given_up && !m->given_up && known != NULL && known->registered && !known->lost &&
            (w->now_ms - m->heard_ms < TTL_MS ||
             (m->kernel == KERNEL_ACCEPTS && w->now_ms - m->kernel_since_ms >= TTL_MS)))
            fail_msg("%llu: %.1s is lost, though it is there", (unsigned long long)w->now_ms, m->id);
        m->given_up |= given_up;
    }
}

static void do_shutdown_ready(struct world *w, const struct effect *effect)
{
    struct machine *m = machine_of(w, (const char[]){effect->machine_id[0], '\0'});

    assert_true(m->shuts_down && m->session != 0);
    assert_false(m->ready); /* The scheduler says it only once. */
    m->ready = true;
}

/* ---- names of services ---- */

static size_t add_machines(struct strbuf *text, Fleet__ServiceInstance *const *instances, size_t count)
{
    for (size_t i = 0; i < count; i++)
        strbuf_addf(text, "%s%.1s%s", i > 0 ? " " : "", instances[i]->machine_id,
                    instances[i]->is_unready ? " unready" : "");
    return count;
}

static void learn(struct machine *m, const Fleet__ServiceRecord *record)
{
    _cleanup_(freep) char *prefix = xasprintf("%s: ", record->name);
    struct strbuf text = {0};

    strbuf_add(&text, prefix);
    if (!record->exists)
        strbuf_add(&text, "none");
    add_machines(&text, record->instances, record->n_instances);
    if (record->n_leaving > 0) {
        strbuf_add(&text, " (");
        add_machines(&text, record->leaving, record->n_leaving);
        strbuf_add(&text, ")");
    }
    if (record->n_starting > 0) {
        strbuf_add(&text, " [");
        add_machines(&text, record->starting, record->n_starting);
        strbuf_add(&text, "]");
    }
    for (size_t i = 0; i < m->names.count; i++)
        if (str_has_prefix(m->names.items[i], prefix)) {
            free(m->names.items[i]);
            m->names.items[i] = strbuf_take(&text);
            return;
        }
    strlist_take(&m->names, strbuf_take(&text));
}

static void learn_lost(struct machine *m, const Fleet__LostMachines *lost)
{
    strlist_copy(&m->lost, &(struct strlist){.items = lost->addresses, .count = lost->n_addresses});
    strlist_done(&m->booted);
    for (size_t i = 0; i < lost->n_ended; i++)
        strlist_add(&m->booted, lost->ended[i]->address);
}

static void do_services(struct world *w, const struct effect *effect)
{
    Fleet__ServiceRecords *message =
        decode(&fleet__service_records__descriptor, effect->records, effect->records_size);

    assert_non_null(message);
    for (size_t i = 0; i < effect->names.count && !w->unchecked; i++)
        for (size_t j = 0; j < message->n_records; j++)
            learn(machine_of(w, (const char[]){effect->names.items[i][0], '\0'}), message->records[j]);
    for (size_t i = 0; i < effect->names.count && !w->unchecked && message->lost != NULL; i++)
        learn_lost(machine_of(w, (const char[]){effect->names.items[i][0], '\0'}), message->lost);
    w->told += effect->names.count;
    decode_free(message);
}

const char *knows(struct world *w, const char *name, const char *service)
{
    const struct machine *m = machine_of(w, name);
    const size_t size = strlen(service);

    for (size_t i = 0; i < m->names.count; i++)
        if (strncmp(m->names.items[i], service, size) == 0 && str_has_prefix(m->names.items[i] + size, ": "))
            return m->names.items[i] + size + 2;
    return "?";
}

static enum unit_outcome status_of(const struct world *w, const char *unit)
{
    _cleanup_(scheduler_status_freep) struct scheduler_status *status =
        scheduler_status_new(w->scheduler, unit);

    return status->outcome;
}

void check_status(struct world *w, const char *unit)
{
    for (size_t i = 0; i < w->watched_count; i++)
        if (unit[0] == '\0' || streq(w->watched[i].unit, unit))
            w->watched[i].outcome = status_of(w, w->watched[i].unit);
}

void watch(struct world *w, const char *unit)
{
    struct watched *watched = &w->watched[w->watched_count++];

    assert_true(w->watched_count <= ARRAY_SIZE(w->watched));
    snprintf(watched->unit, sizeof watched->unit, "%s", unit);
    check_status(w, unit);
}

void check_watched(struct world *w)
{
    for (size_t i = 0; i < w->watched_count; i++) {
        enum unit_outcome outcome = status_of(w, w->watched[i].unit);

        if (outcome != w->watched[i].outcome)
            fail_msg("%s is %s, and those who wait for it still know it as %s", w->watched[i].unit,
                     unit_outcome_to_string(outcome), unit_outcome_to_string(w->watched[i].outcome));
    }
}

void carry_out(struct world *w, struct effects *effects)
{
    check_lost(w);
    for (size_t i = 0; i < effects->count; i++) {
        const struct effect *effect = &effects->items[i];

        write_effect(w, effect);
        switch (effect->kind) {
        case EFFECT_SHARE: do_share(w, effect); break;
        case EFFECT_DROP: do_drop(w, effect); break;
        case EFFECT_SETTLED:
            for (size_t j = 0; j < effect->names.count; j++) {
                strlist_add(&w->settled, effect->names.items[j]);
                check_status(w, effect->names.items[j]);
            }
            break;
        case EFFECT_SHUTDOWN_READY: do_shutdown_ready(w, effect); break;
        case EFFECT_SERVICES: do_services(w, effect); break;
        case EFFECT_LOG: w->logs++; break;
        case EFFECT_ANSWER: strlist_copy(&w->answer, &effect->names); break;
        case EFFECT_ASK_CONTACTS:
            points_take_contacts(w->scheduler, effect->request, w->contacts_error, w->contact,
                                 w->contact != NULL && strlist_has(&effect->names, w->contact->unit));
            break;
        case EFFECT_ASK_URLS: break;
        case EFFECT_RUNS_NOTED: w->noted += (unsigned)effect->invocation_count; break;
        case EFFECT_PREPARE: do_prepare(w, effect); break;
        case EFFECT_RESOLVE: strlist_add(&w->resolving, effect->machine_id); break;
        case EFFECT_MOVE_TASK:
            if (w->on_move_task != NULL)
                w->on_move_task(effect);
            break;
        case EFFECT_PROPOSE: break;
        }
    }
    for (size_t i = 0; i < effects->count; i++)
        if (effects->items[i].kind == EFFECT_PROPOSE)
            do_propose(w, &effects->items[i]);
    effects_done(effects);
}
