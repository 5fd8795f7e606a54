/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/events/event_kinds.h"

#include <assert.h>

#include "base/str.h"

static const char *const severities[SEVERITY_COUNT] = {
    [SEVERITY_INFO] = "info",
    [SEVERITY_WARNING] = "warning",
    [SEVERITY_ERROR] = "error",
};

static const struct {
    const char *name;
    enum severity severity;
    enum event_origin origin;
} kinds[EVENT_KIND_COUNT] = {
    [EVENT_STARTED] = {"unit.started", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_STOPPED] = {"unit.stopped", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_UNLOADED] = {"unit.unloaded", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_RESTARTED] = {"unit.restarted", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_SCALED] = {"unit.scaled", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_PLACED] = {"unit.placed", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_UNPLACED] = {"unit.unplaced", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_DESTROYED] = {"unit.destroyed", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_CHANGED] = {"unit.changed", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_CRASHED] = {"unit.crashed", SEVERITY_WARNING, ORIGIN_MACHINE},
    [EVENT_INTERRUPTED] = {"unit.interrupted", SEVERITY_WARNING, ORIGIN_MACHINE},
    [EVENT_LEASE_STOPPED] = {"unit.lease-stopped", SEVERITY_WARNING, ORIGIN_MACHINE},
    [EVENT_MOVED] = {"unit.moved", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_DATA_RESTORED] = {"unit.restored", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_FAILED_OVER] = {"unit.failed-over", SEVERITY_WARNING, ORIGIN_LEADER},
    [EVENT_MIRROR_CHANGED] = {"unit.mirrored", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_CLEANED] = {"unit.cleaned", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_FILES_DROPPED] = {"unit.files-dropped", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_MOVE_STARTED] = {"move.started", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_MOVE_FAILED] = {"move.failed", SEVERITY_ERROR, ORIGIN_USER},
    [EVENT_MOVE_CANCELLED] = {"move.cancelled", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_MOVE_CLEANED] = {"move.cleaned", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_POINT_MADE] = {"restore-point.made", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_POINT_FAILED] = {"restore-point.failed", SEVERITY_WARNING, ORIGIN_USER},
    [EVENT_POINT_RETURNED] = {"restore-point.returned", SEVERITY_WARNING, ORIGIN_USER},
    [EVENT_POINT_ENDED] = {"restore-point.ended", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_ROLLOUT_STARTED] = {"rollout.started", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_ROLLOUT_PAUSED] = {"rollout.paused", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_ROLLOUT_RESUMED] = {"rollout.resumed", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_ROLLOUT_DONE] = {"rollout.done", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_ROLLOUT_FAILED] = {"rollout.failed", SEVERITY_ERROR, ORIGIN_USER},
    [EVENT_ROLLOUT_REPLACED] = {"rollout.replaced", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_RUN_FAILED] = {"run.failed", SEVERITY_ERROR, ORIGIN_MACHINE},
    [EVENT_IMAGE_RESOLVED] = {"image.resolved", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_ORDER_SENT] = {"order.sent", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_STREAM_OPENED] = {"stream.opened", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_MACHINE_JOINED] = {"machine.joined", SEVERITY_INFO, ORIGIN_TOKEN},
    [EVENT_MACHINE_REBOOTED] = {"machine.rebooted", SEVERITY_INFO, ORIGIN_MACHINE},
    [EVENT_MACHINE_CHANGED] = {"machine.changed", SEVERITY_INFO, ORIGIN_MACHINE},
    [EVENT_MACHINE_CORDONED] = {"machine.cordoned", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_MACHINE_DRAINING] = {"machine.draining", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_MACHINE_UNCORDONED] = {"machine.uncordoned", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_MACHINE_STOPPED] = {"machine.stopped", SEVERITY_INFO, ORIGIN_MACHINE},
    [EVENT_MACHINE_LOST] = {"machine.lost", SEVERITY_ERROR, ORIGIN_LEADER},
    [EVENT_MACHINE_BACK] = {"machine.back", SEVERITY_INFO, ORIGIN_MACHINE},
    [EVENT_MACHINE_REMOVED] = {"machine.removed", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_LEADER_CHANGED] = {"leader.changed", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_VOTER_ADDED] = {"voter.added", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_VOTER_REMOVED] = {"voter.removed", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_VOTER_CHANGED] = {"voter.changed", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_SETTING_CHANGED] = {"setting.changed", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_TOKEN_CREATED] = {"token.created", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_TOKEN_REVOKED] = {"token.revoked", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_CERTIFICATE_ISSUED] = {"certificate.issued", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_CERTIFICATE_REVOKED] = {"certificate.revoked", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_CERTIFICATE_ROTATED] = {"certificate.rotated", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_CREDENTIAL_SET] = {"credential.set", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_CREDENTIAL_REMOVED] = {"credential.removed", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_BACKUP_MADE] = {"backup.made", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_CLUSTER_CREATED] = {"cluster.created", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_CLUSTER_UPGRADED] = {"cluster.upgraded", SEVERITY_INFO, ORIGIN_USER},
    [EVENT_CLUSTER_RECOVERED] = {"cluster.recovered", SEVERITY_WARNING, ORIGIN_USER},
    [EVENT_CLUSTER_RESTORED] = {"cluster.restored", SEVERITY_WARNING, ORIGIN_USER},
    /* The event has the severity of its problem. */
    [EVENT_PROBLEM_BEGAN] = {"problem.began", SEVERITY_INFO, ORIGIN_MACHINE},
    [EVENT_PROBLEM_ENDED] = {"problem.ended", SEVERITY_INFO, ORIGIN_MACHINE},
    [EVENT_OMITTED] = {"events.omitted", SEVERITY_WARNING, ORIGIN_MACHINE},
    [EVENT_REBOOT_QUEUED] = {"reboot.queued", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_REBOOT_DRAINING] = {"reboot.draining", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_REBOOT_REBOOTING] = {"reboot.rebooting", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_REBOOT_SETTLING] = {"reboot.settling", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_REBOOT_DONE] = {"reboot.done", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_REBOOT_FAILED] = {"reboot.failed", SEVERITY_ERROR, ORIGIN_LEADER},
    [EVENT_REBOOT_CANCELLED] = {"reboot.cancelled", SEVERITY_INFO, ORIGIN_LEADER},
    [EVENT_REBOOT_RESUMED] = {"reboot.resumed", SEVERITY_INFO, ORIGIN_LEADER},
};

const char *severity_to_string(enum severity severity)
{
    assert(severity < SEVERITY_COUNT);
    return severities[severity];
}

bool severity_from_string(const char *word, enum severity *ret)
{
    const int index = STR_INDEX(severities, word);

    if (index >= 0)
        *ret = (enum severity)index;
    return index >= 0;
}

const char *event_kind_to_string(enum registry_event_kind kind)
{
    assert(kind < EVENT_KIND_COUNT);
    return kinds[kind].name;
}

bool event_kind_from_string(const char *name, enum registry_event_kind *ret)
{
    for (size_t i = 0; i < EVENT_KIND_COUNT; i++)
        if (streq(kinds[i].name, name)) {
            *ret = (enum registry_event_kind)i;
            return true;
        }
    return false;
}

enum severity event_kind_severity(enum registry_event_kind kind)
{
    assert(kind < EVENT_KIND_COUNT);
    return kinds[kind].severity;
}

enum event_origin event_kind_origin(enum registry_event_kind kind)
{
    assert(kind < EVENT_KIND_COUNT);
    return kinds[kind].origin;
}
