/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/problems/kinds.h"

#include <string.h>

#include "base/alloc.h"
#include "base/str.h"

static const struct problem_kind_row rows[PROBLEM_KIND_COUNT] = {
    [PROBLEM_NO_LEADER] = {"no-leader", SEVERITY_ERROR, "no leader", .advice = "fleetctl list-members"},
    [PROBLEM_SITE_DOWN] = {"site-down", SEVERITY_ERROR, "%s is down", .advice = "fleetctl journal %s"},
    [PROBLEM_MACHINE_LOST] = {"machine-lost", SEVERITY_ERROR, "%s is lost",
                              .advice = "fleetctl events --machine=%s", .stops_units = true},
    [PROBLEM_MACHINE_MISSING] = {"machine-missing", SEVERITY_ERROR, "%s is missing",
                                 .advice = "fleetctl confirm-lost %s", .stops_units = true},
    [PROBLEM_MACHINE_HUNG] = {"machine-hung", SEVERITY_ERROR, "%s does not respond",
                              .advice = "fleetctl ssh %s systemctl status fleetd"},
    [PROBLEM_SYSTEMD_UNREACHABLE] = {"systemd-unreachable", SEVERITY_ERROR, "systemd is unreachable on %s",
                                     .advice = "fleetctl ssh %s -- journalctl -e -u fleetd",
                                     .needs_reports = true},
    [PROBLEM_UNIT_FAILED] = {"unit-failed", SEVERITY_ERROR, "%s has failed", .advice = "fleetctl status %s",
                             .stops_units = true, .needs_reports = true},
    [PROBLEM_UNIT_FLAPPING] = {"unit-flapping", SEVERITY_ERROR, "%s keeps restarting",
                               .advice = "fleetctl journal %s", .stops_units = true, .needs_reports = true},
    [PROBLEM_UNIT_UNHEALTHY] = {"unit-unhealthy", SEVERITY_ERROR, "%s is active, but unhealthy",
                                .advice = "fleetctl status %s", .stops_units = true, .needs_reports = true},
    [PROBLEM_UNIT_UNPLACED] = {"unit-unplaced", SEVERITY_ERROR, "%s has no machine",
                               .advice = "fleetctl explain %s", .stops_units = true, .needs_reports = true},
    [PROBLEM_RUN_FAILED] = {"run-failed", SEVERITY_ERROR, "the last run of %s failed",
                            .advice = "fleetctl journal %s", .stops_units = true},
    [PROBLEM_UNIT_WAITING] = {"unit-waiting", SEVERITY_ERROR, "%s is stuck", .advice = "fleetctl status %s",
                              .stops_units = true, .needs_reports = true},
    [PROBLEM_ROLLOUT_STUCK] = {"rollout-stuck", SEVERITY_ERROR, "the rollout of %s is stuck",
                               .advice = "fleetctl rollback %s", .stops_units = true},
    [PROBLEM_REBOOT_FAILED] = {"reboot-failed", SEVERITY_ERROR, "the reboot of %s has failed",
                               .advice = "fleetctl reboot --resume"},
    [PROBLEM_PORT_RULES_FAILED] = {"port-rules-failed", SEVERITY_ERROR, "%s does not follow private_ports",
                                   .advice = "fleetctl ssh %s systemctl status fleet-ports",
                                   .needs_reports = true},
    [PROBLEM_ADDRESS_LOST] = {"address-lost", SEVERITY_ERROR, "%s has lost its address",
                              .advice = "fleetctl list-members", .needs_reports = true},
    [PROBLEM_NOTICE_ERROR] = {"notice-error", SEVERITY_ERROR, "%s needs attention",
                              .advice = "fleetctl list-notices %s"},
    [PROBLEM_SITE_FAILING] = {"site-failing", SEVERITY_WARNING, "requests to %s fail",
                              .advice = "fleetctl journal %s"},
    [PROBLEM_MIRROR_BEHIND] = {"mirror-behind", SEVERITY_WARNING, "the mirror of %s is behind",
                               .advice = "fleetctl list-mirrors", .needs_reports = true},
    [PROBLEM_FAILOVER_BLOCKED] = {"failover-blocked", SEVERITY_WARNING, "%s may not fail over",
                                  .advice = "fleetctl list-mirrors %s", .needs_reports = true},
    [PROBLEM_CLOCK_WRONG] = {"clock-wrong", SEVERITY_WARNING, "the clock of %s is wrong",
                             .advice = "fleetctl ssh %s timedatectl", .needs_reports = true},
    [PROBLEM_VOTER_AWAY] = {"voter-away", SEVERITY_WARNING, "the voter %s is unreachable",
                            .advice = "fleetctl list-members"},
    [PROBLEM_IMAGE_DISPUTED] = {"image-disputed", SEVERITY_WARNING, "machines disagree on the image of %s",
                                .advice = "fleetctl events --kind=image"},
    [PROBLEM_PORT_UNREACHABLE] = {"port-unreachable", SEVERITY_WARNING,
                                  "the cluster port of %s is unreachable",
                                  .advice = "fleetctl ssh %s fleetctl check-host", .needs_reports = true},
    [PROBLEM_HOST_UNFIT] = {"host-unfit", SEVERITY_WARNING, "%s fails a check of its host",
                            .advice = "fleetctl ssh %s fleetctl check-host", .needs_reports = true},
    [PROBLEM_UNIT_NOT_SERVING] = {"unit-not-serving", SEVERITY_WARNING, "%s is active, but does not serve",
                                  .advice = "fleetctl status %s", .stops_units = true, .needs_reports = true},
    [PROBLEM_PAGE_LOST] = {"page-lost", SEVERITY_WARNING, "a published page of %s is gone",
                           .advice = "fleetctl journal %s"},
    [PROBLEM_RUN_OVERDUE] = {"run-overdue", SEVERITY_WARNING, "a run of %s holds up its timer",
                             .advice = "fleetctl stop %s"},
    [PROBLEM_UNIT_SHADOWED] = {"unit-shadowed", SEVERITY_WARNING, "%s runs from a file of its host",
                               .advice = "fleetctl status %s", .needs_reports = true},
    [PROBLEM_UNIT_CONFLICT] = {"unit-conflict", SEVERITY_WARNING, "%s conflicts with another unit",
                               .advice = "fleetctl cat %s"},
    [PROBLEM_CLUSTER_UNFIT] = {"cluster-unfit", SEVERITY_WARNING, "the cluster no longer fits %s",
                               .advice = "fleetctl cat %s"},
    [PROBLEM_FILE_MISSING] = {"file-missing", SEVERITY_WARNING, "a file of %s is missing",
                              .advice = "fleetctl cat %s"},
    [PROBLEM_NO_SPARE_ROOM] = {"no-spare-room", SEVERITY_WARNING, "no spare capacity for a machine loss",
                               .advice = "fleetctl plan --lose-any"},
    [PROBLEM_CREDENTIAL_LAPSED] = {"credential-lapsed", SEVERITY_WARNING,
                                   "%s has lost access to a credential",
                                   .advice = "fleetctl list-credentials"},
    [PROBLEM_CREDENTIAL_MISSING] = {"credential-missing", SEVERITY_WARNING,
                                    "the cluster lacks a credential of %s",
                                    .advice = "fleetctl list-credentials"},
    [PROBLEM_DISK_LOW] = {"disk-low", SEVERITY_WARNING, "%s is low on disk space",
                          .advice = "fleetctl ssh %s -- df -h", .needs_reports = true},
    [PROBLEM_DEVICE_GONE] = {"device-gone", SEVERITY_WARNING, "%s has lost a device",
                             .advice = "fleetctl ssh %s -- journalctl -k -n 20"},
    [PROBLEM_NOTICE_WARNING] = {"notice-warning", SEVERITY_WARNING, "%s has a warning",
                                .advice = "fleetctl list-notices %s"},
    [PROBLEM_NOTICE_OVERDUE] = {"notice-overdue", SEVERITY_WARNING, "a notice of %s is overdue",
                                .advice = "fleetctl list-notices %s"},
    [PROBLEM_CERTIFICATE_ENDING] = {"certificate-ending", SEVERITY_WARNING, "a certificate expires soon",
                                    .advice = "fleetctl ssh %s -- journalctl -e -u fleetd",
                                    .needs_reports = true},
    [PROBLEM_PORTS_OPEN] = {"ports-open", SEVERITY_WARNING, "container ports of %s are open to all hosts",
                            .advice = "fleetctl set private_ports=yes", .needs_reports = true},
    [PROBLEM_OLD_DATA_KEPT] = {"old-data-kept", SEVERITY_WARNING, "old data of %s is kept",
                               .advice = "fleetctl clean --what=moved %s"},
    [PROBLEM_UNIT_LEGACY] = {"unit-legacy", SEVERITY_WARNING, "%s runs under the rules of fleet 2.10",
                             .advice = "fleetctl cat %s"},
};

const struct problem_kind_row *problem_kind_row(enum problem_kind kind)
{
    return &rows[kind];
}

int problem_kind_from_string(const char *name)
{
    for (int kind = 0; kind < PROBLEM_KIND_COUNT; kind++)
        if (streq(rows[kind].name, name))
            return kind;
    return -1;
}

static char *fill_in(const char *text, const char *quote, const char *subject)
{
    const char *place = strstr(text, "%s");

    if (place == NULL)
        return xstrdup(text);
    return xasprintf("%.*s%s%s%s%s", (int)(place - text), text, quote, subject, quote, place + 2);
}

char *problem_kind_summary(enum problem_kind kind, const char *subject)
{
    return fill_in(rows[kind].summary, "", subject);
}

char *problem_advice(const char *command, const char *subject)
{
    return fill_in(command, strchr(subject, '\\') != NULL ? "'" : "", subject);
}

char *problem_kind_advice(enum problem_kind kind, const char *subject)
{
    return problem_advice(rows[kind].advice, subject);
}
