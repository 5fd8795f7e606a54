/* SPDX-License-Identifier: Apache-2.0 */
/* Law 50: an update in one stop ends whole. The law follows the contents of the data (stores.h), and what the
 * proxies have loaded. Of a restore point it reads the phase and the outcome, which users see, too. */
#include <config.h>

#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "fleetd/scheduler/problems/problems.h"
#include "fleetd/scheduler/restore_points/progress.h"
#include "fleetd/scheduler/state.h"
#include "raftstore/registry/applications.h"
#include "tests/sim/sim-pages.h"
#include "tests/sim/sim-swarm.h"
#include "tests/sim/swarm/mirrors.h"
#include "tests/sim/swarm/points.h"

#define POINTS_MAX    64u
#define SLOW_PROXY_MS 40000u
#define PATIENCE_MS   60000u

struct sim_point_counts sim_point_counts;

/* For all seeds of the swarm. */
static struct {
    struct seen {
        uint64_t id;
        enum point_phase phase;
        enum point_outcome outcome;
    } items[POINTS_MAX];
    size_t count;
    uint64_t changed_ms, asked_ms; /* The last change of a phase, and the last remedy. */
    uint64_t opened_ms; /* When visitors last got to data that an update or a return had changed. */
} seen;

/* For the seeds of points.c. */
static struct {
    bool is_on;
    struct points_shape shape;
    /* Releases have one level if a user has said that each runs on the data of the other. */
    unsigned levels[POINTS_RELEASES_MAX];
    uint64_t open_boot[POINTS_HOSTS_MAX]; /* The boot in which its proxy passes visitors on; 0: none. */
    bool is_left_over[POINTS_HOSTS_MAX][PART_COUNT]; /* The host was lost when the revisions changed. */
    uint64_t version;
    /* Since the user's last command at rest. */
    enum point_outcome expected, outcome;
    bool is_forced, is_disturbed, may_discard, may_mix;
    bool was_refused;          /* systemd has refused the start of a proxy, which is a problem of its own. */
    uint64_t earlier_problems; /* A bit for each kind. */
} law;

void swarm_points_begin(void)
{
    memset(&seen, 0, sizeof seen);
    memset(&law, 0, sizeof law);
    swarm_stores_begin();
}

void points_law_begin(const struct points_shape *shape)
{
    law.is_on = true;
    law.shape = *shape;
    for (unsigned i = 0; i < POINTS_RELEASES_MAX; i++)
        law.levels[i] = i;
}

static enum part part_of(const char *unit)
{
    return (enum part)(swarm_app_of(unit) - swarm.apps);
}

static unsigned release_of(const char *text)
{
    const char *word = strstr(text, "ROUND=");

    return word != NULL ? (unsigned)strtoul(word + strlen("ROUND="), NULL, 10) : 0;
}

static bool migrates(const char *unit)
{
    return part_of(unit) >= PART_FILES && part_of(unit) <= PART_EXTRA && !str_has_suffix(unit, ".timer");
}

/* ---- what users allow ---- */

static uint64_t present_problems(void)
{
    uint64_t bits = 0;

    for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT && sim_leader() != NULL; kind++)
        bits |= (uint64_t)(scheduler_problem_count(sim_leader()->scheduler, kind) > 0) << kind;
    return bits;
}

void points_law_next(enum point_outcome expected, bool is_forced)
{
    law.expected = expected;
    law.outcome = POINT_UNDECIDED;
    law.is_forced = is_forced;
    law.is_disturbed = law.may_discard = law.may_mix = law.was_refused = false;
    law.earlier_problems = present_problems();
}

void points_law_disturbed(void)
{
    law.is_disturbed = true;
}

void points_law_asked_back(bool with_state)
{
    law.may_discard = law.may_discard || with_state;
    law.may_mix = law.may_mix || !with_state;
}

static void let_releases_mix(void)
{
    sim_note(NULL, "the user answers for the data of all releases up to %u", swarm.last_round);
    for (unsigned i = 0; i <= swarm.last_round; i++)
        law.levels[i] = 0;
}

