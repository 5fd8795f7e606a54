/* SPDX-License-Identifier: Apache-2.0 */
/* A seed with one application that has RollbackWithState=yes. Its user applies good and bad releases, and
 * rolls back. Faults and other commands hit the phases of each update (points-mishaps.c). Afterwards the user
 * does what the problems advise. law-points.c has the law. */
#include <config.h>

#include "tests/sim/swarm/points.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/problems/problems.h"
#include "fleetd/scheduler/restore_points/progress.h"
#include "fleetd/scheduler/state.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/restore_points/failures.h"
#include "tests/sim/sim-pages.h"
#include "tests/sim/sim-swarm.h"

#define DEEDS_MAX    5u
#define MISHAPS_MAX  2u    /* Of each deed. */
#define START_MS     8000u /* By then all hosts have joined. */
#define LOOK_MS      100u
#define REST_MS      6000u
#define ABSENCE_MS   60000u /* For this long a host stays off, unless an update waits for it. */
#define PATIENCE_MS  30000u /* The user waits this long for the effect of a remedy. */
#define SETTLE_MS    (20 * 60000u)
#define NOTICE_S     120u /* site-down waits for a request, and then for up to a minute. */
#define REMEDIES_MAX 4u

#define DRAW(chance, list) ((list)[swarm_draw(chance, ARRAY_SIZE(list))])

enum flaw { FLAW_NONE, FLAW_WEB, FLAW_PAGE, FLAW_FILES, FLAW_DB, FLAW_JOB, FLAW_PREPARATION };

struct deed {
    enum { DEED_APPLY, DEED_ROLL_BACK, DEED_RETURN } action;
    enum flaw flaw;
    bool is_forced, changes_db, has_extra;
    struct mishap mishaps[MISHAPS_MAX];
};

static struct {
    struct points_shape shape;
    struct deed deeds[DEEDS_MAX];
    size_t count;
    bool outlasts_points; /* In the end, a week passes. */

    const struct deed *deed;
    bool is_due[MISHAPS_MAX];
    unsigned db_release;
    bool is_db_broken;
} run;

/* ---- the plan ---- */

static void draw_shape(struct points_shape *shape, uint64_t *chance)
{
    for (size_t i = 0; i < STORE_COUNT; i++)
        shape->is_mirrored[i] = swarm_draw(chance, 2 + i) == 0;
    shape->fails_over = swarm_draw(chance, 3) > 0;
    shape->has_job = swarm_draw(chance, 2) == 0;
    shape->has_timer = swarm_draw(chance, 3) == 0;
    shape->rolls_back = swarm_draw(chance, 2) == 0;
    shape->has_proxies = swarm_draw(chance, 6) > 0;
    shape->has_open_port = !shape->has_proxies || swarm_draw(chance, 8) == 0;
    shape->excludes_files = swarm_draw(chance, 8) == 0;
}

static enum point_phase draw_phase(const struct deed *deed, uint64_t *chance)
{
    static const enum point_phase good[] = {POINT_PREPARING, POINT_COPYING, POINT_CLOSING, POINT_STOPPING,
                                            POINT_TRYING,    POINT_TRYING,  POINT_KEPT,    POINT_ENDED};
    static const enum point_phase bad[] = {POINT_COPYING,    POINT_CLOSING,    POINT_STOPPING,
                                           POINT_TRYING,     POINT_TRYING,     POINT_RETURN_STOPPING,
                                           POINT_EXCHANGING, POINT_EXCHANGING, POINT_RESTARTING};
    static const enum point_phase back[] = {POINT_RETURN_PREPARING, POINT_RETURN_CLOSING,
                                            POINT_RETURN_STOPPING, POINT_EXCHANGING, POINT_RESTARTING};

    if (deed->action != DEED_APPLY)
        return DRAW(chance, back);
    if (deed->is_forced)
        return POINT_COPYING;
    return deed->flaw == FLAW_NONE ? DRAW(chance, good) : DRAW(chance, bad);
}

