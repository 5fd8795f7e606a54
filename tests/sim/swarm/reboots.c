/* SPDX-License-Identifier: Apache-2.0 */
/* Rolling reboots: the users who ask for them, the hosts that obey, and law 31. Whatever the faults, a
 * request reboots a host at most once, no more machines are marked than it allows, the queue ends, and no
 * mark is left. While no fault has an effect, a reboot also keeps the majority, the voters, each service's
 * budget and each running job, and raises no problem about a machine. */
#include <config.h>

#include <string.h>

#include "base/alloc.h"
#include "fleetd/scheduler/problems/problems.h"
#include "fleetd/scheduler/reboots/queue.h"
#include "raftstore/registry/replicas.h"
#include "tests/sim/swarm/swarm.h"

#define LOOK_MS     250u
#define NEWS_MS     4000u  /* The leader knows what happened before this time. */
#define RETURN_MS   20000u /* From a boot until the host has a session and runs its units. */
#define PATIENCE_MS 90000u /* Most users cancel a queue that stands still for this long. */

static struct reboots {
    struct rebooted {
        uint64_t version; /* Of its entry, as last seen. */
        uint64_t request; /* The queued_version of the last entry that came to "rebooting". */
        char boot_id[33]; /* The boot that this entry was to end. */
        bool allows_downtime;
        bool is_down;     /* It has obeyed, and has not booted yet. */
        bool voted;       /* When it obeyed. */
        unsigned changes; /* swarm.cluster.count then. */
        uint64_t order_ms, on_ms;
        struct strlist units; /* Its active services then. */
    } hosts[SIM_HOSTS_MAX];
    uint64_t chance;
    uint64_t moved_ms; /* When an entry last changed. */
    uint64_t asked_ms; /* When the user last resumed or cancelled. */
    unsigned parallel; /* The largest that was asked for. */
    bool has_resumed, changes_leaders;
} reboots;

static bool is_faultless_since(uint64_t ms)
{
    for (unsigned i = 0; i < swarm.host_count; i++)
        if (swarm.restart_ms[i] > ms)
            return false;
    return swarm.trouble_ms <= ms;
}

void swarm_reboots_begin(void)
{
    reboots = (struct reboots){.chance = sim.seed};
}

void swarm_reboots_end(void)
{
    for (unsigned i = 0; i < swarm.host_count; i++)
        strlist_done(&reboots.hosts[i].units);
}

/* ---- users ---- */

static void post(struct sim_host *at, json_t *body)
{
    swarm_change(at, (struct change){"POST", "reboots", .body = body});
}

void swarm_reboot(const struct sim_deed *deed)
{
    const int parallel = 1 + (int)(deed->mask % 3);
    json_t *body = json_pack("{s:i, s:b, s:i}", "parallel", parallel, "allowDowntime", deed->mask >> 8 & 1,
                             "windowMs", (deed->mask >> 16) % 6 == 0 ? 30000 : 0);

    if (deed->variant == 0)
        json_object_set_new(body, "machines", json_pack("[s]", sim.hosts[deed->b].machine_id));
    else
        json_object_set_new(body, deed->variant == 1 ? "required" : "all", json_true());
    if ((deed->mask >> 24) % 8 == 0)
        json_object_update_new(body,
                               json_pack("{s:s, s:b, s:b}", "action", "cancel", "all", 0, "required", 0));
    reboots.parallel = (unsigned)parallel > reboots.parallel ? (unsigned)parallel : reboots.parallel;
    reboots.changes_leaders = deed->mask >> 9 & 1;
    post(host_a(deed), body);
}

/* A few users wait for the queue's own time limits, which takes long. */
bool swarm_reboots_go_on(void)
{
    const struct registry *truth = sim_truth();
    const bool is_halted = registry_reboots_are_halted(truth);

    if (registry_reboots_open(truth) == 0 && !is_halted) {
        for (unsigned i = 0; i < swarm.host_count; i++)
            if (machine_has_reboot_mark(registry_machine(truth, sim.hosts[i].machine_id)))
                sim_fail("law 31: the queue has ended, and %s is still marked", sim.hosts[i].name);
        return false;
    }
    if (sim.now_ms - reboots.moved_ms > REBOOT_STALL_MS + 2 * REBOOT_PASS_OVER_MS)
        sim_fail("law 31: the queue of reboots does not end");
    if (sim_leader() == NULL || sim.now_ms < reboots.asked_ms + RETURN_MS ||
        (!is_halted && (sim.seed % 60 == 0 || sim.now_ms < reboots.moved_ms + PATIENCE_MS)))
        return true;
    post(sim_leader(), json_pack("{s:s}", "action", is_halted && !reboots.has_resumed ? "resume" : "cancel"));
    reboots.has_resumed = reboots.has_resumed || is_halted;
    reboots.asked_ms = sim.now_ms;
    return true;
}

