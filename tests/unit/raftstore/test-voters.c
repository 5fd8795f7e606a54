/* SPDX-License-Identifier: Apache-2.0 */
/* Checks every rule of docs/design/consensus.md §9 in every case of a few hosts. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "base/str.h"
#include "raftstore/voters.h"
#include "tests/unit/support/effort.h"

#define HOSTS_MAX 6
#define STEPS_MAX 48

/* A host may have a machine, a server, both or neither. Its id is its number, from 1. */
/* LIFE_LEFT: the machine was removed, and its server still answers. */
enum life { LIFE_NO_MACHINE, LIFE_LEFT, LIFE_ALIVE, LIFE_SILENT, LIFE_LOST, LIFE_GONE, LIFE_COUNT };
enum part { PART_NONE, PART_VOTER, PART_STANDBY, PART_SPARE, PART_COUNT };
enum will { WILL_AUTOMATIC, WILL_ALWAYS, WILL_NEVER, WILL_LEAVE, WILL_COUNT };

struct fleet {
    size_t count;
    enum life life[HOSTS_MAX];
    enum part part[HOSTS_MAX];
    enum will will[HOSTS_MAX];
    bool no_leader[HOSTS_MAX];
    bool ready[HOSTS_MAX]; /* Only for a standby. */
    bool moved[HOSTS_MAX]; /* The configuration has the server at its old address. */
    bool mute[HOSTS_MAX];  /* The host's fleetd has a session, but its server is silent. */
    bool untrusted[HOSTS_MAX];
    unsigned value[HOSTS_MAX];
    size_t leader; /* The number of a voter. */
};

static const unsigned wanted_numbers[] = {1, 3, 5};

#define EACH_WANTED(i) for (size_t i = 0; i < sizeof wanted_numbers / sizeof wanted_numbers[0]; i++)

static const enum server_role roles[] = {
    [PART_VOTER] = SERVER_VOTER, [PART_STANDBY] = SERVER_STANDBY, [PART_SPARE] = SERVER_SPARE};

struct facts {
    struct store_server servers[HOSTS_MAX];
    struct voters_machine machines[HOSTS_MAX];
    struct voters_facts facts;
};

static void fill(const struct fleet *f, unsigned wanted, struct facts *ret)
{
    static const char *const names[HOSTS_MAX] = {"one", "two", "three", "four", "five", "six"};
    static const char *const values[] = {"", "a", "b", "c"};
    static const char *const places[HOSTS_MAX] = {"host", "host2", "host3", "host4", "host5", "host6"};

    ret->facts = (struct voters_facts){.servers = ret->servers,
                                       .machines = ret->machines,
                                       .wanted = wanted,
                                       .self = f->leader + 1,
                                       .spread_by = "zone",
                                       .grace_ms = 300000,
                                       .host_role = "none"};
    for (size_t i = 0; i < f->count; i++) {
        if (f->part[i] != PART_NONE)
            ret->servers[ret->facts.server_count++] = (struct store_server){
                .id = i + 1,
                .address = f->moved[i] ? "old" : places[i],
                .role = roles[f->part[i]],
                .silent_ms = f->life[i] == LIFE_ALIVE || f->life[i] == LIFE_LEFT ? 0 : UINT64_MAX};
        if (f->life[i] == LIFE_NO_MACHINE || f->life[i] == LIFE_LEFT)
            continue;
        ret->machines[ret->facts.machine_count++] = (struct voters_machine){
            .server_id = i + 1,
            .address = places[i],
            .name = names[i],
            .value = values[f->value[i]],
            .wish = f->will[i] == WILL_ALWAYS  ? VOTE_ALWAYS
                    : f->will[i] == WILL_NEVER ? VOTE_NEVER
                                               : VOTE_AUTOMATIC,
            .leaving = f->will[i] == WILL_LEAVE,
            .no_leader = f->no_leader[i],
            .trusted = !f->untrusted[i],
            .alive = f->life[i] == LIFE_ALIVE,
            .present = f->life[i] == LIFE_ALIVE || f->mute[i],
            .lost = f->life[i] == LIFE_LOST || f->life[i] == LIFE_GONE,
            .gone = f->life[i] == LIFE_GONE,
            .ready = f->ready[i],
            .away_ms = 200000,
        };
    }
}

static void plan(const struct fleet *f, unsigned wanted, struct voters_plan *ret)
{
    struct facts facts;

    fill(f, wanted, &facts);
    voters_plan(&facts.facts, ret);
}

static size_t count_part(const struct fleet *f, enum part part)
{
    size_t count = 0;

    for (size_t i = 0; i < f->count; i++)
        count += f->part[i] == part;
    return count;
}

static size_t count_life(const struct fleet *f, enum life life)
{
    size_t count = 0;

    for (size_t i = 0; i < f->count; i++)
        count += f->life[i] == life;
    return count;
}

/* How many more voters may be lost; negative: there is no majority. */
static int survives(const struct fleet *f)
{
    int answering = 0;

    for (size_t i = 0; i < f->count; i++)
        answering += f->part[i] == PART_VOTER &&
                     (f->life[i] == LIFE_ALIVE || f->life[i] == LIFE_LEFT || i == f->leader);
    return answering - (int)(count_part(f, PART_VOTER) / 2 + 1);
}

static bool is_barred(const struct fleet *f, size_t i)
{
    return (f->untrusted[i] && f->part[i] != PART_VOTER && f->part[i] != PART_STANDBY) ||
           f->life[i] == LIFE_NO_MACHINE || f->life[i] == LIFE_LEFT || f->will[i] == WILL_NEVER ||
           f->will[i] == WILL_LEAVE;
}

/* ---- one step ---- */

static void take_change(struct fleet *f, const struct voters_plan *step, unsigned wanted)
{
    size_t i = (size_t)step->server_id - 1, voters = count_part(f, PART_VOTER);
    int before = survives(f);

    assert_true(i < f->count);
    assert_true(i != f->leader);
    switch (step->role) {
    case SERVER_VOTER:
        assert_int_equal(f->part[i], PART_STANDBY); /* A voter must have been a standby that has caught up. */
        assert_int_equal(f->life[i], LIFE_ALIVE);
        assert_true(f->ready[i] && !is_barred(f, i));
        f->part[i] = PART_VOTER;
        assert_true(voters <= wanted); /* At most one voter is too many. */
        break;
    case SERVER_STANDBY:
        assert_true(f->part[i] == PART_VOTER || (f->life[i] == LIFE_ALIVE && !is_barred(f, i) &&
                                                 (f->part[i] == PART_NONE || f->part[i] == PART_SPARE)));
        f->ready[i] = f->part[i] == PART_VOTER;
        f->part[i] = PART_STANDBY;
        break;
    default:
        assert_true(f->part[i] != PART_NONE);
        assert_true(f->life[i] == LIFE_NO_MACHINE || f->life[i] == LIFE_LEFT || f->part[i] != PART_VOTER);
        f->part[i] = PART_NONE;
    }
    assert_true(survives(f) >= 0);
    /* The cluster may survive fewer losses only if the number of voters falls and the removed voter
     * answers. */
    if (survives(f) < before)
        assert_true(voters % 2 == 1 && ((step->role == SERVER_STANDBY && f->life[i] == LIFE_ALIVE) ||
                                        (step->role == SERVER_REMOVED && f->life[i] == LIFE_LEFT)));
}

