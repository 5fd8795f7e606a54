/* SPDX-License-Identifier: Apache-2.0 */
/* Runs simulated clusters (README.md).
 *
 *      test-sim             the named seeds, a hundred hosts, then 200 seeds, as part of "make check" (fewer
 *                           where they are slow: effort.h)
 *      test-sim FIRST LAST  these seeds; stops at the first that fails
 *      test-sim SEED        one seed; if it fails, the end of its transcript and the fewest deeds for that
 *
 * Before the seeds:
 *
 *      -w        swarm testing instead (swarm/)
 *      -p        the same, and each round ends with the loss of a machine that was planned
 *      -m        swarm testing with mirrors: adds 2000000 to each seed
 *      -O        the same with RollbackWithState=: adds 3000000 to each seed
 *      -a        two applications with the usual names instead (swarm/pairs.c)
 *      -r        releases and rollbacks of one application instead (swarm/releases.c)
 *      -o        updates in one stop, with restore points, instead (swarm/points.c)
 *      -l        runs with a lying machine instead (sim-liar-run.c)
 *      -h HOURS  spreads the same faults over that many hours
 *      -k        goes on after a seed that fails
 *      -v        the whole transcript
 *      -s        a hash of each transcript: two builds that print the same behave the same */
#include <config.h>

#include <setjmp.h>
#include <signal.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/scheduler.h"
#include "tests/sim/sim-liar.h"
#include "tests/sim/sim-swarm.h"
#include "tests/unit/support/effort.h"

#define SEEDS_IN_CHECK 200u
#define PLAN_SEEDS     10u
#define SWARM_SEEDS    150u
#define ROUTE_SEEDS    20u
#define MOVE_SEEDS     30u
#define MIRROR_SEEDS   40u
#define PAIR_SEEDS     60u
#define SITE_SEEDS     60u
#define RELEASE_SEEDS  400u
#define POINT_SEEDS    150u
#define LIAR_SEEDS     10u
#define HUNDRED_HOSTS  875u /* A seed with a hundred hosts. */
#define SHRINK_MAX     400u /* The number of runs. */
#define RUN_SECONDS    120u
#define HOUR_MS        3600000u

/* Seeds that have found a fault once, and the fault. They are no regression tests (README.md). */
static const struct {
    uint64_t seed;
    unsigned hours; /* The hours over which its deeds are spread; 0: the usual time. */
    const char *found;
} named[] = {
    {91, 0, "a leader takes a vote away and relies on one that it has not heard"},
    {186, 0, "a new leader does not wait for a machine that was removed and still runs what was moved"},
    {286, 0, "a removed machine crashes over news of other servers"},
    {372, 0, "a restarted fleetd says of what runs that it does not, before systemd has answered"},
    {382, 0, "a loaded unit keeps the error of an enablement that has succeeded since"},
    {521, 0, "a removed machine is elected before it has lost its vote, and leads for ever"},
    {567, 0, "what runs is stopped, for fleetd was killed before it could note its start"},
    {686, 0, "a leader that gives its vote to one that has just joined knows nobody any more"},
    {1107, 10, "a removed machine takes up what it has let go, for a leader that was deposed tells it to"},
    {1128, 0, "a unit with [Install] has its new content, and is restarted once more for it"},
    {1330, 0, "a machine that has stopped a unit is told to hand it over, and begins it anew"},
    {1659, 10, "a byte comes just when the silence has become a ttl, by a leader's clock that is fast"},
    {1754, 0, "a loaded unit counts as not found, for fleetd was killed before it had linked the file"},
    {2002, 0, "a leader takes a restart of fleetd for a reboot, and notes that its jobs were interrupted"},
    {2369, 0, "a restart is forgotten, for a new [X-Fleet] came with it"},
    {4158, 0, "a unit that the keeper's death has stopped, while fleetd was away, stays down"},
    {4669, 0, "a unit that fleetd has stopped, and was killed, counts as stopped by an operator"},
    {5803, 0, "a restart is forgotten, for fleetd was killed when it had just started the unit"},
    {5982, 0, "a machine that stops a destroyed job is to finish its run, and starts the job of that name"},
    {5990, 0, "a job runs twice, for a full disk has left it the drop-in of its older content"},
    {6703, 0, "a unit that was not wanted for a moment is stopped, and is not started again"},
    {7250, 0, "a running job counts as failed, because its machine is silent but not yet late"},
    {7443, 10, "a lease and the time to stop, by a slow clock, outlast what a fast one waits for"},
    {7596, 0, "a removed voter discards its data too early, because a copy of it has joined"},
    {601526, 0,
     "a job's new revision runs twice, for fleetd was killed during its restart, and the job moved"},
    {801787, 0, "a bound service stays down, for fleetd was killed before it had judged its failed start"},
    {832772, 0, "a start that systemd has refused for the moment is dropped for a file that runs alike"},
};

