/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/events/notes.h"

#include <utlist.h>

#include "base/alloc.h"
#include "base/budget.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/state.h"

/* What one machine may cause in ten minutes: events of its units, and of itself. */
static const struct budget_rate unit_rate = {.burst = 300, .refill_ms = 600000};
static const struct budget_rate machine_rate = {.burst = 30, .refill_ms = 600000};

/* A repeated event leaves this part of the budget, so that it cannot hide the first failure of another unit.
 */
#define RESERVE_DIVISOR 6u

/* The time between two counts of omitted events. */
#define OMITTED_WAIT_MS 60000u

/* What the registry is to say of a problem. */
struct problem_change {
    struct registry_problem *problem;
    bool ended;
    bool in_flight; /* The registry may change, so this is kept even if it agrees now. */
};

struct notes {
    struct registry_event *events; /* Oldest first. */
    size_t event_count, events_in_flight;
    struct name_map changes; /* Oldest first. */
    uint64_t omitted, omitted_in_flight, omitted_due_ms;
    uint64_t next_ms; /* The earliest time for the next command. */
};

static bool records_events(const struct scheduler *scheduler)
{
    return scheduler->leads && registry_level(scheduler->registry) >= FEATURE_LEVEL_EVENTS;
}

/* Charges events to the machine that they are about, or else to the machine of their unit. */
static bool charge(const struct scheduler *scheduler, const char *unit_name, const char *machine_id,
                   unsigned count, bool is_repeated)
{
    const struct registry_unit *unit = registry_unit(scheduler->registry, unit_name);
    struct host *host =
        host_find(scheduler->hosts, machine_id[0] == '\0' && unit != NULL ? unit->target : machine_id);
    const struct budget_rate rate = unit_name[0] != '\0' ? unit_rate : machine_rate;
    const uint32_t reserve = is_repeated ? rate.burst / RESERVE_DIVISOR : 0;
    struct budget *budget;

    if (host == NULL)
        return true;
    budget = unit_name[0] != '\0' ? &host->unit_events : &host->own_events;
    return budget_ready_ms(budget, rate, count + reserve) <= scheduler->now_ms &&
           budget_take(budget, rate, count, scheduler->now_ms);
}

bool scheduler_admit_events(struct scheduler *scheduler, const char *unit, const char *machine_id,
                            unsigned count, bool is_repeated)
{
    if (count == 0 || charge(scheduler, unit, machine_id, count, is_repeated))
        return true;
    scheduler->notes->omitted += count;
    return false;
}

/* ---- events ---- */

static bool has_space(const struct scheduler *scheduler, const struct registry_event *event)
{
    const struct notes *notes = scheduler->notes;

    if (event->kind != EVENT_CRASHED && event->kind != EVENT_INTERRUPTED)
        return notes->event_count < NOTES_QUEUED_MAX;
    return notes->event_count - notes->events_in_flight < NOTES_PER_COMMAND_MAX &&
           charge(scheduler, event->unit, event->machine_id, 1, false);
}

void scheduler_note_event(struct scheduler *scheduler, const struct registry_event *event)
{
    struct notes *notes = scheduler->notes;
    struct registry_event *copy;

    if (!records_events(scheduler))
        return;
    if (!has_space(scheduler, event)) {
        notes->omitted++;
        return;
    }
    copy = registry_event_copy(event);
    DL_APPEND(notes->events, copy);
    notes->event_count++;
}

const struct registry_event *scheduler_queued_events(const struct scheduler *scheduler)
{
    return scheduler->notes->events;
}

static void remove_events(struct notes *notes, size_t count)
{
    for (; count > 0 && notes->events != NULL; count--) {
        struct registry_event *event = notes->events;

        DL_DELETE(notes->events, event);
        notes->event_count--;
        registry_event_free(event);
    }
}

/* ---- problems ---- */

static void remove_change(struct notes *notes, struct problem_change *change)
{
    registry_problem_free(change->problem);
    name_map_remove(&notes->changes, change);
}

static bool is_recorded(const struct scheduler *scheduler, const struct registry_problem *problem, bool ended)
{
    const struct registry_problem *stored =
        registry_problem(scheduler->registry, problem->kind, problem->unit, problem->machine_id);

    return ended ? stored == NULL : stored != NULL && stored->severity == problem->severity;
}

static void queue_change(struct scheduler *scheduler, const struct registry_problem *problem, bool ended)
{
    struct notes *notes = scheduler->notes;
    _cleanup_(freep) char *key = registry_problem_key(problem->kind, problem->unit, problem->machine_id);
    struct problem_change *change = name_map_get(&notes->changes, key);
    const bool in_flight = change != NULL && change->in_flight;

    if (change != NULL && change->ended == ended && change->problem->severity == problem->severity)
        return;
    if (change != NULL)
        remove_change(notes, change);
    if (!in_flight && is_recorded(scheduler, problem, ended))
        return;
    change = NAME_MAP_ENSURE(&notes->changes, key, struct problem_change);
    change->problem = registry_problem_copy(problem);
    change->ended = ended;
    change->in_flight = in_flight;
    if (change->problem->since_wall_ms == 0)
        change->problem->since_wall_ms = scheduler_wall_ms(scheduler);
}

void scheduler_problem_begins(struct scheduler *scheduler, const struct registry_problem *problem)
{
    if (records_events(scheduler))
        queue_change(scheduler, problem, false);
}

void scheduler_problem_ends(struct scheduler *scheduler, const char *kind, const char *unit,
                            const char *machine_id)
{
    const struct registry_problem problem = {
        .kind = (char *)kind, .unit = (char *)unit, .machine_id = (char *)machine_id};

    if (records_events(scheduler))
        queue_change(scheduler, &problem, true);
}

