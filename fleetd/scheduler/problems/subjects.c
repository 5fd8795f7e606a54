/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/problems/subjects.h"

#include <stdio.h>
#include <stdlib.h>

#include <utlist.h>

#include "base/alloc.h"

/* ---- subjects ---- */

struct subject *subject_find(const struct problems *problems, enum subject_type type, const char *name)
{
    return name_map_get(&problems->subjects[type], name);
}

struct subject *subject_get(struct problems *problems, enum subject_type type, const char *name)
{
    struct subject *subject = NAME_MAP_ENSURE(&problems->subjects[type], name, struct subject);

    if (subject->name == NULL)
        *subject = (struct subject){.type = type, .name = name_map_name(subject), .queue = QUEUE_COUNT};
    return subject;
}

static void subject_free(struct problems *problems, struct subject *subject)
{
    while (subject->tracked != NULL)
        tracked_remove(problems, subject, subject->tracked);
    name_map_done(&subject->restarts, NULL);
    name_map_remove(&problems->subjects[subject->type], subject);
}

void subject_release(struct problems *problems, struct subject *subject)
{
    if (subject->tracked == NULL && name_map_count(&subject->restarts) == 0 &&
        subject->queue == QUEUE_COUNT && subject->absent_machine == NULL && subject->affected == NULL)
        subject_free(problems, subject);
}

void subject_set_absent_machine(struct problems *problems, struct subject *unit, const char *machine_id)
{
    struct subject *old = unit->absent_machine;
    struct subject *machine = machine_id != NULL ? subject_get(problems, SUBJECT_MACHINE, machine_id) : NULL;

    if (machine == old)
        return;
    if (old != NULL) {
        DL_DELETE2(old->affected, unit, affected_prev, affected_next);
        old->affected_count--;
        subject_release(problems, old);
    }
    if (machine != NULL) {
        DL_APPEND2(machine->affected, unit, affected_prev, affected_next);
        machine->affected_count++;
    }
    unit->absent_machine = machine;
}

/* ---- queues ---- */

void subject_dequeue(struct problems *problems, struct subject *subject)
{
    if (subject->queue == QUEUE_COUNT)
        return;
    DL_DELETE(problems->queues[subject->queue], subject);
    subject->queue = QUEUE_COUNT;
}

void subject_enqueue(struct problems *problems, struct subject *subject, enum subject_queue queue,
                     uint64_t now_ms)
{
    static const uint64_t delays_ms[QUEUE_COUNT] = {
        [QUEUE_SOON] = QUEUE_SOON_MS, [QUEUE_LATER] = QUEUE_LATER_MS};
    const bool goes_first = queue == QUEUE_NOW && subject->type != SUBJECT_UNIT;
    const uint64_t due_ms = goes_first ? 0 : now_ms + delays_ms[queue];

    if (subject->queue != QUEUE_COUNT && subject->due_ms <= due_ms)
        return;
    subject_dequeue(problems, subject);
    subject->queue = queue;
    subject->due_ms = due_ms;
    if (goes_first)
        DL_PREPEND(problems->queues[queue], subject);
    else
        DL_APPEND(problems->queues[queue], subject);
}

struct subject *subject_next_due(const struct problems *problems)
{
    struct subject *first = NULL;

    for (size_t i = 0; i < QUEUE_COUNT; i++)
        if (problems->queues[i] != NULL && (first == NULL || problems->queues[i]->due_ms < first->due_ms))
            first = problems->queues[i];
    return first;
}

void problems_note_machine(struct problems *problems, const char *machine_id)
{
    subject_enqueue(problems, subject_get(problems, SUBJECT_MACHINE, machine_id), QUEUE_NOW, 0);
}

/* ---- findings ---- */

static struct tracked_key key_of(enum problem_kind kind, const char *machine_id)
{
    struct tracked_key key = {.kind = (uint8_t)kind};

    snprintf(key.machine_id, sizeof key.machine_id, "%s", machine_id);
    return key;
}

struct tracked *tracked_find(const struct subject *subject, enum problem_kind kind, const char *machine_id)
{
    struct tracked_key key;
    struct tracked *tracked;

    if (subject->tracked == NULL)
        return NULL;
    key = key_of(kind, machine_id);
    HASH_FIND(hh, subject->tracked, &key, sizeof key, tracked);
    return tracked;
}

struct tracked *tracked_add(struct problems *problems, struct subject *subject, enum problem_kind kind,
                            const char *machine_id)
{
    struct tracked *tracked = NEW0(struct tracked);

    tracked->key = key_of(kind, machine_id);
    tracked->problem = (struct problem){
        .kind = kind,
        .unit = subject->type == SUBJECT_UNIT ? subject->name : "",
        .machine_id = tracked->key.machine_id,
    };
    HASH_ADD(hh, subject->tracked, key, sizeof tracked->key, tracked);
    problems->pending_count++;
    return tracked;
}

void tracked_open(struct problems *problems, struct tracked *tracked)
{
    struct problem *problem = &tracked->problem;

    tracked->is_open = true;
    problems->pending_count--;
    DL_APPEND(problems->open[problem->kind], problem);
    problems->open_count[problem->kind]++;
}

void tracked_remove(struct problems *problems, struct subject *subject, struct tracked *tracked)
{
    struct problem *problem = &tracked->problem;

    if (tracked->is_open) {
        DL_DELETE(problems->open[problem->kind], problem);
        problems->open_count[problem->kind]--;
    } else {
        problems->pending_count--;
    }
    HASH_DEL(subject->tracked, tracked);
    free(problem->reason);
    free(problem->advice);
    strlist_done(&problem->parts);
    free(tracked);
}

void problems_free(struct problems *problems)
{
    for (size_t type = 0; type < SUBJECT_TYPE_COUNT; type++)
        NAME_MAP_FOREACH (struct subject, subject, &problems->subjects[type])
            subject_free(problems, subject);
    name_set_done(&problems->missing_files);
    free(problems);
}
