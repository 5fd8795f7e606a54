/* SPDX-License-Identifier: Apache-2.0 */
/* The kinds of problems (docs/reference/problems.md). The API, the metrics and the events read this table,
 * and fleetctl knows no kind. So a new kind needs a row here, and a rule that finds it (findings.h). */
#pragma once

#include "raftstore/registry/events/events.h"

/* In the order in which problems are listed: errors first. Outages lead, and otherwise causes come before
 * their effects. */
enum problem_kind {
    PROBLEM_NO_LEADER,
    PROBLEM_SITE_DOWN,
    PROBLEM_MACHINE_LOST,
    PROBLEM_MACHINE_MISSING,
    PROBLEM_MACHINE_HUNG,
    PROBLEM_SYSTEMD_UNREACHABLE,
    PROBLEM_UNIT_FAILED,
    PROBLEM_UNIT_FLAPPING,
    PROBLEM_UNIT_UNHEALTHY,
    PROBLEM_UNIT_UNPLACED,
    PROBLEM_RUN_FAILED,
    PROBLEM_UNIT_WAITING,
    PROBLEM_ROLLOUT_STUCK,
    PROBLEM_REBOOT_FAILED,
    PROBLEM_PORT_RULES_FAILED,
    PROBLEM_ADDRESS_LOST,
    PROBLEM_NOTICE_ERROR,
    PROBLEM_SITE_FAILING,
    PROBLEM_MIRROR_BEHIND,
    PROBLEM_FAILOVER_BLOCKED,
    PROBLEM_CLOCK_WRONG,
    PROBLEM_VOTER_AWAY,
    PROBLEM_IMAGE_DISPUTED,
    PROBLEM_PORT_UNREACHABLE,
    PROBLEM_HOST_UNFIT,
    PROBLEM_UNIT_NOT_SERVING,
    PROBLEM_PAGE_LOST,
    PROBLEM_RUN_OVERDUE,
    PROBLEM_UNIT_SHADOWED,
    PROBLEM_UNIT_CONFLICT,
    PROBLEM_CLUSTER_UNFIT,
    PROBLEM_FILE_MISSING,
    PROBLEM_NO_SPARE_ROOM,
    PROBLEM_CREDENTIAL_LAPSED,
    PROBLEM_CREDENTIAL_MISSING,
    PROBLEM_DISK_LOW,
    PROBLEM_DEVICE_GONE,
    PROBLEM_NOTICE_WARNING,
    PROBLEM_NOTICE_OVERDUE,
    PROBLEM_CERTIFICATE_ENDING,
    PROBLEM_PORTS_OPEN,
    PROBLEM_OLD_DATA_KEPT,
    PROBLEM_UNIT_LEGACY,
    PROBLEM_KIND_COUNT,
};

/* In 'summary' and 'advice', "%s" is the subject: the unit, or else the machine's host name. The summary of
 * site-down has its URL instead. */
struct problem_kind_row {
    const char *name;
    enum severity severity;
    const char *summary;
    const char *advice; /* A command. A finding may have a better one. */
    bool stops_units;   /* It can be the cause of an outage. */
    bool needs_reports; /* Only a machine's reports can show that it has ended. */
};

const struct problem_kind_row *problem_kind_row(enum problem_kind kind);
/* Returns -1 for a kind that only another version knows. */
int problem_kind_from_string(const char *name);

/* The caller owns these texts. The subject is quoted for a shell in the advice, if it needs that. */
char *problem_kind_summary(enum problem_kind kind, const char *subject);
char *problem_kind_advice(enum problem_kind kind, const char *subject);
/* The same for another command, with "%s" in the place of the subject. */
char *problem_advice(const char *command, const char *subject);
