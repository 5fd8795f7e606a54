/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>

#include <cmocka.h>

#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/agent/plan.h"

#define FACTS_COUNT                                                                                      \
    (AGENT_DESIRED_COUNT * AGENT_FILE_COUNT * AGENT_ACTIVE_COUNT * AGENT_JOB_COUNT * AGENT_STALE_COUNT * \
     AGENT_UNLOAD_COUNT * 8192)

/* Returns combination 'number' of all facts. */
static struct agent_facts facts_of(unsigned n)
{
    struct agent_facts f = {0};

#define TAKE(count)                \
    ({                             \
        unsigned _v = n % (count); \
        n /= (count);              \
        _v;                        \
    })
    f.desired = TAKE(AGENT_DESIRED_COUNT);
    f.file = TAKE(AGENT_FILE_COUNT);
    f.active = TAKE(AGENT_ACTIVE_COUNT);
    f.job = TAKE(AGENT_JOB_COUNT);
    f.stale = TAKE(AGENT_STALE_COUNT);
    f.unload = TAKE(AGENT_UNLOAD_COUNT);
    f.halfway = TAKE(2);
    f.busy = TAKE(2);
    f.known = TAKE(2);
    f.check_in_pause = TAKE(2);
    f.linked = TAKE(2);
    f.restart = TAKE(2);
    f.asked = TAKE(2);
    f.done = TAKE(2);
    f.start_suffices = TAKE(2);
    f.unstoppable = TAKE(2);
    f.dropin_other = TAKE(2);
    f.no_lease = TAKE(2);
    f.run_ended = TAKE(2);
#undef TAKE
    return f;
}

static void show(const struct agent_facts *f, enum agent_op op)
{
    fprintf(
        stderr,
        "desired %d file %d active %d job %d stale %d busy %d known %d look %d linked %d restart %d asked "
        "%d done "
        "%d gentle %d fixed %d dropin_other %d no_lease %d ended %d unload %d halfway %d: %s\n",
        f->desired, f->file, f->active, f->job, f->stale, f->busy, f->known, f->check_in_pause, f->linked,
        f->restart, f->asked, f->done, f->start_suffices, f->unstoppable, f->dropin_other, f->no_lease,
        f->run_ended, f->unload, f->halfway, agent_op_to_string(op));
}

/* The rules behind the table in fleetd/agent/plan.c: when each operation is allowed. */
static bool is_lawful(const struct agent_facts *f, enum agent_op op)
{
    bool up = agent_facts_up(f);
    /* Without a leader, the agent only starts what it has stopped itself for new content. */
    bool unfinished = f->desired == AGENT_DESIRED_UNKNOWN && f->halfway && f->known && !up;
    bool wanted = f->desired == AGENT_DESIRED_LOADED || f->desired == AGENT_DESIRED_LAUNCHED;
    bool same = unfinished ? f->file != AGENT_FILE_NONE : wanted && f->file == AGENT_FILE_SAME;
    bool ready = same && f->linked && f->stale == AGENT_STALE_NO && f->known;
    bool launch = ready && f->desired != AGENT_DESIRED_LOADED;

    if (f->busy)
        return op == AGENT_OP_NONE;
    if (f->check_in_pause)
        return op == (f->known || f->file == AGENT_FILE_NONE ? AGENT_OP_NONE : AGENT_OP_CHECK);
    switch (op) {
    case AGENT_OP_NONE: return f->desired != AGENT_DESIRED_ABSENT || f->job == AGENT_JOB_STOP;
    case AGENT_OP_STOP:
        return up && f->known && f->file != AGENT_FILE_NONE && f->job != AGENT_JOB_STOP &&
               (f->desired == AGENT_DESIRED_ABSENT || (f->desired == AGENT_DESIRED_LOADED && !f->run_ended &&
                                                       (!f->done || f->file == AGENT_FILE_OTHER)));
    case AGENT_OP_REMOVE:
        return f->desired == AGENT_DESIRED_ABSENT && f->file != AGENT_FILE_NONE && f->known && !up &&
               f->job == AGENT_JOB_NONE;
    case AGENT_OP_CHECK: return !f->known && f->file != AGENT_FILE_NONE;
    case AGENT_OP_WRITE: /* With a current file, only before a start. */
        return wanted && (f->file != AGENT_FILE_SAME ||
                          (f->dropin_other && f->desired == AGENT_DESIRED_LAUNCHED && (!up || f->restart)));
    case AGENT_OP_LINK: return same && !f->linked;
    case AGENT_OP_ASK: return same && f->stale == AGENT_STALE_UNKNOWN;
    case AGENT_OP_EXAMINE:
    case AGENT_OP_UNLOAD: /* Only what a restart would stop, and only once. */
        return same && f->linked && f->stale == AGENT_STALE_YES && f->known && f->restart && !f->halfway &&
               !f->done && !f->asked && f->active == AGENT_ACTIVE_ACTIVE && f->job == AGENT_JOB_NONE &&
               !f->start_suffices && !f->unstoppable && !f->no_lease && !f->dropin_other &&
               f->desired == AGENT_DESIRED_LAUNCHED &&
               f->unload == (op == AGENT_OP_UNLOAD ? AGENT_UNLOAD_YES : AGENT_UNLOAD_UNKNOWN);
    case AGENT_OP_RELOAD: return same && f->stale == AGENT_STALE_YES;
    case AGENT_OP_START: /* Once for each generation; never if the unit is running. */
        if (launch && f->restart && up)
            return f->start_suffices && !f->no_lease;
        return launch && !f->done && !f->no_lease && !(f->asked && f->job == AGENT_JOB_NONE) &&
               !(f->active == AGENT_ACTIVE_ACTIVE && f->job == AGENT_JOB_NONE);
    case AGENT_OP_RESTART: /* With the drop-in that binds it to its lease. */
        return launch && f->restart && up && !f->start_suffices && !f->no_lease && !f->dropin_other;
    case AGENT_OP_SETTLE: return ready && !f->done;
    case AGENT_OP_FORGET: return f->desired == AGENT_DESIRED_ABSENT && f->file == AGENT_FILE_NONE;
    default: return false;
    }
}