/* A way to draw and run a seed. */
struct mode {
    const char *option;            /* With a space behind it. */
    size_t (*plan)(uint64_t seed); /* NULL: it has no deeds to leave out. */
    char *(*describe)(size_t deed);
    bool (*run)(uint64_t seed, const uint8_t *mask);
};

static bool run_liar(uint64_t seed, const uint8_t *mask)
{
    return sim_liar_run(seed);
}

static const struct mode menu_mode = {"", sim_menu_plan, sim_menu_describe, sim_menu_run},
                         swarm_mode = {"-w ", sim_swarm_plan, sim_swarm_describe, sim_swarm_run},
                         plan_mode = {"-p ", sim_swarm_plan, sim_swarm_describe, sim_swarm_run_with_plans},
                         pair_mode = {"-a ", sim_pairs_plan, sim_pairs_describe, sim_pairs_run},
                         site_mode = {"-u ", sim_sites_plan, sim_sites_describe, sim_sites_run},
                         release_mode = {"-r ", sim_releases_plan, sim_releases_describe, sim_releases_run},
                         point_mode = {"-o ", sim_points_plan, sim_points_describe, sim_points_run},
                         liar_mode = {"-l ", NULL, NULL, run_liar};
static const struct mode *mode = &menu_mode;

static void print_transcript(void)
{
    size_t first = sim.note_count > SIM_NOTES_MAX ? sim.note_count - SIM_NOTES_MAX : 0;

    for (size_t i = first; i < sim.note_count; i++)
        fprintf(stderr, "%s\n", sim.notes[i % SIM_NOTES_MAX]);
}

/* An assertion in fleetd has failed. */
static void on_abort(int number)
{
    print_transcript();
    fprintf(stderr, "seed %llu: fleetd has aborted; again: tests/sim/test-sim %s%llu\n",
            (unsigned long long)sim.seed, mode->option, (unsigned long long)sim.seed);
    signal(number, SIG_DFL);
    raise(number);
}

/* ---- shrinking: each try is a process of its own, because it may abort ---- */

/* The broken law, as an exit code. */
static int fault_code(void)
{
    return strncmp(sim.fault, "law ", 4) == 0 ? (int)strtol(sim.fault + 4, NULL, 10)
                                              : 100 + sim.fault[0] % 100;
}

/* The run's result in the form of waitpid(); 0: all laws hold. */
static int outcome_with(uint64_t seed, const uint8_t *mask)
{
    pid_t pid = fork();
    int status = 0;

    if (pid == 0) {
        signal(SIGABRT, SIG_DFL);
        if (freopen("/dev/null", "w", stderr) == NULL)
            _exit(0);
        alarm(RUN_SECONDS);
        _exit(mode->run(seed, mask) ? 0 : fault_code());
    }
    return pid < 0 || waitpid(pid, &status, 0) != pid ? 0 : status;
}