static void draw_deed(struct deed *deed, bool may_go_back, uint64_t *chance)
{
    static const enum flaw flaws[] = {FLAW_NONE, FLAW_NONE, FLAW_NONE, FLAW_NONE,
                                      FLAW_NONE, FLAW_WEB,  FLAW_PAGE, FLAW_FILES,
                                      FLAW_DB,   FLAW_JOB,  FLAW_JOB,  FLAW_PREPARATION};
    const uint64_t action = may_go_back ? swarm_draw(chance, 8) : UINT64_MAX;

    deed->action = action < 4 ? DEED_RETURN : action == 4 ? DEED_ROLL_BACK : DEED_APPLY;
    deed->flaw = deed->action == DEED_APPLY ? DRAW(chance, flaws) : FLAW_NONE;
    if ((deed->flaw == FLAW_JOB && !run.shape.has_job) || (deed->flaw == FLAW_PAGE && !run.shape.has_proxies))
        deed->flaw = FLAW_WEB;
    deed->is_forced = deed->action == DEED_APPLY && swarm_draw(chance, 8) == 0;
    deed->changes_db = deed->flaw == FLAW_DB || swarm_draw(chance, 4) == 0;
    deed->has_extra = swarm_draw(chance, 2) == 0;
    for (size_t i = 0; i < MISHAPS_MAX; i++)
        if (swarm_draw(chance, 4) < 3 - 2 * i)
            mishap_draw(&deed->mishaps[i], draw_phase(deed, chance), chance);
    if (deed->is_forced && deed->has_extra)
        mishap_spoil_first_pass(&deed->mishaps[0]);
}

/* A deed and each of its mishaps can be left out. */
size_t sim_points_plan(uint64_t seed)
{
    uint64_t chance = seed * 0x2545f4914f6cdd1du;

    memset(&run, 0, sizeof run);
    sim_swarm_done();
    swarm = (struct swarm){.host_count = 3 + (unsigned)swarm_draw(&chance, POINTS_HOSTS_MAX - 2)};
    draw_shape(&run.shape, &chance);
    run.outlasts_points = swarm_draw(&chance, 3) == 0;
    run.count = 2 + swarm_draw(&chance, DEEDS_MAX - 1);
    for (size_t i = 0; i < run.count; i++)
        draw_deed(&run.deeds[i],
                  i > 0 && run.deeds[i - 1].action == DEED_APPLY && run.deeds[i - 1].flaw == FLAW_NONE,
                  &chance);
    return run.count * (1 + MISHAPS_MAX);
}

char *sim_points_describe(size_t index)
{
    static const char *const flaws[] = {"a good release",
                                        "a web that fails",
                                        "a broken page",
                                        "a files unit that fails",
                                        "a database that fails",
                                        "a job that fails",
                                        "a release that cannot be prepared"};
    const struct deed *deed = &run.deeds[index / (1 + MISHAPS_MAX)];
    const size_t mishap = index % (1 + MISHAPS_MAX);
    _cleanup_(freep) char *text = NULL;

    if (mishap > 0) {
        text = deed->mishaps[mishap - 1].kind != NULL ? mishap_describe(&deed->mishaps[mishap - 1]) : NULL;
        return xasprintf("%3zu.     %s", index, text ?: "nothing");
    }
    if (deed->action != DEED_APPLY)
        return xasprintf("%3zu. rollback%s", index, deed->action == DEED_RETURN ? " --with-state" : "");
    return xasprintf("%3zu. apply %s%s%s%s", index, flaws[deed->flaw], deed->is_forced ? ", forced" : "",
                     deed->changes_db ? ", with the database" : "", deed->has_extra ? ", with x5" : "");
}

/* ---- unit files ---- */