static void take(struct fleet *f, const struct voters_plan *step, unsigned wanted, bool last_heir)
{
    if (step->act == VOTERS_CHANGE) {
        take_change(f, step, wanted);
        return;
    }
    assert_int_equal(step->act, VOTERS_HAND_OVER);
    assert_true(step->heir_count > 0);
    f->leader = (size_t)step->heirs[last_heir ? step->heir_count - 1 : 0] - 1;
    assert_int_equal(f->part[f->leader], PART_VOTER);
    assert_int_equal(f->life[f->leader], LIFE_ALIVE);
}

/* ---- when nothing changes any more ---- */

/* The measure for a choice of voters: it is smallest if they have as many different values as possible,
 * evenly distributed. */
static unsigned crowding(const struct fleet *f, unsigned set)
{
    unsigned counts[4] = {0}, sum = 0;

    for (size_t i = 0; i < f->count; i++)
        if (set >> i & 1)
            counts[f->value[i]]++;
    for (size_t i = 0; i < 4; i++)
        sum += counts[i] * counts[i];
    return sum;
}

/* No other set of the same size, from all hosts that could vote, has a better distribution. */
static void check_spread(const struct fleet *f)
{
    unsigned voters = 0, could = 0, best;

    for (size_t i = 0; i < HOSTS_MAX && i < f->count; i++) {
        voters |= (unsigned)(f->part[i] == PART_VOTER) << i;
        could |= (unsigned)(f->part[i] == PART_VOTER || (f->life[i] == LIFE_ALIVE && !is_barred(f, i))) << i;
    }
    best = crowding(f, voters);
    for (unsigned set = 0; set < 1u << f->count; set++)
        if ((set & ~could) == 0 && __builtin_popcount(set) == __builtin_popcount(voters))
            assert_true(crowding(f, set) >= best);
}

/* The hosts that should vote, or could. */
static size_t count_able(const struct fleet *f)
{
    size_t able = 0;

    for (size_t i = 0; i < f->count; i++)
        able += !is_barred(f, i) && f->life[i] != LIFE_GONE &&
                (f->part[i] == PART_VOTER || f->life[i] == LIFE_ALIVE);
    return able;
}

static void check_rest(const struct fleet *f, unsigned wanted)
{
    size_t voters = count_part(f, PART_VOTER), able = count_able(f), gone = 0, outside = 0, spares = 0,
           silent = 0;

    for (size_t i = 0; i < f->count; i++) {
        bool votes = f->part[i] == PART_VOTER;

        silent += f->life[i] == LIFE_SILENT && !votes && !is_barred(f, i);
        gone += votes && f->life[i] == LIFE_GONE;
        outside += !votes && f->life[i] == LIFE_ALIVE && !is_barred(f, i);
        spares += f->part[i] == PART_STANDBY && f->life[i] == LIFE_ALIVE;
    }
    if (able == 0 || count_life(f, LIFE_ALIVE) == 0)
        return; /* No host could continue, so nothing changes. */
    for (size_t i = 0; i < f->count; i++)
        assert_true(!is_barred(f, i) || f->part[i] == PART_NONE || silent > 0 || survives(f) == 0);
    if (silent > 0)
        return;
    assert_true(survives(f) >= 0);
    if (able > wanted)
        able = wanted;
    assert_true(voters >= (able % 2 == 0 ? able - 1 : able));
    if (survives(f) > 0 || count_life(f, LIFE_LOST) + count_life(f, LIFE_SILENT) == 0) {
        assert_true(voters <= wanted);
        assert_int_equal(voters % 2, 1);
        assert_true(gone <= 1);
        assert_true(gone == 0 || outside == 0 || voters > able);
    }
    assert_true(spares >= (outside > 0 && count_life(f, LIFE_SILENT) == 0 ? STANDBYS_WANTED : 0));
    assert_true(count_part(f, PART_SPARE) == 0 || count_life(f, LIFE_SILENT) + count_life(f, LIFE_LOST) > 0 ||
                count_life(f, LIFE_GONE) > 0);
}

/* The choice of voters does not depend on which voter leads. */
static void check_leaders(const struct fleet *f, unsigned wanted)
{
    struct fleet other = *f;
    struct voters_plan step;

    for (other.leader = 0; other.leader < f->count; other.leader++)
        if (other.leader != f->leader && f->part[other.leader] == PART_VOTER &&
            f->life[other.leader] == LIFE_ALIVE) {
            plan(&other, wanted, &step);
            assert_int_not_equal(step.act, VOTERS_CHANGE);
        }
}

/* A host that may lead is never left out while one with disable_engine votes, unless a silent host may still
 * return. */
static void check_barred_leaders(const struct fleet *f)
{
    bool barred = false;

    for (size_t i = 0; i < f->count; i++)
        barred = barred || (f->part[i] == PART_VOTER && f->no_leader[i] && f->life[i] != LIFE_NO_MACHINE &&
                            f->life[i] != LIFE_LEFT);
    for (size_t i = 0; i < f->count && barred && count_life(f, LIFE_SILENT) == 0; i++)
        assert_false(f->life[i] == LIFE_ALIVE && !f->no_leader[i] && !is_barred(f, i) &&
                     f->part[i] != PART_VOTER && f->life[f->leader] != LIFE_NO_MACHINE &&
                     f->life[f->leader] != LIFE_LEFT);
}

/* The next standby catches up. */
static bool catch_up(struct fleet *f)
{
    for (size_t i = 0; i < f->count; i++)
        if (f->part[i] == PART_STANDBY && f->life[i] == LIFE_ALIVE && !f->ready[i]) {
            f->ready[i] = true;
            return true;
        }
    return false;
}

/* Everything that decides how a fleet develops, in two words; never all zero. */
struct state {
    uint64_t words[2];
};

static struct state state_of(const struct fleet *f, unsigned wanted, bool last_heir, bool made_even)
{
    struct state s = {{f->count | f->leader << 3 | wanted << 6 | last_heir << 9 | made_even << 10}};

    for (size_t i = 0; i < f->count; i++) {
        unsigned host = f->life[i] | f->part[i] << 3 | f->will[i] << 5 | f->value[i] << 7;

        host |= f->no_leader[i] << 9 | f->ready[i] << 10 | f->moved[i] << 11 | f->mute[i] << 12;
        s.words[i % 2] = s.words[i % 2] << 14 | host | f->untrusted[i] << 13;
    }
    return s;
}

static bool is_same(struct state a, struct state b)
{
    return a.words[0] == b.words[0] && a.words[1] == b.words[1];
}

/* States whose development has been checked already. A new state may replace an older one in the table, which
 * costs only time. */
static struct {
    struct state state;
    unsigned steps; /* Steps until nothing changes. */
    bool chose;     /* There were several possible new leaders. */
} known[1u << 18];

static size_t known_place(struct state s)
{
    return ((s.words[0] * 0x9e3779b97f4a7c15u) ^ (s.words[1] * 0xc2b2ae3d27d4eb4fu)) >> 46;
}

