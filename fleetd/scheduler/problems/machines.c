/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/problems/machines.h"

#include <inttypes.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetd/scheduler/liveness/unreachable.h"
#include "fleetd/scheduler/placement/devices.h"
#include "fleetd/scheduler/problems/cluster_ports.h"
#include "fleetd/scheduler/problems/low_disks.h"
#include "fleetd/scheduler/problems/subjects.h"
#include "raftstore/registry/clients.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/peers.h"
#include "raftstore/registry/reboots/reboots.h"
#include "units/credentials/missing.h"

#define RENEWAL_MS     60000u /* How long the renewal of a certificate may take. */
#define PORT_RULES_MS  10000u /* The same for a change of the rules for private ports. */
#define DEVICE_GONE_MS 15000u /* Longer than a round of checks. */

/* ---- machines ---- */

static const char *why_hung(const struct scheduler *scheduler, const struct host *host)
{
    if (scheduler_daemon_was_stopped(scheduler, host))
        return "fleetd was stopped there";
    return host->diagnosis.trouble[0] != '\0' ? host->diagnosis.trouble
                                              : "the host is up, but fleetd is silent";
}

static void find_silence(const struct scheduler *scheduler, const struct registry_machine *machine,
                         const struct host *host, struct findings *out)
{
    switch (host->state) {
    case MACHINE_READY:
    case MACHINE_SUSPECTED: break;
    case MACHINE_EXPECTED:
        findings_add_unknown(out, PROBLEM_MACHINE_LOST, host->id);
        findings_add_unknown(out, PROBLEM_MACHINE_MISSING, host->id);
        findings_add_unknown(out, PROBLEM_MACHINE_HUNG, host->id);
        break;
    case MACHINE_HUNG:
        findings_add(out, PROBLEM_MACHINE_HUNG, host->id,
                     xasprintf("%s; its units keep running, but cannot be watched or changed",
                               why_hung(scheduler, host)));
        break;
    case MACHINE_MISSING:
        findings_add(out, PROBLEM_MACHINE_MISSING, host->id,
                     xasprintf("%s; its units are not moved: if it is off, confirm that it is lost",
                               scheduler_is_unjoined(scheduler, host)
                                   ? "it has not joined the restored cluster"
                                   : "it became unreachable together with others"));
        break;
    case MACHINE_LOST:
        findings_add(out, PROBLEM_MACHINE_LOST, host->id,
                     xstrdup("it does not respond; start it again, or, only if it will not return, run "
                             "fleetctl remove-machine, or replace it with fleetctl setup --replace"))
            ->since_wall_ms = machine->lost ? machine->lost_wall_ms : 0;
        break;
    }
}

static void find_in_clock(const struct scheduler *scheduler, const struct host *host, struct findings *out)
{
    const struct host_diagnosis *diagnosis = &host->diagnosis;
    const uint64_t off_ms = (uint64_t)llabs(diagnosis->clock_ahead_ms);
    _cleanup_(freep) char *off = NULL;

    if (!diagnosis->knows_clock)
        findings_add_unknown(out, PROBLEM_CLOCK_WRONG, host->id);
    if (off_ms == 0)
        return;
    off = duration_format((off_ms + 500) / 1000 * 1000);
    /* The grace is for delayed heartbeats, and for those of the other machines, which may clear this one. */
    findings_add(
        out, PROBLEM_CLOCK_WRONG, host->id,
        xasprintf("it is %s %s %s; synchronize the clocks with NTP", off,
                  diagnosis->clock_ahead_ms > 0 ? "ahead of" : "behind",
                  diagnosis->is_clock_of_majority ? "the clocks of most machines" : "the leader's clock"))
        ->grace_ms = scheduler->ttl_ms / 4;
}

static void find_lost_ip(const struct host *host, struct findings *out)
{
    const struct host_health *health = &host->health;

    if (health->lost_ip[0] != '\0')
        findings_add(
            out, PROBLEM_ADDRESS_LOST, host->id,
            xasprintf("%s in its fleet.conf has %s, but the host is at %s now; correct or remove that "
                      "key, and restart fleetd there",
                      health->lost_ip_key, health->lost_ip,
                      health->present_ip[0] != '\0' ? health->present_ip : "another address"));
}