static void name_apps(void)
{
    static const struct app apps[PART_COUNT] = {
        {"d0.service", .kind = APP_SERVICE},
        {"f1.service", .kind = APP_SERVICE},
        {"w@.service", .kind = APP_TEMPLATE},
        {"j3.service", .kind = APP_JOB},
        {"t4.service", "t4.timer", .kind = APP_TIMED},
        {"x5.service", .kind = APP_SERVICE},
        {"p6.service", .kind = APP_GLOBAL},
    };

    memcpy(swarm.apps, apps, sizeof apps);
    swarm.app_count = PART_COUNT;
    swarm.has_mirrors = swarm.is_one_application = true;
    for (size_t i = 0; i < STORE_COUNT; i++)
        swarm.apps[i].data_owner = &swarm.apps[i];
}

static bool is_broken(enum part part, enum flaw flaw)
{
    static const enum flaw flaws[PART_COUNT] = {
        [PART_DB] = FLAW_DB, [PART_FILES] = FLAW_FILES, [PART_WEB] = FLAW_WEB, [PART_JOB] = FLAW_JOB};

    return flaw != FLAW_NONE && flaws[part] == flaw;
}

static void add_rules(struct strbuf *text, enum part part, enum flaw flaw)
{
    const struct points_shape *shape = &run.shape;

    if (part != PART_DB)
        strbuf_add(text, "Needs=d0\n");
    if (part != PART_DB && part != PART_JOB && part != PART_TIMED && shape->has_job)
        strbuf_add(text, "Needs=j3.service\n");
    if (part == PART_JOB)
        strbuf_add(text, "RunOnce=yes\n");
    if (part <= PART_WEB)
        strbuf_addf(text, "RollbackWithState=yes\nAnnounce=%u\nPrivatePorts=%s\nUpdateOnFailure=%s\n",
                    8000 + part, part == PART_WEB && shape->has_open_port ? "no" : "yes",
                    shape->rolls_back ? "rollback" : "pause");
    if (part < STORE_COUNT)
        strbuf_addf(text, "Sticky=yes\n%s%s", shape->is_mirrored[part] ? "MirrorIntervalSec=5s\n" : "",
                    shape->is_mirrored[part] && shape->fails_over ? "FailoverMaxLossSec=10min\n" : "");
    if (part != PART_WEB)
        return;
    strbuf_addf(text, "Replicas=2\nExecPrepare=%s\n", flaw == FLAW_PREPARATION ? SIM_FALSE : "/bin/true");
    if (shape->has_proxies)
        strbuf_add(text, "Publish=http://site.test\n");
    if (shape->excludes_files)
        strbuf_add(text, "RollbackExclude=f1\n");
}

static json_t *item_of(const char *name, const char *state, const char *text)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    if (unit_file_parse(text, strlen(text), &file, NULL) < 0)
        sim_fail("a drawn unit file is not valid");
    return json_pack("{s:s, s:b, s:i, s:s, s:o}", "name", name, "apply", true, "folder", 0, "desiredState",
                     state, "options", swarm_options_of(file));
}

static json_t *service_of(enum part part, enum flaw flaw)
{
    _cleanup_(strbuf_done) struct strbuf text = {0};

    strbuf_addf(&text, "[Service]\nExecStart=%s\nEnvironment=ROUND=%u " SIM_WORK "700 " SIM_PAGE "%s\n",
                is_broken(part, flaw) ? SIM_FALSE : "/bin/work",
                part == PART_DB ? run.db_release : swarm.last_round,
                part == PART_WEB && flaw == FLAW_PAGE ? "error" : "quick");
    strbuf_add(&text, part == PART_JOB || part == PART_TIMED ? "Type=oneshot\n" : "TimeoutStartSec=20\n");
    if (part < STORE_COUNT)
        strbuf_addf(&text, "StateDirectory=rows%u\n", part);
    strbuf_add(&text, "[X-Fleet]\nUpdateWatchSec=1s\n");
    add_rules(&text, part, flaw);
    return item_of(swarm.apps[part].name, part == PART_TIMED ? "loaded" : "launched", text.text);
}

/* ---- commands ---- */

static void on_response(struct sim_request *request, unsigned status, void *data)
{
    if (sim.observer != NULL)
        sim_note(NULL, "client: %s: %u %.*s", request->path, status, (int)request->reply_size,
                 request->reply_size > 0 ? request->reply : "");
}