static void check_settled(const struct fleet *f, unsigned wanted)
{
    check_rest(f, wanted);
    check_leaders(f, wanted);
    check_barred_leaders(f);
    if (survives(f) > 0 || count_life(f, LIFE_LOST) == 0)
        check_spread(f);
}

/* Takes all steps; with 'to_the_end' also those that are known already. Then 'f' is the final state. Returns
 * whether another new leader was possible on the way. */
static bool follow(struct fleet *f, unsigned wanted, bool last_heir, bool to_the_end)
{
    struct state path[STEPS_MAX];
    struct voters_plan step;
    unsigned steps = 0, more = 0;
    size_t chose_at = 0; /* Up to this step, a new leader may still be chosen. */
    bool made_even = false;

    for (;;) {
        size_t voters = count_part(f, PART_VOTER), place;
        struct state state = state_of(f, wanted, last_heir, made_even);

        place = known_place(state);
        if (!to_the_end && is_same(known[place].state, state)) {
            more = known[place].steps;
            chose_at = known[place].chose ? steps + 1 : chose_at;
            assert_true(steps + more <= STEPS_MAX);
            break;
        }
        plan(f, wanted, &step);
        for (size_t i = 0; i < steps; i++)
            if (is_same(path[i], state))
                fail_msg("goes in a circle: %s", step.why);
        assert_true(steps < STEPS_MAX);
        path[steps++] = state;
        if (step.act == VOTERS_NOTHING) {
            assert_true(!made_even || count_able(f) == 0); /* The number is even only between two steps. */
            if (catch_up(f))
                continue;
            check_settled(f, wanted);
            break;
        }
        take(f, &step, wanted, last_heir);
        chose_at = step.heir_count > 1 ? steps : chose_at;
        assert_true(step.why[0] != '\0');
        if (step.act == VOTERS_CHANGE && count_part(f, PART_VOTER) == voters)
            assert_false(made_even);
        if (count_part(f, PART_VOTER) != voters)
            made_even = voters % 2 == 1;
    }
    for (size_t i = 0; i < steps; i++) {
        size_t place = known_place(path[i]);

        known[place].state = path[i];
        known[place].steps = steps - (unsigned)i + more;
        known[place].chose = i < chose_at;
    }
    return chose_at > 0;
}

static struct fleet settles(struct fleet f, unsigned wanted, bool last_heir)
{
    follow(&f, wanted, last_heir, true);
    return f;
}

/* ---- every case ---- */

/* Returns the last digit of a number, and removes it. */
static unsigned digit(size_t *number, unsigned base)
{
    unsigned value = (unsigned)(*number % base);

    *number /= base;
    return value;
}

/* Only a leader with a majority can change anything. */
static void settle_case(const struct fleet *f)
{
    if (survives(f) < 0)
        return;
    EACH_WANTED(i)
    {
        struct fleet first = *f, last = *f;

        if (follow(&first, wanted_numbers[i], false, false))
            follow(&last, wanted_numbers[i], true, false);
    }
}

static size_t power(size_t base, size_t exponent)
{
    size_t result = 1;

    while (exponent-- > 0)
        result *= base;
    return result;
}

/* The leader is the first host. 'number' encodes the state of the others. */
static void fill_lives(struct fleet *f, size_t count, unsigned parts, size_t *number)
{
    memset(f, 0, sizeof *f);
    f->count = count;
    f->part[0] = PART_VOTER;
    f->life[0] = LIFE_ALIVE;
    for (size_t i = 1; i < count; i++) {
        f->life[i] = (enum life)digit(number, LIFE_COUNT);
        f->part[i] = (enum part)digit(number, parts);
        f->ready[i] = true;
    }
}

static void test_every_life_and_part(void **state)
{
    for (size_t count = 1; count <= 5; count++) {
        /* With five hosts, the rarest state is left out. */
        unsigned parts = count < 5 ? PART_COUNT : PART_SPARE;

        for (size_t number = 0, cases = power(LIFE_COUNT * parts, count - 1); number < cases;
             number += effort_stride()) {
            size_t rest = number;
            struct fleet f;

            fill_lives(&f, count, parts, &rest);
            settle_case(&f);
        }
    }
}

static void test_every_wish(void **state)
{
    for (size_t count = 1; count <= 3; count++)
        for (size_t number = 0,
                    cases = power(LIFE_COUNT * PART_COUNT, count - 1) * power(2 * WILL_COUNT, count);
             number < cases; number += effort_stride()) {
            size_t rest = number;
            struct fleet f;

            fill_lives(&f, count, PART_COUNT, &rest);
            for (size_t i = 0; i < count; i++) {
                f.will[i] = (enum will)digit(&rest, WILL_COUNT);
                f.no_leader[i] = digit(&rest, 2) == 1;
            }
            settle_case(&f);
        }
}

/* Five hosts, of which each is there or gone, and a voter or nothing. */
static void test_every_wish_of_five(void **state)
{
    for (size_t number = 0, cases = power(4, 4) * power(WILL_COUNT, 5); number < cases;
         number += effort_stride()) {
        size_t rest = number;
        struct fleet f = {.count = 5, .part = {PART_VOTER}, .life = {LIFE_ALIVE}};

        for (size_t i = 0; i < 5; i++) {
            f.will[i] = (enum will)digit(&rest, WILL_COUNT);
            if (i == 0)
                continue;
            f.life[i] = digit(&rest, 2) == 0 ? LIFE_ALIVE : LIFE_GONE;
            f.part[i] = digit(&rest, 2) == 0 ? PART_VOTER : PART_NONE;
        }
        settle_case(&f);
    }
}

static void test_every_spread(void **state)
{
    for (size_t count = 1; count <= HOSTS_MAX; count++) {
        unsigned lives = count < HOSTS_MAX ? 2 : 1;

        for (size_t number = 0, cases = power(3, count) * power(2 * lives, count - 1); number < cases;
             number += effort_stride()) {
            size_t rest = number;
            struct fleet f = {.count = count, .part = {PART_VOTER}, .life = {LIFE_ALIVE}};

            for (size_t i = 0; i < count; i++) {
                f.value[i] = digit(&rest, 3);
                if (i == 0)
                    continue;
                f.life[i] = digit(&rest, lives) == 0 ? LIFE_ALIVE : LIFE_LOST;
                f.part[i] = digit(&rest, 2) == 0 ? PART_VOTER : PART_NONE;
            }
            settle_case(&f);
        }
    }
}

/* ---- single cases ---- */

static void becomes(struct fleet *f, unsigned wanted, size_t host, enum server_role role)
{
    struct voters_plan step;

    plan(f, wanted, &step);
    assert_int_equal(step.act, VOTERS_CHANGE);
    assert_int_equal(step.server_id, host);
    assert_int_equal(step.role, role);
    take(f, &step, wanted, false);
}

static void says(const struct fleet *f, unsigned wanted, enum voters_act act, const char *why)
{
    struct voters_plan step;

    plan(f, wanted, &step);
    assert_string_equal(step.why, why);
    assert_int_equal(step.act, act);
}

/* A host that has moved is removed and added again, whatever its part was. But not while it is away or
 * needed. */
