/* SPDX-License-Identifier: Apache-2.0 */
/* Three machines that start their units, and respond to the tasks of mirrors and moves. */
#pragma once

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/homes/restore.h"
#include "fleetd/scheduler/mirrors/failover.h"
#include "fleetd/scheduler/mirrors/health.h"
#include "fleetd/scheduler/mirrors/mirrors.h"
#include "fleetd/scheduler/mirrors/outlook.h"
#include "fleetd/scheduler/mirrors/tag.h"
#include "fleetd/scheduler/move/mover.h"
#include "fleetd/scheduler/problems/problems.h"
#include "fleetd/scheduler/restore_points/driver.h"
#include "raftstore/registry/reboots/reboots.h"
#include "tests/unit/support/rollout-world.h"
#include "tests/unit/support/scheduler-world-parts.h"

#define DB         "db.service"
#define DATA(name) PLAIN "TimeoutStopSec=3\nStateDirectory=" name "\n[X-Fleet]\nSticky=yes\n"
#define EVERY_10S  "MirrorIntervalSec=10s\n"
#define FAILS_OVER "FailoverMaxLossSec=2min\nFailoverDelaySec=0\n"
#define MANUAL     DATA("db") EVERY_10S
#define AUTOMATIC  MANUAL FAILS_OVER
#define WITH_DB    "MachineOf=" DB "\n"
#define JOB        "[Service]\nType=oneshot\nExecStart=/bin/true\n[X-Fleet]\nRunOnce=yes\n"
#define STEP_MS    50u
#define LOST_MS    (3 * TTL_MS) /* A machine is lost, and its lease has ended. */
#define OPEN_MAX   256u

struct lab {
    struct world w;
    struct open_task {
        uint64_t request, id, tag, sent_ms, due_ms;
        enum move_task kind;
        size_t host;
    } open[OPEN_MAX];
    size_t open_count;
    struct lab_host {
        struct lab_copy {
            uint64_t id, moment_ms, tag; /* 'moment_ms' 0: the host has booted since. */
            unsigned rounds;
        } copies[16];
        uint64_t delay_ms[MOVE_TASK_COUNT];
        bool fails[MOVE_TASK_COUNT];
        unsigned asked[MOVE_TASK_COUNT];
        bool has_empty_copies, has_lost_kept_copy;
        bool lacks_space;
        unsigned rounds_for_both_slots;
        bool cannot_start; /* Its services fail. */
        enum data_condition condition;
        uint64_t writes; /* They change the digest of its data. */
    } hosts[MACHINES_ALL];
    bool is_slow_to_start; /* The machines report nothing by themselves. */
    bool tells_starts;     /* Their reports say for which generation a unit was started. */
};

static struct lab lab;
static struct world *const w = &lab.w;

/* ---- the hosts ---- */

static inline struct lab_host *host(const char *name)
{
    return &lab.hosts[name[0] - 'a'];
}

static inline struct lab_copy *copy_on(const char *name, uint64_t id)
{
    struct lab_copy *copy = host(name)->copies;

    while (copy->id != 0 && copy->id != id)
        copy++;
    copy->id = id;
    return copy;
}

static inline void on_task(const struct effect *effect)
{
    struct lab_host *h = host(effect->machine_id);
    const bool is_round = effect->move_task == MOVE_TASK_RECEIVE_ROUND;

    assert_true(lab.open_count < OPEN_MAX);
    h->asked[effect->move_task]++;
    h->rounds_for_both_slots += is_round && effect->move_needs_both_slots;
    lab.open[lab.open_count++] =
        (struct open_task){effect->request,
                           effect->move_id,
                           effect->move_tag,
                           w->now_ms,
                           w->now_ms + h->delay_ms[effect->move_task] + (is_round ? 4 * STEP_MS : 0),
                           effect->move_task,
                           (size_t)(h - lab.hosts)};
}

static inline void replies(const struct open_task *task, const char *error)
{
    const struct registry_move *move = registry_move(w->registry, task->id);
    struct lab_copy *copy =
        move != NULL && move_is_mirror(move) ? copy_on(w->machines[task->host].id, task->id) : NULL;
    struct move_progress result = {0};

    if (copy != NULL && error == NULL && task->kind == MOVE_TASK_RECEIVE_ROUND &&
        !host(move->from)->fails[MOVE_TASK_SEND_ROUND])
        *copy = (struct lab_copy){task->id, task->sent_ms, task->tag, copy->rounds + 1};
    if (copy != NULL && task->kind == MOVE_TASK_LOOK)
        result = (struct move_progress){.has_copy = copy->rounds > 0,
                                        .age_ms = copy->moment_ms != 0 ? w->now_ms - copy->moment_ms : 0,
                                        .tag = copy->tag};
    if (copy == NULL)
        result.has_copy = !lab.hosts[task->host].has_lost_kept_copy;
    result.lacks_space = lab.hosts[task->host].lacks_space;
    result.condition = lab.hosts[task->host].condition;
    result.digest = MOVE_DIGEST_EMPTY + 1 + lab.hosts[task->host].writes;
    result.empty = lab.hosts[task->host].has_empty_copies;
    mover_take_reply(w->scheduler, task->request, error, result);
    points_take_reply(w->scheduler, task->request, error);
    mirrors_take_reply(w->scheduler, task->request, error, result);
}

