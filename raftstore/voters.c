/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/voters.h"

#include "base/str.h"
#include "raftstore/voters_choice.h"

static bool change(struct voters_plan *plan, const struct candidate *candidate, enum server_role role)
{
    plan->act = VOTERS_CHANGE;
    plan->server_id = candidate->machine != NULL ? candidate->machine->server_id : candidate->server->id;
    plan->address = candidate->machine != NULL ? candidate->machine->address : candidate->server->address;
    plan->role = role;
    return true;
}

/* The first of the chosen candidates that is ready for its vote. *ret_count: the number of those. */
static const struct candidate *next_ready(const struct voters_view *view, size_t *ret_count)
{
    const struct candidate *best = NULL;

    *ret_count = 0;
    for (size_t i = 0; i < view->count; i++) {
        const struct candidate *candidate = &view->candidates[i];

        if (!candidate_joins(candidate) || !candidate_is_ready(candidate))
            continue;
        (*ret_count)++;
        if (best == NULL || candidate->order < best->order)
            best = candidate;
    }
    return best;
}

/* How easily the cluster can do without this voter's vote. */
static int dispensable(const struct candidate *candidate)
{
    if (candidate_is_dead(candidate) && !candidate_answers(candidate))
        return 4;
    if (!candidate_answers(candidate))
        return 3;
    return candidate_is_barred(candidate) ? 2 : candidate->machine->no_leader;
}

/* The most dispensable voter that should lose its vote, except the leader; the last one of equals. */
static const struct candidate *next_dropout(const struct voters_view *view)
{
    const struct candidate *best = NULL;

    for (size_t i = 0; i < view->count; i++) {
        const struct candidate *candidate = &view->candidates[i];

        if (candidate_drops_out(candidate) && !candidate->self &&
            (best == NULL || dispensable(candidate) >= dispensable(best)))
            best = candidate;
    }
    return best;
}

/* Whether this number of voters is too high only until silent hosts have a session again. Then no vote is
 * taken away. */
static bool is_held(const struct voters_view *view, size_t voters)
{
    return voters > view->goal && voters <= view->possible;
}

/* Whether the host will not vote again, even if it has a session again. */
static bool is_out_for_good(const struct candidate *candidate)
{
    return candidate_is_barred(candidate) || candidate_is_dead(candidate);
}

/* Whether the vote of another host can be taken away at once after a promotion. */
static bool can_follow(const struct voters_view *view)
{
    bool dropouts = false, out = false;

    for (size_t i = 0; i < view->count; i++)
        if (candidate_drops_out(&view->candidates[i])) {
            dropouts = true;
            out = out || is_out_for_good(&view->candidates[i]);
        }
    return out || (dropouts && !is_held(view, view->voters + 1));
}

static bool promote(const struct voters_view *view, struct voters_plan *plan)
{
    size_t ready;
    const struct candidate *candidate = next_ready(view, &ready);
    bool even = view->voters % 2 == 0;

    if (ready == 0)
        return false;
    /* The number of voters may become even only if the next step makes it odd again (docs/design/consensus.md
     * §9, rules 1 and 3). */
    if (even ? view->voters >= view->goal
             : view->voters > view->goal || (!can_follow(view) && (view->voters == view->goal || ready < 2)))
        return false;
    return change(plan, candidate, SERVER_VOTER);
}

static bool demote(const struct voters_view *view, struct voters_plan *plan)
{
    const struct candidate *candidate = next_dropout(view);
    bool even = view->voters % 2 == 0, held = is_held(view, view->voters);

    if (candidate == NULL ||
        !(even ? is_out_for_good(candidate) || !held : view->voters > view->goal && !held) ||
        !voters_can_spare(view, candidate) || candidate_guards_files(candidate))
        return false;
    return change(plan, candidate, candidate->machine != NULL ? SERVER_STANDBY : SERVER_REMOVED);
}

/* If no host should vote, the present voters continue. */
static bool keeps_vote(const struct voters_view *view, const struct candidate *candidate)
{
    return candidate->order != 0 || (view->goal == 0 && candidate->machine != NULL);
}

/* Adds the hosts that are alive and keep their votes. */
static void add_heirs(const struct voters_view *view, bool no_leaders, struct voters_plan *plan)
{
    for (size_t i = 0; i < view->count && plan->heir_count < RAFT_SERVERS_MAX; i++) {
        const struct candidate *candidate = &view->candidates[i];

        if (candidate->voter && !candidate->self && keeps_vote(view, candidate) &&
            candidate->machine->alive && candidate->machine->no_leader == no_leaders)
            plan->heirs[plan->heir_count++] = candidate->machine->server_id;
    }
}

static bool hand_over(struct voters_plan *plan)
{
    plan->act = plan->heir_count > 0 ? VOTERS_HAND_OVER : VOTERS_NOTHING;
    return plan->heir_count > 0;
}