static void test_one_that_has_moved(void **state)
{
    struct fleet f = {.count = 3,
                      .life = {LIFE_ALIVE, LIFE_SILENT, LIFE_ALIVE},
                      .part = {PART_VOTER, PART_VOTER, PART_VOTER},
                      .moved = {true, true, false}};
    struct voters_plan step;

    plan(&f, 3, &step);
    /* The leader is not removed either, as long as it is needed. */
    assert_int_equal(step.act, VOTERS_NOTHING);
    f.life[1] = LIFE_ALIVE;
    f.life[2] = LIFE_SILENT;
    plan(&f, 3, &step);
    assert_int_equal(step.act, VOTERS_NOTHING);
    f.life[2] = LIFE_ALIVE;
    says(&f, 3, VOTERS_CHANGE, "two has a new address: it is removed from consensus and added again");
    plan(&f, 3, &step);
    assert_int_equal(step.server_id, 2);
    assert_int_equal(step.role, SERVER_REMOVED);
    assert_string_equal(step.address, "old");
    f.part[1] = PART_NONE;
    f.moved[1] = false;
    becomes(&f, 3, 2, SERVER_STANDBY);
    f.ready[1] = true;
    becomes(&f, 3, 2, SERVER_VOTER);
    says(&f, 3, VOTERS_HAND_OVER,
         "this host has a new address: the next leader removes it from the voters and adds it again");
    f.leader = 1;
    says(&f, 3, VOTERS_CHANGE, "one has a new address: it is removed from consensus and added again");
}

/* The host was away for a long time, and its server was not heard since. Now it is back at another address,
 * so the leader must not wait for its server. */
static void test_one_that_has_moved_is_not_heard(void **state)
{
    struct fleet f = {.count = 3,
                      .life = {LIFE_ALIVE, LIFE_ALIVE, LIFE_SILENT},
                      .part = {PART_VOTER, PART_VOTER, PART_VOTER},
                      .moved = {false, false, true}};

    says(&f, 3, VOTERS_NOTHING,
         "2 of 3 voters respond: if one more is lost, the cluster accepts no changes until one is back");
    f.mute[2] = true;
    for (enum life life = LIFE_SILENT; life <= LIFE_GONE; life++) {
        struct voters_plan step;

        f.life[2] = life;
        plan(&f, 3, &step);
        assert_int_equal(step.act, VOTERS_CHANGE);
        assert_int_equal(step.server_id, 3);
        assert_int_equal(step.role, SERVER_REMOVED);
    }
}

/* No other server could help the only voter, so everything else waits for it. */
static void test_the_only_voter_has_moved(void **state)
{
    struct fleet f = {.count = 3,
                      .life = {LIFE_ALIVE, LIFE_ALIVE, LIFE_ALIVE},
                      .part = {PART_VOTER, PART_STANDBY, PART_NONE},
                      .ready = {false, true, false},
                      .moved = {true, true, false}};
    struct voters_plan step;

    plan(&f, 3, &step);
    assert_int_equal(step.act, VOTERS_MOVE_SELF);
    assert_int_equal(step.server_id, 1);
    assert_string_equal(step.address, "host");
    says(&f, 3, VOTERS_MOVE_SELF,
         "this host, the only voter, has a new address: it updates the log once no other host responds in "
         "its name at the old one");
    f.moved[0] = false;
    plan(&f, 3, &step);
    assert_int_equal(step.server_id, 2);
    assert_int_equal(step.role, SERVER_REMOVED);
}

/* However many hosts have moved: each is removed once, and only one of them is missing at a time. */
static void each_moves_once(struct fleet f, unsigned voters)
{
    unsigned removed = 0, steps = 0, hand_overs = 0;
    struct voters_plan step;

    for (;;) {
        plan(&f, voters, &step);
        assert_int_not_equal(step.act, VOTERS_MOVE_SELF);
        assert_true(steps++ < STEPS_MAX);
        if (step.act == VOTERS_NOTHING && !catch_up(&f))
            break;
        hand_overs += step.act == VOTERS_HAND_OVER;
        if (step.act == VOTERS_CHANGE && step.role == SERVER_REMOVED) {
            size_t i = (size_t)step.server_id - 1;

            assert_true(f.moved[i] && i != f.leader);
            assert_int_equal(removed >> i & 1, 0);
            removed |= 1u << i;
            f.part[i] = PART_NONE;
            f.moved[i] = f.ready[i] = false;
        } else if (step.act != VOTERS_NOTHING) {
            take(&f, &step, voters, false);
        }
        assert_true(count_part(&f, PART_VOTER) >= voters - 1);
    }
    assert_int_equal(count_part(&f, PART_VOTER), voters);
    assert_true(hand_overs <= 1);
    for (size_t i = 0; i < f.count; i++)
        assert_false(f.moved[i]);
}

static void test_many_have_moved(void **state)
{
    for (unsigned voters = 3; voters <= 5; voters += 2)
        for (unsigned moved = 0; moved < 1u << (voters + 1); moved++)
            for (size_t leader = 0; leader < voters; leader++) {
                struct fleet f = {.count = voters + 1, .leader = leader};

                for (size_t i = 0; i < f.count; i++) {
                    f.part[i] = i < voters ? PART_VOTER : PART_STANDBY;
                    f.life[i] = LIFE_ALIVE;
                    f.ready[i] = i == voters;
                    f.moved[i] = moved >> i & 1;
                }
                each_moves_once(f, voters);
            }
}

/* Two hosts have each other's address, or three in a circle. libraft refuses two servers at one address. So
 * one that blocks another is removed although a server is missing already, even if it leads. */
static void test_addresses_that_were_swapped(void **state)
{
    struct fleet f = {.count = 3,
                      .life = {LIFE_ALIVE, LIFE_ALIVE, LIFE_ALIVE},
                      .part = {PART_VOTER, PART_NONE, PART_VOTER}};
    struct facts facts = {0};
    struct voters_plan step;

    fill(&f, 3, &facts);
    facts.servers[0].address = "a";
    facts.servers[1].address = "c";
    facts.machines[0].address = "b";
    facts.machines[1].address = "c"; /* The log has the third server there. */
    facts.machines[2].address = "a";
    voters_plan(&facts.facts, &step);
    assert_int_equal(step.act, VOTERS_CHANGE);
    assert_int_equal(step.server_id, 3);
    assert_int_equal(step.role, SERVER_REMOVED);
    facts.machines[1].address = "a"; /* The log has the leader there. */
    facts.machines[2].address = "c";
    voters_plan(&facts.facts, &step);
    assert_int_equal(step.act, VOTERS_HAND_OVER);
    assert_int_equal(step.heirs[0], 3);
    facts.machines[2].address = "d"; /* This server has moved, too, and can take over nevertheless. */
    voters_plan(&facts.facts, &step);
    assert_int_equal(step.act, VOTERS_HAND_OVER);
    assert_int_equal(step.heirs[0], 3);
}

/* The only voter now has the address of a standby. The standby cannot be there any more, so it is removed
 * first. */
