/* SPDX-License-Identifier: Apache-2.0 */
/* Explains the plan of voters.c to people, and answers their wishes: to promote, demote or remove a machine,
 * or to transfer leadership. */
#include <config.h>

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "raftstore/voters_choice.h"

/* ---- helpers ---- */

static void add_time(struct strbuf *to, uint64_t ms)
{
    uint64_t s = ms / 1000;

    if (s < 120)
        strbuf_addf(to, "%" PRIu64 " s", s);
    else if (s < 2 * 3600)
        strbuf_addf(to, "%" PRIu64 " min", s / 60);
    else
        strbuf_addf(to, "%" PRIu64 " h", s / 3600);
}

/* The first voter that should lose its vote and passes the test; NULL: none. */
static const struct candidate *find_dropout(const struct voters_view *view,
                                            bool (*is_so)(const struct candidate *candidate))
{
    for (size_t i = 0; i < view->count; i++)
        if (candidate_drops_out(&view->candidates[i]) && is_so(&view->candidates[i]))
            return &view->candidates[i];
    return NULL;
}

static bool is_anyone(const struct candidate *candidate)
{
    return true;
}

static const struct candidate *first_dropout(const struct voters_view *view)
{
    const struct candidate *candidate = find_dropout(view, candidate_is_dead);

    if (candidate == NULL)
        candidate = find_dropout(view, candidate_is_barred);
    return candidate != NULL ? candidate : find_dropout(view, is_anyone);
}

static const struct candidate *first_joiner(const struct voters_view *view)
{
    const struct candidate *best = NULL;

    for (size_t i = 0; i < view->count; i++)
        if (candidate_joins(&view->candidates[i]) &&
            (best == NULL || view->candidates[i].order < best->order))
            best = &view->candidates[i];
    return best;
}

static void add_reason(const struct voters_view *view, const struct candidate *candidate, struct strbuf *to)
{
    if (candidate->machine == NULL) {
        strbuf_add(to, "no longer a machine of the cluster");
    } else if (candidate->machine->gone) {
        strbuf_add(to, "away for ");
        add_time(to, candidate->machine->away_ms);
    } else if (candidate->machine->leaving) {
        strbuf_add(to, "it leaves the cluster");
    } else if (candidate->machine->wish == VOTE_NEVER) {
        strbuf_add(to, "demoted");
    } else if (candidate->machine->no_leader) {
        strbuf_add(to, "it must not lead: disable_engine");
    } else if (view->voters > view->goal + (first_joiner(view) != NULL)) {
        strbuf_addf(to, "the target is %zu", view->goal);
    } else if (view->facts->spread_by[0] != '\0') {
        strbuf_addf(to, "spread by %s", view->facts->spread_by);
    } else {
        strbuf_add(to, "others were promoted");
    }
}

static const char *stage_of(const struct candidate *candidate)
{
    if (!candidate->standby)
        return "gets a copy of the data";
    return candidate_is_ready(candidate) ? "gets its vote" : "is catching up";
}

/* The candidate whose role the plan changes; NULL: none. */
static const struct candidate *find_changed(const struct voters_view *view, const struct voters_plan *plan)
{
    for (size_t i = 0; plan->act == VOTERS_CHANGE && i < view->count; i++) {
        const struct candidate *candidate = &view->candidates[i];

        if ((candidate->machine != NULL ? candidate->machine->server_id : candidate->server->id) ==
            plan->server_id)
            return candidate;
    }
    return NULL;
}

/* ---- explaining the plan ---- */

static bool explain_replacement(const struct voters_view *view, struct strbuf *to)
{
    const struct candidate *out = first_dropout(view), *in = first_joiner(view);

    if (out == NULL || in == NULL)
        return false;
    strbuf_addf(to, "replacing %s (", candidate_name(out));
    add_reason(view, out, to);
    strbuf_addf(to, ") by %s, which %s", candidate_name(in), stage_of(in));
    return true;
}

static bool explain_growth(const struct voters_view *view, struct strbuf *to)
{
    const struct candidate *in = first_joiner(view);

    if (in == NULL)
        return false;
    strbuf_addf(to, "from %zu to %zu voters: %s %s", view->voters, view->goal, candidate_name(in),
                stage_of(in));
    return true;
}