/* Leaves out ever smaller groups of deeds, as long as the run fails in the same way without them. */
static void shrink(uint64_t seed, uint8_t *mask, size_t count)
{
    int outcome = outcome_with(seed, mask);
    _cleanup_(freep) uint8_t *tried = xmalloc(count);
    unsigned runs = 0;

    for (size_t piece = count / 2; piece > 0; piece /= 2)
        for (size_t from = 0; from < count && runs < SHRINK_MAX; from += piece) {
            size_t size = from + piece < count ? piece : count - from;

            if (memchr(mask + from, 1, size) == NULL)
                continue;
            memcpy(tried, mask, count);
            memset(tried + from, 0, size);
            runs++;
            if (outcome_with(seed, tried) == outcome)
                memcpy(mask, tried, count);
        }
}

/* 'verbose': prints the whole transcript of the shortest run. */
static void explain(uint64_t seed, bool verbose)
{
    size_t count = mode->plan(seed);
    _cleanup_(freep) uint8_t *mask = xmalloc(count);

    memset(mask, 1, count);
    fprintf(stderr, "looking for what it takes...\n");
    shrink(seed, mask, count);
    sim.verbose = verbose;
    if (!mode->run(seed, mask) && !verbose)
        print_transcript();
    fprintf(stderr, "\nseed %llu fails with these alone:\n", (unsigned long long)seed);
    mode->plan(seed);
    for (size_t i = 0; i < count; i++) {
        _cleanup_(freep) char *text = mask[i] ? mode->describe(i) : NULL;

        if (text != NULL)
            fprintf(stderr, "  %s\n", text);
    }
    fprintf(stderr, "%s\n", sim.fault);
}

/* ---- how much that was ---- */

static char *describe_time(void)
{
    struct timespec used;

    clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &used);
    return xasprintf("%.1f virtual hours, %.1f of hosts; %.1f s of CPU time", (double)sim_total_ms / 3600000,
                     (double)sim_total_host_ms / 3600000,
                     (double)used.tv_sec + (double)used.tv_nsec / 1000000000);
}

static void print_time(void)
{
    _cleanup_(freep) char *text = describe_time();

    print_message("%s\n", text);
}

/* ---- as a test ---- */

static void run_hours_or_fail(uint64_t seed, unsigned hours)
{
    bool holds;

    sim_menu_stretch((uint64_t)hours * HOUR_MS);
    holds = sim_menu_run(seed, NULL);
    sim_menu_stretch(0);
    if (holds)
        return;
    print_transcript();
    fail_msg("seed %llu: %s; again: tests/sim/test-sim -h %u %llu", (unsigned long long)seed, sim.fault,
             hours, (unsigned long long)seed);
}

static void run_or_fail(uint64_t seed)
{
    run_hours_or_fail(seed, 0);
}

/* In less than sim_least_ms() the clock never counts that long, and in exactly that time it sometimes
 * does. */
static void test_clocks(void **state)
{
    static const uint64_t spans_ms[] = {1, 4000, 8000, 9999, 10000, 20000};
    struct sim_host host = {.clock_base_ms = 12345};

    for (host.clock_rate = 952; host.clock_rate < 1048; host.clock_rate++)
        for (size_t i = 0; i < ARRAY_SIZE(spans_ms); i++) {
            uint64_t least_ms = sim_least_ms(&host, spans_ms[i]), most_ms = 0, most_before_ms = 0;

            for (uint64_t from_ms = 0; from_ms < 1000; from_ms++) {
                uint64_t first_ms, before_ms, last_ms;

                sim.now_ms = from_ms;
                first_ms = sim_clock_ms(&host);
                sim.now_ms = from_ms + least_ms - 1;
                before_ms = sim_clock_ms(&host) - first_ms;
                sim.now_ms = from_ms + least_ms;
                last_ms = sim_clock_ms(&host) - first_ms;
                most_ms = last_ms > most_ms ? last_ms : most_ms;
                most_before_ms = before_ms > most_before_ms ? before_ms : most_before_ms;
            }
            assert_true(most_ms >= spans_ms[i]);
            assert_true(most_before_ms < spans_ms[i]);
        }
}

static void test_named_seeds(void **state)
{
    for (size_t i = 0; i < ARRAY_SIZE(named); i++) {
        print_message("seed %llu: %s\n", (unsigned long long)named[i].seed, named[i].found);
        run_hours_or_fail(named[i].seed, named[i].hours);
    }
}