static void test_the_only_voter_has_moved_to_where_a_standby_was(void **state)
{
    struct fleet f = {.count = 2, .life = {LIFE_ALIVE, LIFE_SILENT}, .part = {PART_VOTER, PART_STANDBY}};
    struct facts facts = {0};
    struct voters_plan step;

    fill(&f, 3, &facts);
    facts.servers[0].address = "a";
    facts.machines[0].address = facts.machines[1].address = facts.servers[1].address = "b";
    for (int alive = 0; alive < 2; alive++) {
        facts.machines[1].alive = facts.machines[1].present = alive;
        voters_plan(&facts.facts, &step);
        assert_int_equal(step.act, VOTERS_CHANGE);
        assert_int_equal(step.server_id, 2);
        assert_int_equal(step.role, SERVER_REMOVED);
    }
    facts.facts.server_count = 1;
    voters_plan(&facts.facts, &step);
    assert_int_equal(step.act, VOTERS_MOVE_SELF);
}

/* A host that is gone is replaced by another one at its address, like new hardware. libraft adds no second
 * server at an address. */
static void test_a_host_at_the_address_of_one_that_is_gone(void **state)
{
    struct fleet f = {.count = 4,
                      .life = {LIFE_ALIVE, LIFE_ALIVE, LIFE_LOST, LIFE_ALIVE},
                      .part = {PART_VOTER, PART_VOTER, PART_VOTER, PART_NONE}};
    struct facts facts = {0};
    struct voters_plan step;

    fill(&f, 3, &facts);
    facts.machines[3].address = "host3";
    voters_plan(&facts.facts, &step); /* The old host may come back. */
    assert_int_equal(step.act, VOTERS_NOTHING);
    assert_non_null(strstr(step.why, "four has the address of three, and gets no copy of the data until"));
    for (int left = 0; left < 2; left++) {
        f.life[2] = left ? LIFE_NO_MACHINE : LIFE_GONE;
        fill(&f, 3, &facts);
        facts.machines[facts.facts.machine_count - 1].address = "host3";
        voters_plan(&facts.facts, &step);
        assert_int_equal(step.act, VOTERS_CHANGE);
        assert_int_equal(step.server_id, 3);
        assert_int_equal(step.role, SERVER_REMOVED);
        /* Although the server is needed for a majority, nobody is there to form one. */
        facts.servers[1].silent_ms = UINT64_MAX;
        voters_plan(&facts.facts, &step);
        assert_int_equal(step.act, VOTERS_NOTHING);
    }
    f.part[2] = PART_NONE;
    becomes(&f, 3, 4, SERVER_STANDBY);
    f.ready[3] = true;
    becomes(&f, 3, 4, SERVER_VOTER);
}

/* A host that claims the address of an answering server gets no part, and does not block the other hosts. */
static void test_an_address_that_is_in_use(void **state)
{
    struct fleet f = {.count = 4,
                      .life = {LIFE_ALIVE, LIFE_ALIVE, LIFE_ALIVE, LIFE_ALIVE},
                      .part = {PART_VOTER, PART_NONE, PART_NONE, PART_NONE}};
    struct facts facts = {0};
    struct voters_plan step;

    fill(&f, 3, &facts);
    facts.machines[1].address = "host";
    voters_plan(&facts.facts, &step);
    assert_int_equal(step.act, VOTERS_CHANGE);
    assert_int_equal(step.server_id, 3);
    assert_int_equal(step.role, SERVER_STANDBY);
}

static void test_from_one_to_three(void **state)
{
    struct fleet f = {.count = 1, .life = {LIFE_ALIVE}, .part = {PART_VOTER}};

    says(&f, 5, VOTERS_NOTHING, "");
    f.count = 2;
    f.life[1] = LIFE_ALIVE;
    says(&f, 5, VOTERS_CHANGE, "two gets a copy of the data, so that it can replace a voter");
    becomes(&f, 5, 2, SERVER_STANDBY);
    f.ready[1] = true;
    says(&f, 5, VOTERS_NOTHING, "");
    f.count = 3;
    f.life[2] = LIFE_ALIVE;
    says(&f, 5, VOTERS_CHANGE, "from 1 to 3 voters: two gets its vote");
    becomes(&f, 5, 3, SERVER_STANDBY);
    /* The third voter would be this host. */
    says(&f, 5, VOTERS_NOTHING, "from 1 to 3 voters: two gets its vote");
    f.ready[2] = true;
    becomes(&f, 5, 2, SERVER_VOTER);
    becomes(&f, 5, 3, SERVER_VOTER);
    says(&f, 5, VOTERS_NOTHING, "");
}

static struct fleet three_and_a_standby(void)
{
    return (struct fleet){.count = 5,
                          .life = {LIFE_ALIVE, LIFE_ALIVE, LIFE_ALIVE, LIFE_ALIVE, LIFE_ALIVE},
                          .part = {PART_VOTER, PART_VOTER, PART_VOTER, PART_STANDBY, PART_NONE},
                          .ready = {false, false, false, true, false}};
}

static void test_a_lost_voter_is_replaced_after_the_grace_time(void **state)
{
    struct fleet f = three_and_a_standby();

    f.life[1] = LIFE_LOST;
    says(&f, 3, VOTERS_NOTHING,
         "two has been down for 3 min: after 5 min another machine gets its vote, if there is one; 2 of 3 "
         "voters respond: if one more is lost, the cluster accepts no changes until one is back");
    f.life[1] = LIFE_GONE;
    f.ready[3] = false;
    becomes(&f, 3, 5, SERVER_STANDBY); /* The next standby is added meanwhile. */
    says(
        &f, 3, VOTERS_NOTHING,
        "replacing two (away for 3 min) by four, which is catching up; 2 of 3 voters respond: if one more is "
        "lost, the cluster accepts no changes until one is back");
    f.ready[3] = true;
    becomes(&f, 3, 4, SERVER_VOTER);
    becomes(&f, 3, 2, SERVER_STANDBY);
    becomes(&f, 3, 2, SERVER_REMOVED);
    says(&f, 3, VOTERS_NOTHING, "");
    f.life[1] = LIFE_ALIVE; /* The host returns, and there is no place for it. */
    says(&f, 3, VOTERS_NOTHING, "");
}

static void test_one_that_comes_back_keeps_its_vote(void **state)
{
    struct fleet f = three_and_a_standby();

    f.life[1] = LIFE_GONE;
    f.ready[3] = false;
    becomes(&f, 3, 5, SERVER_STANDBY);
    f.life[1] = LIFE_ALIVE;
    f.ready[3] = f.ready[4] = true;
    becomes(&f, 3, 5, SERVER_REMOVED);
    says(&f, 3, VOTERS_NOTHING, "");
}

static void test_one_that_is_only_silent_or_lost_for_a_while_is_not_replaced(void **state)
{
    struct fleet f = three_and_a_standby();
    struct voters_plan step;

    for (size_t i = 1; i < 3; i++)
        for (enum life life = LIFE_ALIVE; life < LIFE_GONE; life++) {
            f.life[i] = life;
            plan(&f, 3, &step);
            assert_int_equal(step.act, VOTERS_NOTHING);
            f.life[i] = LIFE_ALIVE;
        }
}

