/* SPDX-License-Identifier: Apache-2.0 */
/* The deeds that are faults: of the network, of hosts, of leases and of leaders; and changed configurations.
 */
#include <config.h>

#include <stdlib.h>

#include "base/alloc.h"
#include "tests/sim/sim-menu.h"

#define SHUTDOWN_OF_8 7u /* The eighth of the power cuts that is an orderly shutdown instead. */

/* ---- the network ---- */

static void restore_link(void *data, bool lost)
{
    size_t pair = (size_t)data;

    sim_link_set((unsigned)(pair / SIM_HOSTS_MAX), (unsigned)(pair % SIM_HOSTS_MAX), true);
}

static void cut(unsigned from, unsigned to, uint64_t ms)
{
    if (from == to)
        return;
    sim_link_set(from, to, false);
    sim_after(ms, SIM_NOBODY, NULL, restore_link, (void *)(size_t)(from * SIM_HOSTS_MAX + to));
}

void deed_one_way(const struct sim_deed *deed)
{
    cut(deed->a, deed->b, deed->ms);
}

static void cut_off(unsigned host, uint64_t ms)
{
    for (unsigned i = 0; i < sim.host_count; i++) {
        cut(host, i, ms);
        cut(i, host, ms);
    }
}

void deed_isolate(const struct sim_deed *deed)
{
    cut_off(deed->a, deed->ms);
}

void deed_deaf(const struct sim_deed *deed)
{
    for (unsigned i = 0; i < sim.host_count; i++)
        cut(i, deed->a, deed->ms);
}

void deed_split(const struct sim_deed *deed)
{
    for (unsigned i = 0; i < sim.host_count; i++)
        for (unsigned j = 0; j < sim.host_count; j++)
            if ((deed->mask >> (i % 64) & 1) != (deed->mask >> (j % 64) & 1))
                cut(i, j, deed->ms);
}

static void restore_net(void *data, bool lost)
{
    sim_net_set_delay((unsigned)(size_t)data, 0);
    sim_net_set_loss((unsigned)(size_t)data, 0);
}

void deed_delay(const struct sim_deed *deed)
{
    sim_net_set_delay(deed->a, 20u << deed->variant);
    sim_after(deed->ms, SIM_NOBODY, NULL, restore_net, (void *)(size_t)deed->a);
}

void deed_loss(const struct sim_deed *deed)
{
    sim_net_set_loss(deed->a, 2 + deed->variant);
    sim_after(deed->ms, SIM_NOBODY, NULL, restore_net, (void *)(size_t)deed->a);
}

/* ---- hosts ---- */

static void freeze_host(struct sim_host *host, uint64_t ms)
{
    if (!host->running || host->frozen_until_ms >= sim.now_ms + ms)
        return;
    if (sim_fleetd_acts(host))
        host->froze_ms = sim.now_ms;
    host->frozen_until_ms = sim.now_ms + ms;
}

void deed_freeze(const struct sim_deed *deed)
{
    freeze_host(host_a(deed), deed->ms);
}

void deed_suspend(const struct sim_deed *deed)
{
    struct sim_host *host = host_a(deed);

    if (!host->powered || host->suspended_until_ms >= sim.now_ms + deed->ms)
        return;
    if (sim_fleetd_acts(host))
        host->froze_ms = sim.now_ms;
    if (host->suspended_until_ms <= sim.now_ms)
        host->suspended_ms = sim.now_ms;
    host->suspended_until_ms = sim.now_ms + deed->ms;
}

static void on_restart(void *data, bool lost)
{
    if (!lost)
        sim_fleetd_start(data);
}

static void kill_host(struct sim_host *host, uint64_t ms)
{
    sim_fleetd_kill(host);
    if (host->powered)
        sim_after(ms, SIM_HOST, host, on_restart, host);
}

void deed_die(const struct sim_deed *deed)
{
    kill_host(host_a(deed), deed->variant < 3 ? 100 : deed->ms);
}

static void on_terminated(void *data, bool lost)
{
    struct sim_host *host = data;

    if (lost)
        return;
    sim_fleetd_kill(host); /* systemd kills a fleetd that takes too long to stop. */
    sim_fleetd_start(host);
}

void deed_die_within(const struct sim_deed *deed)
{
    sim_fleetd_kill_in(host_a(deed), 1 + (unsigned)(deed->mask % 30));
}

void deed_leader_dies_within(const struct sim_deed *deed)
{
    if (sim_leader() != NULL)
        sim_fleetd_kill_in(sim_leader(), 1 + (unsigned)(deed->mask % 30));
}

void deed_restart(const struct sim_deed *deed)
{
    struct sim_host *host = host_a(deed);

    if (!sim_fleetd_acts(host))
        return;
    sim_fleetd_stop(host);
    sim_after(500, SIM_HOST, host, on_terminated, host);
}

static void on_power(void *data, bool lost)
{
    sim_power_on(data);
}

/* The host stays off for longer than logind delays a shutdown. */
static void shutdown_in_order(const struct sim_deed *deed)
{
    sim_shutdown(host_a(deed), deed->variant == 5);
    sim_after(6000 + deed->ms, SIM_NOBODY, NULL, on_power, host_a(deed));
}

void deed_power_cut(const struct sim_deed *deed)
{
    if (deed->mask % 8 == SHUTDOWN_OF_8) {
        shutdown_in_order(deed);
        return;
    }
    sim_power_cut(host_a(deed));
    sim_after(deed->variant < 2 ? 1000 : deed->ms, SIM_NOBODY, NULL, on_power, host_a(deed));
}

static void on_copy_ends(void *data, bool lost)
{
    sim_power_cut(data);
}