static bool has_failed_release(void)
{
    for (const struct registry_point *point = registry_points(sim_truth()); point != NULL;
         point = point->next)
        if (point->phase == POINT_KEPT && point->outcome == POINT_FAILED && point->next == NULL)
            return true;
    return false;
}

static bool goes_back(const Fleet__Command *command)
{
    for (size_t i = 0; command->body_case == FLEET__COMMAND__BODY_CHANGE_ROLLOUTS &&
                       i < command->change_rollouts->n_changes;
         i++)
        if (command->change_rollouts->changes[i]->step == FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK)
            return command->change_rollouts->user[0] != '\0';
    return false;
}

static bool brings_files(const Fleet__Command *command)
{
    return command->body_case == FLEET__COMMAND__BODY_CHANGE_UNITS && command->change_units->n_changes > 0 &&
           command->change_units->changes[0]->has_text;
}

void points_law_applied(const Fleet__Command *command)
{
    if (law.version == sim_truth_version())
        return;
    law.version = sim_truth_version();
    if ((law.may_mix && goes_back(command) && !has_failed_release()) ||
        (law.is_forced && brings_files(command) && registry_open_points(sim_truth()) == NULL))
        let_releases_mix();
}

/* ---- code and data ---- */

static bool is_stale(const struct sim_unit *process, const char *hash)
{
    const struct registry_unit *unit = registry_unit(sim_truth(), process->name);

    return unit == NULL || unit->desired == UNIT_STATE_INACTIVE || !streq(unit->content->hash, hash);
}

static void note_left_over(void)
{
    for (unsigned i = 0; i < swarm.host_count; i++)
        for (const struct sim_unit *unit = sim_systemd_units(&sim.hosts[i]); unit != NULL; unit = unit->next)
            if (laws.hosts[i].lost_ms > 0 &&
                laws.hosts[i].lost_ms >= sim_assigned(&sim.hosts[i], unit->name)->at_ms)
                law.is_left_over[i][part_of(unit->name)] = true;
}

static void forget_left_over(const struct sim_host *host)
{
    bool has_stale[PART_COUNT] = {false};

    for (const struct sim_unit *unit = sim_systemd_units(host); unit != NULL; unit = unit->next)
        has_stale[part_of(unit->name)] |= (unit->text != NULL && is_stale(unit, unit->hash)) ||
                                          (unit->running && is_stale(unit, unit->running_hash));
    for (enum part part = 0; part < PART_COUNT; part++)
        law.is_left_over[host->index][part] &= has_stale[part];
}

static void meet(const struct sim_host *host, const struct sim_unit *process, unsigned *stored,
                 const char *data)
{
    const unsigned release = release_of(sim_process_text(process));

    if (law.levels[release] < law.levels[*stored])
        sim_fail("law 50: %s of release %u runs on %s, and release %u has migrated %s", process->name,
                 release, host->name, *stored, data);
    *stored = release;
}

/* The contents of a store whose server the host reaches; NULL: it reaches none. */
static struct store_contents *reach(const struct sim_host *host, enum part server)
{
    for (unsigned i = 0; i < swarm.host_count; i++) {
        const struct sim_host *other = &sim.hosts[i];
        const struct sim_unit *unit = sim_systemd_unit(other, swarm.apps[server].name);
        const struct registry_home *home = registry_recorded_home(sim_truth(), swarm.apps[server].name);

        if (unit != NULL && unit->state == SIM_ACTIVE && (other == host || sim_reach(host, other)) &&
            home != NULL && streq(home->machine_id, other->machine_id))
            return &swarm_stores_on(other)->items[server];
    }
    return NULL;
}