void points_post(struct sim_host *at, const char *path, json_t *body)
{
    _cleanup_(freep) char *whole = xasprintf("/fleet/v1/%s", path), *text = json_dumps(body, JSON_COMPACT);

    json_decref(body);
    sim_http(at, "POST", whole, text, on_response, NULL);
}

static void apply(const struct deed *deed)
{
    json_t *units = json_array();

    swarm.last_round++;
    if (deed->changes_db || run.is_db_broken)
        run.db_release = swarm.last_round;
    run.is_db_broken = deed->flaw == FLAW_DB;
    for (enum part part = 0; part < PART_PROXY; part++)
        if ((part != PART_JOB || run.shape.has_job) && (part != PART_TIMED || run.shape.has_timer) &&
            (part != PART_EXTRA || deed->has_extra))
            json_array_append_new(units, service_of(part, deed->flaw));
    if (run.shape.has_timer)
        json_array_append_new(units, item_of("t4.timer", "launched", "[Timer]\nOnCalendar=*:*:0/10\n"));
    if (!deed->has_extra && registry_unit(sim_truth(), "x5.service") != NULL)
        json_array_append_new(units, json_pack("{s:s, s:b}", "name", "x5.service", "destroy", true));
    points_post(sim_leader(), "units",
                json_pack("{s:o, s:[s], s:[s], s:b}", "units", units, "folders", "/srv/shop", "origins",
                          "laptop", "allowSharing", deed->is_forced));
}

static void start_proxies(void)
{
    json_t *item = item_of("p6.service", "launched",
                           "[Service]\nExecStart=/bin/work\nLoadCredential=" CREDENTIAL_ROUTES "\n[X-Fleet]\n"
                           "Global=yes\nUpdateWatchSec=100ms\nUpdateParallel=100%\n"
                           "ProxyRules=allow password redirect tcp closed\n");

    json_object_del(item, "folder");
    points_post(sim_leader(), "units", json_pack("{s:[o]}", "units", item));
}

/* The refusal then says to use --force. */
static bool has_lost_unit(void)
{
    const struct registry_point *point =
        registry_kept_point(sim_truth(), registry_points(sim_truth())->set, 0);

    if (point == NULL)
        return false;
    NAME_MAP_FOREACH (const struct point_unit, entry, &point->units)
        if (entry->hash[0] != '\0' && registry_unit(sim_truth(), name_map_name(entry)) == NULL)
            return true;
    return false;
}

void points_roll_back(struct sim_host *at, bool with_state)
{
    char id[REGISTRY_SET_KEY_SIZE];

    registry_application_of(sim_truth(), swarm.apps[PART_DB].name, id);
    points_law_asked_back(with_state);
    points_post(at, "rollbacks",
                with_state ? json_pack("{s:s, s:b, s:b}", "application", id, "withState", true, "force",
                                       registry_points(sim_truth()) != NULL && has_lost_unit())
                           : json_pack("{s:s}", "application", id));
}

/* ---- remedies ---- */

/* Returns false if the advice only says where to look. */
static bool follow(const char *advice)
{
    char word[64];

    if (streq(advice, "fleetctl rollback shop/") || streq(advice, "fleetctl rollback --with-state shop/")) {
        points_roll_back(sim_leader(), strstr(advice, "--with-state") != NULL);
    } else if (sscanf(advice, "fleetctl rollback %63s", word) == 1) {
        points_law_asked_back(false);
        points_post(sim_leader(), "rollouts", json_pack("{s:[s], s:s}", "units", word, "action", "rollback"));
    } else if (sscanf(advice, "fleetctl resume %63s", word) == 1) {
        points_post(sim_leader(), "rollouts", json_pack("{s:[s], s:s}", "units", word, "action", "resume"));
    } else if (sscanf(advice, "fleetctl move %63s", word) == 1 && str_has_suffix(advice, "--mirror")) {
        points_post(sim_leader(), "moves", json_pack("{s:s, s:b}", "unit", word, "mirror", true));
    } else if (sscanf(advice, "fleetctl confirm-lost h%63s", word) == 1 &&
               !sim.hosts[strtoul(word, NULL, 10)].powered) {
        deed_confirm_lost(
            &(struct sim_deed){.a = sim_leader()->index, .b = (unsigned)strtoul(word, NULL, 10)});
    } else {
        return false;
    }
    sim_note(NULL, "--- the user runs %s", advice);
    sim_point_counts.remedies++;
    return true;
}

