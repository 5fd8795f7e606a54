/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/queue.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "constraints/placing.h"
#include "constraints/reasons.h"
#include "constraints/room.h"
#include "constraints/spread.h"

struct queue_need {
    uint32_t job; /* The first one with this need. */
    char *reason; /* Why it waits; NULL: nobody has asked yet. */
    bool comes;   /* Valid with 'reason'. */
};

struct queue_key { /* All that decides where a job fits. */
    char *bytes;
    uint32_t need;
    UT_hash_handle hh;
};

/* ---- the order ---- */

struct launched {
    const struct plan_unit *facts;
    uint32_t id;
};

static int compare_launched(const void *a, const void *b)
{
    const struct launched *x = a, *y = b;

    return queue_compare(x->facts, y->facts);
}

static bool is_waiting(const struct planner *p, uint32_t id)
{
    return p->cluster.units[id].job && !p->cluster.units[id].external && p->places[id].machine == NONE;
}

void queue_begin(struct planner *p)
{
    _cleanup_(freep) struct launched *launched = NULL;
    size_t count = 0, capacity = 0;

    queue_done(&p->queue);
    p->queue.first = p->queue.kept = NONE;
    for (uint32_t i = 0; p->cluster.any_job && i < p->cluster.unit_count; i++)
        if (is_waiting(p, i)) {
            GROW(launched, capacity, count + 1);
            launched[count++] = (struct launched){p->cluster.units[i].facts, i};
        }
    if (count == 0)
        return;
    qsort(launched, count, sizeof *launched, compare_launched);
    p->queue.jobs = xcalloc(count, sizeof *p->queue.jobs);
    p->queue.count = count;
    for (size_t i = 0; i < count; i++)
        p->queue.jobs[i] = launched[i].id;
}

void queue_done(struct queue *queue)
{
    struct queue_key *key, *next;

    HASH_ITER (hh, queue->keys, key, next) {
        HASH_DEL(queue->keys, key);
        free(key->bytes);
        free(key);
    }
    for (size_t i = 0; i < queue->need_count; i++)
        free(queue->needs[i].reason);
    free(queue->needs);
    free(queue->jobs);
    *queue = (struct queue){0};
}

/* ---- jobs with the same need ---- */

static void add_number(struct strbuf *key, uint64_t number)
{
    strbuf_add_bytes(key, (const char *)&number, sizeof number);
}

static void add_text(struct strbuf *key, const char *text)
{
    strbuf_add_bytes(key, text, strlen(text) + 1);
}

static void add_patterns(struct strbuf *key, const struct pattern_list *patterns)
{
    add_number(key, patterns->count);
    for (size_t i = 0; i < patterns->count; i++)
        add_number(key, patterns->items[i]->index);
}

/* Rules about other instances mean something else for each template. */
static void add_relations(struct strbuf *key, const char *name, const struct placement_rules *rules)
{
    const char *at = strchr(name, '@');

    if (!placement_relates(rules))
        return;
    strbuf_add_bytes(key, name, at != NULL ? (size_t)(at - name) + 1 : strlen(name));
    add_text(key, strrchr(name, '.'));
}

/* Returns false for a job with ties to certain other units: it is checked by itself. */
static bool make_key(const struct planner *p, uint32_t id, struct strbuf *key)
{
    const struct cluster_unit *unit = &p->cluster.units[id];
    const struct requirements *r = unit->facts->requirements;

    if (unit->peers.count + unit->replaces.count + unit->replaced_by.count + unit->facts->copy_count > 0 ||
        r->service.port_count > 0 || unit->facts->lost_machine != NULL || p->places[id].origin != NONE)
        return false;
    for (size_t i = 0; i < 2; i++) { /* Options of systemd reserve memory, too. */
        add_number(key, r->reservation.memory[i].bytes);
        add_number(key, r->reservation.memory[i].permyriad);
    }
    add_patterns(key, &unit->conflicted_by);
    add_text(key, r->restrictions != NULL ? r->restrictions : "");
    add_relations(key, unit->facts->name, &r->placement);
    return true;
}