bool sim_is_displaced(const struct sim_host *host)
{
    const struct registry_machine *machine = registry_machine(sim_truth(), host->machine_id);

    return host->has_member && machine != NULL && machine->server_id != host->member.server_id;
}

/* The cluster cannot recover from two of three hosts that have lost their places. That is no fault, but an
 * operator's mistake: the hosts join anew, and their data are gone. */
static bool is_any_displaced(void)
{
    for (unsigned i = 0; i < sim.host_count; i++)
        if (sim_is_displaced(&sim.hosts[i]))
            return true;
    return false;
}

/* The last host is reserved for copies. */
void deed_copy(const struct sim_deed *deed)
{
    struct sim_host *host = &sim.hosts[sim.host_count - 1];

    if (host->powered || host == host_a(deed) || is_any_displaced())
        return;
    sim_copy(host, host_a(deed), deed->variant < 3);
    sim_after(deed->ms + 4000, SIM_NOBODY, NULL, on_copy_ends, host);
}

static void on_slow(void *data, bool lost)
{
    ((struct sim_host *)data)->disk_slow_ms = 0;
}

void deed_slow_disk(const struct sim_deed *deed)
{
    host_a(deed)->disk_slow_ms = 100u << deed->variant;
    sim_after(deed->ms, SIM_NOBODY, NULL, on_slow, host_a(deed));
}

static void on_room(void *data, bool lost)
{
    ((struct sim_host *)data)->disk_full = false;
}

void deed_full_disk(const struct sim_deed *deed)
{
    host_a(deed)->disk_full = true;
    sim_after(deed->ms, SIM_NOBODY, NULL, on_room, host_a(deed));
}

void deed_clock_jump(const struct sim_deed *deed)
{
    host_a(deed)->wall_offset_ms += deed->variant % 2 == 0 ? 3 * 3600 * 1000 : -26 * 3600 * 1000;
}

void deed_bus_breaks(const struct sim_deed *deed)
{
    sim_systemd_hiccup(host_a(deed), deed->variant < 4 ? 0 : deed->ms);
}

static struct sim_unit *some_running(const struct sim_deed *deed)
{
    for (struct sim_unit *unit = sim_systemd_units(host_a(deed)); unit != NULL; unit = unit->next)
        if (unit->running)
            return unit;
    return NULL;
}

void deed_operator_stops(const struct sim_deed *deed)
{
    if (some_running(deed) != NULL)
        sim_systemd_meddle(host_a(deed), some_running(deed), false);
}

void deed_unit_dies(const struct sim_deed *deed)
{
    if (some_running(deed) != NULL)
        sim_systemd_meddle(host_a(deed), some_running(deed), true);
}

/* On all hosts, or on every second one. */
static void strike(const struct sim_deed *deed, void (*fault)(struct sim_host *host, uint64_t ms))
{
    for (unsigned i = 0; i < sim.host_count; i++)
        if (deed->variant < 3 || i % 2 == deed->variant % 2)
            fault(&sim.hosts[i], deed->ms);
}

void deed_database_is_away(const struct sim_deed *deed)
{
    strike(deed, sim_database_is_away);
}

void deed_requirement_crashes(const struct sim_deed *deed)
{
    strike(deed, sim_base_crashes);
}

/* ---- configurations ---- */

/* Changes agent_ttl on all hosts. */
void deed_change_ttl(const struct sim_deed *deed)
{
    static const uint64_t ttls_ms[VARIANT_COUNT] = {4000, 6000, 8000, 10000, 15000, 20000};

    sim_note(NULL, "agent_ttl = %llu ms", (unsigned long long)ttls_ms[deed->variant]);
    for (unsigned i = 0; i < sim.host_count; i++) {
        sim.hosts[i].ttl_ms = ttls_ms[deed->variant];
        sim_config_read_again(&sim.hosts[i]);
    }
}

void deed_change_voters(const struct sim_deed *deed)
{
    host_a(deed)->voters = deed->variant < 2 ? 3 : 5;
    sim_config_read_again(host_a(deed));
}

/* At most one host has disable_engine at a time. */
void deed_disable_engine(const struct sim_deed *deed)
{
    for (unsigned i = 0; i < sim.host_count; i++) {
        bool disabled = i == deed->a && deed->variant < 4;

        if (sim.hosts[i].disable_engine == disabled)
            continue;
        sim.hosts[i].disable_engine = disabled;
        sim_config_read_again(&sim.hosts[i]);
    }
}

/* ---- leases ---- */

void deed_keeper_dies(const struct sim_deed *deed)
{
    sim_keeper_kill(host_a(deed));
}

void deed_keeper_hangs(const struct sim_deed *deed)
{
    sim_keeper_hang(host_a(deed));
    freeze_host(host_a(deed), deed->ms);
}

/* ---- the leader ---- */

void deed_leader_is_cut_off(const struct sim_deed *deed)
{
    if (sim_leader() != NULL)
        cut_off(sim_leader()->index, deed->ms);
}

void deed_leader_freezes(const struct sim_deed *deed)
{
    if (sim_leader() != NULL)
        freeze_host(sim_leader(), deed->ms);
}

void deed_leader_dies(const struct sim_deed *deed)
{
    if (sim_leader() != NULL)
        kill_host(sim_leader(), deed->variant < 3 ? 50 : deed->ms);
}

void deed_leader_is_slow(const struct sim_deed *deed)
{
    struct sim_host *leader = sim_leader();

    if (leader == NULL)
        return;
    leader->disk_slow_ms = 200u << deed->variant / 2;
    sim_after(deed->ms, SIM_NOBODY, NULL, on_slow, leader);
}