static void find_in_health(const struct registry_machine *machine, const struct host *host,
                           struct findings *out)
{
    const struct host_health *health = &host->health;

    if (host->state != MACHINE_READY || !health->known || machine_is_down_as_planned(machine)) {
        findings_add_unknown(out, PROBLEM_SYSTEMD_UNREACHABLE, host->id);
        findings_add_unknown(out, PROBLEM_DISK_LOW, host->id);
        findings_add_unknown(out, PROBLEM_CERTIFICATE_ENDING, host->id);
        findings_add_unknown(out, PROBLEM_PORT_RULES_FAILED, host->id);
        findings_add_unknown(out, PROBLEM_PORTS_OPEN, host->id);
        findings_add_unknown(out, PROBLEM_ADDRESS_LOST, host->id);
        findings_add_unknown(out, PROBLEM_HOST_UNFIT, host->id);
        return;
    }
    if (health->findings_pending)
        findings_add_unknown(out, PROBLEM_HOST_UNFIT, host->id);
    else if (health->findings[0] != '\0')
        findings_add(out, PROBLEM_HOST_UNFIT, host->id, xstrdup(health->findings));
    find_lost_ip(host, out);
    if (health->systemd_lost)
        findings_add(
            out, PROBLEM_SYSTEMD_UNREACHABLE, host->id,
            xstrdup(
                "fleetd has no connection to systemd; units keep running, but cannot be watched or changed"))
            ->grace_ms = SYSTEMD_LOST_MS;
    low_disk_find(machine, health, out);
    if (health->renewal_overdue)
        findings_add(out, PROBLEM_CERTIFICATE_ENDING, host->id,
                     xstrdup("the machine has not renewed its certificate"))
            ->grace_ms = RENEWAL_MS;
    if (health->ports_error[0] != '\0')
        findings_add(out, PROBLEM_PORT_RULES_FAILED, host->id,
                     xasprintf("its %s' ports may be %s: %s", health->all_ports ? "units" : "containers",
                               health->private_ports ? "open" : "closed", health->ports_error))
            ->grace_ms = PORT_RULES_MS;
    if (health->open_ports > 0)
        findings_add(
            out, PROBLEM_PORTS_OPEN, host->id,
            xasprintf("private_ports is no, so Announce= opens %u port%s past the host's firewall; give "
                      "public ones a PublishPort=, and close the others",
                      health->open_ports, health->open_ports == 1 ? "" : "s"));
}

/* It outlasts the removal of the machine, because the queue stays halted. */
static void find_failed_reboot(const struct scheduler *scheduler, const char *machine_id,
                               struct findings *out)
{
    const struct registry_reboot *reboot = registry_reboot(scheduler->registry, machine_id);

    if (reboot != NULL && reboot->halts)
        findings_add(out, PROBLEM_REBOOT_FAILED, machine_id,
                     xasprintf("%s; no other machine reboots until you resume or cancel", reboot->reason))
            ->since_wall_ms = reboot->since_wall_ms;
}

static void find_lapsed_credential(const struct scheduler *scheduler, const struct registry_machine *machine,
                                   struct findings *out)
{
    const struct registry_credential *lapsed =
        machine->awaited ? NULL : registry_lapsed_credential(scheduler->registry, machine->id);

    if (lapsed != NULL)
        findings_add(out, PROBLEM_CREDENTIAL_LAPSED, machine->id,
                     credential_lapsed_text(lapsed->name, scheduler_hostname(scheduler, machine->id)));
}

static void find_gone_devices(const struct scheduler *scheduler, const struct registry_machine *machine,
                              struct findings *out)
{
    char *reason = devices_describe_gone(scheduler->registry, machine);

    if (reason != NULL)
        findings_add(out, PROBLEM_DEVICE_GONE, machine->id, reason)->grace_ms = DEVICE_GONE_MS;
}

