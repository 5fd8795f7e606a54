/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/health/inspection.h"

#include <errno.h>
#include <signal.h>
#include <systemd/sd-login.h>

#include "base/alloc.h"
#include "base/directory.h"
#include "base/file.h"
#include "base/utf8.h"
#include "fleetd/agent/containers/last_words.h"
#include "fleetd/agent/containers/notes.h"
#include "fleetd/agent/health/reach.h"
#include "fleetd/agent/health/status.h"
#include "fleetd/agent/ports/port_map.h"
#include "units/port_set.h"
#include "units/quadlet/flags.h"
#include "units/requirements.h"

#define JOURNAL_DELAY_US UINT64_C(5000000)

/* In the networks that are named here, a socket of the host accepts the connections. */
static bool is_translated(const struct unit_file *file, const char *unit)
{
    _cleanup_(strlist_done) struct strlist flags = {0};
    const char *network;

    quadlet_generated_flags(file, unit, &flags);
    network = quadlet_flag_last(&flags, "network") ?: "";
    return quadlet_flag_last(&flags, "publish") != NULL && !streq(network, "host") &&
           !str_has_prefix(network, "slirp4netns") && !str_has_prefix(network, "pasta");
}

void inspection_init_ports(struct inspection *inspection, const char *unit, const struct unit_file *file,
                           const struct service_rules *service, const struct agent_ports *dynamic)
{
    inspection->is_translated = inspection->is_container && is_translated(file, unit);
    for (size_t i = 0; i < service->port_count && i < ANNOUNCED_PORTS_MAX; i++) {
        const struct announced_port *port = &service->ports[i];

        inspection->ports[i].announced = (uint16_t)port->port;
        inspection->ports[i].on_host = (uint16_t)(port_map_find(dynamic, port->port) ?: port->port);
        inspection->ports[i].udp = port->udp;
        inspection->port_count++;
    }
}

void inspection_init(struct inspection *inspection, const char *unit, struct revision *written)
{
    const struct agent_ports dynamic = port_map_of_tokens(revision_tokens(written), PORTS_STEP);
    const struct unit_file *file = revision_file(written);
    _cleanup_(requirements_freep) struct requirements *r = file != NULL ? requirements_new(file, unit) : NULL;

    *inspection = (struct inspection){.passed = PROBE_HEALTH};
    if (r == NULL)
        return;
    inspection->is_container = container_is_unit(written);
    inspection_init_ports(inspection, unit, file, &r->service, &dynamic);
    inspection->awaits_listener = r->service.all_ports && r->service.port_count == 0;
    inspection->optional = r->service.optional_count > 0 ? ~port_set_vital(r) : 0;
    /* PAM moves the checker out of the unit's control group. */
    inspection->has_checker =
        revision_contains(written, HEALTH_COMMAND) && unit_file_last(file, "Service", "PAMName")[0] == '\0';
}

/* Keeps the first fault, but prefers a regression. Takes over 'text'. */
static void add_fault(struct inspection *inspection, uint64_t probe, char *text)
{
    const bool is_regression = (inspection->passed & probe) != 0;

    if (inspection->fault[0] == '\0' || (is_regression && !inspection->is_regression)) {
        snprintf(inspection->fault, sizeof inspection->fault, "%s", text);
        utf8_make_plain(inspection->fault);
        inspection->is_regression = is_regression;
    }
    free(text);
}

static void probe_ports(struct inspection *inspection, const char *address)
{
    if (inspection->is_regression) /* An unhealthy container serves no port. */
        return;
    for (size_t i = 0; i < inspection->port_count; i++) {
        const unsigned announced = inspection->ports[i].announced, port = inspection->ports[i].on_host;
        const bool udp = inspection->ports[i].udp;
        const char *why =
            udp ? reach_udp(address, port) : reach_tcp(address, port, inspection->is_translated);
        char dynamic[48] = "";

        if (port != announced)
            snprintf(dynamic, sizeof dynamic, " (dynamic port %u)", port);
        if (why == NULL)
            inspection->serving |= 1u << i;
        else if ((inspection->optional & ~inspection->passed & 1u << i) == 0)
            add_fault(inspection, UINT64_C(1) << i,
                      xasprintf("announced port %u%s%s leads nowhere: %s", announced, udp ? "/udp" : "",
                                dynamic, why));
    }
    inspection->passed |= inspection->serving;
}