static void use_data(const struct sim_host *host, const struct sim_unit *process)
{
    const enum part part = part_of(process->name);
    struct store_contents *own = part < STORE_COUNT ? &swarm_stores_on(host)->items[part] : NULL;
    struct store_contents *rows = migrates(process->name) ? reach(host, PART_DB) : NULL;

    if (part == PART_DB)
        meet(host, process, &own->format, "its data");
    if (part == PART_FILES && !law.shape.excludes_files)
        meet(host, process, &own->schema, "its data");
    if (rows == NULL)
        return;
    if (law.is_left_over[host->index][part] && is_stale(process, process->running_hash))
        sim_point_counts.left_over++;
    else
        meet(host, process, &rows->schema, "the database");
}

void points_law_began(const struct sim_host *host, const struct sim_unit *unit)
{
    const char *table = unit->credentials.count > 0 ? unit->credentials.items[0] : "";

    if (part_of(unit->name) == PART_PROXY)
        law.open_boot[host->index] =
            table[0] != '\0' && strstr(table, "closed w\n") == NULL ? host->boots : 0;
    use_data(host, unit);
}

/* ---- writes ---- */

/* A proxy keeps its table while the unit that loads it restarts. */
static bool has_visitors(const struct sim_host *host)
{
    for (unsigned i = 0; i < swarm.host_count; i++)
        if (law.open_boot[i] == sim.hosts[i].boots && (i == host->index || sim_reach(&sim.hosts[i], host)))
            return true;
    return law.shape.has_open_port;
}

static void write_through(const struct sim_host *host)
{
    for (enum part server = 0; server < STORE_COUNT; server++) {
        struct store_contents *store = reach(host, server);

        if (store != NULL) {
            store->writes++;
            sim_point_counts.writes++;
        }
    }
}

void points_law_exchanges(const struct sim_host *host, const struct store_contents *live,
                          const struct store_contents *copy)
{
    if (live->writes == copy->writes)
        return;
    if (!law.may_discard)
        sim_fail("law 50: %s discards acknowledged writes, and no user has asked for that", host->name);
    if (law.outcome == POINT_RETURNED)
        sim_fail("law 50: %s discards acknowledged writes, and the cluster says that none is lost",
                 host->name);
    sim_point_counts.discards++;
}

/* ---- problems ---- */

static void check_silence(void)
{
    const struct registry_point *point = registry_open_points(sim_truth());
    const uint64_t fresh = present_problems() & ~law.earlier_problems;

    if (law.is_disturbed || law.was_refused || law.expected == POINT_UNDECIDED ||
        (law.expected != POINT_DONE && (point == NULL || !point_closes_routes(point))))
        return;
    for (enum problem_kind kind = 0; kind < PROBLEM_KIND_COUNT; kind++)
        if ((fresh >> kind & 1) && kind != PROBLEM_OLD_DATA_KEPT)
            sim_fail("law 50: the planned stop opens the problem %s: %s", problem_kind_row(kind)->name,
                     scheduler_problems(sim_leader()->scheduler, kind)->reason);
}

void points_law_look(void)
{
    for (const struct sim_host *host = sim.hosts; host < sim.hosts + swarm.host_count; host++) {
        forget_left_over(host);
        for (const struct sim_unit *unit = sim_systemd_units(host); unit != NULL; unit = unit->next) {
            law.was_refused = law.was_refused || (unit->turned_away && part_of(unit->name) == PART_PROXY);
            if (!unit->running || !sim_host_acts(host))
                continue;
            use_data(host, unit);
            if (part_of(unit->name) == PART_WEB && has_visitors(host))
                write_through(host);
        }
    }
    check_silence();
}

/* ---- mirrors ---- */

/* Whether the data has been, or may be, in the hands of revisions without a verdict. */
static bool is_on_trial(const struct registry_point *point)
{
    return point != NULL && (point->phase == POINT_TRYING || point->phase == POINT_EXCHANGING ||
                             (point->phase == POINT_RETURN_STOPPING && !point->was_opened));
}

/* Data in RollbackExclude= never returns, so any copy of it is as good as the home's. */
static bool has_copy_of(const struct registry_point *point, const struct registry_move *mirror)
{
    for (size_t i = 0; i < point->part_count; i++) {
        const struct registry_move *part = point_part(sim_truth(), point, i);

        if (part != NULL && strlist_has(&part->group.units, move_unit(mirror)))
            return true;
    }
    return false;
}