static bool follow_advice(enum problem_kind kind)
{
    for (const struct problem *problem = scheduler_problems(sim_leader()->scheduler, kind); problem != NULL;
         problem = problem->next) {
        _cleanup_(freep) char *advice = xstrdup(problem->advice ?: "");

        sim_note(NULL, "problem %s of %s: %s; %s", problem_kind_row(kind)->name, problem->unit,
                 problem->reason, advice);
        if (problem->unit[0] != 'p' && follow(advice))
            return true;
    }
    return false;
}

static bool has_problem(const struct registry_unit *unit)
{
    const char *owner = registry_history_owner(sim_truth(), unit)->name;

    for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT; kind++)
        for (const struct problem *problem = scheduler_problems(sim_leader()->scheduler, kind);
             problem != NULL && problem_kind_row(kind)->severity == SEVERITY_ERROR; problem = problem->next)
            if (streq(problem->unit, unit->name) || streq(problem->unit, owner))
                return true;
    return false;
}

static bool has_failed_job(void)
{
    const struct registry_unit *job = registry_unit(sim_truth(), "j3.service");

    return job != NULL && job->runs.finished == RUN_FAILED;
}

/* In three states, the unit's problem only says where to look, and the manual has the remedy. Returns false
 * in any other one. */
static bool follow_manual(const struct registry_unit *unit)
{
    const bool was_stopped = mishaps_have_stopped((enum part)(swarm_app_of(unit->name) - swarm.apps));

    if (!has_problem(unit))
        return false;
    if (points_law_has_no_way_back(unit) || (was_stopped && has_failed_job())) {
        sim_note(NULL, "--- the user applies corrected files");
        points_law_next(POINT_UNDECIDED, false);
        apply(&(struct deed){.has_extra = registry_unit(sim_truth(), "x5.service") != NULL});
        sim_point_counts.corrections++;
        return true;
    }
    if (was_stopped) {
        sim_note(NULL, "--- the user rolls back a release that no trial has judged");
        points_roll_back(sim_leader(), registry_points(sim_truth())->prev->phase == POINT_KEPT);
        sim_point_counts.unjudged++;
        return true;
    }
    return false;
}

/* ---- time ---- */

static void run_for(uint64_t ms)
{
    for (const uint64_t end_ms = sim.now_ms + ms; sim.now_ms < end_ms;) {
        sim_run_until(earlier_ms(sim.now_ms + LOOK_MS, end_ms));
        points_law_look();
    }
}

static bool has_leader(void)
{
    return sim_leader() != NULL && sim_fleetd_acts(sim_leader());
}

/* The user looks at an update that is still open, 'waited_ms' after the last fault. A remedy that needs no
 * host comes first. */
static void attend(const struct registry_point *point, uint64_t waited_ms, unsigned *remedies)
{
    if (!point_closes_routes(point) || !swarm_points_overrun()) {
        if (point_closes_routes(point) && waited_ms > POINT_OVERRUN_MS * 11 / 10)
            sim_fail("law 50: the update stays %s, and has no problem", point_phase_to_string(point->phase));
        if (!point_closes_routes(point) && waited_ms > ABSENCE_MS)
            (void)mishaps_switch_on();
        return;
    }
    if ((*remedies < 2 || !mishaps_have_host_off()) && follow_advice(PROBLEM_ROLLOUT_STUCK)) {
        if (++*remedies > REMEDIES_MAX)
            sim_fail("law 50: the update stays %s, and its remedy does not work",
                     point_phase_to_string(point->phase));
    } else {
        (void)mishaps_switch_on();
    }
    run_for(PATIENCE_MS);
}