static void test_every_operation_is_lawful(void **state)
{
    for (unsigned n = 0; n < FACTS_COUNT; n++) {
        struct agent_facts f = facts_of(n);
        enum agent_op op = agent_plan_unit(&f);

        if (!is_lawful(&f, op))
            show(&f, op);
        assert_true(is_lawful(&f, op));
    }
}

/* A relaunch starts only a unit that is to run, and that has its lease and no job. It stops nothing. */
static void test_a_relaunch_only_starts(void **state)
{
    for (unsigned n = 0; n < FACTS_COUNT; n++) {
        struct agent_facts f = facts_of(n);
        const enum agent_op usual = agent_plan_unit(&f);
        enum agent_op op;

        f.relaunch = AGENT_RELAUNCH_START;
        op = agent_plan_unit(&f);
        if (op == usual || agent_facts_up(&f))
            continue;
        assert_true(f.desired == AGENT_DESIRED_LAUNCHED || f.desired == AGENT_DESIRED_UNKNOWN);
        assert_true(f.known && !f.busy && f.job == AGENT_JOB_NONE);
        assert_true(op != AGENT_OP_START || (!f.no_lease && f.linked && f.stale == AGENT_STALE_NO));
        assert_true(op != AGENT_OP_STOP && op != AGENT_OP_RESTART && op != AGENT_OP_REMOVE);
    }
}

/* Changes the facts as systemd does after an operation. */
static void carry_out(struct agent_facts *f, enum agent_op op)
{
    switch (op) {
    case AGENT_OP_STOP: f->job = AGENT_JOB_STOP; break;
    case AGENT_OP_REMOVE:
        f->file = AGENT_FILE_NONE;
        f->linked = f->done = f->asked = f->restart = false;
        break;
    case AGENT_OP_CHECK: f->known = true; break;
    case AGENT_OP_WRITE:
        f->restart |= agent_facts_up(f) && !f->done;
        f->stale = f->file == AGENT_FILE_OTHER ? AGENT_STALE_UNKNOWN : AGENT_STALE_NO;
        f->file = AGENT_FILE_SAME;
        f->dropin_other = false;
        break;
    case AGENT_OP_LINK: f->linked = true; break;
    case AGENT_OP_ASK: /* systemd has unloaded what the agent has stopped. */
        f->stale = f->halfway && f->active == AGENT_ACTIVE_INACTIVE ? AGENT_STALE_NO : AGENT_STALE_YES;
        break;
    case AGENT_OP_EXAMINE: f->unload = AGENT_UNLOAD_YES; break;
    case AGENT_OP_UNLOAD:
        f->job = AGENT_JOB_STOP;
        f->halfway = true;
        f->stale = AGENT_STALE_UNKNOWN;
        f->unload = AGENT_UNLOAD_UNKNOWN;
        break;
    case AGENT_OP_RELOAD: f->stale = AGENT_STALE_NO; break;
    case AGENT_OP_START:
    case AGENT_OP_RESTART:
        f->job = AGENT_JOB_START;
        f->asked = true;
        f->restart = f->halfway = false;
        break;
    case AGENT_OP_SETTLE: f->done = true; break;
    default: break;
    }
}