static void test_a_hundred_hosts(void **state)
{
    run_or_fail(HUNDRED_HOSTS);
    assert_int_equal(sim.host_count, 100 + 1); /* One more host is reserved for copies. */
}

static void test_seeds(void **state)
{
    for (uint64_t seed = 1; seed <= effort_part(SEEDS_IN_CHECK); seed++)
        run_or_fail(seed);
}

static void run_seeds(const struct mode *how, uint64_t first, uint64_t count)
{
    for (uint64_t seed = first; seed < first + count; seed++) {
        if (how->run(seed, NULL))
            continue;
        print_transcript();
        fail_msg("seed %llu: %s; again: tests/sim/test-sim %s%llu", (unsigned long long)seed, sim.fault,
                 how->option, (unsigned long long)seed);
    }
}

static void test_a_machine_that_lies(void **state)
{
    run_seeds(&liar_mode, 1, effort_part(LIAR_SEEDS));
}

static void test_the_swarm_draws_everything(void **state)
{
    _cleanup_(freep) char *option = sim_swarm_missing_option(), *command = sim_swarm_missing_command();

    if (option != NULL || command != NULL)
        fail_msg("%s", option != NULL ? option : command);
}

static void test_swarm(void **state)
{
    static const uint64_t found[] = {
        252,  /* A new leader closes the problem of a credential that a restore has lost. */
        658,  /* A rollback ends the restart for a new value. */
        886,  /* Law 6: one plan places a replacer, and replaces that in turn. */
        896,  /* An old copy with an old value is not listed as outdated. */
        927,  /* A new leader closes the problem of a disputed home whose fleetd is stopped. */
        1022, /* The launched service of a timer never gets a new value. */
        1058, /* A drain brings a unit to one that conflicts with it, and is yet to be replaced. */
        1158, /* A new fleetd joins a task of Podman whose output is gone. */
        1328, /* Law 25: a unit whose global peer cannot be prepared tries other machines again later. */
        1360, /* Law 23: beside a surge copy, a unit has the reservation of its new revision. */
        1962, /* Law 23: a held back copy runs on with a revision that a restore has lost. */
        2226, /* A new fleetd restarts a unit before systemd has read the file with its new value. */
        2341, /* A start repeats the restart of a held back copy. */
        3155, /* Two replicas with MaxPer=machine=1 swap machines, and wait for each other. */
        3611, /* A new value during a preparation restarts a start-first unit in place. */
        3669, /* Law 36: a volume in PodmanArgs= with start-first gets a warning, and no home. */
        4570, /* Law 21: a lost machine finishes a preparation, and starts the copy. */
        4733, /* A revision that has taken over a restart falls back, and restarts the old copy. */
        4982, /* A drain waits on after a replica's UpdateWatchSec= is over. */
        5026, /* Replicas whose older revision follows one unit are all updated with it. */
        5452, /* Law 23: the new revision keeps its reservation between the tries of a surge copy. */
        5661, /* A paused global unit starts a revision that a restore has lost. */
        5880, /* A rolling reboot stops a unit with a disputed home, which does not start again. */
        5884, /* A job goes ahead of its peer, which waits for a silent machine. */
        6160, /* A failed restart with start-first falls back, and restarts the old copy. */
        6815, /* A new leader starts a unit whose leased peer cannot be prepared. */
        7427, /* A follower is updated with its peer while another replica of it is down. */
        8224, /* A new fleetd removes a timer without reporting its last run. */
        8394, /* The brake for shutdowns leaves outdated facts in the kept plan. */
        8941, /* A new fleetd ends the problem of a global unit whose update cannot be prepared. */
    };

    for (size_t i = 0; i < ARRAY_SIZE(found); i++)
        if (!sim_swarm_run(found[i], NULL))
            fail_msg("swarm seed %llu: %s", (unsigned long long)found[i], sim.fault);
    run_seeds(&swarm_mode, 1, effort_part(SWARM_SEEDS));
    run_seeds(&swarm_mode, SIM_FIRST_ROUTE_SEED, effort_part(ROUTE_SEEDS));
    /* Only a few seeds are granted a stream, and which ones depends on the compiler. */
    for (unsigned i = effort_part(ROUTE_SEEDS); sim_granted_streams == 0 && i < 10 * ROUTE_SEEDS; i++)
        run_seeds(&swarm_mode, SIM_FIRST_ROUTE_SEED + i, 1);
    assert_true(sim_granted_streams > 0);
    run_seeds(&swarm_mode, SIM_FIRST_MOVE_SEED, effort_part(MOVE_SEEDS));
}