/* If this leader should not vote, it hands leadership over to a host that should. */
static bool hand_over_vote(const struct voters_view *view, const struct candidate *self,
                           struct voters_plan *plan)
{
    if (self == NULL || !candidate_drops_out(self))
        return false;
    add_heirs(view, false, plan);
    if (plan->heir_count == 0)
        add_heirs(view, true, plan);
    return hand_over(plan);
}

/* All remaining voters are leaving or demoted. They keep their votes until other hosts come, except removed
 * machines. A removed machine cannot join again before it has lost its vote, and may be the only host that
 * could take over the others' votes. So it loses its vote even if that makes the number of voters even. */
static bool dismiss_removed(const struct voters_view *view, struct voters_plan *plan)
{
    const struct candidate *best = NULL;

    for (size_t i = 0; i < view->count; i++) {
        const struct candidate *candidate = &view->candidates[i];

        if (candidate->voter && !candidate->self && candidate->machine == NULL &&
            (best == NULL || dispensable(candidate) >= dispensable(best)))
            best = candidate;
    }
    return best != NULL && voters_can_spare(view, best) && change(plan, best, SERVER_REMOVED);
}

static bool voter_step(const struct voters_view *view, struct voters_plan *plan)
{
    if (view->goal == 0)
        return dismiss_removed(view, plan);
    return promote(view, plan) || demote(view, plan) || hand_over_vote(view, voters_self(view), plan);
}

/* Adds a future voter first, and then the extra standby. */
static bool add_standby(const struct voters_view *view, struct voters_plan *plan)
{
    const struct candidate *best = NULL;

    for (size_t i = 0; i < view->count; i++) {
        const struct candidate *candidate = &view->candidates[i];

        if (candidate->voter || candidate->standby || !(candidate->order != 0 || candidate->spare) ||
            voters_holder(view, candidate) != NULL)
            continue;
        if (best == NULL || (candidate->order != 0 && (best->order == 0 || candidate->order < best->order)))
            best = candidate;
    }
    return best != NULL && change(plan, best, SERVER_STANDBY);
}

/* Whether a standby is not needed. A silent one stays until it is alive or lost. */
static bool is_surplus(const struct candidate *candidate)
{
    return candidate->server != NULL && !candidate->voter && candidate->order == 0 && !candidate->spare &&
           (candidate_is_barred(candidate) || candidate_is_dead(candidate) || candidate->machine->lost ||
            candidate->machine->alive);
}

static bool remove_standby(const struct voters_view *view, struct voters_plan *plan)
{
    const struct candidate *best = NULL;
    bool spare = false;

    for (size_t i = 0; i < view->count; i++)
        spare = spare || (view->candidates[i].spare && view->candidates[i].standby);
    for (size_t i = 0; i < view->count; i++) {
        const struct candidate *candidate = &view->candidates[i];

        /* The last copy beyond the voters is kept, even on a lost host. */
        if (is_surplus(candidate) && (spare || candidate_is_barred(candidate)) &&
            !candidate_guards_files(candidate))
            best = candidate;
    }
    return best != NULL && change(plan, best, SERVER_REMOVED);
}

/* Removes a server without a vote that belongs to no machine. */
static bool remove_stranger(const struct voters_view *view, struct voters_plan *plan)
{
    for (size_t i = 0; i < view->count; i++)
        if (view->candidates[i].machine == NULL && !view->candidates[i].voter)
            return change(plan, &view->candidates[i], SERVER_REMOVED);
    return false;
}

/* Whether another host, which should be added, now has the address that the log has for this server. */
static bool blocks_address(const struct voters_view *view, const struct candidate *candidate)
{
    for (size_t i = 0; i < view->count; i++) {
        const struct candidate *other = &view->candidates[i];

        if (other->server == NULL && other->machine->alive &&
            streq(other->machine->address, candidate->server->address))
            return true;
    }
    return false;
}

static bool may_be_removed(const struct voters_view *view, const struct candidate *candidate)
{
    if (!candidate->voter)
        return true;
    return voters_can_spare(view, candidate) &&
           (view->voters >= view->goal || blocks_address(view, candidate));
}

/* Removes a server that has moved. It is added again like any other host. If its address were changed in
 * place, one half of the servers could hear it at the old address, and the other half a copy of it at the new
 * one (docs/design/consensus.md §5.2). */
static bool remove_moved(const struct voters_view *view, struct voters_plan *plan)
{
    for (size_t i = 0; i < view->count; i++) {
        const struct candidate *candidate = &view->candidates[i];

        if (candidate->self || !candidate_has_moved(candidate) || !may_be_removed(view, candidate))
            continue;
        change(plan, candidate, SERVER_REMOVED);
        plan->address = candidate->server->address;
        return true;
    }
    return false;
}

static bool moves_itself(const struct voters_view *view, const struct candidate *candidate)
{
    return candidate->self && candidate->voter && view->voters == 1 && candidate_has_moved(candidate);
}