static void test_a_lost_standby_is_replaced(void **state)
{
    struct fleet f = three_and_a_standby();

    f.life[3] = LIFE_SILENT;
    says(&f, 3, VOTERS_NOTHING, "");
    f.life[3] = LIFE_LOST;
    becomes(&f, 3, 5, SERVER_STANDBY);
    becomes(&f, 3, 4, SERVER_REMOVED);
    f.life[3] = LIFE_ALIVE;
    f.ready[4] = true;
    says(&f, 3, VOTERS_NOTHING, "");
}

/* A new leader finds two voters, and the third host may still get a session. */
static void test_two_voters_wait_for_the_third(void **state)
{
    struct fleet f = {.count = 3,
                      .life = {LIFE_ALIVE, LIFE_ALIVE, LIFE_SILENT},
                      .part = {PART_VOTER, PART_VOTER, PART_STANDBY}};

    says(&f, 3, VOTERS_NOTHING, "two keeps its vote until unreachable machines have connected or are lost");
    f.life[2] = LIFE_LOST;
    becomes(&f, 3, 2, SERVER_STANDBY);
}

static void test_the_last_copy_of_a_lost_host_is_kept(void **state)
{
    struct fleet f = {.count = 4,
                      .life = {LIFE_ALIVE, LIFE_ALIVE, LIFE_ALIVE, LIFE_LOST},
                      .part = {PART_VOTER, PART_VOTER, PART_VOTER, PART_STANDBY}};

    says(&f, 3, VOTERS_NOTHING, "");
    f.life[3] = LIFE_NO_MACHINE;
    becomes(&f, 3, 4, SERVER_REMOVED);
}

static void test_a_vote_is_given_before_one_is_taken(void **state)
{
    struct fleet f = {.count = 6,
                      .life = {LIFE_ALIVE, LIFE_ALIVE, LIFE_ALIVE, LIFE_GONE, LIFE_ALIVE, LIFE_ALIVE},
                      .part = {PART_VOTER, PART_VOTER, PART_VOTER, PART_VOTER, PART_STANDBY, PART_STANDBY},
                      .ready = {false, false, false, false, true, true}};

    becomes(&f, 5, 5, SERVER_VOTER);
    becomes(&f, 5, 6, SERVER_VOTER);
    becomes(&f, 5, 4, SERVER_STANDBY);
}

/* The next leader does all other changes. */
static void test_one_that_must_not_lead_hands_over_first(void **state)
{
    struct fleet f = three_and_a_standby();
    struct voters_plan step;

    f.no_leader[0] = true;
    f.life[4] = LIFE_NO_MACHINE;
    says(&f, 3, VOTERS_HAND_OVER,
         "replacing one (it must not lead: disable_engine) by four, which gets its vote");
    plan(&f, 3, &step);
    assert_int_equal(step.heir_count, 2);
    take(&f, &step, 3, false);
    assert_int_equal(f.leader, 1);
    becomes(&f, 3, 4, SERVER_VOTER);
    becomes(&f, 3, 1, SERVER_STANDBY);
}

/* There is no other host. */
static void test_lost_voters_are_dropped_in_pairs(void **state)
{
    struct fleet f = {.count = 5,
                      .life = {LIFE_ALIVE, LIFE_ALIVE, LIFE_ALIVE, LIFE_ALIVE, LIFE_GONE},
                      .part = {PART_VOTER, PART_VOTER, PART_VOTER, PART_VOTER, PART_VOTER}};

    says(&f, 5, VOTERS_NOTHING,
         "five has been down for 3 min, and no other machine can take its vote: add one, or remove it "
         "(fleetctl "
         "remove-machine)");
    f.life[3] = LIFE_GONE;
    becomes(&f, 5, 5, SERVER_STANDBY);
    becomes(&f, 5, 4, SERVER_STANDBY);
    assert_int_equal(survives(&f), 1);
    f.life[3] = LIFE_ALIVE; /* One more voter would make them four. */
    f.ready[3] = true;
    f = settles(f, 5, false);
    assert_int_equal(count_part(&f, PART_VOTER), 3);
    f.life[4] = LIFE_ALIVE;
    f = settles(f, 5, false);
    assert_int_equal(count_part(&f, PART_VOTER), 5);
}

static void test_shrinking_spares_those_that_answer(void **state)
{
    struct fleet f = {.count = 5,
                      .life = {LIFE_ALIVE, LIFE_SILENT, LIFE_ALIVE, LIFE_ALIVE, LIFE_ALIVE},
                      .part = {PART_VOTER, PART_VOTER, PART_VOTER, PART_VOTER, PART_VOTER}};

    becomes(&f, 3, 2, SERVER_STANDBY);
    becomes(&f, 3, 5, SERVER_STANDBY);
}

static void test_nobody_gives_up_a_vote_that_is_needed(void **state)
{
    struct fleet f = {.count = 3,
                      .life = {LIFE_ALIVE, LIFE_SILENT, LIFE_ALIVE},
                      .part = {PART_VOTER, PART_VOTER, PART_VOTER},
                      .will = {WILL_AUTOMATIC, WILL_ALWAYS, WILL_AUTOMATIC}};

    says(
        &f, 1, VOTERS_NOTHING,
        "one (the target is 1) keeps its vote for now: the other voters that respond (1 of 2) would not be "
        "a majority; 2 of 3 voters respond: if one more is lost, the cluster accepts no changes until one is "
        "back");
    f.life[1] = LIFE_ALIVE;
    becomes(&f, 1, 3, SERVER_STANDBY);
}

/* A voter that does not answer is removed first, so that the other one can leave. */
static void test_leaving_while_another_is_away(void **state)
{
    struct fleet f = {.count = 3,
                      .life = {LIFE_ALIVE, LIFE_SILENT, LIFE_ALIVE},
                      .part = {PART_VOTER, PART_VOTER, PART_VOTER},
                      .will = {WILL_AUTOMATIC, WILL_AUTOMATIC, WILL_LEAVE}};

    becomes(&f, 3, 2, SERVER_STANDBY);
    becomes(&f, 3, 3, SERVER_STANDBY);
    becomes(&f, 3, 3, SERVER_REMOVED);
}

/* Two voters were removed, and the last one should leave. It keeps its vote, and the removed ones are taken
 * out. */
static void test_the_last_one_leaves(void **state)
{
    struct fleet f = {.count = 3,
                      .life = {LIFE_ALIVE, LIFE_LEFT, LIFE_LEFT},
                      .part = {PART_VOTER, PART_VOTER, PART_VOTER},
                      .will = {WILL_LEAVE}};

    f = settles(f, 3, false);
    assert_int_equal(f.leader, 0);
    assert_int_equal(f.part[0], PART_VOTER);
    assert_int_equal(f.part[1], PART_NONE);
    assert_int_equal(f.part[2], PART_NONE);

    /* The leader was removed. */
    f = (struct fleet){.count = 3,
                       .life = {LIFE_LEFT, LIFE_ALIVE, LIFE_ALIVE},
                       .part = {PART_VOTER, PART_VOTER, PART_VOTER},
                       .will = {WILL_AUTOMATIC, WILL_LEAVE, WILL_NEVER}};
    f = settles(f, 3, false);
    assert_int_equal(f.leader, 1);
    assert_int_equal(f.part[0], PART_NONE);
    assert_int_equal(count_part(&f, PART_VOTER), 2);
}