static bool explain_loss(const struct voters_view *view, const struct voters_plan *plan, struct strbuf *to)
{
    const struct candidate *out = find_changed(view, plan);

    if (out == NULL || !candidate_drops_out(out))
        out = first_dropout(view);

    if (out == NULL)
        return false;
    if (view->goal == 0 && plan->act == VOTERS_NOTHING) {
        strbuf_addf(to, "%s keeps its vote (", candidate_name(out));
        add_reason(view, out, to);
        strbuf_add(to, "), since no other machine can take it");
    } else if (plan->act == VOTERS_HAND_OVER) {
        strbuf_addf(to, "%s hands leadership over (", candidate_name(out));
        add_reason(view, out, to);
        strbuf_add(to, ")");
    } else if (plan->act == VOTERS_NOTHING && !voters_can_spare(view, out)) {
        strbuf_addf(to, "%s (", candidate_name(out));
        add_reason(view, out, to);
        strbuf_addf(
            to,
            ") keeps its vote for now: the other voters that respond (%zu of %zu) would not be a majority",
            view->answering - 1, view->voters - 1);
    } else if (plan->act == VOTERS_NOTHING && candidate_guards_files(out)) {
        return true; /* See explain_files(). */
    } else if (plan->act == VOTERS_NOTHING) {
        strbuf_addf(to, "%s keeps its vote until unreachable machines have connected or are lost",
                    candidate_name(out));
    } else {
        strbuf_addf(to, "%s loses its vote (", candidate_name(out));
        add_reason(view, out, to);
        strbuf_add(to, ")");
    }
    return true;
}

/* Voters that are away, and what will happen to them. */
static void explain_absence(const struct voters_view *view, struct strbuf *to)
{
    for (size_t i = 0; i < view->count; i++) {
        const struct candidate *candidate = &view->candidates[i];

        if (!candidate->voter || candidate->order == 0 || candidate->self ||
            !(candidate->machine->lost || candidate->machine->gone))
            continue;
        strbuf_addf(to, "%s%s has been down for ", to->size > 0 ? "; " : "", candidate_name(candidate));
        add_time(to, candidate->machine->away_ms);
        if (candidate->machine->gone) {
            strbuf_addf(to,
                        ", and no other machine can take its vote: %s, or remove it (fleetctl "
                        "remove-machine)",
                        view->untrusted > 0 ? "promote one (fleetctl promote)" : "add one");
        } else {
            strbuf_add(to, ": after ");
            add_time(to, view->facts->grace_ms);
            strbuf_add(to, " another machine gets its vote, if there is one");
        }
    }
}

/* Hosts that cannot be added, because a server has their address. */
static void explain_taken_addresses(const struct voters_view *view, struct strbuf *to)
{
    for (size_t i = 0; i < view->count; i++) {
        const struct candidate *candidate = &view->candidates[i], *holder = voters_holder(view, candidate);

        if (candidate->server == NULL && (candidate->order != 0 || candidate->spare) && holder != NULL)
            strbuf_addf(to,
                        "%s%s has the address of %s, and gets no copy of the data until that one is removed",
                        to->size > 0 ? "; " : "", candidate_name(candidate), candidate_name(holder));
    }
}

/* Hosts that should leave, but have files that too few voters have. */
static void explain_files(const struct voters_view *view, struct strbuf *to)
{
    for (size_t i = 0; i < view->count; i++) {
        const struct candidate *candidate = &view->candidates[i];

        if (candidate->order == 0 && !candidate->spare && candidate_guards_files(candidate))
            strbuf_addf(to, "%s%s stays until a majority of the other voters has its files",
                        to->size > 0 ? "; " : "", candidate_name(candidate));
    }
}

/* Hosts that could vote, but are not trusted with the data. */
static void explain_untrusted(const struct voters_view *view, struct strbuf *to)
{
    if (view->trusting <= view->goal)
        return;
    strbuf_addf(
        to,
        "%s%zu of %u voters: there are other machines, but with host_role=%s only promoted ones get a "
        "copy of the data: fleetctl promote MACHINE",
        to->size > 0 ? "; " : "", view->goal, view->facts->wanted, view->facts->host_role);
}

