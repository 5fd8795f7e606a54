/* SPDX-License-Identifier: Apache-2.0 */
/* clang-format off */
/* The decision table. The first row that matches counts; '-' matches everything. "up" means: a start job, or
 * active, activating or deactivating, unless systemd cannot stop the unit.
 *
 *   desired   file   facts                operation
 *   -         -      busy                 none (plan again when the call or the pause has ended)
 *   -         some   in pause, not known  check
 *   -         -      in pause             none
 *   unknown   some   halfway, known, down as if launched, same (ends a restart that the agent had begun)
 *   unknown   some   relaunch, known      as if launched, same
 *   unknown   none   -                    none
 *   unknown   some   not known            check
 *   unknown   some   -                    none
 *   absent    none   -                    forget
 *   absent    some   not known            check
 *   absent    some   stop job             none (wait for its end)
 *   absent    some   up                   stop
 *   absent    some   -                    remove
 *   loaded    other  not known            check
 *   any       other  known, update waits  none
 *   loaded    other  stop job             none
 *   loaded    other  up, run not ended    stop (with the content that it was started with)
 *   launched  other  not known            check (is a restart needed?)
 *   any       other  -                    write
 *   any       none   -                    write
 *   launched  same   drop-in other, not up or restart  write (only the file was written, or the token is new)
 *   launched  same   halfway, not known   check
 *   launched  same   halfway, stop job    none (wait for its end)
 *   loaded    same   not linked, up, run not ended, not done  check, stop, and wait for the end
 *   any       same   not linked           link
 *   any       same   stale unknown        ask
 *   launched  same   stale, replaceable, unload unknown  examine
 *   launched  same   stale, replaceable, unload yes      unload
 *   any       same   stale                reload
 *   any       same   not known            check
 *   loaded    same   done                 none (also if an operator has started the unit since)
 *   loaded    same   stop job             none
 *   loaded    same   up, run not ended    stop
 *   loaded    same   -                    settle
 *   launched  same   start job, asked     none
 *   launched  same   restart, up          restart (or start, if that suffices for its type)
 *   launched  same   relaunch, no job     survey or start, whichever is due
 *   launched  same   done                 none (also if failed, finished, or stopped by an operator)
 *   launched  same   active, no job       settle (the unit is adopted)
 *   launched  same   asked, no job        settle (the unit has run: once for each generation)
 *   launched  same   -                    start
 *
 * "replaceable" means: active without a job, to be restarted for a generation that was not carried out, and
 * not halfway.
 *
 * Without a lease that the unit needs, a start or restart becomes none. */
/* clang-format on */
#include <config.h>

#include "fleetd/agent/plan.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/str.h"

const char *agent_op_to_string(enum agent_op op)
{
    static const char *const names[AGENT_OP_COUNT] = {
        [AGENT_OP_NONE] = "none",       [AGENT_OP_STOP] = "stop",       [AGENT_OP_REMOVE] = "remove",
        [AGENT_OP_CHECK] = "check",     [AGENT_OP_WRITE] = "write",     [AGENT_OP_LINK] = "link",
        [AGENT_OP_ASK] = "ask",         [AGENT_OP_EXAMINE] = "examine", [AGENT_OP_UNLOAD] = "unload",
        [AGENT_OP_RELOAD] = "reload",   [AGENT_OP_HOLD] = "hold",       [AGENT_OP_START] = "start",
        [AGENT_OP_RESTART] = "restart", [AGENT_OP_SETTLE] = "settle",   [AGENT_OP_FORGET] = "forget",
        [AGENT_OP_SURVEY] = "survey",
    };

    assert(op < AGENT_OP_COUNT);
    return names[op];
}

bool agent_facts_up(const struct agent_facts *f)
{
    return f->job == AGENT_JOB_START ||
           (!f->unstoppable && f->active != AGENT_ACTIVE_INACTIVE && f->active != AGENT_ACTIVE_FAILED);
}

static enum agent_op plan_absent(const struct agent_facts *f)
{
    if (f->file == AGENT_FILE_NONE)
        return AGENT_OP_FORGET;
    if (!f->known)
        return AGENT_OP_CHECK;
    if (f->job == AGENT_JOB_STOP)
        return AGENT_OP_NONE;
    return agent_facts_up(f) ? AGENT_OP_STOP : AGENT_OP_REMOVE;
}