/* One of three voters was removed, and the others should not vote. It joins again, and then is the one that
 * votes. */
static void test_a_removed_machine_is_the_only_one_that_could_vote(void **state)
{
    struct fleet f = {.count = 4,
                      .life = {LIFE_ALIVE, LIFE_ALIVE, LIFE_LEFT, LIFE_NO_MACHINE},
                      .part = {PART_VOTER, PART_VOTER, PART_VOTER},
                      .will = {WILL_LEAVE, WILL_NEVER}};

    says(&f, 3, VOTERS_CHANGE, "host3 loses its vote (no longer a machine of the cluster)");
    becomes(&f, 3, 3, SERVER_REMOVED);
    f.life[2] = LIFE_NO_MACHINE;
    f.life[3] = LIFE_ALIVE;
    f = settles(f, 3, false);
    assert_int_equal(f.leader, 3);
    assert_int_equal(count_part(&f, PART_VOTER), 1);
}

static void test_leaving(void **state)
{
    struct fleet f = {.count = 2,
                      .life = {LIFE_ALIVE, LIFE_ALIVE},
                      .part = {PART_VOTER, PART_STANDBY},
                      .will = {WILL_LEAVE},
                      .ready = {false, true}};
    struct voters_plan plan;
    struct facts facts;

    /* One of two hosts leaves. The other one gets its vote, then leadership, and then is alone. */
    fill(&f, 5, &facts);
    voters_plan(&facts.facts, &plan);
    assert_string_equal(plan.why, "replacing one (it leaves the cluster) by two, which gets its vote");
    f = settles(f, 5, false);
    assert_int_equal(f.leader, 1);
    assert_int_equal(f.part[0], PART_NONE);
    assert_int_equal(f.part[1], PART_VOTER);

    /* The last host stays. */
    f.will[1] = WILL_LEAVE;
    f.life[0] = LIFE_NO_MACHINE;
    f = settles(f, 5, false);
    assert_int_equal(f.part[1], PART_VOTER);
}

static void test_a_host_stays_until_the_others_have_its_files(void **state)
{
    struct fleet f = {.count = 4,
                      .life = {LIFE_ALIVE, LIFE_ALIVE, LIFE_ALIVE, LIFE_ALIVE},
                      .part = {PART_VOTER, PART_VOTER, PART_VOTER, PART_VOTER},
                      .will = {[3] = WILL_LEAVE}};

    for (enum part part = PART_VOTER; part <= PART_STANDBY; part++) {
        struct voters_plan plan;
        struct facts facts;

        f.part[3] = part;
        fill(&f, 3, &facts);
        voters_plan(&facts.facts, &plan);
        assert_int_equal(plan.act, VOTERS_CHANGE);
        assert_int_equal(voters_may_remove(&facts.facts, 4, NULL), 0);

        facts.machines[3].guards_files = true;
        voters_plan(&facts.facts, &plan);
        assert_int_equal(plan.act, VOTERS_NOTHING);
        assert_string_equal(plan.why, "four stays until a majority of the other voters has its files");
        assert_int_equal(voters_may_remove(&facts.facts, 4, NULL), -EAGAIN);
        assert_int_equal(voters_may_remove(&facts.facts, 3, NULL), 0);
    }
}

static void test_leadership_goes_before_the_vote(void **state)
{
    struct fleet f = three_and_a_standby();
    struct voters_plan step;

    f.will[0] = WILL_NEVER;
    becomes(&f, 3, 4, SERVER_VOTER);
    says(&f, 3, VOTERS_HAND_OVER, "one hands leadership over (demoted)");
    plan(&f, 3, &step);
    take(&f, &step, 3, true);
    assert_int_equal(f.leader, 3);
    becomes(&f, 3, 1, SERVER_STANDBY);
    becomes(&f, 3, 5, SERVER_STANDBY);
    becomes(&f, 3, 1, SERVER_REMOVED);
}

static void test_spread(void **state)
{
    struct fleet f = three_and_a_standby();

    for (size_t i = 0; i < f.count; i++)
        f.value[i] = 1;
    says(&f, 3, VOTERS_NOTHING, "");
    f.value[4] = 2;
    becomes(&f, 3, 5, SERVER_STANDBY);
    says(&f, 3, VOTERS_NOTHING, "replacing three (spread by zone) by five, which is catching up");
    f.ready[4] = true;
    f = settles(f, 3, false);
    assert_int_equal(f.part[4], PART_VOTER);
    assert_int_equal(f.part[0], PART_VOTER);
    f.value[4] = 1; /* This difference alone changes nothing back. */
    says(&f, 3, VOTERS_NOTHING, "");
}

/* Every case of four hosts, of which some have no copy of the data and are not trusted with one. None of them
 * gets a copy, and all rules hold for the others. */
static void test_every_trust(void **state)
{
    for (size_t i = 0; i < 3 * 3 * 3 * 3 * 16; i++) {
        size_t rest = i;
        struct fleet f = {.count = 5, .life = {LIFE_ALIVE}, .part = {PART_VOTER}};

        for (size_t host = 1; host < 5; host++) {
            static const enum part parts[] = {PART_NONE, PART_VOTER, PART_STANDBY};

            f.part[host] = parts[digit(&rest, 3)];
            f.life[host] = LIFE_ALIVE;
            f.untrusted[host] = digit(&rest, 2) != 0;
        }
        EACH_WANTED(j) settles(f, wanted_numbers[j], false);
    }
}

/* A host that joined with a token gets no copy of the data, which has the authority's key, whatever it
 * claims. */
static void test_an_untrusted_host_gets_no_copy(void **state)
{
    struct fleet f = {.count = 4,
                      .life = {LIFE_ALIVE, LIFE_ALIVE, LIFE_ALIVE, LIFE_ALIVE},
                      .part = {PART_VOTER, PART_VOTER, PART_VOTER},
                      .value = {1, 1, 1, 2},
                      .untrusted = {false, false, false, true}};

    says(&f, 3, VOTERS_NOTHING, "");
    f.life[2] = LIFE_GONE;
    says(&f, 3, VOTERS_NOTHING,
         "three has been down for 3 min, and no other machine can take its vote: promote one (fleetctl "
         "promote), "
         "or remove it (fleetctl remove-machine); 2 of 3 voters respond: if one more is lost, the cluster "
         "accepts no changes until one is back");
    f.untrusted[3] = false; /* An administrator has promoted it. */
    becomes(&f, 3, 4, SERVER_STANDBY);

    f = (struct fleet){.count = 3,
                       .life = {LIFE_ALIVE, LIFE_ALIVE, LIFE_ALIVE},
                       .part = {PART_VOTER},
                       .untrusted = {true, true, true}};
    says(&f, 5, VOTERS_NOTHING,
         "1 of 5 voters: there are other machines, but with host_role=none only promoted ones get a copy of "
         "the data: fleetctl promote MACHINE");
}

static void assert_refused(int r, const struct err *err, const char *why)
{
    assert_int_equal(r, -EBUSY);
    assert_non_null(strstr(err->text, why));
}