static void test_mirrors(void **state)
{
    static const uint64_t found[] = {
        12,   /* A paused update starts after its round. */
        201,  /* A new credential hides that a restore has lost the value of another one. */
        922,  /* A new lease starts a unit with other values than its host reports. */
        948,  /* A shutdown moves a reader to another machine without its data. */
        1656, /* A new fleetd restarts a unit for the generation of its old revision. */
        8521, /* FleetVariables= counts as a restart of a unit that is no container. */
        4609, /* A unit has left its home and returned since the backup. A new leader disputes the home. */
        7258, /* The same, and the unit does not start after a boot. */
        8650, /* A timer's service stays apart from data that is first written after a restore. */
        4265, /* A start counts as the rolling restart of a global unit. */
        6051, /* A started replica of a stopped template keeps its old value. */
        8253, /* A rollout overbooks a lost home. */
        8409, /* A timer's service keeps its old value while its start waits for Needs=. */
        9902, /* A new leader closes the problem of a unit whose peer cannot be prepared. */
        9832, /* A move does not wait for a destroyed writer whose home was superseded. */
        9610, /* After a restore, a new leader does not know the data of a lost machine. */
        7994, /* A renamed unit returns to a home on which it has never started. */
        3710, /* The same, with a home that counts as used because of a boot. */
        8908, /* A unit that was global restarts as the only copy while another one still stops. */
        3456, /* A backup has a move whose copy was discarded later. */
        4626, /* After a clean, a new leader reopens a dispute that a move has settled. */
        6312, /* The clean of a new mirror deletes the copy of the replaced one, too. */
    };

    for (size_t i = 0; i < ARRAY_SIZE(found); i++)
        run_seeds(&swarm_mode, SIM_FIRST_MIRROR_SEED + found[i], 1);
    run_seeds(&swarm_mode, SIM_FIRST_MIRROR_SEED, effort_part(MIRROR_SEEDS));
    assert_true(sim_mirror_counts.rounds > 0 && sim_mirror_counts.failovers > 0);
}

static void test_plans_come_true(void **state)
{
    run_seeds(&plan_mode, 36, 1); /* The plan moves a unit off its empty home. */
    run_seeds(&plan_mode, 78, 1); /* A restore brings back OnDisconnect=stop without a restart. */
    run_seeds(&plan_mode, 1, PLAN_SEEDS);
    assert_true(sim_plan_counts.moves > 0 && sim_plan_counts.unplaced > 0);
}

static void test_two_applications(void **state)
{
    run_seeds(&pair_mode, 1314, 1); /* A takeover during a rollout that ends a Publish=. */
    run_seeds(&pair_mode, 1, effort_part(PAIR_SEEDS));
    for (size_t i = 0; i < ARRAY_SIZE(sim_pair_counts.meetings); i++)
        assert_true(sim_pair_counts.meetings[i] > 0);
}

static void test_releases_are_judged_by_their_url(void **state)
{
    run_seeds(&site_mode, 1, SITE_SEEDS);
    assert_true(sim_url_counts.rollbacks > 0 && sim_url_counts.pauses > 0 && sim_url_counts.repairs > 0);
    assert_true(sim_url_counts.outages > 0);
}