void swarm_points_round_ends(uint64_t mirror_id)
{
    const struct registry_move *mirror = registry_move(sim_truth(), mirror_id);
    const struct registry_point *point =
        mirror != NULL ? registry_point_over(sim_truth(), &mirror->group) : NULL;

    if (is_on_trial(point) && has_copy_of(point, mirror) && swarm.restored_ms == 0)
        sim_fail("law 50: a round copies the data of %s while its update is %s", move_unit(mirror),
                 point_phase_to_string(point->phase));
}

void swarm_points_failover(const struct registry_move *move, uint64_t moment_ms)
{
    const struct registry_point *point = registry_point_over(sim_truth(), &move->group);

    sim_point_counts.failovers += seen.count > 0;
    if (move->kind == MOVE_TAKEOVER && point != NULL && point->phase == POINT_EXCHANGING &&
        !point->was_opened)
        sim_point_counts.stand_ins++;
    else if (is_on_trial(point))
        sim_fail("law 50: %s fails over while its update is %s", move_unit(move),
                 point_phase_to_string(point->phase));
    else if (move->kind == MOVE_FAILOVER && moment_ms < seen.opened_ms && law.is_on)
        sim_fail("law 50: %s fails over to a copy from before its update", move_unit(move));
}

/* ---- the phases ---- */

/* Laws 5 and 21 learn of the planned stop. */
static void note_stop(const struct registry_point *point)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    point_add_instances(sim_truth(), point->set, &names);
    for (size_t i = 0; i < names.count; i++) {
        swarm_app_of(names.items[i])->taken_version = sim_truth_version();
        swarm_app_of(names.items[i])->requests.count++;
        for (unsigned j = 0; j < swarm.host_count; j++)
            sim_assigned(&sim.hosts[j], names.items[i])->unfit_version = sim_truth_version() + 1;
    }
}

static void note_outcome(const struct registry_point *point)
{
    sim_point_counts.outcomes[point->outcome]++;
    law.outcome = point->outcome;
    if (point->outcome == POINT_UNPROTECTED && law.is_on && !law.is_forced)
        sim_fail("law 50: release %u goes on without a restore point, and without --force", point->release);
    if (point->outcome == POINT_UNPROTECTED && law.is_on)
        let_releases_mix();
    if (point->outcome == POINT_DONE || point->outcome == POINT_FAILED ||
        (point->outcome == POINT_UNDONE && point->was_opened))
        seen.opened_ms = sim.now_ms;
}

static void note_point(const struct registry_point *point)
{
    struct seen *last = seen.items;

    while (last < seen.items + seen.count && last->id != point->id)
        last++;
    assert(last < seen.items + POINTS_MAX);
    if (last == seen.items + seen.count)
        seen.items[seen.count++] = (struct seen){point->id, POINT_PHASE_COUNT, POINT_UNDECIDED};
    if (last->outcome != point->outcome)
        note_outcome(point);
    last->outcome = point->outcome;
    if (last->phase == point->phase)
        return;
    /* The stop does not wait for a proxy that takes too long, and then no return is automatic. */
    if (last->phase == POINT_CLOSING && sim.now_ms >= seen.changed_ms + SLOW_PROXY_MS)
        law.is_disturbed = true;
    last->phase = point->phase;
    seen.changed_ms = sim.now_ms;
    sim_note(NULL, "the point of release %u is %s %s (%s; %s; %s)", point->release,
             point_phase_to_string(point->phase), point_outcome_to_string(point->outcome), point->reason,
             point->remark, point->leak);
    sim_point_counts.phases[point->phase]++;
    if (point->phase == POINT_STOPPING || point->phase == POINT_RETURN_STOPPING)
        note_stop(point);
    if (law.is_on && (point->phase == POINT_TRYING || point->phase == POINT_EXCHANGING))
        note_left_over();
    if (law.is_on)
        points_phase_begins(point->phase);
}