/* A job ends. */
static void finish_job(struct agent_facts *f)
{
    if (f->job == AGENT_JOB_START && f->asked)
        f->done = true;
    f->active = f->job == AGENT_JOB_START ? AGENT_ACTIVE_ACTIVE : AGENT_ACTIVE_INACTIVE;
    f->job = AGENT_JOB_NONE;
}

static void assert_converged(const struct agent_facts *f)
{
    if (f->desired == AGENT_DESIRED_UNKNOWN) {
        assert_false(f->halfway && f->file != AGENT_FILE_NONE && !agent_facts_up(f));
        return;
    }
    if (f->desired == AGENT_DESIRED_ABSENT) {
        assert_int_equal(f->file, AGENT_FILE_NONE);
        return;
    }
    assert_int_equal(f->file, AGENT_FILE_SAME);
    assert_true(f->linked && f->done && f->known && f->stale == AGENT_STALE_NO);
    assert_false(f->desired == AGENT_DESIRED_LAUNCHED && f->restart && agent_facts_up(f));
}

/* From every combination of facts, a unit reaches its desired state, and then there is no further
 * operation. */
static void test_every_state_converges(void **state)
{
    for (unsigned n = 0; n < FACTS_COUNT; n++) {
        struct agent_facts f = facts_of(n);
        enum agent_op op = AGENT_OP_NONE;
        int steps = 0;

        f.busy = f.check_in_pause = f.no_lease = false; /* There will be a lease. */
        if (f.halfway)                                  /* A service whose new content was not carried out. */
            f.asked = f.done = f.unstoppable = f.start_suffices = false;
        for (; steps < 20; steps++) {
            op = agent_plan_unit(&f);
            if ((op == AGENT_OP_NONE && f.job == AGENT_JOB_NONE) || op == AGENT_OP_FORGET)
                break;
            if (op == AGENT_OP_NONE)
                finish_job(&f);
            else
                carry_out(&f, op);
        }
        if (steps == 20)
            show(&f, op);
        assert_true(steps < 20);
        assert_converged(&f);
    }
}

struct row {
    const char *what;
    struct agent_facts facts;
    enum agent_op op;
};

#define HERE         .file = AGENT_FILE_SAME, .known = true, .linked = true
#define RUNS         HERE, .active = AGENT_ACTIVE_ACTIVE
#define REPLACED     RUNS, .restart = true, .stale = AGENT_STALE_YES
#define HALFWAY      .file = AGENT_FILE_SAME, .linked = true, .restart = true, .halfway = true
#define WANTED(word) .desired = AGENT_DESIRED_##word