/* ---- the queue ---- */

static void on_leader_change(void *data, bool lost)
{
    if (lost || sim_leader() == NULL)
        return;
    if (sim.calm) {
        sim_member_transfer(sim_leader(), NULL);
        return;
    }
    swarm.trouble_ms = UINT64_MAX;
    deed_die(&(struct sim_deed){.a = sim_leader()->index});
}

static void check_entry(const struct sim_host *host, const struct registry_reboot *reboot)
{
    struct rebooted *known = &reboots.hosts[host->index];
    size_t marked = 0;

    REBOOT_FOREACH (other, sim_truth())
        marked += other->state == REBOOT_DRAINING || other->state == REBOOT_REBOOTING;
    if (reboot->state == REBOOT_DRAINING && marked > reboots.parallel)
        sim_fail("law 31: %zu machines are marked, and no request allowed more than %u", marked,
                 reboots.parallel);
    if (reboot->state == REBOOT_DONE && streq(reboot->boot_id, host->boot_id))
        sim_fail("law 31: %s is done without a reboot", host->name);
    if (reboot->state != REBOOT_REBOOTING)
        return;
    if (known->request == reboot->queued_version && !streq(known->boot_id, reboot->boot_id))
        sim_fail("law 31: one request reboots %s twice", host->name);
    known->request = reboot->queued_version;
    known->allows_downtime = reboot->allow_downtime;
    snprintf(known->boot_id, sizeof known->boot_id, "%s", reboot->boot_id);
}

void swarm_reboots_committed(void)
{
    REBOOT_FOREACH (reboot, sim_truth()) {
        const struct sim_host *host = sim_host_by_id(reboot->machine_id);

        if (host == NULL)
            continue;
        if (reboot->state == REBOOT_REBOOTING) /* A repeated request may have widened it. */
            reboots.hosts[host->index].allows_downtime = reboot->allow_downtime;
        if (reboots.hosts[host->index].version == reboot->version)
            continue;
        reboots.hosts[host->index].version = reboot->version;
        reboots.moved_ms = sim.now_ms;
        sim_note(host, "reboot: %s %s", reboot_state_to_string(reboot->state), reboot->reason);
        check_entry(host, reboot);
        if (reboots.changes_leaders && reboot_is_active(reboot) && swarm_draw(&reboots.chance, 3) == 0)
            sim_after(swarm_draw(&reboots.chance, 1500), SIM_NOBODY, NULL, on_leader_change, NULL);
    }
}

/* ---- the order ---- */

/* Whether a unit with that prefix is active on a host other than 'but', as far as the leader can know. */
static bool is_active_elsewhere(const struct sim_host *but, const char *name, size_t length)
{
    for (unsigned i = 0; i < swarm.host_count; i++)
        for (const struct sim_unit *unit = sim_systemd_units(&sim.hosts[i]); unit != NULL; unit = unit->next)
            if (&sim.hosts[i] != but && !reboots.hosts[i].is_down && strncmp(unit->name, name, length) == 0 &&
                (unit->state == SIM_ACTIVE || unit->left_active_ms + NEWS_MS > sim.now_ms))
                return true;
    return false;
}

static bool is_wanted(const char *name)
{
    const struct registry_unit *unit = registry_unit(sim_truth(), name);

    return unit != NULL && unit->desired == UNIT_STATE_LAUNCHED;
}

/* Replicas that stay on one machine stop together, so the budget binds only across machines. */
static void check_budget(const struct sim_host *host, const char *name)
{
    const struct registry_unit *template = registry_replica_template(sim_truth(), name);
    size_t away = 0;

    for (unsigned i = 0; i < swarm.host_count && template != NULL; i++)
        for (size_t k = 0; reboots.hosts[i].is_down && k < reboots.hosts[i].units.count; k++) {
            const char *other = reboots.hosts[i].units.items[k];

            away += strncmp(other, name, 2) == 0 && is_wanted(other) &&
                    !is_active_elsewhere(NULL, other, strlen(other));
        }
    if (away > 0 && away >= update_policy_parallel(&template->requirements->update,
                                                   (unsigned)template->replicas.number_count))
        sim_fail("law 31: %s reboots with %s, while reboots keep %zu other replicas down", host->name, name,
                 away);
}