void swarm_points_committed(void)
{
    for (const struct registry_point *point = registry_points(sim_truth()); point != NULL;
         point = point->next)
        note_point(point);
}

/* ---- the end ---- */

bool swarm_points_overrun(void)
{
    for (const struct problem *problem = scheduler_problems(sim_leader()->scheduler, PROBLEM_ROLLOUT_STUCK);
         problem != NULL; problem = problem->next)
        if (str_has_prefix(problem->reason, "updating shop/") ||
            str_has_prefix(problem->reason, "returning shop/"))
            return true;
    return false;
}

bool swarm_points_go_on(void)
{
    const struct registry_point *point = registry_open_points(sim_truth());
    char id[REGISTRY_SET_KEY_SIZE];

    if (point == NULL || sim_leader() == NULL || !swarm_is_quiet_since(sim.now_ms))
        return point != NULL;
    if (sim.now_ms > later_ms(seen.changed_ms, swarm.trouble_ms) + 3 * POINT_OVERRUN_MS)
        sim_fail("law 50: the update stays %s", point_phase_to_string(point->phase));
    if (sim.now_ms < later_ms(seen.asked_ms, seen.changed_ms) + PATIENCE_MS ||
        (point_closes_routes(point) && !swarm_points_overrun()))
        return true;
    seen.asked_ms = sim.now_ms;
    sim_point_counts.remedies++;
    sim_note(NULL, "--- the user rolls the update back");
    for (struct app *app = swarm.apps; app < swarm.apps + swarm.app_count; app++)
        app->requests.count++;
    registry_set_key(point->set, id);
    swarm_change(sim_leader(),
                 (struct change){"POST", "rollbacks",
                                 .body = json_pack("{s:s, s:b}", "application", id, "withState", true)});
    return true;
}

static char verdict[256];

#define FLAW(...) (snprintf(verdict, sizeof verdict, __VA_ARGS__), verdict)

static bool serves(const struct registry_unit *unit)
{
    const struct sim_host *host = sim_host_by_id(unit->target);
    const struct sim_unit *process = host != NULL ? sim_systemd_unit(host, unit->name) : NULL;

    return process != NULL && process->running && !sim_page_of(sim_process_text(process))->is_broken;
}

const char *points_law_flaw(const struct registry_unit **ret)
{
    size_t count;
    const struct registry_unit *const *units = registry_units(sim_truth(), &count), *first = NULL;

    for (size_t i = 0; i < count; i++) {
        const struct registry_unit *unit = *ret = units[i];
        const enum part part = part_of(unit->name);

        if (unit->desired == UNIT_STATE_LAUNCHED && !unit->requirements->job.ends && part != PART_PROXY &&
            part != PART_TIMED && !serves(unit))
            return FLAW("%s does not serve", unit->name);
        if (unit->runs.finished == RUN_FAILED && part == PART_JOB)
            return FLAW("%s has failed", unit->name);
        if (!migrates(unit->name) || (unit->desired == UNIT_STATE_INACTIVE && part != PART_JOB))
            continue;
        first = first ?: unit;
        if (law.levels[release_of(unit->content->text)] != law.levels[release_of(first->content->text)])
            return FLAW("%s and %s are of two releases", first->name, unit->name);
    }
    return NULL;
}

bool points_law_has_no_way_back(const struct registry_unit *unit)
{
    if (law.levels[release_of(unit->content->text)] != 0)
        return false;
    return part_of(unit->name) == PART_JOB ||
           registry_last_healthy(registry_history_owner(sim_truth(), unit)) == NULL;
}

void points_law_at_rest(void)
{
    const struct sim_host *host = swarm_unlisted_copy();

    if (!law.is_disturbed && law.expected != POINT_UNDECIDED && law.outcome != law.expected)
        sim_fail("law 50: the outcome is \"%s\", and not \"%s\"", point_outcome_to_string(law.outcome),
                 point_outcome_to_string(law.expected));
    law.expected = POINT_UNDECIDED;
    if (host != NULL)
        sim_fail("law 50: %s has a copy of a restore point that the cluster does not list", host->name);
}