/* Warns if the loss of one more voter would stop the cluster. */
static void warn_of_losses(const struct voters_view *view, struct strbuf *to)
{
    if (view->voters > 1 && view->answering < view->voters && view->answering <= view->voters / 2 + 1)
        strbuf_addf(to,
                    "%s%zu of %zu voters respond: if one more is lost, the cluster accepts no changes until "
                    "one is back",
                    to->size > 0 ? "; " : "", view->answering, view->voters);
}

void voters_explain(const struct voters_view *view, struct voters_plan *plan)
{
    struct strbuf text = {0};
    const struct candidate *changed = find_changed(view, plan), *self = voters_self(view);

    if (plan->act == VOTERS_MOVE_SELF)
        strbuf_add(&text, "this host, the only voter, has a new address: it updates the log once no other "
                          "host responds in its name at the old one");
    else if (plan->act == VOTERS_HAND_OVER && self != NULL && candidate_has_moved(self))
        strbuf_add(
            &text,
            "this host has a new address: the next leader removes it from the voters and adds it again");
    else if (changed != NULL && plan->role == SERVER_REMOVED && candidate_has_moved(changed))
        strbuf_addf(&text, "%s has a new address: it is removed from consensus and added again",
                    candidate_name(changed));
    else if (!explain_replacement(view, &text) && !explain_loss(view, plan, &text) &&
             !explain_growth(view, &text) && plan->act == VOTERS_HAND_OVER)
        strbuf_add(&text, "leadership goes to a machine that may lead (disable_engine)");
    if (text.size == 0 && changed != NULL)
        strbuf_addf(&text, "%s %s", candidate_name(changed),
                    plan->role == SERVER_REMOVED ? "needs no copy of the data any more"
                                                 : "gets a copy of the data, so that it can replace a voter");
    explain_files(view, &text);
    explain_absence(view, &text);
    explain_taken_addresses(view, &text);
    explain_untrusted(view, &text);
    warn_of_losses(view, &text);
    if (text.size > 0)
        snprintf(plan->why, sizeof plan->why, "%s", text.text);
    strbuf_done(&text);
}

/* ---- answering wishes ---- */

/* Why this host could not lead; NULL: it could. */
static const char *unfit_to_lead(const struct candidate *candidate)
{
    if (!candidate->voter)
        return "it does not vote (fleetctl promote)";
    if (candidate->machine->no_leader)
        return "it must not lead (disable_engine in its fleet.conf)";
    if (candidate->order == 0)
        return "it is about to lose its vote";
    return candidate->machine->alive ? NULL : "it does not respond";
}

int voters_heirs(const struct voters_facts *facts, uint64_t server_id, uint64_t *ret, size_t *ret_count,
                 struct err *err)
{
    struct voters_view view;
    size_t count = 0;
    int r = server_id == 0 ? err_set(err, -EBUSY, "no other voter can lead")
                           : err_set(err, -EBUSY, "it has no part in consensus");

    voters_view_init(&view, facts);
    for (size_t i = 0; i < view.count && count < RAFT_SERVERS_MAX; i++) {
        const struct candidate *candidate = &view.candidates[i];
        const char *why =
            candidate->machine != NULL ? unfit_to_lead(candidate) : "it is not a machine of the cluster";

        if (candidate->machine == NULL || candidate->self ||
            (server_id != 0 && candidate->machine->server_id != server_id))
            continue;
        if (why == NULL)
            ret[count++] = candidate->machine->server_id;
        else if (server_id != 0)
            err_set(err, -EBUSY, "%s cannot lead: %s", candidate_name(candidate), why);
    }
    voters_view_done(&view);
    *ret_count = count;
    return count > 0 ? 0 : r;
}

static bool is_among(uint64_t id, const uint64_t *ids, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (ids[i] == id)
            return true;
    return false;
}