static void check_units(const struct sim_host *host, struct rebooted *known)
{
    for (const struct sim_unit *unit = sim_systemd_units(host); unit != NULL; unit = unit->next) {
        if (!unit->running || unit->began_ms + NEWS_MS > sim.now_ms || !is_wanted(unit->name))
            continue;
        if (swarm_rules_of(unit)->job.ends && unit->state == SIM_ACTIVATING)
            sim_fail("law 31: %s reboots while the job %s runs", host->name, unit->name);
        if (swarm_rules_of(unit)->job.ends || unit->state != SIM_ACTIVE ||
            unit->active_ms + NEWS_MS > sim.now_ms)
            continue;
        if (!known->allows_downtime && !is_active_elsewhere(host, unit->name, 2))
            sim_fail("law 31: %s reboots with the only instance of %s", host->name, unit->name);
        check_budget(host, unit->name);
        strlist_add(&known->units, unit->name);
    }
}

static void check_others(const struct sim_host *host, const struct rebooted *known)
{
    size_t down = 1, voters_up = 0;

    for (unsigned i = 0; i < swarm.host_count; i++) {
        down += reboots.hosts[i].is_down;
        voters_up += i != host->index && !reboots.hosts[i].is_down && sim_votes(&sim.hosts[i]);
    }
    if (down > reboots.parallel)
        sim_fail("law 31: with %s, %zu hosts are down for reboots", host->name, down);
    if (sim_votes(host) &&
        (voters_up + 1 < sim_voters() || (!known->allows_downtime && 2 * voters_up <= sim_voters())))
        sim_fail("law 31: %s reboots, and only %zu of %zu voters stay up", host->name, voters_up,
                 sim_voters());
    if (host == sim_leader() && sim_voters() > 1 && host->leads_since_ms + NEWS_MS < sim.now_ms)
        sim_fail("law 31: %s reboots without a handover", host->name);
}

static void check_problems(const struct sim_host *host)
{
    static const enum problem_kind kinds[] = {PROBLEM_MACHINE_LOST, PROBLEM_MACHINE_MISSING,
                                              PROBLEM_MACHINE_HUNG, PROBLEM_VOTER_AWAY};

    for (size_t i = 0; i < ARRAY_SIZE(kinds) && sim_leader() != NULL; i++)
        if (scheduler_problems(sim_leader()->scheduler, kinds[i]) != NULL)
            sim_fail("law 31: the reboot of %s raises %s", host->name, problem_kind_row(kinds[i])->name);
}

/* Switches the host on a while after it has gone off. A fault may do that sooner, or cancel the shutdown. */
static void on_look(void *data, bool lost)
{
    struct sim_host *host = data;
    struct rebooted *known = &reboots.hosts[host->index];

    if (lost)
        return;
    if (is_faultless_since(known->order_ms)) {
        check_problems(host);
        if (known->voted && !sim_votes(host) && known->changes == swarm.cluster.count)
            sim_fail("law 31: %s has lost its vote during its reboot", host->name);
    }
    if (!host->powered && known->on_ms == 0)
        known->on_ms = sim.now_ms + (swarm_draw(&reboots.chance, 2) == 0 ? 2000 : 25000);
    if (!host->powered && sim.now_ms >= known->on_ms)
        sim_power_on(host);
    if (!host->powered || host->shutdown != SIM_UP) {
        sim_after(LOOK_MS, SIM_NOBODY, NULL, on_look, host);
        return;
    }
    known->is_down = false;
    swarm.reboot_ms = sim.now_ms + RETURN_MS;
    for (unsigned i = 0; i < swarm.host_count; i++)
        swarm.reboot_ms = reboots.hosts[i].is_down ? UINT64_MAX : swarm.reboot_ms;
}

void swarm_reboots_ordered(struct sim_host *host)
{
    struct rebooted *known = &reboots.hosts[host->index];

    if (!streq(known->boot_id, host->boot_id))
        sim_fail("law 31: %s obeys an order that is not for this boot", host->name);
    if (known->is_down)
        return;
    strlist_done(&known->units);
    if (is_faultless_since(sim.now_ms)) {
        check_others(host, known);
        check_units(host, known);
    }
    known->is_down = true;
    known->voted = sim_votes(host);
    known->changes = swarm.cluster.count - swarm.cluster.open;
    known->order_ms = sim.now_ms;
    known->on_ms = 0;
    swarm.reboot_ms = UINT64_MAX;
    sim_shutdown(host, false);
    sim_after(LOOK_MS, SIM_NOBODY, NULL, on_look, host);
}

bool swarm_is_rebooting(const struct sim_host *host)
{
    return reboots.hosts[host->index].is_down;
}