void problems_find_in_machine(const struct scheduler *scheduler, const char *machine_id, struct findings *out)
{
    const struct registry_machine *machine = registry_machine(scheduler->registry, machine_id);
    const struct host *host = host_find(scheduler->hosts, machine_id);

    find_failed_reboot(scheduler, machine_id, out);
    if (machine == NULL || !machine->registered || host == NULL)
        return;
    if (!machine_is_down_as_planned(machine))
        find_silence(scheduler, machine, host, out);
    if (host->state != MACHINE_LOST) {
        problems_find_in_cluster_port(host, out);
        find_in_health(machine, host, out);
        find_in_clock(scheduler, host, out);
        find_gone_devices(scheduler, machine, out);
    }
    find_lapsed_credential(scheduler, machine, out);
}

/* A certificate that ends with its CA cannot be renewed. */
bool problems_renewal_is_overdue(const struct scheduler *scheduler, uint64_t end_wall_ms)
{
    const uint64_t lifetime_ms = registry_setting_number(scheduler->registry, SETTING_CERTIFICATE_LIFETIME);

    return end_wall_ms != 0 && end_wall_ms < scheduler->problems->cluster_health.authority_end_wall_ms &&
           end_wall_ms < scheduler_wall_ms(scheduler) + earlier_ms(lifetime_ms / 6, CERTIFICATE_WARNING_MS);
}

/* ---- voters ---- */

enum voter_state {
    VOTER_PRESENT,
    VOTER_UNKNOWN, /* It has not answered this leader yet, which is too new to call it away. */
    VOTER_AWAY,
};

static enum voter_state voter_state_of(const struct scheduler *scheduler, uint64_t silent_ms)
{
    if (silent_ms < scheduler->ttl_ms)
        return VOTER_PRESENT;
    return scheduler->now_ms < scheduler->problems->lead_ms + scheduler->ttl_ms ? VOTER_UNKNOWN : VOTER_AWAY;
}

/* A voter needs a moment after its boot until the leader hears its server. */
static bool is_rebooting_voter(const struct registry_machine *machine)
{
    return machine_reboot_is(machine, REBOOT_REBOOTING) || machine_reboot_is(machine, REBOOT_SETTLING);
}

size_t problems_count_rebooting_voters(const struct scheduler *scheduler)
{
    const struct cluster_health *health = &scheduler->problems->cluster_health;
    size_t count = 0;

    for (size_t i = 0; i < health->voter_count; i++)
        count +=
            voter_state_of(scheduler, health->voters[i].silent_ms) == VOTER_AWAY &&
            is_rebooting_voter(peers_machine_of_server(scheduler->registry, health->voters[i].server_id));
    return count;
}

static void find_in_voters(const struct scheduler *scheduler, const struct cluster_health *health,
                           struct findings *out)
{
    size_t present = 0;

    for (size_t i = 0; i < health->voter_count; i++)
        present += voter_state_of(scheduler, health->voters[i].silent_ms) != VOTER_AWAY;
    for (size_t i = 0; i < health->voter_count; i++) {
        const enum voter_state state = voter_state_of(scheduler, health->voters[i].silent_ms);
        const struct registry_machine *machine =
            state != VOTER_PRESENT ? peers_machine_of_server(scheduler->registry, health->voters[i].server_id)
                                   : NULL;

        if (machine != NULL && state == VOTER_UNKNOWN)
            findings_add_unknown(out, PROBLEM_VOTER_AWAY, machine->id);
        else if (machine != NULL && !is_rebooting_voter(machine))
            findings_add(out, PROBLEM_VOTER_AWAY, machine->id,
                         xasprintf("%zu of %zu voters respond, and the cluster needs %zu", present,
                                   health->voter_count, health->voter_count / 2 + 1));
    }
}

/* ---- certificates ---- */

static bool has_successor(const struct registry_client *client)
{
    for (const struct registry_client *later = client->hh.next; later != NULL; later = later->hh.next)
        if (!later->revoked && later->expires_wall_ms > client->expires_wall_ms &&
            streq(later->name, client->name))
            return true;
    return false;
}

