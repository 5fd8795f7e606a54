/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/goals.h"

#include "base/alloc.h"
#include "base/times.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/mirrors/mirrors.h"
#include "fleetctl/output/output.h"
#include "fleetctl/wait/delivery.h"
#include "fleetctl/wait/interrupt.h"
#include "fleetctl/wait/results.h"
#include "fleetctl/wait/wait.h"

static const struct {
    enum ctl_exit worst; /* The goals are skipped if the exit status is higher already. */
    bool expands;        /* A template stands for its replicas. */
} kinds[GOAL_KIND_COUNT] = {
    [GOAL_STARTED] = {CTL_EXIT_UNKNOWN, true}, [GOAL_DESTROYED] = {CTL_EXIT_UNKNOWN, false},
    [GOAL_MOVED] = {CTL_EXIT_UNKNOWN, false},  [GOAL_ROLLED_OUT] = {CTL_EXIT_UNKNOWN, false},
    [GOAL_DEPENDENT] = {CTL_EXIT_DONE, true},  [GOAL_PREPARED] = {CTL_EXIT_UNKNOWN, true},
    [GOAL_PROBED] = {CTL_EXIT_FAILED, false},  [GOAL_MIRRORED] = {CTL_EXIT_DONE, false},
    [GOAL_PUBLISHED] = {CTL_EXIT_DONE, false}, [GOAL_RESTARTED] = {CTL_EXIT_DONE, false},
    [GOAL_SUCCEEDED] = {CTL_EXIT_DONE, false}, [GOAL_ENTRY] = {CTL_EXIT_DONE, false},
};

void goals_init(struct goals *goals, struct ctl *ctl, enum rollout_kind kind)
{
    *goals = (struct goals){.ctl = ctl};
    goals->points.aim = kind == ROLLOUT_KIND_ROLLBACK ? POINT_AIM_RETURN : POINT_AIM_RELEASE;
    rollout_follower_init(&goals->rollouts, ctl, kind);
    board_init(&goals->board, &ctl->options);
    ctl->wait_begin_ms = now_ms();
}

void goals_done(struct goals *goals)
{
    for (size_t i = 0; i < GOAL_KIND_COUNT; i++)
        strlist_done(&goals->units[i]);
    strlist_done(&goals->updated);
    point_followers_done(&goals->points);
    rollout_follower_done(&goals->rollouts);
    if (goals->ctl != NULL)
        board_done(&goals->board);
    summaries_done(&goals->summaries);
    outside_done(&goals->outside);
}

void goals_add(struct goals *goals, enum goal_kind kind, const char *unit)
{
    strlist_add(&goals->units[kind], unit);
}

void goals_add_rollout(struct goals *goals, const char *unit, json_int_t revision)
{
    goals_add(goals, GOAL_ROLLED_OUT, unit);
    board_wait(&goals->board, unit, "");
    if (revision > 1)
        strlist_add(&goals->updated, unit);
    json_object_set_new(goals->rollouts.goals, unit, json_integer(revision));
}

static int wait_for_urls(struct goals *goals)
{
    static const enum goal_kind changes[] = {GOAL_STARTED,   GOAL_DESTROYED, GOAL_MOVED,    GOAL_ROLLED_OUT,
                                             GOAL_DEPENDENT, GOAL_RESTARTED, GOAL_SUCCEEDED};
    const bool has_destroyed = goals->units[GOAL_DESTROYED].count + goals->units[GOAL_SUCCEEDED].count > 0;
    _cleanup_(strlist_done) struct strlist changed = {0};
    _cleanup_(url_comparison_done) struct url_comparison comparison = {
        .ctl = goals->ctl,
        .kind = goals->rollouts.kind,
        .changed = &changed,
        /* No rollback brings a destroyed unit back. */
        .undoable = has_destroyed ? &(struct strlist){0} : &goals->updated,
        .must_serve = goals->urls_must_serve,
        .outside = &goals->outside,
    };

    board_end(&goals->board);
    for (size_t i = 0; i < ARRAY_SIZE(changes); i++)
        for (size_t j = 0; j < goals->units[changes[i]].count; j++)
            strlist_add(&changed, goals->units[changes[i]].items[j]);
    /* The leader no longer knows the application of a destroyed unit. */
    for (size_t i = 0; has_destroyed && i < goals->units[GOAL_PUBLISHED].count; i++)
        strlist_add(&changed, goals->units[GOAL_PUBLISHED].items[i]);
    return delivery_wait_for_routes(&comparison, &goals->units[GOAL_PUBLISHED]);
}

/* New proxies publish the URLs that were applied before them. An error only costs the warning. */
static void note_proxies(struct goals *goals, const char *proxy)
{
    _cleanup_(json_decrefp) json_t *routes = NULL;

    if (ctl_api_get(goals->ctl->api, "urls", proxy, &routes, NULL) == 0)
        outside_add(&goals->outside, routes, NULL);
}

