/* SPDX-License-Identifier: Apache-2.0 */
/* Chooses the voters and the standby. voters.c plans the steps towards this choice. */
#include <config.h>

#include "raftstore/voters_choice.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/str.h"

static const struct store_server *find_server(const struct voters_facts *facts, uint64_t id)
{
    for (size_t i = 0; i < facts->server_count; i++)
        if (facts->servers[i].id == id)
            return &facts->servers[i];
    return NULL;
}

bool voters_has_machine(const struct voters_facts *facts, uint64_t id)
{
    for (size_t i = 0; i < facts->machine_count; i++)
        if (facts->machines[i].server_id == id)
            return true;
    return false;
}

static void add_candidate(struct voters_view *view, const struct voters_machine *machine,
                          const struct store_server *server)
{
    struct candidate *candidate = &view->candidates[view->count++];

    candidate->machine = machine;
    candidate->server = server;
    candidate->self = (machine != NULL ? machine->server_id : server->id) == view->facts->self;
    candidate->voter = server != NULL && server->role == SERVER_VOTER;
    candidate->standby = server != NULL && server->role == SERVER_STANDBY;
    if (server != NULL)
        view->servers[view->server_count++] = candidate;
    view->voters += candidate->voter;
    view->answering += candidate->voter && candidate_answers(candidate);
}

const char *candidate_name(const struct candidate *candidate)
{
    return candidate->machine != NULL ? candidate->machine->name : candidate->server->address;
}

bool candidate_has_moved(const struct candidate *candidate)
{
    /* The other servers do not hear a server that has moved, so only its session shows that it is there. */
    return candidate->server != NULL && candidate->machine != NULL && candidate->machine->present &&
           !streq(candidate->server->address, candidate->machine->address);
}

const struct candidate *voters_holder(const struct voters_view *view, const struct candidate *candidate)
{
    for (size_t i = 0; i < view->server_count; i++) {
        const struct candidate *other = view->servers[i];

        if (other != candidate && candidate->machine != NULL &&
            streq(other->server->address, candidate->machine->address))
            return other;
    }
    return NULL;
}

static bool could_vote(const struct candidate *candidate)
{
    return !candidate_is_barred(candidate) && !candidate_is_dead(candidate) &&
           (candidate->voter || candidate->machine->alive);
}

static bool is_able(const struct candidate *candidate)
{
    return could_vote(candidate) && candidate_may_keep_data(candidate);
}

static bool may_return(const struct candidate *candidate)
{
    return !candidate_is_barred(candidate) && !candidate_is_dead(candidate) &&
           candidate_may_keep_data(candidate) && !candidate->voter && !candidate->machine->alive &&
           !candidate->machine->lost;
}

/* The highest possible number of voters: odd, and not above 'wanted'. */
static size_t odd_goal(size_t able, size_t wanted)
{
    size_t goal = able < wanted ? able : wanted;

    return goal % 2 == 0 && goal > 0 ? goal - 1 : goal;
}

static unsigned count_value(const struct voters_view *view, const char *value)
{
    unsigned count = 0;

    for (size_t i = 0; i < view->chosen_count; i++)
        count += streq(view->chosen[i]->machine->value, value);
    return count;
}

static void choose(struct voters_view *view, struct candidate *candidate)
{
    view->chosen[view->chosen_count++] = candidate;
    candidate->order = (unsigned)view->chosen_count;
}

/* Hosts that already take part are preferred, so that nothing changes without need. */
static int rank_of(const struct candidate *candidate)
{
    if (candidate->voter)
        return candidate->self ? 0 : candidate_answers(candidate) ? 1 : 2;
    return candidate->standby ? (candidate_is_ready(candidate) ? 3 : 4) : 5;
}

static int compare(int a, int b)
{
    return (a > b) - (a < b);
}

/* Negative: 'a' is the better candidate. The order of the list decides between equals. */
static int compare_voters(const struct voters_view *view, const struct candidate *a,
                          const struct candidate *b)
{
    int r = compare(a->machine->no_leader, b->machine->no_leader);

    if (r == 0)
        r = compare(a->machine->wish != VOTE_ALWAYS, b->machine->wish != VOTE_ALWAYS);
    if (r == 0)
        r = compare((int)count_value(view, a->machine->value), (int)count_value(view, b->machine->value));
    return r != 0 ? r : compare(rank_of(a), rank_of(b));
}