/* The certificate of a client that ends first, among those that end soon; NULL: none. */
static const struct registry_client *first_ending_client(const struct scheduler *scheduler, size_t *ret_count)
{
    const struct registry_client *first = NULL;
    const uint64_t wall_ms = scheduler_wall_ms(scheduler);

    *ret_count = 0;
    for (const struct registry_client *client = registry_clients(scheduler->registry); client != NULL;
         client = client->hh.next) {
        if (client->revoked || client->expires_wall_ms <= wall_ms ||
            client->expires_wall_ms > wall_ms + CERTIFICATE_WARNING_MS || has_successor(client))
            continue;
        if (first == NULL || client->expires_wall_ms < first->expires_wall_ms)
            first = client;
        ++*ret_count;
    }
    return first;
}

static void find_in_certificates(const struct scheduler *scheduler, const struct cluster_health *health,
                                 struct findings *out)
{
    size_t count;
    const struct registry_client *client = first_ending_client(scheduler, &count);
    _cleanup_(freep) char *authority_end = NULL, *client_end = NULL;
    struct strbuf reason = {0};

    if (health->authority_ends_soon) {
        authority_end = wall_format(health->authority_end_wall_ms);
        strbuf_addf(&reason, "the certificate authority expires at %s%s", authority_end,
                    client != NULL ? "; " : "");
    }
    if (client != NULL) {
        client_end = wall_format(client->expires_wall_ms);
        strbuf_addf(&reason, "the certificate of client %s expires at %s", client->name, client_end);
    }
    if (count > 1)
        strbuf_addf(&reason, ", and %zu more within 30 days", count - 1);
    if (health->ending_credentials[0] != '\0')
        strbuf_addf(&reason, "%s%s", reason.size > 0 ? "; " : "", health->ending_credentials);
    if (health->authority_ends_soon)
        findings_add(out, PROBLEM_CERTIFICATE_ENDING, "", strbuf_take(&reason))->advice =
            xstrdup("fleetctl rotate-authority");
    else if (client != NULL)
        findings_add(out, PROBLEM_CERTIFICATE_ENDING, "", strbuf_take(&reason))->advice =
            xasprintf("fleetctl client-cert %s", client->name);
    else if (reason.size > 0)
        findings_add(out, PROBLEM_CERTIFICATE_ENDING, "", strbuf_take(&reason))->advice =
            xstrdup("fleetctl list-credentials");
}

/* ---- the cluster ---- */

static void find_in_spare_room(const struct scheduler *scheduler, struct findings *out)
{
    const struct spare_room *survey = &scheduler->problems->spare_room;

    if (!survey->is_known)
        findings_add_unknown(out, PROBLEM_NO_SPARE_ROOM, "");
    else if (survey->shortage[0] != '\0')
        findings_add(out, PROBLEM_NO_SPARE_ROOM, "", xstrdup(survey->shortage));
}

void problems_find_in_cluster(const struct scheduler *scheduler, struct findings *out)
{
    find_in_voters(scheduler, &scheduler->problems->cluster_health, out);
    find_in_certificates(scheduler, &scheduler->problems->cluster_health, out);
    find_in_spare_room(scheduler, out);
}

/* A new leader needs some seconds to find that a voter is away. */
bool problems_majority_needs(const struct scheduler *scheduler, const char *machine_id)
{
    const struct cluster_health *health = &scheduler->problems->cluster_health;
    size_t others = 0;

    for (size_t i = 0; i < health->voter_count; i++) {
        const struct registry_machine *voter =
            peers_machine_of_server(scheduler->registry, health->voters[i].server_id);

        others += voter != NULL && !streq(voter->id, machine_id ?: "") &&
                  scheduler_machine_state(scheduler, voter->id) == MACHINE_READY &&
                  voter_state_of(scheduler, health->voters[i].silent_ms) != VOTER_AWAY;
    }
    return health->voter_count > 0 && 2 * others <= health->voter_count + (machine_id == NULL ? 2 : 0);
}