static int wait_for_kind(struct goals *goals, enum goal_kind kind)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    struct ctl *ctl = goals->ctl;
    struct strlist *units = &goals->units[kind];
    struct err err = {0};
    int r = 0;

    if (kinds[kind].expands && (r = cluster_units_init(&stored, ctl, units->count, &err)) >= 0)
        r = cluster_units_expand_templates(&stored, units, &err);
    if (r < 0) {
        results_note_pending(ctl, units);
        return ctl_fail(&err, r, "Error waiting for units");
    }
    if (kind == GOAL_PROBED) /* That wait changes no row. */
        board_update(&goals->board);
    switch (kind) {
    case GOAL_STARTED: return rollout_follow_beside(&goals->rollouts, WAIT_START, units);
    case GOAL_DESTROYED: return rollout_follow_beside(&goals->rollouts, WAIT_DESTROY, units);
    case GOAL_MOVED: return wait_until_elsewhere(ctl, units, NULL);
    case GOAL_ROLLED_OUT: return rollout_follow(&goals->rollouts);
    case GOAL_SUCCEEDED: return wait_for_units(ctl, WAIT_DESTROY, units, NULL, NULL);
    case GOAL_DEPENDENT: return wait_for_units(ctl, WAIT_START, units, NULL, NULL);
    case GOAL_RESTARTED: return CTL_EXIT_DONE;
    case GOAL_PREPARED: return wait_until_prepared(ctl, units);
    case GOAL_PROBED: unit_warnings_print(ctl, units, &goals->places); return CTL_EXIT_DONE;
    case GOAL_MIRRORED: return mirrors_wait_for_copies(ctl, units);
    case GOAL_ENTRY: note_proxies(goals, units->items[0]); return CTL_EXIT_DONE;
    default: return wait_for_urls(goals);
    }
}

/* The other goals of an application are those of a release that runs. */
static int wait_for_points(struct goals *goals)
{
    const int code = point_followers_wait(&goals->points, &goals->rollouts);

    for (size_t i = 0; i < goals->points.missed.count; i++) {
        const char *unit = goals->points.missed.items[i];

        for (size_t kind = 0; kind < GOAL_KIND_COUNT; kind++)
            strlist_remove(&goals->units[kind], unit);
        json_object_del(goals->rollouts.goals, unit);
    }
    return code;
}

/* Ctrl-C only ends the summaries. */
static void sum_up(struct goals *goals, int code)
{
    struct interrupt interrupt;

    interrupt_begin(&interrupt, goals->ctl->api);
    for (size_t i = 0; i < goals->summaries.count; i++) {
        if (code == CTL_EXIT_DONE)
            summary_print_success(goals->ctl, &goals->summaries.items[i]);
        else if (code == CTL_EXIT_FAILED)
            summary_print_failure(goals->ctl, &goals->summaries.items[i], goals->rollouts.restored);
    }
    interrupt_end(&interrupt, goals->ctl->api);
}

static void name_predecessors(const struct goals *goals)
{
    const struct strlist *units = &goals->units[GOAL_SUCCEEDED];

    for (size_t i = 0; i < units->count; i++)
        if (ctl_api_get(goals->ctl->api, "units", units->items[i], NULL, NULL) == 0)
            print_error("Unit %s stays until the new containers of its service are healthy; to keep it, "
                        "apply the earlier number of replicas",
                        units->items[i]);
}

/* The last kinds of goals only read, so their first requests travel together. The summaries must follow the
 * probes of the URLs. */
static void expect_reads(struct goals *goals, enum goal_kind kind)
{
    const struct strlist *published = &goals->units[GOAL_PUBLISHED];
    struct ctl *ctl = goals->ctl;

    if (kind == GOAL_PROBED) {
        unit_warnings_expect(ctl, &goals->units[GOAL_PROBED]);
        if (goals->units[GOAL_MIRRORED].count > 0)
            ctl_api_expect(ctl->api, "GET", "mirrors", NULL);
        for (size_t i = 0; i < published->count; i++)
            ctl_api_expect_get(ctl->api, "urls", published->items[i]);
    }
    if (kind == GOAL_PUBLISHED && !ctl->options.no_block)
        summaries_expect_success(ctl, &goals->summaries);
}

int goals_wait(struct goals *goals, int code)
{
    const bool no_block = goals->ctl->options.no_block;

    if (goals->summaries.count == 1)
        goals->board.rows.application = xstrdup(goals->summaries.items[0].name);
    goals->ctl->board = &goals->board;
    results_note_pending(goals->ctl, &goals->units[GOAL_ROLLED_OUT]);
    results_note_pending(goals->ctl, &goals->units[GOAL_DESTROYED]);
    results_note_pending(goals->ctl, &goals->units[GOAL_SUCCEEDED]);
    if (no_block || goals->points.points != NULL)
        results_note_pending(goals->ctl, &goals->units[GOAL_STARTED]);
    code = rollout_worse_status(code, wait_for_points(goals));
    for (enum goal_kind kind = no_block ? GOAL_PUBLISHED : 0; kind < GOAL_KIND_COUNT; kind++) {
        if (code > (int)kinds[kind].worst)
            continue;
        if (code == CTL_EXIT_DONE)
            expect_reads(goals, kind);
        if (goals->units[kind].count > 0 || kind == GOAL_PUBLISHED)
            code = rollout_worse_status(code, wait_for_kind(goals, kind));
    }
    board_end(TAKE_PTR(goals->ctl->board));
    if (!goals->opens_ports && code != CTL_EXIT_INTERRUPTED)
        outside_look(&goals->outside);
    if (no_block || code != CTL_EXIT_DONE)
        name_predecessors(goals);
    if (!no_block)
        sum_up(goals, code);
    rollout_print_advice(&goals->rollouts);
    return code;
}