static const struct row rows[] = {
    {"no share: nothing is touched", {WANTED(UNKNOWN), RUNS}, AGENT_OP_NONE},
    {"no share: but reported", {WANTED(UNKNOWN), .file = AGENT_FILE_OTHER}, AGENT_OP_CHECK},
    {"a new unit", {WANTED(LAUNCHED), .known = true}, AGENT_OP_WRITE},
    {"written", {WANTED(LAUNCHED), .file = AGENT_FILE_SAME, .known = true}, AGENT_OP_LINK},
    {"stopped while the link fails",
     {WANTED(LOADED), .file = AGENT_FILE_SAME, .known = true, .active = AGENT_ACTIVE_ACTIVE},
     AGENT_OP_STOP},
    {"linked", {WANTED(LAUNCHED), HERE}, AGENT_OP_START},
    {"start asked", {WANTED(LAUNCHED), HERE, .asked = true, .job = AGENT_JOB_START}, AGENT_OP_NONE},
    {"adopted", {WANTED(LAUNCHED), RUNS}, AGENT_OP_SETTLE},
    {"adopted with its job",
     {WANTED(LAUNCHED), HERE, .asked = true, .active = AGENT_ACTIVE_ACTIVATING, .job = AGENT_JOB_START},
     AGENT_OP_NONE},
    {"state lost, starting",
     {WANTED(LAUNCHED), HERE, .active = AGENT_ACTIVE_ACTIVATING, .job = AGENT_JOB_START},
     AGENT_OP_START},
    {"stopped by an operator", {WANTED(LAUNCHED), HERE, .asked = true, .done = true}, AGENT_OP_NONE},
    {"failed", {WANTED(LAUNCHED), HERE, .active = AGENT_ACTIVE_FAILED, .done = true}, AGENT_OP_NONE},
    {"failed, a new generation", {WANTED(LAUNCHED), HERE, .active = AGENT_ACTIVE_FAILED}, AGENT_OP_START},
    {"a finished oneshot, its end unseen", {WANTED(LAUNCHED), HERE, .asked = true}, AGENT_OP_SETTLE},
    {"stopping, wanted again",
     {WANTED(LAUNCHED), HERE, .active = AGENT_ACTIVE_DEACTIVATING, .job = AGENT_JOB_STOP},
     AGENT_OP_START},
    {"new content, running",
     {WANTED(LAUNCHED), .file = AGENT_FILE_OTHER, .known = true, .linked = true,
      .active = AGENT_ACTIVE_ACTIVE},
     AGENT_OP_WRITE},
    {"new content, written",
     {WANTED(LAUNCHED), RUNS, .restart = true, .stale = AGENT_STALE_UNKNOWN},
     AGENT_OP_ASK},
    {"new content, reload needed",
     {WANTED(LAUNCHED), RUNS, .restart = true, .stale = AGENT_STALE_YES, .unload = AGENT_UNLOAD_NO},
     AGENT_OP_RELOAD},
    {"new content, perhaps without a reload", {WANTED(LAUNCHED), REPLACED}, AGENT_OP_EXAMINE},
    {"new content, no reload needed",
     {WANTED(LAUNCHED), REPLACED, .unload = AGENT_UNLOAD_YES},
     AGENT_OP_UNLOAD},
    {"new content, but stopping", {WANTED(LAUNCHED), REPLACED, .job = AGENT_JOB_STOP}, AGENT_OP_RELOAD},
    {"changed on the host, and carried out", {WANTED(LAUNCHED), REPLACED, .done = true}, AGENT_OP_RELOAD},
    {"new content without its lease", {WANTED(LAUNCHED), REPLACED, .no_lease = true}, AGENT_OP_RELOAD},
    {"a target's new content, not loaded",
     {WANTED(LAUNCHED), REPLACED, .start_suffices = true},
     AGENT_OP_RELOAD},
    {"new content, not running", {WANTED(LAUNCHED), HERE, .stale = AGENT_STALE_YES}, AGENT_OP_RELOAD},
    {"halfway, stopping",
     {WANTED(LAUNCHED), HALFWAY, .known = true, .active = AGENT_ACTIVE_DEACTIVATING, .job = AGENT_JOB_STOP},
     AGENT_OP_NONE},
    {"halfway, stopped",
     {WANTED(LAUNCHED), HALFWAY, .known = true, .stale = AGENT_STALE_UNKNOWN},
     AGENT_OP_ASK},
    {"halfway, unloaded", {WANTED(LAUNCHED), HALFWAY, .known = true}, AGENT_OP_START},
    {"halfway, still loaded",
     {WANTED(LAUNCHED), HALFWAY, .known = true, .stale = AGENT_STALE_YES},
     AGENT_OP_RELOAD},
    {"halfway, but somebody has started it",
     {WANTED(LAUNCHED), HALFWAY, .known = true, .active = AGENT_ACTIVE_ACTIVE},
     AGENT_OP_RESTART}, /* systemd/jobs.c finds out that this run is the new one. */
    {"halfway, fleetd was killed", {WANTED(LAUNCHED), HALFWAY}, AGENT_OP_CHECK},
    {"halfway, fleetd was killed, no share", {WANTED(UNKNOWN), HALFWAY}, AGENT_OP_CHECK},
    {"halfway, no share, stopping",
     {WANTED(UNKNOWN), HALFWAY, .known = true, .active = AGENT_ACTIVE_DEACTIVATING, .job = AGENT_JOB_STOP},
     AGENT_OP_NONE},
    {"halfway, no share, stopped",
     {WANTED(UNKNOWN), HALFWAY, .known = true, .stale = AGENT_STALE_UNKNOWN},
     AGENT_OP_ASK},
    {"halfway, no share, unloaded", {WANTED(UNKNOWN), HALFWAY, .known = true}, AGENT_OP_START},
    {"halfway, but to be loaded",
     {WANTED(LOADED), HALFWAY, .known = true, .active = AGENT_ACTIVE_ACTIVE},
     AGENT_OP_STOP},
    {"halfway, but not wanted", {WANTED(ABSENT), HALFWAY, .known = true}, AGENT_OP_REMOVE},
    {"new content, reloaded", {WANTED(LAUNCHED), RUNS, .restart = true}, AGENT_OP_RESTART},
    {"new content, had stopped", {WANTED(LAUNCHED), HERE, .restart = true}, AGENT_OP_START},
    {"a target's new content",
     {WANTED(LAUNCHED), RUNS, .restart = true, .start_suffices = true},
     AGENT_OP_START},
    {"a device, plugged in",
     {WANTED(LAUNCHED), RUNS, .start_suffices = true, .unstoppable = true},
     AGENT_OP_SETTLE},
    {"a device, awaited",
     {WANTED(LAUNCHED), HERE, .start_suffices = true, .unstoppable = true},
     AGENT_OP_START},
    {"a device that is to be loaded, plugged in",
     {WANTED(LOADED), RUNS, .unstoppable = true},
     AGENT_OP_SETTLE},
    {"a device that is not wanted, plugged in", {WANTED(ABSENT), RUNS, .unstoppable = true}, AGENT_OP_REMOVE},
    {"a device that is not wanted, awaited",
     {WANTED(ABSENT), HERE, .unstoppable = true, .job = AGENT_JOB_START},
     AGENT_OP_STOP},
    {"without its lease", {WANTED(LAUNCHED), HERE, .no_lease = true}, AGENT_OP_NONE},
    {"without its lease, runs", {WANTED(LAUNCHED), RUNS, .no_lease = true}, AGENT_OP_SETTLE},
    {"without its lease, new content",
     {WANTED(LAUNCHED), RUNS, .restart = true, .no_lease = true},
     AGENT_OP_NONE},
    {"another token", {WANTED(LAUNCHED), HERE, .dropin_other = true}, AGENT_OP_WRITE},
    {"another token, runs", {WANTED(LAUNCHED), RUNS, .done = true, .dropin_other = true}, AGENT_OP_NONE},
    {"another token, to be restarted",
     {WANTED(LAUNCHED), RUNS, .restart = true, .dropin_other = true},
     AGENT_OP_WRITE},
    {"to be loaded", {WANTED(LOADED), HERE}, AGENT_OP_SETTLE},
    {"to be loaded, runs", {WANTED(LOADED), RUNS}, AGENT_OP_STOP},
    {"loaded, started by an operator", {WANTED(LOADED), RUNS, .done = true}, AGENT_OP_NONE},
    {"stopped, and started anew by its socket", {WANTED(LOADED), RUNS, .run_ended = true}, AGENT_OP_SETTLE},
    {"loaded, new content, runs",
     {WANTED(LOADED), .file = AGENT_FILE_OTHER, .known = true, .active = AGENT_ACTIVE_ACTIVE, .done = true},
     AGENT_OP_STOP},
    {"not wanted, runs", {WANTED(ABSENT), RUNS}, AGENT_OP_STOP},
    {"not wanted, starting", {WANTED(ABSENT), HERE, .job = AGENT_JOB_START}, AGENT_OP_STOP},
    {"not wanted, stopping",
     {WANTED(ABSENT), HERE, .active = AGENT_ACTIVE_DEACTIVATING, .job = AGENT_JOB_STOP},
     AGENT_OP_NONE},
    {"not wanted, stopped", {WANTED(ABSENT), HERE}, AGENT_OP_REMOVE},
    {"not wanted, failed", {WANTED(ABSENT), HERE, .active = AGENT_ACTIVE_FAILED}, AGENT_OP_REMOVE},
    {"not wanted, removed", {WANTED(ABSENT)}, AGENT_OP_FORGET},
    {"not wanted, unknown after a restart", {WANTED(ABSENT), .file = AGENT_FILE_SAME}, AGENT_OP_CHECK},
};