static const char *find_unrest(void)
{
    if (registry_open_points(sim_truth()) != NULL)
        return "law 50: an update does not end";
    for (const struct registry_point *point = registry_points(sim_truth()); point != NULL;
         point = point->next)
        if (point->phase == POINT_ENDED && point->part_count > 0)
            return "law 50: a restore point has ended, and its copies stay";
    if (swarm_moves_go_on())
        return "law 38: a move does not end";
    return swarm_mirrors_lack() ?: sim_law_converged();
}

static void await_rest(void)
{
    uint64_t calm_ms = sim.now_ms, changed_ms = sim.now_ms, digest = 0;
    unsigned remedies = 0;

    while (sim.now_ms < changed_ms + REST_MS) {
        const char *unrest = "a host is off";
        const uint64_t before = digest;
        bool is_busy;

        run_for(1000);
        digest = swarm_digest(&is_busy);
        if (mishaps_go_on()) {
            calm_ms = changed_ms = sim.now_ms;
            continue;
        }
        if (has_leader() && registry_open_points(sim_truth()) != NULL)
            attend(registry_open_points(sim_truth()), sim.now_ms - calm_ms, &remedies);
        else if (sim.now_ms > calm_ms + ABSENCE_MS)
            (void)mishaps_switch_on();
        if (!mishaps_have_host_off())
            unrest = swarm_is_quiet_since(sim.now_ms) ? find_unrest() : "it recovers";
        /* A rollout may wait for a unit that the user has stopped. */
        if (unrest != NULL && has_leader() && sim.now_ms > calm_ms + ABSENCE_MS &&
            registry_open_points(sim_truth()) == NULL)
            (void)mishaps_start_stopped();
        if (unrest != NULL || is_busy || digest != before)
            changed_ms = sim.now_ms;
        if (sim.now_ms > calm_ms + SETTLE_MS)
            sim_fail("%s", unrest ?: "it does not come to rest");
    }
    sim_note(NULL, "--- at rest");
}

static bool follow_remedy(const struct registry_unit *unit)
{
    return follow_advice(PROBLEM_ROLLOUT_STUCK) || follow_advice(PROBLEM_RUN_FAILED) ||
           follow_advice(PROBLEM_UNIT_FAILED) || follow_manual(unit);
}

static void await_whole(void)
{
    const struct registry_unit *unit;
    const char *flaw;

    await_rest();
    points_law_at_rest();
    if (mishaps_start_stopped())
        await_rest();
    for (unsigned remedies = 0; (flaw = points_law_flaw(&unit)) != NULL; remedies++) {
        if (remedies == REMEDIES_MAX)
            sim_fail("law 50: %s, and the remedy does not work", flaw);
        for (unsigned waited_s = 0; flaw != NULL && !follow_remedy(unit); waited_s++) {
            if (waited_s == NOTICE_S)
                sim_fail("law 50: %s, and no problem has a remedy", flaw);
            run_for(1000);
            flaw = points_law_flaw(&unit);
        }
        await_rest();
        if (mishaps_start_stopped())
            await_rest();
    }
    points_law_at_rest();
    mishaps_forget_stops();
}

/* ---- the run ---- */

void points_phase_begins(enum point_phase phase)
{
    for (size_t i = 0; i < MISHAPS_MAX; i++)
        if (run.is_due[i] && run.deed->mishaps[i].phase == phase) {
            run.is_due[i] = false;
            mishap_arm(&run.deed->mishaps[i]);
        }
}

static bool has_all_services(void)
{
    return registry_unit(sim_truth(), "w@1.service") != NULL &&
           registry_unit(sim_truth(), "w@1.service")->desired == UNIT_STATE_LAUNCHED &&
           registry_unit(sim_truth(), "f1.service") != NULL &&
           registry_unit(sim_truth(), "f1.service")->desired == UNIT_STATE_LAUNCHED;
}