static void probe_container(struct inspection *inspection, sd_journal *journal)
{
    const uint64_t now_us = uv_hrtime() / 1000;
    char *fault = inspection->starting_us != 0
                      ? container_failed_check(journal, name_map_name(inspection), inspection->starting_us)
                      : container_health_fault(journal, name_map_name(inspection), inspection->healthy_us);

    if (fault != NULL)
        add_fault(inspection, PROBE_HEALTH, fault);
    else if (now_us > JOURNAL_DELAY_US)
        inspection->healthy_us = now_us - JOURNAL_DELAY_US;
}

static bool is_checker(pid_t pid)
{
    _cleanup_(freep) char *path = xasprintf("/proc/%d/comm", (int)pid);
    char name[32];

    return pid > 0 && file_read_head(path, name, sizeof name) > 0 && streq(name, HEALTH_PROCESS "\n");
}

static void find_checkers(struct inspection_round *round)
{
    _cleanup_(closedirp) DIR *proc = opendir("/proc");

    DIRECTORY_FOREACH (entry, proc) {
        const pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        _cleanup_(freep) char *unit = NULL;
        struct inspection *inspection = NULL;

        if (is_checker(pid) && (sd_pid_get_user_unit(pid, &unit) >= 0 || sd_pid_get_unit(pid, &unit) >= 0))
            inspection = name_map_get(&round->units, unit);
        if (inspection != NULL)
            inspection->checker = pid;
    }
}

/* Quadlet keeps a container's processes below its unit's control group. */
static void find_payloads(struct inspection_round *round)
{
    _cleanup_(closedirp) DIR *proc = opendir("/proc");

    DIRECTORY_FOREACH (entry, proc) {
        const pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);
        _cleanup_(freep) char *group = NULL, *unit = NULL;
        struct inspection *inspection = NULL;

        if (pid > 0 && sd_pid_get_cgroup(pid, &group) >= 0 && strstr(group, "/libpod-payload-") != NULL &&
            sd_pid_get_unit(pid, &unit) >= 0)
            inspection = name_map_get(&round->units, unit);
        if (inspection != NULL && inspection->payload == 0)
            inspection->payload = pid;
    }
}

/* A container whose processes cannot be found counts as listening. */
static void probe_gates(struct inspection_round *round)
{
    bool has_searched = false;

    NAME_MAP_FOREACH (struct inspection, inspection, &round->units) {
        if (!inspection->awaits_listener)
            continue;
        if (inspection->payload != 0 && kill(inspection->payload, 0) < 0 && errno == ESRCH)
            inspection->payload = 0;
        if (inspection->payload == 0 && !has_searched) {
            find_payloads(round);
            has_searched = true;
        }
        inspection->awaits_listener = inspection->payload != 0 && !reach_any_tcp(inspection->payload);
    }
}

void inspection_run(struct inspection_round *round)
{
    _cleanup_(sd_journal_closep) sd_journal *journal = NULL;
    bool has_searched = false;

    probe_gates(round);
    NAME_MAP_FOREACH (struct inspection, inspection, &round->units) {
        if (round->is_cancelled)
            return;
        inspection->fault[0] = '\0';
        inspection->is_regression = false;
        inspection->serving = 0;
        if (inspection->is_container &&
            (journal != NULL || sd_journal_open(&journal, SD_JOURNAL_LOCAL_ONLY | SD_JOURNAL_SYSTEM) >= 0))
            probe_container(inspection, journal);
        probe_ports(inspection, round->address);
        if (!inspection->has_checker || is_checker(inspection->checker))
            continue;
        if (!has_searched)
            find_checkers(round);
        has_searched = true;
        if (!is_checker(inspection->checker))
            add_fault(
                inspection, PROBE_HEALTH,
                xstrdup("its health is not checked, because " HEALTH_PROCESS " has ended; restart the unit"));
    }
}