/* Two of three voters respond, and one of these was removed. Without it, the remaining one could decide
 * nothing. */
static void test_a_removed_machine_keeps_a_vote_that_is_needed(void **state)
{
    struct fleet f = {.count = 3,
                      .life = {LIFE_ALIVE, LIFE_LOST, LIFE_ALIVE},
                      .part = {PART_VOTER, PART_VOTER, PART_VOTER}};
    struct facts facts;
    struct err err = {0};

    fill(&f, 3, &facts);
    assert_refused(voters_may_remove(&facts.facts, 3, &err), &err,
                   "three votes, and of the 2 other voters only 1 responds");
    assert_int_equal(voters_may_remove(&facts.facts, 2, &err), 0);
    facts.machines[1].lost = false; /* A new leader has waited for it only briefly. */
    facts.machines[1].away_ms = 50;
    assert_int_equal(voters_may_remove(&facts.facts, 3, NULL), -EAGAIN);
    facts.machines[1].away_ms = VOTERS_ANSWER_MS;
    assert_int_equal(voters_may_remove(&facts.facts, 3, NULL), -EBUSY);
    f.life[2] = LIFE_LEFT;
    becomes(&f, 3, 2, SERVER_STANDBY); /* The silent voter is removed first. */
    becomes(&f, 3, 3, SERVER_REMOVED);
}

/* It was elected before it lost its vote. */
static void test_a_removed_leader_hands_over(void **state)
{
    struct fleet f = three_and_a_standby();
    struct voters_plan step;

    f.life[0] = LIFE_LEFT;
    plan(&f, 3, &step);
    assert_int_equal(step.act, VOTERS_HAND_OVER);
    take(&f, &step, 3, false);
    assert_int_equal(f.leader, 1);
    becomes(&f, 3, 4, SERVER_VOTER);
    becomes(&f, 3, 1, SERVER_REMOVED);
}

/* The others have no session with it yet. With two voters left, its end would be that of the cluster. */
static void test_a_removed_leader_takes_no_vote(void **state)
{
    struct fleet f = {.count = 3,
                      .life = {LIFE_LEFT, LIFE_SILENT, LIFE_SILENT},
                      .part = {PART_VOTER, PART_VOTER, PART_VOTER}};
    struct voters_plan step;

    plan(&f, 3, &step);
    assert_int_equal(step.act, VOTERS_NOTHING);
}

/* None of the voters is to keep its vote, and the removed one leads. Another host can still come in. */
static void test_a_removed_leader_among_leavers(void **state)
{
    static const enum life second[] = {LIFE_ALIVE, LIFE_LEFT};

    for (size_t i = 0; i < 2; i++) {
        struct fleet f = {.count = 4,
                          .life = {LIFE_LEFT, second[i], LIFE_LEFT, LIFE_ALIVE},
                          .part = {PART_VOTER, PART_VOTER, PART_VOTER},
                          .will = {WILL_AUTOMATIC, WILL_LEAVE}};

        f = settles(f, 3, false);
        assert_int_equal(f.leader, 3);
        assert_int_equal(count_part(&f, PART_VOTER), 1);
    }
}

static void test_wishes_that_are_refused(void **state)
{
    struct fleet f = three_and_a_standby();
    struct facts facts;
    struct err err = {0};
    const uint64_t all[] = {1, 2, 3, 4, 5};

    fill(&f, 3, &facts);
    assert_int_equal(voters_may_demote(&facts.facts, all, 2, &err), 0);
    assert_refused(voters_may_demote(&facts.facts, all, 3, &err), &err, "leave 1 voter of 3");
    assert_refused(voters_may_demote(&facts.facts, all, 5, &err), &err, "no other machine could vote");
    assert_int_equal(voters_may_promote(&facts.facts, all + 2, 3, &err), 0);
    assert_refused(voters_may_promote(&facts.facts, all, 5, &err), &err,
                   "5 machines would have to vote, but the target is 3 voters");
    facts.machines[4].wish = VOTE_ALWAYS;
    assert_refused(voters_may_promote(&facts.facts, all, 3, &err), &err, "4 machines would have to vote");
    facts.machines[0].no_leader = true;
    assert_refused(voters_may_promote(&facts.facts, all, 1, &err), &err, "one must not lead");
    facts.machines[1].alive = false;
    assert_refused(voters_may_promote(&facts.facts, all + 1, 1, &err), &err, "two is down");
    facts.machines[2].leaving = true;
    assert_refused(voters_may_promote(&facts.facts, all + 2, 1, &err), &err, "three leaves");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_every_life_and_part),
        cmocka_unit_test(test_every_wish),
        cmocka_unit_test(test_every_wish_of_five),
        cmocka_unit_test(test_every_spread),
        cmocka_unit_test(test_one_that_has_moved),
        cmocka_unit_test(test_one_that_has_moved_is_not_heard),
        cmocka_unit_test(test_the_only_voter_has_moved),
        cmocka_unit_test(test_many_have_moved),
        cmocka_unit_test(test_addresses_that_were_swapped),
        cmocka_unit_test(test_the_only_voter_has_moved_to_where_a_standby_was),
        cmocka_unit_test(test_a_host_at_the_address_of_one_that_is_gone),
        cmocka_unit_test(test_an_address_that_is_in_use),
        cmocka_unit_test(test_from_one_to_three),
        cmocka_unit_test(test_a_lost_voter_is_replaced_after_the_grace_time),
        cmocka_unit_test(test_one_that_comes_back_keeps_its_vote),
        cmocka_unit_test(test_one_that_is_only_silent_or_lost_for_a_while_is_not_replaced),
        cmocka_unit_test(test_a_lost_standby_is_replaced),
        cmocka_unit_test(test_two_voters_wait_for_the_third),
        cmocka_unit_test(test_the_last_copy_of_a_lost_host_is_kept),
        cmocka_unit_test(test_a_vote_is_given_before_one_is_taken),
        cmocka_unit_test(test_one_that_must_not_lead_hands_over_first),
        cmocka_unit_test(test_lost_voters_are_dropped_in_pairs),
        cmocka_unit_test(test_shrinking_spares_those_that_answer),
        cmocka_unit_test(test_nobody_gives_up_a_vote_that_is_needed),
        cmocka_unit_test(test_leaving_while_another_is_away),
        cmocka_unit_test(test_leaving),
        cmocka_unit_test(test_the_last_one_leaves),
        cmocka_unit_test(test_a_host_stays_until_the_others_have_its_files),
        cmocka_unit_test(test_a_removed_machine_is_the_only_one_that_could_vote),
        cmocka_unit_test(test_leadership_goes_before_the_vote),
        cmocka_unit_test(test_spread),
        cmocka_unit_test(test_every_trust),
        cmocka_unit_test(test_an_untrusted_host_gets_no_copy),
        cmocka_unit_test(test_a_removed_machine_keeps_a_vote_that_is_needed),
        cmocka_unit_test(test_a_removed_leader_hands_over),
        cmocka_unit_test(test_a_removed_leader_takes_no_vote),
        cmocka_unit_test(test_a_removed_leader_among_leavers),
        cmocka_unit_test(test_wishes_that_are_refused),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