static void test_releases(void **state)
{
    const struct sim_release_counts *n = &sim_release_counts;

    run_seeds(&release_mode, 1, effort_part(RELEASE_SEEDS));
    assert_true(n->rollbacks > 0);
    if (effort_part(RELEASE_SEEDS) < RELEASE_SEEDS)
        return;
    assert_true(n->to_number > 0 && n->further_back > 0 && n->past_failure > 0 && n->during_rollout > 0);
    assert_true(n->new_leader > 0 && n->retried > 0 && n->unanswered > 0);
    assert_true(n->overtaken > 0 && n->already_back > 0 && n->joined > 0 && n->together > 0);
}

static void test_updates_in_one_stop(void **state)
{
    const struct sim_point_counts *n = &sim_point_counts;

    run_seeds(&swarm_mode, SIM_FIRST_POINT_SEED, effort_part(MOVE_SEEDS));
    run_seeds(&point_mode, 1, effort_part(POINT_SEEDS));
    assert_true(n->writes > 0);
    if (effort_part(POINT_SEEDS) < POINT_SEEDS)
        return;
    for (enum point_phase phase = 0; phase < POINT_PHASE_COUNT; phase++)
        assert_true(n->phases[phase] > 0 && n->faults[phase] > 0);
    for (enum point_outcome outcome = POINT_DONE; outcome < POINT_OUTCOME_COUNT; outcome++)
        assert_true(n->outcomes[outcome] > 0);
    assert_true(n->discards > 0 && n->remedies > 0 && n->failovers > 0);
}

static void test_same_seed_same_run(void **state)
{
    static const uint64_t seeds[] = {7, 50};

    for (size_t i = 0; i < ARRAY_SIZE(seeds); i++) {
        uint64_t hash;

        run_or_fail(seeds[i]);
        hash = sim.hash;
        run_or_fail(seeds[i]);
        assert_true(hash == sim.hash);
        run_or_fail(seeds[i] + 1);
        assert_true(hash != sim.hash);
    }
}

static int run_as_test(void)
{
    static const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_clocks),
        cmocka_unit_test(test_named_seeds),
        cmocka_unit_test(test_same_seed_same_run),
        cmocka_unit_test(test_a_hundred_hosts),
        cmocka_unit_test(test_seeds),
        cmocka_unit_test(test_a_machine_that_lies),
        cmocka_unit_test(test_the_swarm_draws_everything),
        cmocka_unit_test(test_swarm),
        cmocka_unit_test(test_mirrors),
        cmocka_unit_test(test_plans_come_true),
        cmocka_unit_test(test_two_applications),
        cmocka_unit_test(test_releases_are_judged_by_their_url),
        cmocka_unit_test(test_releases),
        cmocka_unit_test(test_updates_in_one_stop),
    };
    const int r = cmocka_run_group_tests(tests, NULL, NULL);

    print_time();
    return r;
}

struct arguments {
    uint64_t first, last;
    bool verbose, sums, goes_on;
};

static void print_release_counts(const struct sim_release_counts *n)
{
    printf("%u rollbacks of the application: %u to a number, %u further back, %u past a failed revision, "
           "%u during a rollout, %u under a new leader, %u retried, %u without a response\n",
           n->rollbacks, n->to_number, n->further_back, n->past_failure, n->during_rollout, n->new_leader,
           n->retried, n->unanswered);
    printf("%u were overtaken by a release, and %u found it undone; %u releases had two requests; "
           "%u automatic rollbacks, %u of several units\n",
           n->overtaken, n->already_back, n->joined, n->automatic, n->together);
}

static void print_point_counts(const struct sim_point_counts *n)
{
    for (enum point_phase phase = 0; phase < POINT_PHASE_COUNT; phase++)
        printf("%s: %u times, with %u faults and %u commands\n", point_phase_to_string(phase),
               n->phases[phase], n->faults[phase], n->commands[phase]);
    for (enum point_outcome outcome = POINT_DONE; outcome < POINT_OUTCOME_COUNT; outcome++)
        printf("%s%u %s", outcome > POINT_DONE ? ", " : "", n->outcomes[outcome],
               point_outcome_to_string(outcome));
    printf("\n%u writes; users have discarded some %u times, and followed %u remedies; %u failovers, %u in a "
           "return; "
           "%u meetings with a copy on a lost host\n",
           n->writes, n->discards, n->remedies, n->failovers, n->stand_ins, n->left_over);
    printf(
        "users have applied corrected files %u times, and rolled back %u releases that no trial had judged\n",
        n->corrections, n->unjudged);
}