static enum agent_op plan_other(const struct agent_facts *f)
{
    if (!f->known)
        return AGENT_OP_CHECK;
    if (f->update_waits || (f->desired == AGENT_DESIRED_LOADED && f->job == AGENT_JOB_STOP))
        return AGENT_OP_NONE;
    if (f->desired == AGENT_DESIRED_LOADED && agent_facts_up(f) && !f->run_ended)
        return AGENT_OP_STOP;
    return AGENT_OP_WRITE;
}

static enum agent_op plan_loaded(const struct agent_facts *f)
{
    if (f->done || f->job == AGENT_JOB_STOP)
        return AGENT_OP_NONE;
    return agent_facts_up(f) && !f->run_ended ? AGENT_OP_STOP : AGENT_OP_SETTLE;
}

static enum agent_op plan_launched(const struct agent_facts *f)
{
    if (f->job == AGENT_JOB_START && f->asked)
        return AGENT_OP_NONE;
    if (f->restart && agent_facts_up(f))
        return f->no_lease ? AGENT_OP_NONE : f->start_suffices ? AGENT_OP_START : AGENT_OP_RESTART;
    if (f->relaunch == AGENT_RELAUNCH_SURVEY && f->job == AGENT_JOB_NONE)
        return AGENT_OP_SURVEY;
    if (f->relaunch == AGENT_RELAUNCH_START && f->job == AGENT_JOB_NONE)
        return f->no_lease ? AGENT_OP_NONE : AGENT_OP_START;
    if (f->done)
        return AGENT_OP_NONE;
    if (f->job == AGENT_JOB_NONE && (f->active == AGENT_ACTIVE_ACTIVE || f->asked))
        return AGENT_OP_SETTLE;
    return f->no_lease ? AGENT_OP_NONE : AGENT_OP_START;
}

/* Whether the unit can take a stop and a start instead of a reload and a restart. */
static bool is_replaceable(const struct agent_facts *f)
{
    return f->desired == AGENT_DESIRED_LAUNCHED && f->restart && f->known && !f->halfway && !f->done &&
           !f->asked && !f->start_suffices && !f->unstoppable && !f->no_lease &&
           f->active == AGENT_ACTIVE_ACTIVE && f->job == AGENT_JOB_NONE;
}

static enum agent_op plan_stale(const struct agent_facts *f)
{
    if (f->stale == AGENT_STALE_UNKNOWN)
        return AGENT_OP_ASK;
    if (!is_replaceable(f) || f->unload == AGENT_UNLOAD_NO)
        return AGENT_OP_RELOAD;
    return f->unload == AGENT_UNLOAD_YES ? AGENT_OP_UNLOAD : AGENT_OP_EXAMINE;
}

/* A stop comes first: a failed link is recorded as the result of the generation, and then no stop is due. */
static enum agent_op plan_unlinked(const struct agent_facts *f)
{
    if (f->desired != AGENT_DESIRED_LOADED || f->done || !agent_facts_up(f) || f->run_ended)
        return AGENT_OP_LINK;
    return f->known ? plan_loaded(f) : AGENT_OP_CHECK;
}

/* The unit's file has the desired content. */
static enum agent_op plan_same(const struct agent_facts *f)
{
    bool halfway = f->halfway && f->desired != AGENT_DESIRED_LOADED;

    if (halfway && !f->known)
        return AGENT_OP_CHECK;
    if (halfway && f->job == AGENT_JOB_STOP)
        return AGENT_OP_NONE;
    if (!f->linked)
        return plan_unlinked(f);
    if (f->stale != AGENT_STALE_NO)
        return plan_stale(f);
    if (!f->known)
        return AGENT_OP_CHECK;
    return f->desired == AGENT_DESIRED_LOADED ? plan_loaded(f) : plan_launched(f);
}

static enum agent_op plan_unknown(const struct agent_facts *f)
{
    if (f->file == AGENT_FILE_NONE)
        return AGENT_OP_NONE;
    if (!f->known)
        return AGENT_OP_CHECK;
    if (f->relaunch != AGENT_RELAUNCH_NOTHING && f->job == AGENT_JOB_NONE)
        return plan_same(f);
    return f->halfway && !agent_facts_up(f) ? plan_same(f) : AGENT_OP_NONE;
}