static void test_rows(void **state)
{
    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        enum agent_op op = agent_plan_unit(&rows[i].facts);

        if (op != rows[i].op)
            fprintf(stderr, "%s: %s\n", rows[i].what, agent_op_to_string(op));
        assert_int_equal(op, rows[i].op);
    }
}

static void test_batch_is_ordered(void **state)
{
    struct agent_plan_item items[] = {
        {.name = "start-b", .facts = {WANTED(LAUNCHED), HERE}, .batch = 7},
        {.name = "start-a", .facts = {WANTED(LAUNCHED), HERE}, .batch = 7},
        {.name = "start-b.socket", .facts = {WANTED(LAUNCHED), HERE}, .batch = 7},
        {.name = "settle", .facts = {WANTED(LAUNCHED), RUNS}, .batch = 7},
        {.name = "remove", .facts = {WANTED(ABSENT), HERE}, .batch = 7},
        {.name = "stop", .facts = {WANTED(ABSENT), RUNS}, .batch = 7},
    };
    static const char *const order[] = {"stop", "remove", "start-b.socket", "start-a", "start-b", "settle"};

    agent_plan(items, ARRAY_SIZE(items), UINT64_MAX);
    for (size_t i = 0; i < ARRAY_SIZE(items); i++)
        assert_string_equal(items[i].name, order[i]);
}