static inline void works(const char *name)
{
    struct machine *m = machine_of(w, name);

    for (size_t i = m->count; i-- > 0 && m->session != 0 && m->beats && !lab.is_slow_to_start;) {
        _cleanup_(freep) char *unit = xstrdup(m->items[i].unit);

        if (lab.tells_starts)
            m->items[i].asked = m->items[i].wanted;
        if (m->items[i].wanted == 0)
            lets_go(w, name, unit);
        else if (m->items[i].wanted > m->items[i].carried_out && host(name)->cannot_start)
            start_fails(w, name, unit);
        else if (m->items[i].wanted > m->items[i].carried_out && !str_has_prefix(unit, "job"))
            reports(w, name, unit, "active");
    }
}

static inline void pass(uint64_t ms)
{
    for (const uint64_t until_ms = w->now_ms + ms; w->now_ms < until_ms; advance(w, STEP_MS)) {
        for (size_t i = 0; i < lab.open_count;) {
            const struct open_task task = lab.open[i];
            const bool is_connected = w->machines[task.host].session != 0;

            if (is_connected && (task.due_ms > w->now_ms || !w->machines[task.host].beats)) {
                i++;
                continue;
            }
            lab.open[i] = lab.open[--lab.open_count];
            replies(&task, !is_connected                           ? "the session has ended"
                           : lab.hosts[task.host].fails[task.kind] ? "it has failed"
                                                                   : NULL);
        }
        works("a");
        works("b");
        works("c");
    }
}

static inline void gets_new_leader(const char *callers)
{
    leads(w);
    lab.open_count = 0;
    for (; *callers != '\0'; callers++)
        opens_session(w, (const char[]){*callers, '\0'});
}

/* ---- results ---- */

static inline const struct registry_move *mirror(void)
{
    return registry_mirror_of(w->registry, DB);
}

static inline unsigned rounds(void)
{
    return copy_on(mirror()->to, mirror()->id)->rounds;
}

static inline char home(void)
{
    return registry_recorded_home(w->registry, DB)->machine_id[0];
}

/* Each record as the first letters of its phase and its machine: "rb mc". */
static inline const char *records(void)
{
    static char text[64];
    size_t size = 0;

    for (const struct registry_move *m = registry_mirrors(w->registry); m != NULL; m = m->next)
        size += (size_t)snprintf(text + size, sizeof text - size, " %c%c", move_phase_to_string(m->phase)[0],
                                 m->to[0]);
    return size > 0 ? text + 1 : "";
}

static inline void assert_piece(const char *text, const char *piece)
{
    if (text == NULL || strstr(text, piece) == NULL)
        fail_msg("\"%s\" lacks \"%s\"", text ?: "", piece);
}

static inline void assert_waits(const char *piece)
{
    const uint64_t version = registry_version(w->registry);

    assert_int_equal(home(), 'a');
    assert_piece(reason_of(w, DB), piece);
    pass(2000);
    assert_int_equal(registry_version(w->registry), version);
}

static inline const char *problem(enum problem_kind kind)
{
    return scheduler_problems(w->scheduler, kind) != NULL ? scheduler_problems(w->scheduler, kind)->reason
                                                          : NULL;
}

static inline bool would_fail_over(void)
{
    return mirror_outlook_of(w->scheduler, DB).kind == OUTLOOK_AUTOMATIC;
}

/* ---- beginnings ---- */

/* DB runs on "a", and has just finished a round to "b". */
static inline void begin(const char *text)
{
    lab = (struct lab){0};
    three_machines(w);
    w->on_move_task = on_task;
    raise_level(w);
    pass(TTL_MS);
    user_applies(w, DB, text);
    pass(15000);
    assert_int_equal(home(), 'a');
    assert_string_equal(records(), "mb");
    for (const unsigned before = rounds(); rounds() == before;)
        pass(STEP_MS);
}

static inline int teardown(void **state)
{
    world_done(w);
    return 0;
}

static inline void user_moves(enum move_kind kind, const char *to)
{
    Fleet__ChangeMove body = FLEET__CHANGE_MOVE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.unit = (char *)DB;
    body.to = machine_of(w, to)->id;
    body.kind = kind;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_MOVE;
    command.change_move = &body;
    applies(w, &command);
}

/* The mirror on "b" is replaced by one on "c", which gets no copy. */
static inline void is_being_replaced(void)
{
    host("c")->fails[MOVE_TASK_RECEIVE_ROUND] = true;
    becomes(w, "b", DRAINING);
    pass(7000);
    becomes(w, "b", ACTIVE);
    assert_string_equal(records(), "rb mc");
}

static inline void joins_application(const char *unit)
{
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    change.name = (char *)unit;
    change.set = 1;
    body.changes = list;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    applies(w, &command);
}