enum agent_op agent_plan_unit(const struct agent_facts *f)
{
    if (f->busy)
        return AGENT_OP_NONE;
    if (f->check_in_pause)
        return f->file != AGENT_FILE_NONE && !f->known ? AGENT_OP_CHECK : AGENT_OP_NONE;
    if (f->desired == AGENT_DESIRED_UNKNOWN)
        return plan_unknown(f);
    if (f->desired == AGENT_DESIRED_ABSENT)
        return plan_absent(f);
    if (f->file == AGENT_FILE_OTHER)
        return plan_other(f);
    if (f->file == AGENT_FILE_NONE)
        return AGENT_OP_WRITE;
    if (f->dropin_other && f->desired == AGENT_DESIRED_LAUNCHED && (!agent_facts_up(f) || f->restart))
        return AGENT_OP_WRITE;
    return plan_same(f);
}

/* systemd may have started one unit before it hears of the next, and refuses to start a socket whose service
 * is active. So sockets come first. */
static bool starts_first(const struct agent_plan_item *item)
{
    return item->op == AGENT_OP_START && str_has_suffix(item->name, ".socket");
}

static int compare_items(const void *a, const void *b)
{
    const struct agent_plan_item *x = a, *y = b;

    if (x->op != y->op)
        return x->op < y->op ? -1 : 1;
    if (starts_first(x) != starts_first(y))
        return starts_first(x) ? -1 : 1;
    return strcmp(x->name, y->name);
}

/* Whether the units that are to be examined have more than AGENT_TRIALS_MAX different contents. */
static bool has_many_contents(const struct agent_plan_item *items, size_t count)
{
    const char *seen[AGENT_TRIALS_MAX];
    size_t seen_count = 0;

    for (size_t i = 0; i < count; i++) {
        size_t j = 0;

        if (items[i].op != AGENT_OP_EXAMINE)
            continue;
        while (j < seen_count && strcmp(seen[j], items[i].content) != 0)
            j++;
        if (j == AGENT_TRIALS_MAX)
            return true;
        if (j == seen_count)
            seen[seen_count++] = items[i].content;
    }
    return false;
}

/* Whether one reload is better than to stop units for their new content: if another unit needs a reload
 * anyway; if another unit is started, which may pull in a stopped one; or if there are many contents. */
static bool prefers_reload(const struct agent_plan_item *items, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (items[i].op == AGENT_OP_RELOAD || items[i].op == AGENT_OP_RESTART ||
            (items[i].op == AGENT_OP_START && !items[i].facts.halfway))
            return true;
    return has_many_contents(items, count);
}

/* An operation waits while a unit of the same or an older batch has one of these to come: an examination
 * needs to know who else needs a reload; a reload serves all who do; a start may need the other unit. */
static enum agent_op waits_for(const struct agent_plan_item *item)
{
    switch (item->op) {
    case AGENT_OP_EXAMINE: return AGENT_OP_ASK;
    case AGENT_OP_UNLOAD:
    case AGENT_OP_RELOAD: return AGENT_OP_EXAMINE;
    /* A unit that is halfway needs no other unit, and is down: it does not wait. */
    case AGENT_OP_START: return item->facts.halfway ? AGENT_OP_NONE : AGENT_OP_RELOAD;
    case AGENT_OP_RESTART: return AGENT_OP_RELOAD;
    default: return AGENT_OP_NONE;
    }
}

void agent_plan(struct agent_plan_item *items, size_t count, uint64_t preparing)
{
    uint64_t oldest[AGENT_OP_RELOAD + 1]; /* The oldest batch with a preparation up to this one. */
    bool reload;

    for (size_t i = 0; i < count; i++)
        items[i].op = agent_plan_unit(&items[i].facts);
    reload = prefers_reload(items, count);
    for (size_t op = 0; op < ARRAY_SIZE(oldest); op++)
        oldest[op] = preparing;
    for (size_t i = 0; i < count; i++) {
        if (reload && (items[i].op == AGENT_OP_EXAMINE || items[i].op == AGENT_OP_UNLOAD))
            items[i].op = AGENT_OP_RELOAD;
        for (size_t op = items[i].op; op >= AGENT_OP_WRITE && op < ARRAY_SIZE(oldest); op++)
            if (items[i].batch < oldest[op])
                oldest[op] = items[i].batch;
    }
    for (size_t i = 0; i < count; i++) {
        const enum agent_op other = waits_for(&items[i]);

        if (other != AGENT_OP_NONE && oldest[other] <= items[i].batch)
            items[i].op = AGENT_OP_HOLD;
    }
    if (count > 1)
        qsort(items, count, sizeof *items, compare_items);
}