/* Starts wait until all units of the same and of older batches are written, linked and loaded, but not for
 * newer ones. */
static void test_starts_wait_for_preparation(void **state)
{
    struct agent_plan_item items[] = {
        {.name = "later", .facts = {WANTED(LAUNCHED), HERE}, .batch = 3},
        {.name = "earlier", .facts = {WANTED(LAUNCHED), HERE}, .batch = 1},
        {.name = "same", .facts = {WANTED(LAUNCHED), RUNS, .restart = true}, .batch = 2},
        {.name = "written", .facts = {WANTED(LAUNCHED), .file = AGENT_FILE_NONE}, .batch = 2},
    };
    struct agent_plan_item alone = {.name = "alone", .facts = {WANTED(LAUNCHED), HERE}, .batch = 5};

    agent_plan(items, ARRAY_SIZE(items), UINT64_MAX);
    assert_int_equal(items[0].op, AGENT_OP_WRITE);
    assert_int_equal(items[1].op, AGENT_OP_HOLD);
    assert_int_equal(items[2].op, AGENT_OP_HOLD);
    assert_int_equal(items[3].op, AGENT_OP_START);
    assert_string_equal(items[3].name, "earlier");

    agent_plan(&alone, 1, 5); /* A call for it is under way. */
    assert_int_equal(alone.op, AGENT_OP_HOLD);
    agent_plan(&alone, 1, 6);
    assert_int_equal(alone.op, AGENT_OP_START);
    agent_plan(NULL, 0, UINT64_MAX);
}

/* One reload for a batch: it waits until all units have been checked. */
static void test_reload_waits_for_what_came_with_it(void **state)
{
    struct agent_plan_item items[] = {
        {.name = "earlier", .facts = {WANTED(LAUNCHED), RUNS, .stale = AGENT_STALE_YES}, .batch = 1},
        {.name = "stale", .facts = {WANTED(LAUNCHED), RUNS, .stale = AGENT_STALE_YES}, .batch = 2},
        {.name = "unknown", .facts = {WANTED(LAUNCHED), RUNS, .stale = AGENT_STALE_UNKNOWN}, .batch = 2},
    };
    struct agent_plan_item alone = {
        .name = "alone", .facts = {WANTED(LAUNCHED), RUNS, .stale = AGENT_STALE_YES}, .batch = 5};

    agent_plan(items, ARRAY_SIZE(items), UINT64_MAX);
    assert_int_equal(items[0].op, AGENT_OP_ASK);
    assert_int_equal(items[1].op, AGENT_OP_RELOAD);
    assert_string_equal(items[1].name, "earlier");
    assert_int_equal(items[2].op, AGENT_OP_HOLD);

    agent_plan(&alone, 1, 5); /* A call for another unit is under way. */
    assert_int_equal(alone.op, AGENT_OP_HOLD);
    agent_plan(&alone, 1, 6);
    assert_int_equal(alone.op, AGENT_OP_RELOAD);
}

