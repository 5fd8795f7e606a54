/* SPDX-License-Identifier: Apache-2.0 */
/* The next step of a rollout: what it updates, and how it ends. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/scheduler/rollouts/step.h"
#include "tests/unit/support/effort.h"

#define COUNT_MAX 12

/* One instance for each word: its state ("good", "starting", "failed", "away", "unheard"), in capital letters
 * if the instance has the new revision. '*' means a third revision. '!' means that the instance failed on
 * the new revision, and is due for a retry. '^' marks a primary. */
static size_t read_instances(const char *text, struct rollout_instance *ret)
{
    static const char *const words[] = {"good", "starting", "failed", "away", "unheard"};
    static const char *const capitals[] = {"GOOD", "STARTING", "FAILED", "AWAY", "UNHEARD"};
    static const char *const names[COUNT_MAX] = {"w1", "w2", "w3", "w4",  "w5",  "w6",
                                                 "w7", "w8", "w9", "w10", "w11", "w12"};
    struct strlist list = {0};
    size_t count;

    strlist_add_split(&list, text, ' ');
    for (size_t i = 0; i < list.count; i++) {
        const bool foreign = str_has_suffix(list.items[i], "*"), retried = str_has_suffix(list.items[i], "!");
        const bool is_primary = str_has_suffix(list.items[i], "^");
        int state;

        if (foreign || retried || is_primary)
            list.items[i][strlen(list.items[i]) - 1] = '\0';
        state = STR_INDEX(words, list.items[i]);
        ret[i] = (struct rollout_instance){
            .name = names[i], .outdated = state >= 0, .foreign = foreign, .retried = retried, .why = "why"};
        ret[i].is_primary = is_primary;
        ret[i].state = (enum instance_state)(state >= 0 ? state : STR_INDEX(capitals, list.items[i]));
    }
    count = list.count;
    strlist_done(&list);
    return count;
}

/* "updates w1 w3", "waits: ...", "ends", "ends healthy", "pauses: ...", "goes back: ...". */
static char *decide(struct rollout_facts facts, const char *instances)
{
    static const char *const verdicts[] = {"waits", "updates", "ends", "pauses", "goes back"};
    struct rollout_instance list[COUNT_MAX];
    struct rollout_step step;
    struct strbuf text = {0};

    facts.instances = list;
    facts.count = read_instances(instances, list);
    rollout_step_decide(&facts, &step);
    strbuf_addf(&text, "%s%s", verdicts[step.verdict], step.healthy ? " healthy" : "");
    for (size_t i = 0; i < step.update_count; i++)
        strbuf_addf(&text, " %s", list[step.update[i]].name);
    if (step.reason[0] != '\0')
        strbuf_addf(&text, ": %s", step.reason);
    rollout_step_done(&step);
    return strbuf_take(&text);
}

#define assert_step(facts, instances, expected)                      \
    do {                                                             \
        _cleanup_(freep) char *found = decide((facts), (instances)); \
        assert_string_equal(found, expected);                        \
    } while (0)

static struct rollout_facts with(const struct update_policy *policy)
{
    return (struct rollout_facts){.policy = policy};
}

static void only_the_failure_of_all_counts(void **state)
{
    const struct update_policy policy = {
        .parallel = 1, .on_failure = UPDATE_ON_FAILURE_ROLLBACK, .fails_on_all = true};
    const struct rollout_facts back = {.policy = &policy, .back = true};

    assert_step(with(&policy), "FAILED good good", "updates w2");
    assert_step(with(&policy), "FAILED FAILED STARTING", "waits: w3: why");
    assert_step(with(&policy), "FAILED GOOD FAILED", "ends: failed: w1, w3");
    assert_step(with(&policy), "FAILED FAILED unheard", "goes back: w1: why");
    assert_step(back, "FAILED failed good", "updates w2");
    assert_step(back, "FAILED FAILED FAILED", "pauses: w1: why");
}