/* The machines as they would be if these did not vote. The caller frees the array. */
static struct voters_machine *without(const struct voters_facts *facts, const uint64_t *ids, size_t count)
{
    struct voters_machine *machines = xmemdup(facts->machines, facts->machine_count * sizeof *machines);

    for (size_t i = 0; i < facts->machine_count; i++)
        if (is_among(machines[i].server_id, ids, count))
            machines[i].wish = VOTE_NEVER;
    return machines;
}

int voters_may_demote(const struct voters_facts *facts, const uint64_t *server_ids, size_t count,
                      struct err *err)
{
    _cleanup_(freep) struct voters_machine *machines = without(facts, server_ids, count);
    struct voters_facts then_facts = *facts;
    struct voters_view now, then;
    int r = 0;

    then_facts.machines = machines;
    voters_view_init(&now, facts);
    voters_view_init(&then, &then_facts);
    if (then.goal == 0)
        r = err_set(err, -EBUSY, "no other machine could vote: let one join first");
    else if (then.goal < now.goal)
        r = err_set(err, -EBUSY,
                    "that would leave %zu voter%s of %zu, and the cluster would survive fewer failures: let "
                    "other hosts join first, or lower the setting voters",
                    then.goal, then.goal == 1 ? "" : "s", now.goal);
    voters_view_done(&now);
    voters_view_done(&then);
    return r;
}

/* Whether a voter has had no time to respond, as to a leader that has just taken over. */
static bool awaits_response(const struct voters_view *view)
{
    for (size_t i = 0; i < view->count; i++) {
        const struct candidate *candidate = &view->candidates[i];

        if (candidate->voter && !candidate_answers(candidate) && candidate->machine != NULL &&
            !candidate->machine->lost && candidate->machine->away_ms < VOTERS_ANSWER_MS)
            return true;
    }
    return false;
}

int voters_may_remove(const struct voters_facts *facts, uint64_t server_id, struct err *err)
{
    struct voters_view view;
    int r = 0;

    voters_view_init(&view, facts);
    for (size_t i = 0; i < view.count && r >= 0; i++) {
        const struct candidate *candidate = &view.candidates[i];

        if (candidate->voter && candidate->server->id == server_id && !voters_can_spare(&view, candidate))
            r = err_set(err, awaits_response(&view) ? -EAGAIN : -EBUSY,
                        "%s votes, and of the %zu other voters only %zu respond%s: without it the cluster "
                        "would lose its quorum. Bring the others back first, or wait until they are replaced "
                        "(fleetctl list-members)",
                        candidate_name(candidate), view.voters - 1, view.answering - 1,
                        view.answering - 1 == 1 ? "s" : "");
        else if (candidate_guards_files(candidate) && candidate->machine->server_id == server_id)
            r = err_set(
                err, -EAGAIN,
                "%s has files of the file store that a majority of the other voters lacks: retry when "
                "they have been copied. If that fails, the journal of fleetd on those voters says why",
                candidate_name(candidate));
    }
    voters_view_done(&view);
    return r;
}

int voters_may_promote(const struct voters_facts *facts, const uint64_t *server_ids, size_t count,
                       struct err *err)
{
    size_t wished = 0;

    for (size_t i = 0; i < facts->machine_count; i++) {
        const struct voters_machine *machine = &facts->machines[i];
        bool named = is_among(machine->server_id, server_ids, count);

        wished += named || (machine->wish == VOTE_ALWAYS && !machine->leaving);
        if (named && machine->no_leader)
            return err_set(err, -EBUSY,
                           "%s must not lead (disable_engine in its fleet.conf), so it votes only if there "
                           "are too few others",
                           machine->name);
        if (named && machine->leaving)
            return err_set(err, -EBUSY, "%s leaves the cluster", machine->name);
        if (named && !machine->alive)
            return err_set(err, -EBUSY, "%s is down or does not respond", machine->name);
    }
    if (wished > facts->wanted)
        return err_set(err, -EBUSY,
                       "%zu machines would have to vote, but the target is %u voters: demote others or let "
                       "the cluster choose (promote --automatic), or raise the setting voters",
                       wished, facts->wanted);
    return 0;
}