/* Becoming a standby costs a copy of all data, so present standbys are preferred. */
static int compare_standbys(const struct voters_view *view, const struct candidate *a,
                            const struct candidate *b)
{
    int r = compare(a->machine->no_leader, b->machine->no_leader);

    if (r == 0)
        r = compare(!a->standby, !b->standby);
    return r != 0 ? r : compare_voters(view, a, b);
}

/* A voter that is gone but keeps its vote, because there is no other host and the number of voters must be
 * odd. */
static struct candidate *find_filler(const struct voters_view *view)
{
    for (size_t i = 0; i < view->count; i++)
        if (view->candidates[i].voter && !candidate_is_barred(&view->candidates[i]) &&
            candidate_is_dead(&view->candidates[i]))
            return &view->candidates[i];
    return NULL;
}

static void choose_voters(struct voters_view *view)
{
    size_t able = 0, silent = 0;
    size_t wanted = view->facts->wanted < VOTERS_MAX ? view->facts->wanted : VOTERS_MAX;
    struct candidate *filler = find_filler(view);

    for (size_t i = 0; i < view->count; i++) {
        able += is_able(&view->candidates[i]);
        silent += may_return(&view->candidates[i]);
        view->untrusted += could_vote(&view->candidates[i]) && !candidate_may_keep_data(&view->candidates[i]);
    }
    if (filler != NULL && able > 0 && able % 2 == 0 && able < wanted) {
        choose(view, filler); /* All able hosts are chosen, too, so the order does not matter here. */
        able++;
    }
    view->goal = odd_goal(able, wanted);
    view->possible = odd_goal(able + silent, wanted);
    view->trusting = odd_goal(able + view->untrusted, wanted);
    while (view->chosen_count < view->goal) {
        struct candidate *best = NULL;

        for (size_t i = 0; i < view->count; i++) {
            struct candidate *candidate = &view->candidates[i];

            if (candidate->order == 0 && is_able(candidate) &&
                (best == NULL || compare_voters(view, candidate, best) < 0))
                best = candidate;
        }
        choose(view, best);
    }
}

/* Whether the host is a standby that is not known to be lost. */
static bool is_useful_standby(const struct candidate *candidate)
{
    return candidate->standby && candidate->order == 0 && !candidate_is_barred(candidate) &&
           !candidate_is_dead(candidate) && !candidate->machine->lost;
}

static void choose_standbys(struct voters_view *view)
{
    struct candidate *best;

    for (unsigned n = 0; n < STANDBYS_WANTED; n++) {
        best = NULL;
        for (size_t i = 0; i < view->count; i++) {
            struct candidate *candidate = &view->candidates[i];

            if (candidate->order == 0 && !candidate->spare && !candidate->voter &&
                (is_able(candidate) || is_useful_standby(candidate)) &&
                (best == NULL || compare_standbys(view, candidate, best) < 0))
                best = candidate;
        }
        if (best != NULL)
            best->spare = true;
    }
}

void voters_view_init(struct voters_view *view, const struct voters_facts *facts)
{
    *view = (struct voters_view){.facts = facts};
    view->candidates = xcalloc(facts->machine_count + facts->server_count, sizeof *view->candidates);
    view->servers = xcalloc(facts->machine_count + facts->server_count, sizeof *view->servers);
    for (size_t i = 0; i < facts->machine_count; i++)
        add_candidate(view, &facts->machines[i], find_server(facts, facts->machines[i].server_id));
    for (size_t i = 0; i < facts->server_count; i++)
        if (!voters_has_machine(facts, facts->servers[i].id))
            add_candidate(view, NULL, &facts->servers[i]);
    choose_voters(view);
    choose_standbys(view);
}

void voters_view_done(struct voters_view *view)
{
    free(view->candidates);
    free(view->servers);
}

const struct candidate *voters_self(const struct voters_view *view)
{
    for (size_t i = 0; i < view->count; i++)
        if (view->candidates[i].self)
            return &view->candidates[i];
    return NULL;
}

bool voters_can_spare(const struct voters_view *view, const struct candidate *candidate)
{
    size_t left = view->voters - 1;

    return view->answering - candidate_answers(candidate) >= left / 2 + 1;
}