uint64_t scheduler_problem_since(const struct scheduler *scheduler, const char *kind, const char *unit,
                                 const char *machine_id)
{
    _cleanup_(freep) char *key = registry_problem_key(kind, unit, machine_id);
    const struct problem_change *change = name_map_get(&scheduler->notes->changes, key);
    const struct registry_problem *stored = registry_problem(scheduler->registry, kind, unit, machine_id);

    if (change != NULL && change->ended)
        return 0;
    if (stored != NULL)
        return stored->since_wall_ms;
    return change != NULL ? change->problem->since_wall_ms : 0;
}

/* ---- the command ---- */

static void add_events(struct notes *notes, Fleet__NoteEvents *body)
{
    for (const struct registry_event *event = notes->events;
         event != NULL && body->n_events < NOTES_PER_COMMAND_MAX; event = event->next) {
        Fleet__NotedEvent *message = PROPOSAL_ADD(body, events, fleet__noted_event__init);

        message->kind = xstrdup(event_kind_to_string(event->kind));
        message->unit = xstrdup(event->unit);
        message->machine_id = xstrdup(event->machine_id);
        message->user = xstrdup(event->user);
        message->reason = xstrdup(event->reason);
        message->began_wall_ms = event->began_wall_ms;
        message->duration_ms = event->duration_ms;
    }
    notes->events_in_flight = body->n_events;
}

static void add_problem(struct problem_change *change, Fleet__NoteEvents *body)
{
    Fleet__Problem *message = PROPOSAL_ADD(body, problems, fleet__problem__init);

    message->kind = xstrdup(change->problem->kind);
    message->unit = xstrdup(change->problem->unit);
    message->machine_id = xstrdup(change->problem->machine_id);
    message->severity = change->problem->severity;
    message->since_wall_ms = change->problem->since_wall_ms;
    message->reason = xstrdup(change->problem->reason);
    message->ended = change->ended;
    change->in_flight = true;
}

/* Adds the changes of problems that name a unit, or of the others. A problem that begins waits for space in
 * the registry, and for the budget of its machine. */
static void add_problems(struct scheduler *scheduler, bool of_units, Fleet__NoteEvents *body)
{
    size_t space = registry_problem_space(scheduler->registry, of_units);

    for (struct problem_change *change = name_map_first(&scheduler->notes->changes);
         change != NULL && body->n_events + body->n_problems < NOTES_PER_COMMAND_MAX;
         change = name_map_next(change)) {
        const struct registry_problem *problem = change->problem;

        if ((problem->unit[0] != '\0') != of_units)
            continue;
        if (!change->ended &&
            (space == 0 || !charge(scheduler, problem->unit, problem->machine_id, 1, false)))
            continue;
        space -= !change->ended;
        add_problem(change, body);
    }
}

void scheduler_propose_notes(struct scheduler *scheduler, struct effects *out)
{
    struct notes *notes = scheduler->notes;
    Fleet__NoteEvents body = FLEET__NOTE_EVENTS__INIT;

    if (scheduler->now_ms < scheduler_notes_deadline_ms(scheduler))
        return;
    notes->next_ms = scheduler->now_ms + NOTES_INTERVAL_MS;
    add_events(notes, &body);
    add_problems(scheduler, false, &body);
    add_problems(scheduler, true, &body);
    if (notes->omitted > 0 && scheduler->now_ms >= notes->omitted_due_ms) {
        body.omitted = notes->omitted_in_flight = notes->omitted;
        notes->omitted_due_ms = scheduler->now_ms + OMITTED_WAIT_MS;
    }
    if (body.n_events + body.n_problems + body.omitted > 0)
        scheduler_propose(scheduler, PROPOSAL_NOTES, &body.base, out);
}

/* Within one term, a command that was not applied was refused. So nothing is recorded twice. */
void scheduler_end_notes(struct scheduler *scheduler, bool applied, struct effects *out)
{
    struct notes *notes = scheduler->notes;

    if (applied) {
        remove_events(notes, notes->events_in_flight);
        notes->omitted -= notes->omitted_in_flight;
    }
    notes->events_in_flight = 0;
    notes->omitted_in_flight = 0;
    NAME_MAP_FOREACH (struct problem_change, change, &notes->changes) {
        if (!change->in_flight)
            continue;
        change->in_flight = false;
        if (is_recorded(scheduler, change->problem, change->ended))
            remove_change(notes, change);
    }
}

uint64_t scheduler_notes_deadline_ms(const struct scheduler *scheduler)
{
    const struct notes *notes = scheduler->notes;
    const uint64_t retry_ms = proposal_next_ms(&scheduler->proposals[PROPOSAL_NOTES]);
    const uint64_t next_ms = later_ms(scheduler->now_ms, later_ms(retry_ms, notes->next_ms));

    if (notes->events != NULL || name_map_count(&notes->changes) > 0)
        return next_ms;
    return notes->omitted > 0 ? later_ms(next_ms, notes->omitted_due_ms) : UINT64_MAX;
}

void scheduler_init_notes(struct scheduler *scheduler)
{
    scheduler->notes = NEW0(struct notes);
}

void scheduler_forget_notes(struct scheduler *scheduler)
{
    struct notes *notes = scheduler->notes;

    remove_events(notes, notes->event_count);
    NAME_MAP_FOREACH (struct problem_change, change, &notes->changes)
        remove_change(notes, change);
    free(notes);
}