static void one_after_the_other(void **state)
{
    const struct update_policy policy = {.parallel = 1};

    assert_step(with(&policy), "good good good", "updates w1");
    assert_step(with(&policy), "STARTING good good", "waits: w1: why");
    assert_step(with(&policy), "GOOD good good", "updates w2");
    assert_step(with(&policy), "GOOD GOOD GOOD", "ends healthy");
    assert_step(with(&policy), "", "ends"); /* No instance has shown that the content is good. */
}

static void what_is_away_counts(void **state)
{
    const struct update_policy policy = {.parallel = 2};

    assert_step(with(&policy), "good good good good", "updates w1 w2");
    assert_step(with(&policy), "GOOD good away good", "updates w2");
    assert_step(with(&policy), "GOOD good away away", "waits: w3: why");
    /* What is down is updated first, and takes no other one away. */
    assert_step(with(&policy), "good good failed starting good", "updates w3 w4");
    /* A retry comes even before that. */
    assert_step(with(&policy), "failed failed failed! good", "updates w3 w1");
    assert_step(with(&policy), "good good* good good*", "updates w2 w4"); /* Then what has a third content. */
    assert_step(with(&policy), "good^ good good", "updates w2 w3");
    assert_step(with(&policy), "good^ GOOD GOOD", "updates w1");
    assert_step(with(&policy), "good good failed^", "updates w3 w1");
}

static void a_share_is_at_least_one(void **state)
{
    const struct update_policy policy = {.parallel = 25, .percent = true};

    assert_step(with(&policy), "good good good", "updates w1");
    assert_step(with(&policy), "good good good good good good good good", "updates w1 w2");
}

static void failures_end_it(void **state)
{
    const struct update_policy pause = {.parallel = 1},
                               back = {.parallel = 1, .on_failure = UPDATE_ON_FAILURE_ROLLBACK},
                               on = {.parallel = 1, .on_failure = UPDATE_ON_FAILURE_CONTINUE};
    struct rollout_facts facts = with(&back);

    assert_step(with(&pause), "GOOD FAILED good", "pauses: w2: why");
    assert_step(with(&back), "GOOD FAILED good", "goes back: w2: why");
    assert_step(with(&on), "GOOD FAILED good", "updates w3");
    assert_step(with(&on), "GOOD FAILED GOOD", "ends: failed: w2");
    facts.back = true; /* An earlier content fails, too: there is no second way back. */
    assert_step(facts, "GOOD FAILED good", "pauses: w2: why");
}

static void the_first_ones_are_seen(void **state)
{
    const struct update_policy policy = {.parallel = 3, .canary = 2};
    struct rollout_facts facts = with(&policy);

    assert_step(facts, "good good good good", "updates w1 w2");
    assert_step(facts, "GOOD STARTING good good", "waits: w2: why");
    assert_step(facts, "GOOD GOOD good good",
                "pauses: the canary step is complete: 2 of 4 instances are updated (UpdateCanary=2)");
    facts.resumed = true;
    assert_step(facts, "GOOD GOOD good good", "updates w3 w4");
    facts.resumed = false;
    facts.back = true; /* There is nothing new to see on the way back. */
    assert_step(facts, "good good good good", "updates w1 w2 w3");
    facts.back = false;
    assert_step(facts, "good good", "updates w1 w2");
    assert_step(facts, "GOOD GOOD", "ends healthy");
}

static void an_unheard_machine_holds_nothing_up(void **state)
{
    const struct update_policy policy = {.parallel = 1};

    assert_step(with(&policy), "unheard good", "updates w2");
    assert_step(with(&policy), "unheard GOOD",
                "ends: to be updated when fleetd responds on their machines again: w1");
    assert_step(with(&policy), "unheard unheard", "waits: w1: why"); /* Nobody has tried the content. */
}

static void no_two_at_a_time(void **state)
{
    const struct update_policy policy = {.parallel = 3, .start_first = true};
    struct rollout_facts facts = with(&policy);

    facts.alone = true;
    assert_step(facts, "good good good", "updates w1");
}

/* ---- chance ---- */

struct play {
    uint64_t chance;
    struct rollout_instance list[COUNT_MAX];
    struct update_policy policy;
    struct rollout_facts facts;
    unsigned bad; /* One of so many updated instances fails; 0: none. */
};