static uint32_t add_need(struct queue *queue, uint32_t id)
{
    GROW(queue->needs, queue->need_capacity, queue->need_count + 1);
    queue->needs[queue->need_count] = (struct queue_need){.job = id};
    return (uint32_t)queue->need_count++;
}

bool queue_is_held(const struct planner *p, uint32_t id)
{
    /* A follower may be the service that the job waits for. */
    return p->cluster.units[id].facts->awaits != NULL && p->cluster.units[id].followers.count == 0;
}

bool queue_is_hopeless(struct planner *p, uint32_t id)
{
    _cleanup_(strbuf_done) struct strbuf bytes = {0};
    struct queue_key *key = NULL;

    if (p->queue.keys == NULL || !make_key(p, id, &bytes))
        return false;
    HASH_FIND(hh, p->queue.keys, bytes.text, bytes.size, key);
    if (key != NULL)
        p->places[id].need = key->need;
    return key != NULL;
}

/* Whether the job fits on the machine as soon as other jobs there have ended. */
static bool lacks_room(struct planner *p, uint32_t id, uint32_t machine)
{
    const enum fit fit = planner_fit(p, id, machine);

    return (fit == FIT_MEMORY || fit == FIT_CPU) && room_fits_without_jobs(p, id, machine);
}

/* Keeps the machine where the job lacks least, if there is any that it needs only wait for. */
static void keep_machine(struct planner *p, uint32_t id)
{
    double least = 0;

    for (uint32_t m = 0; m < p->cluster.machine_count; m++) {
        double missing;

        if (!lacks_room(p, id, m))
            continue;
        missing = room_missing(p, id, m);
        if (p->queue.kept != NONE && missing >= least)
            continue;
        p->queue.first = id;
        p->queue.kept = m;
        least = missing;
    }
}

void queue_add_waiting(struct planner *p, uint32_t id)
{
    struct strbuf bytes = {0};
    struct queue_key *key;

    if (p->queue.kept == NONE && p->cluster.units[id].reserves)
        keep_machine(p, id);
    p->places[id].need = add_need(&p->queue, id);
    if (make_key(p, id, &bytes)) {
        key = NEW0(struct queue_key);
        key->need = p->places[id].need;
        key->bytes = TAKE_PTR(bytes.text);
        HASH_ADD_KEYPTR(hh, p->queue.keys, key->bytes, bytes.size, key);
    }
    strbuf_done(&bytes);
}

bool queue_keeps_in_vain(struct planner *p)
{
    if (p->queue.kept == NONE)
        return false;
    planner_mark(p, p->queue.first);
    return !lacks_room(p, p->queue.first, p->queue.kept);
}

/* ---- questions ---- */

/* Whether the job has room somewhere as soon as other jobs have ended. */
static bool room_comes(struct planner *p, uint32_t id)
{
    planner_mark(p, id);
    for (uint32_t m = 0; m < p->cluster.machine_count; m++) {
        const uint32_t culprit = p->marks[m].culprit;

        switch (planner_fit(p, id, m)) {
        case FIT_YES:
        case FIT_JOBS:
        case FIT_KEPT: return true;
        case FIT_MEMORY:
        case FIT_CPU:
            if (room_fits_without_jobs(p, id, m))
                return true;
            break;
        case FIT_CONFLICTS:
            if (p->cluster.units[culprit].job)
                return true;
            break;
        case FIT_MAX_PER:
            if (spread_may_fit(p, m))
                return true;
            break;
        default: break;
        }
    }
    return false;
}

const char *queue_reason(struct planner *p, uint32_t id, bool *ret_comes)
{
    struct queue_need *need;

    if (queue_is_held(p, id)) {
        *ret_comes = true;
        return p->cluster.units[id].facts->awaits;
    }
    need = &p->queue.needs[p->places[id].need];
    if (need->reason == NULL) {
        need->reason = reasons_pending(p, need->job);
        need->comes = room_comes(p, need->job);
    }
    *ret_comes = need->comes;
    return need->reason;
}
