/* SPDX-License-Identifier: Apache-2.0 */
/* The open problems, and the command NoteEvents, which changes them. */
#include <config.h>

#include "raftstore/registry/events/problems.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/utf8.h"
#include "raftstore/registry/state.h"
#include "units/name.h"

#define PROBLEM_FIELDS(F) F(kind), F(unit), F(machine_id), F(severity), F(since_wall_ms), F(reason)

char *registry_problem_key(const char *kind, const char *unit, const char *machine_id)
{
    return xasprintf("%s %s %s", kind, machine_id, unit);
}

struct registry_problem *registry_problem_copy(const struct registry_problem *what)
{
    struct registry_problem *problem = NEW0(struct registry_problem);

    problem->kind = xstrdup(what->kind);
    problem->unit = xstrdup(what->unit);
    problem->machine_id = xstrdup(what->machine_id);
    problem->severity = what->severity;
    problem->since_wall_ms = what->since_wall_ms;
    problem->reason = utf8_plain(what->reason != NULL ? what->reason : "", EVENT_REASON_MAX);
    problem->key = registry_problem_key(what->kind, what->unit, what->machine_id);
    return problem;
}

void registry_problem_free(struct registry_problem *problem)
{
    free(problem->kind);
    free(problem->unit);
    free(problem->machine_id);
    free(problem->reason);
    free(problem->key);
    free(problem);
}

static struct registry_problem *find(const struct registry *registry, const char *kind, const char *unit,
                                     const char *machine_id)
{
    _cleanup_(freep) char *key = registry_problem_key(kind, unit, machine_id);
    struct registry_problem *problem;

    HASH_FIND_STR(registry->problems, key, problem);
    return problem;
}

const struct registry_problem *registry_problem(const struct registry *registry, const char *kind,
                                                const char *unit, const char *machine_id)
{
    return registry->problems != NULL ? find(registry, kind, unit, machine_id) : NULL;
}

const struct registry_problem *registry_first_problem(const struct registry *registry)
{
    return registry->problems;
}

const struct registry_problem *registry_next_problem(const struct registry_problem *problem)
{
    return problem->hh.next;
}

size_t registry_problem_space(const struct registry *registry, bool of_units)
{
    return REGISTRY_PROBLEMS_MAX - (of_units ? registry->unit_problem_count
                                             : HASH_COUNT(registry->problems) - registry->unit_problem_count);
}

static bool can_add(const struct registry *registry, const Fleet__Problem *message)
{
    return message->kind[0] != '\0' && strlen(message->kind) <= PROBLEM_KIND_MAX &&
           strlen(message->unit) <= UNIT_NAME_MAX && strlen(message->machine_id) < MACHINE_ID_SIZE &&
           message->severity < SEVERITY_COUNT &&
           registry_problem_space(registry, message->unit[0] != '\0') > 0;
}

static struct registry_problem *add(struct registry *registry, const Fleet__Problem *message)
{
    struct registry_problem borrowed = {0}, *problem;

    COPY_FIELDS(PROBLEM_FIELDS, &borrowed, message);
    problem = registry_problem_copy(&borrowed);
    HASH_ADD_KEYPTR(hh, registry->problems, problem->key, strlen(problem->key), problem);
    registry->unit_problem_count += problem->unit[0] != '\0';
    return problem;
}

static void forget(struct registry *registry, struct registry_problem *problem)
{
    HASH_DEL(registry->problems, problem);
    registry->unit_problem_count -= problem->unit[0] != '\0';
    registry_problem_free(problem);
}

static void announce(struct registry *registry, enum registry_event_kind kind,
                     const struct registry_problem *problem)
{
    registry_event_add(registry, &(struct registry_event){.kind = kind,
                                                          .severity = problem->severity,
                                                          .unit = problem->unit,
                                                          .machine_id = problem->machine_id,
                                                          .reason = problem->reason,
                                                          .problem = problem->kind});
}

/* A problem whose severity changes is announced again, and keeps its time. */
static void change_problem(struct registry *registry, const Fleet__Problem *message)
{
    struct registry_problem *open = find(registry, message->kind, message->unit, message->machine_id);
    Fleet__Problem begun = *message;

    if (open != NULL && !message->ended && open->severity == message->severity)
        return;
    if (open != NULL && message->ended)
        announce(registry, EVENT_PROBLEM_ENDED, open);
    if (open != NULL) {
        begun.since_wall_ms = open->since_wall_ms;
        forget(registry, open);
    }
    if (!message->ended && can_add(registry, &begun))
        announce(registry, EVENT_PROBLEM_BEGAN, add(registry, &begun));
}

int registry_apply_note_events(struct registry *registry, const Fleet__NoteEvents *command)
{
    registry->version++;
    for (size_t i = 0; i < command->n_events; i++) {
        const Fleet__NotedEvent *message = command->events[i];
        struct registry_event event = {.unit = message->unit,
                                       .machine_id = message->machine_id,
                                       .user = message->user,
                                       .reason = message->reason,
                                       .began_wall_ms = message->began_wall_ms,
                                       .duration_ms = message->duration_ms};

        if (event_kind_from_string(message->kind, &event.kind))
            registry_event_add(registry, &event);
    }
    for (size_t i = 0; i < command->n_problems; i++)
        change_problem(registry, command->problems[i]);
    if (command->omitted > 0)
        registry_note(registry, EVENT_OMITTED, "", "", "too many events at once: %" PRIu64 " left out",
                      command->omitted);
    return 0;
}

void registry_write_problems(const struct registry *registry, struct snapshot_writer *writer)
{
    for (struct registry_problem *problem = registry->problems; problem != NULL; problem = problem->hh.next) {
        Fleet__Problem message = FLEET__PROBLEM__INIT;

        COPY_FIELDS(PROBLEM_FIELDS, &message, problem);
        snapshot_write(writer, &message.base);
    }
}

int registry_restore_problem(struct registry *registry, const Fleet__SnapshotRecord *record, struct err *err)
{
    const Fleet__Problem *message = record->problem;

    if (!can_add(registry, message) ||
        find(registry, message->kind, message->unit, message->machine_id) != NULL)
        return err_set(err, -EBADMSG, "the snapshot has an invalid problem");
    add(registry, message);
    return 0;
}

void registry_problems_clear(struct registry *registry)
{
    while (registry->problems != NULL)
        forget(registry, registry->problems);
}