static uint64_t draw(struct play *p, uint64_t below)
{
    p->chance = p->chance * 6364136223846793005ull + 1442695040888963407ull;
    return (p->chance >> 33) % below;
}

static size_t count_away(const struct play *p)
{
    size_t away = 0;

    for (size_t i = 0; i < p->facts.count; i++)
        away += p->list[i].state != INSTANCE_GOOD && p->list[i].state != INSTANCE_UNHEARD;
    return away;
}

/* What happens to the instances between two steps. 'calm': their machines have no trouble any more. */
static void go_on(struct play *p, bool calm)
{
    for (size_t i = 0; i < p->facts.count; i++) {
        struct rollout_instance *instance = &p->list[i];

        if (instance->state == INSTANCE_STARTING && draw(p, 2) == 0)
            instance->state =
                !instance->outdated && p->bad > 0 && draw(p, p->bad) == 0 ? INSTANCE_FAILED : INSTANCE_GOOD;
        else if (calm && (instance->state == INSTANCE_AWAY || instance->state == INSTANCE_UNHEARD))
            instance->state = INSTANCE_STARTING;
        else if (!calm && instance->state == INSTANCE_GOOD && draw(p, 20) == 0)
            instance->state = draw(p, 2) == 0 ? INSTANCE_AWAY : INSTANCE_UNHEARD;
    }
}

/* A rollout never takes away more than it may, and it ends when the trouble is over. */
static void play(uint64_t seed)
{
    struct play p = {.chance = seed};
    unsigned steps = 0;

    p.policy =
        (struct update_policy){.parallel = 1 + (unsigned)draw(&p, 4),
                               .canary = (unsigned)draw(&p, 3),
                               .on_failure = (enum update_on_failure)draw(&p, UPDATE_ON_FAILURE_COUNT)};
    p.facts = (struct rollout_facts){.instances = p.list,
                                     .count = 1 + draw(&p, COUNT_MAX),
                                     .policy = &p.policy,
                                     .resumed = draw(&p, 2) == 0};
    p.bad = (unsigned)draw(&p, 6);
    for (size_t i = 0; i < p.facts.count; i++)
        p.list[i] =
            (struct rollout_instance){.name = "w", .outdated = true, .why = "", .foreign = draw(&p, 4) == 0};
    for (bool ended = false; !ended; steps++) {
        const size_t away = count_away(&p);
        struct rollout_step step;

        if (steps > 400)
            fail_msg("seed %llu: the rollout does not end", (unsigned long long)seed);
        rollout_step_decide(&p.facts, &step);
        ended = step.verdict != ROLLOUT_WAITS && step.verdict != ROLLOUT_UPDATES;
        for (size_t i = 0; i < step.update_count && !ended; i++) {
            p.list[step.update[i]].outdated = false;
            p.list[step.update[i]].state = INSTANCE_STARTING;
        }
        if (count_away(&p) > away && count_away(&p) > p.policy.parallel &&
            p.policy.on_failure != UPDATE_ON_FAILURE_CONTINUE)
            fail_msg("seed %llu: %zu are away, not %u at most", (unsigned long long)seed, count_away(&p),
                     p.policy.parallel);
        if (step.verdict == ROLLOUT_ENDS && p.bad == 0 && !step.healthy && !step.unfinished)
            fail_msg("seed %llu: good content is not healthy", (unsigned long long)seed);
        rollout_step_done(&step);
        go_on(&p, steps > 100);
    }
}

static void chance(void **state)
{
    for (uint64_t seed = 1; seed <= 20000; seed += effort_stride())
        play(seed);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(one_after_the_other),
        cmocka_unit_test(what_is_away_counts),
        cmocka_unit_test(a_share_is_at_least_one),
        cmocka_unit_test(failures_end_it),
        cmocka_unit_test(the_first_ones_are_seen),
        cmocka_unit_test(an_unheard_machine_holds_nothing_up),
        cmocka_unit_test(no_two_at_a_time),
        cmocka_unit_test(chance),
        cmocka_unit_test(only_the_failure_of_all_counts),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