static enum point_outcome outcome_of(const struct deed *deed)
{
    if (deed->action != DEED_APPLY || !has_all_services())
        return POINT_UNDECIDED;
    if (deed->flaw == FLAW_NONE || deed->flaw == FLAW_PREPARATION)
        return deed->flaw == FLAW_NONE ? POINT_DONE : POINT_ABORTED;
    return run.shape.has_open_port ? POINT_FAILED : POINT_RETURNED;
}

static void play(size_t index, const uint8_t *mask)
{
    _cleanup_(freep) char *text = sim_points_describe(index);

    sim_note(NULL, "--- %s", text);
    run.deed = &run.deeds[index / (1 + MISHAPS_MAX)];
    for (size_t i = 0; i < MISHAPS_MAX; i++)
        run.is_due[i] = run.deed->mishaps[i].kind != NULL && (mask == NULL || mask[index + 1 + i]);
    points_law_next(outcome_of(run.deed), run.deed->is_forced);
    if (run.deed->action == DEED_APPLY)
        apply(run.deed);
    else
        points_roll_back(sim_leader(), run.deed->action == DEED_RETURN);
    await_whole();
    memset(run.is_due, 0, sizeof run.is_due);
}

/* A new leader looks at the clock at once. */
static void let_week_pass(void)
{
    sim_note(NULL, "--- a week passes");
    points_law_next(POINT_UNDECIDED, false);
    for (unsigned i = 0; i < swarm.host_count; i++)
        sim.hosts[i].wall_offset_ms += (int64_t)POINT_KEEP_MS;
    sim_member_transfer(sim_leader(), NULL);
    await_whole();
    for (const struct registry_point *point = registry_points(sim_truth()); point != NULL;
         point = point->next)
        if (point->phase != POINT_ENDED && !point_is_way_out(sim_truth(), point))
            sim_fail("law 50: the restore point of release %u outlasts its week", point->release);
}

static void on_began(const struct sim_host *host, const struct sim_unit *unit)
{
    points_law_began(host, unit);
    swarm_data_began(host, unit);
    swarm_moves_began(host, unit);
    swarm_homes_began(host, unit);
    swarm_mirrors_began(host, unit);
}

static void on_committed(void)
{
    swarm_points_committed();
    swarm_homes_committed();
    swarm_data_committed();
    swarm_moves_committed();
    swarm_mirrors_committed();
}

static void set_up(void)
{
    for (unsigned i = 0; i < swarm.host_count; i++)
        sim_power_on(&sim.hosts[i]);
    sim_run_until(START_MS);
    json_decref(swarm_ask("PATCH", "settings",
                          json_pack("{s:{s:s}}", "settings", "service_network", "10.96.0.0/16")));
    apply(&(struct deed){.changes_db = true, .has_extra = sim.seed % 2 == 0});
    run_for(1000);
    if (run.shape.has_proxies)
        start_proxies();
    await_whole();
    if (!has_all_services())
        sim_fail("the first release is refused");
}

bool sim_points_run(uint64_t seed, const uint8_t *mask)
{
    static const struct sim_observer observer = {.changed = swarm_mirrors_changed,
                                                 .began = on_began,
                                                 .succeeded = swarm_mirrors_succeeded,
                                                 .committed = on_committed,
                                                 .applied = points_law_applied};
    const size_t count = sim_points_plan(seed);
    jmp_buf fails;

    sim.fails = &fails;
    sim_begin(seed, swarm.host_count + 1, 3);
    sim.sparing = sim.members_leave = sim.calm = sim.hosts[swarm.host_count].is_copy = true;
    sim.observer = &observer;
    name_apps();
    swarm_homes_begin();
    swarm_data_begin();
    swarm_moves_begin();
    swarm_mirrors_begin();
    swarm_points_begin();
    points_law_begin(&run.shape);
    mishaps_begin();
    if (setjmp(fails) != 0)
        return false; /* The run's memory is not freed: its state is broken. */
    set_up();
    for (size_t i = 0; i < count; i += 1 + MISHAPS_MAX)
        if (mask == NULL || mask[i])
            play(i, mask);
    if (run.outlasts_points)
        let_week_pass();
    sim_end();
    return true;
}