static int run_range(const struct arguments *arguments)
{
    _cleanup_(freep) char *time_text = NULL;
    uint64_t failed = 0;

    signal(SIGABRT, on_abort);
    sim.verbose = arguments->verbose;
    for (uint64_t seed = arguments->first; seed <= arguments->last; seed++) {
        const bool holds = mode->run(seed, NULL);

        if (arguments->sums)
            printf("%llu %016llx\n", (unsigned long long)seed, (unsigned long long)sim.hash);
        if (holds)
            continue;
        fprintf(stderr, "seed %llu: %s\n", (unsigned long long)seed, sim.fault);
        failed++;
        if (arguments->goes_on)
            continue;
        sim.verbose = false;
        if (arguments->first == arguments->last && mode->plan != NULL)
            explain(seed, arguments->verbose);
        else if (arguments->first == arguments->last)
            print_transcript();
        return 1;
    }
    time_text = describe_time();
    printf("%llu seeds hold: %s\n", (unsigned long long)(arguments->last - arguments->first + 1 - failed),
           time_text);
    if (mode == &plan_mode)
        printf("%u losses came as planned, with %u moves and %u units without a machine; %u plans were "
               "outdated\n",
               sim_plan_counts.losses, sim_plan_counts.moves, sim_plan_counts.unplaced,
               sim_plan_counts.outdated);
    if (mode == &release_mode)
        print_release_counts(&sim_release_counts);
    if (sim_point_counts.phases[POINT_PREPARING] > 0)
        print_point_counts(&sim_point_counts);
    if (sim_mirror_counts.rounds > 0)
        printf("mirrors had %u rounds, %u automatic failovers, %u by a user, %u moves to them, "
               "%u switchovers, %u returns and %u replacements\n",
               sim_mirror_counts.rounds, sim_mirror_counts.failovers, sim_mirror_counts.takeovers,
               sim_mirror_counts.moves, sim_mirror_counts.switchovers, sim_mirror_counts.returns,
               sim_mirror_counts.replacements);
    return failed > 0;
}

int main(int argc, char **argv)
{
    struct arguments arguments = {0};
    uint64_t offset = 0;
    int option, r;

    scheduler_check_plans(true);
    while ((option = getopt(argc, argv, "wmOpaurolh:kvs")) != -1)
        switch (option) {
        case 'w': mode = &swarm_mode; break;
        case 'm':
            mode = &swarm_mode;
            offset = SIM_FIRST_MIRROR_SEED;
            break;
        case 'O':
            mode = &swarm_mode;
            offset = SIM_FIRST_POINT_SEED;
            break;
        case 'p': mode = &plan_mode; break;
        case 'a': mode = &pair_mode; break;
        case 'u': mode = &site_mode; break;
        case 'r': mode = &release_mode; break;
        case 'o': mode = &point_mode; break;
        case 'l': mode = &liar_mode; break;
        case 'h': sim_menu_stretch(strtoull(optarg, NULL, 10) * HOUR_MS); break;
        case 'k': arguments.goes_on = true; break;
        case 'v': arguments.verbose = true; break;
        case 's': arguments.sums = true; break;
        default: return 2;
        }
    if (optind < argc) {
        arguments.first = offset + strtoull(argv[optind], NULL, 10);
        arguments.last = offset + strtoull(argv[argc - 1], NULL, 10);
    }
    if (arguments.last < arguments.first) {
        fprintf(stderr, "%s: the last seed is below the first\n", argv[0]);
        return 2;
    }
    r = optind < argc ? run_range(&arguments) : run_as_test();
    sim_menu_done();
    sim_swarm_done();
    sim_releases_done();
    return r;
}