#define UNLOADS WANTED(LAUNCHED), REPLACED, .unload = AGENT_UNLOAD_YES

/* A unit is stopped instead of a reload only if no other unit needs a reload, or is started: such a start
 * might need the unit. */
static void test_unloads_are_for_units_alone(void **state)
{
    static const struct {
        struct agent_facts other;
        uint64_t preparing;
        enum agent_op expected;
    } cases[] = {
        {{UNLOADS}, UINT64_MAX, AGENT_OP_UNLOAD},
        {{WANTED(LAUNCHED), RUNS, .done = true}, UINT64_MAX, AGENT_OP_UNLOAD},
        {{WANTED(LAUNCHED), HALFWAY, .known = true}, UINT64_MAX, AGENT_OP_UNLOAD},
        {{WANTED(LAUNCHED), RUNS, .restart = true}, UINT64_MAX, AGENT_OP_RELOAD},
        {{WANTED(LAUNCHED), HERE}, UINT64_MAX, AGENT_OP_RELOAD},
        {{WANTED(LAUNCHED), RUNS, .stale = AGENT_STALE_YES}, UINT64_MAX, AGENT_OP_RELOAD},
        {{WANTED(LAUNCHED), RUNS, .stale = AGENT_STALE_UNKNOWN}, UINT64_MAX, AGENT_OP_HOLD},
        {{WANTED(LAUNCHED), REPLACED}, UINT64_MAX, AGENT_OP_HOLD},
        {{UNLOADS}, 2, AGENT_OP_HOLD},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct agent_plan_item items[] = {
            {.name = "unit", .facts = {UNLOADS}, .batch = 2, .content = "a"},
            {.name = "other", .facts = cases[i].other, .batch = 2, .content = "b"},
        };

        agent_plan(items, ARRAY_SIZE(items), cases[i].preparing);
        assert_int_equal(items[streq(items[0].name, "other")].op, cases[i].expected);
    }
}

static void test_many_contents_take_one_reload(void **state)
{
    static const char contents[] = "0123456789"; /* Each end of this text is another one. */
    static const struct {
        size_t contents;
        enum agent_op examine, unload;
    } cases[] = {
        {AGENT_TRIALS_MAX, AGENT_OP_EXAMINE, AGENT_OP_HOLD},
        {AGENT_TRIALS_MAX + 1, AGENT_OP_RELOAD, AGENT_OP_RELOAD},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        struct agent_plan_item items[100];

        for (size_t j = 0; j < ARRAY_SIZE(items); j++)
            items[j] = (struct agent_plan_item){.name = "new",
                                                .facts = {WANTED(LAUNCHED), REPLACED},
                                                .content = &contents[j % cases[i].contents]};
        items[0] = (struct agent_plan_item){.name = "examined", .facts = {UNLOADS}, .content = "another"};
        agent_plan(items, ARRAY_SIZE(items), UINT64_MAX);
        for (size_t j = 0; j < ARRAY_SIZE(items); j++)
            assert_int_equal(items[j].op, streq(items[j].name, "new") ? cases[i].examine : cases[i].unload);
    }
}

/* It is down, and needs no other unit: every moment counts. */
static void test_a_unit_that_is_halfway_waits_for_nothing(void **state)
{
    struct agent_plan_item items[] = {
        {.name = "halfway", .facts = {WANTED(LAUNCHED), HALFWAY, .known = true}, .batch = 2},
        {.name = "written", .facts = {WANTED(LAUNCHED), .file = AGENT_FILE_NONE}, .batch = 2},
    };

    agent_plan(items, ARRAY_SIZE(items), 1);
    assert_int_equal(items[1].op, AGENT_OP_START);
    assert_string_equal(items[1].name, "halfway");
}

int main(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_operation_is_lawful),
        cmocka_unit_test(test_a_relaunch_only_starts),
        cmocka_unit_test(test_every_state_converges),
        cmocka_unit_test(test_rows),
        cmocka_unit_test(test_batch_is_ordered),
        cmocka_unit_test(test_starts_wait_for_preparation),
        cmocka_unit_test(test_reload_waits_for_what_came_with_it),
        cmocka_unit_test(test_unloads_are_for_units_alone),
        cmocka_unit_test(test_many_contents_take_one_reload),
        cmocka_unit_test(test_a_unit_that_is_halfway_waits_for_nothing),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