/* Whether a host needs the address of this candidate, which will never answer there again. */
static bool waits_for_address(const struct voters_view *view, const struct candidate *waiting,
                              const struct candidate *candidate)
{
    if (moves_itself(view, waiting))
        return true;
    if (waiting->server != NULL || !waiting->machine->alive || !is_out_for_good(candidate))
        return false;
    if (!candidate->voter)
        return waiting->order != 0 || waiting->spare;
    return waiting->order != 0 && !candidate_answers(candidate) && voters_can_spare(view, candidate);
}

/* Removes a host that is gone, because another host has its address now. libraft refuses two servers at one
 * address. A host whose address belongs to a living server gets no part, and does not block the other
 * hosts. */
static bool free_address(const struct voters_view *view, struct voters_plan *plan)
{
    for (size_t i = 0; i < view->count; i++) {
        const struct candidate *waiting = &view->candidates[i], *candidate = voters_holder(view, waiting);

        if (candidate == NULL || candidate->self || !waits_for_address(view, waiting, candidate))
            continue;
        change(plan, candidate, SERVER_REMOVED);
        plan->address = candidate->server->address;
        return true;
    }
    return false;
}

static bool move_self(const struct voters_view *view, struct voters_plan *plan)
{
    const struct candidate *self = voters_self(view);

    if (self == NULL || !moves_itself(view, self))
        return false;
    plan->act = VOTERS_MOVE_SELF;
    plan->server_id = self->machine->server_id;
    plan->address = self->machine->address;
    return true;
}

static void add_heirs_by_place(const struct voters_view *view, bool moved, struct voters_plan *plan)
{
    for (size_t i = 0; i < view->count && plan->heir_count < RAFT_SERVERS_MAX; i++) {
        const struct candidate *candidate = &view->candidates[i];

        if (candidate->voter && !candidate->self && candidate->order != 0 && candidate->machine->alive &&
            candidate_has_moved(candidate) == moved)
            plan->heirs[plan->heir_count++] = candidate->machine->server_id;
    }
}

/* If this leader has moved, only another leader can remove it and add it again. It prefers a new leader that
 * has not moved itself. */
static bool hand_over_to_move(const struct voters_view *view, struct voters_plan *plan)
{
    const struct candidate *self = voters_self(view);

    if (self == NULL || !self->voter || !candidate_has_moved(self) || !may_be_removed(view, self))
        return false;
    add_heirs_by_place(view, false, plan);
    if (plan->heir_count == 0 && blocks_address(view, self))
        add_heirs_by_place(view, true, plan);
    return hand_over(plan);
}

/* This leader must not lead (disable_engine), and another host could. */
static bool waits_for_leader(const struct voters_view *view, struct voters_plan *plan)
{
    const struct candidate *self = voters_self(view);

    if (self == NULL || self->machine == NULL || !self->machine->no_leader)
        return false;
    add_heirs(view, false, plan);
    return hand_over(plan);
}

/* This leader has just founded the cluster and is not registered yet, or was removed and elected before it
 * lost its vote. It hands leadership over, if need be to a host that is to lose its vote, too. Only if all
 * voters were removed does it bring in others itself. */
static bool hand_over_as_stranger(const struct voters_view *view, struct voters_plan *plan)
{
    if (hand_over_vote(view, voters_self(view), plan))
        return true;
    for (size_t i = 0; i < view->count && plan->heir_count < RAFT_SERVERS_MAX; i++)
        if (view->candidates[i].voter && !view->candidates[i].self && view->candidates[i].machine != NULL &&
            view->candidates[i].machine->alive)
            plan->heirs[plan->heir_count++] = view->candidates[i].machine->server_id;
    return hand_over(plan);
}

/* A removed leader is about to forget its data, so it must not shrink the majority around itself. */
static bool takes_members_vote(const struct voters_view *view, const struct voters_plan *plan)
{
    for (size_t i = 0; i < view->count && plan->act == VOTERS_CHANGE && plan->role != SERVER_VOTER; i++) {
        const struct candidate *candidate = &view->candidates[i];

        if (candidate->voter && candidate->machine != NULL &&
            candidate->machine->server_id == plan->server_id)
            return true;
    }
    return false;
}

void voters_plan(const struct voters_facts *facts, struct voters_plan *ret)
{
    struct voters_view view;

    *ret = (struct voters_plan){.act = VOTERS_NOTHING};
    voters_view_init(&view, facts);
    if (!voters_has_machine(facts, facts->self) &&
        (hand_over_as_stranger(&view, ret) || facts->machine_count == 0)) {
        voters_explain(&view, ret);
        voters_view_done(&view);
        return;
    }
    if (!remove_stranger(&view, ret) && !free_address(&view, ret) && !move_self(&view, ret) &&
        !remove_moved(&view, ret) && !hand_over_to_move(&view, ret) && !waits_for_leader(&view, ret) &&
        !voter_step(&view, ret) && !add_standby(&view, ret))
        remove_standby(&view, ret);
    if (!voters_has_machine(facts, facts->self) && takes_members_vote(&view, ret))
        *ret = (struct voters_plan){.act = VOTERS_NOTHING};
    voters_explain(&view, ret);
    voters_view_done(&view);
}
