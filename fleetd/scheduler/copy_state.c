/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/copy_state.h"

#include "base/str.h"

static const enum copy_phase phases[ACTIVE_STATE_COUNT] = {
    [ACTIVE_STATE_NONE] = PHASE_UNKNOWN,        [ACTIVE_STATE_INACTIVE] = PHASE_STOPPED,
    [ACTIVE_STATE_ACTIVATING] = PHASE_STARTING, [ACTIVE_STATE_ACTIVE] = PHASE_SERVING,
    [ACTIVE_STATE_RELOADING] = PHASE_SERVING,   [ACTIVE_STATE_DEACTIVATING] = PHASE_STOPPING,
    [ACTIVE_STATE_FAILED] = PHASE_FAILED,       [ACTIVE_STATE_OTHER] = PHASE_UNKNOWN,
};

enum copy_phase copy_phase(const struct scheduler_report *report)
{
    return report != NULL ? phases[report->parsed_active] : PHASE_UNREPORTED;
}

bool copy_serves(const struct scheduler_report *report)
{
    return copy_phase(report) == PHASE_SERVING;
}

bool copy_is_up(const struct scheduler_report *report)
{
    return copy_phase(report) == PHASE_STARTING || copy_serves(report);
}

bool copy_may_run(const struct scheduler_report *report)
{
    return report != NULL && !copy_is_down(report);
}

bool copy_is_down(const struct scheduler_report *report)
{
    return copy_phase(report) == PHASE_STOPPED || copy_phase(report) == PHASE_FAILED;
}

bool copy_is_launched(const struct scheduler_report *report)
{
    return report != NULL && report->launched;
}

bool copy_is_steady(const struct scheduler_report *report)
{
    return report != NULL && report->parsed_active == ACTIVE_STATE_ACTIVE &&
           report->parsed_sub != SUB_STATE_EXITED;
}

bool copy_has_run(const struct scheduler_report *report)
{
    static const uint8_t none[INVOCATION_SIZE];

    return report != NULL && memcmp(report->details->present_run.invocation, none, sizeof none) != 0;
}

bool copy_awaits_restart(const struct scheduler_report *report)
{
    return report != NULL && sub_state_is_auto_restart(report->parsed_sub);
}

bool copy_has_failed(const struct scheduler_report *report)
{
    return copy_is_launched(report) && copy_phase(report) == PHASE_FAILED;
}

bool copy_is_failing(const struct scheduler_report *report)
{
    return copy_has_failed(report) ||
           (copy_is_launched(report) && report->parsed_sub == SUB_STATE_AUTO_RESTART);
}

bool copy_is_relaunched(const struct scheduler_report *report)
{
    return copy_is_launched(report) && report->details->relaunch[0] != '\0';
}

/* Podman exits with 125 if it cannot create the container. */
static bool podman_has_failed(const struct scheduler_report *report, const struct registry_unit *unit)
{
    return unit->requirements->quadlet != NULL &&
           str_has_prefix(report->details->last_exit, "exit status 125");
}

bool copy_had_process(const struct scheduler_report *report, const struct registry_unit *unit)
{
    if (report == NULL || copy_serves(report))
        return report != NULL;
    if (report->details->last_exit[0] != '\0')
        return !podman_has_failed(report, unit);
    return unit->requirements->quadlet == NULL && (report->run != 0 || copy_is_up(report));
}

bool copy_failed_before_process(const struct scheduler_report *report, const struct registry_unit *unit)
{
    if (report == NULL || copy_had_process(report, unit))
        return false;
    return podman_has_failed(report, unit) ||
           (report->run == 0 && !copy_is_up(report) && copy_phase(report) != PHASE_FAILED &&
            report->result[0] != '\0' && copy_result(report) != JOB_RESULT_DONE);
}

bool copy_is_masked(const struct scheduler_report *report)
{
    return report != NULL && streq(report->load_state, "masked");
}

bool copy_is_late(const struct scheduler_report *report, const struct registry_unit *unit)
{
    return unit->requirements->quadlet != NULL && copy_result(report) == JOB_RESULT_TIMEOUT &&
           copy_phase(report) == PHASE_STARTING && !copy_awaits_restart(report) && report->restarts == 0;
}

bool copy_awaits_probe(const struct scheduler_report *report)
{
    return copy_serves(report) && report->serving == FLEET__SERVING__SERVING_PROBING;
}

const char *copy_serving_fault(const struct scheduler_report *report)
{
    return copy_serves(report) && report->serving >= FLEET__SERVING__SERVING_NOT_YET &&
                   report->details->serving_fault[0] != '\0'
               ? report->details->serving_fault
               : NULL;
}

bool copy_has_stopped_serving(const struct scheduler_report *report)
{
    return copy_serving_fault(report) != NULL && report->serving == FLEET__SERVING__SERVING_STOPPED;
}

uint32_t copy_unserved_ports(const struct scheduler_report *report, uint32_t ports)
{
    return copy_serves(report) && report->serving != FLEET__SERVING__SERVING_NO_FAULT
               ? ports & ~report->serving_ports
               : 0;
}

bool copy_lacks_port(const struct scheduler_report *report, const struct registry_unit *unit)
{
    return copy_unserved_ports(report, unit->served_ports) != 0 && streq(report->hash, unit->content->hash);
}

bool copy_is_ready(const struct scheduler_report *report, const struct registry_unit *unit)
{
    return copy_serves(report) && !copy_lacks_port(report, unit);
}

bool copy_has_late_surge(const struct scheduler_report *report, uint64_t generation)
{
    return copy_is_behind(report, generation) && report->details->late_surge == generation;
}

struct url_response copy_url_response(const struct scheduler_report *report, size_t index)
{
    if (report == NULL || index >= report->details->url_count)
        return (struct url_response){.status = URL_STATUS_NONE};
    return report->details->urls[index];
}

bool copy_has_url_order(const struct scheduler_report *report, uint64_t number)
{
    return report != NULL && report->details->url_order >= number;
}

bool copy_has_proven_surge(const struct scheduler_report *report)
{
    return report != NULL && report->details->surge_hash != NULL &&
           streq(report->details->surge_hash, report->hash) && !report->details->surge_lacks_url;
}

/* ---- generations ---- */

bool copy_has_reached(const struct scheduler_report *report, uint64_t generation)
{
    return report != NULL && report->generation >= generation;
}

bool copy_is_at(const struct scheduler_report *report, uint64_t generation)
{
    return report != NULL && report->generation == generation;
}

bool copy_is_behind(const struct scheduler_report *report, uint64_t generation)
{
    return report != NULL && report->generation < generation;
}

bool copy_was_started_for(const struct scheduler_report *report, uint64_t generation)
{
    return report != NULL && report->asked >= generation;
}

uint64_t copy_begun_generation(const struct scheduler_report *report)
{
    if (report == NULL)
        return 0;
    return report->asked > report->generation ? report->asked : report->generation;
}

bool copy_defers(const struct scheduler_report *report, uint64_t generation)
{
    return report != NULL && report->details->deferred >= generation;
}

bool copy_lacks_restart(const struct scheduler_report *report, const struct registry_unit *unit)
{
    return copy_has_reached(report, unit->generation) && copy_result(report) == JOB_RESULT_DONE &&
           !copy_was_started_for(report, unit->restart);
}

bool copy_is_current(const struct scheduler_report *report, const struct registry_unit *unit,
                     uint64_t generation)
{
    return copy_has_reached(report, generation) && !copy_lacks_restart(report, unit);
}

bool copy_refused_revision(const struct scheduler_report *report, const struct registry_unit *unit)
{
    return copy_has_reached(report, unit->generation) && report->error[0] != '\0' &&
           (copy_result(report) == JOB_RESULT_FAILED || copy_result(report) == JOB_RESULT_ERROR) &&
           !streq(report->hash, unit->content->hash);
}

enum job_result copy_result(const struct scheduler_report *report)
{
    return report != NULL ? report->parsed_result : JOB_RESULT_NONE;
}

/* ---- outcomes ---- */

const char *unit_outcome_to_string(enum unit_outcome outcome)
{
    static const char *const names[] = {
        [OUTCOME_WAITING] = "waiting",   [OUTCOME_ACTIVE] = "active",     [OUTCOME_FINISHED] = "finished",
        [OUTCOME_LOADED] = "loaded",     [OUTCOME_INACTIVE] = "inactive", [OUTCOME_FAILED] = "failed",
        [OUTCOME_UNPLACED] = "unplaced", [OUTCOME_GONE] = "gone",
    };

    return names[outcome];
}

enum unit_outcome copy_outcome(const struct scheduler_report *report, const struct registry_unit *unit)
{
    const enum job_result result = copy_result(report);

    if (report == NULL)
        return OUTCOME_WAITING;
    if (unit->desired == UNIT_STATE_LOADED)
        return result == JOB_RESULT_DONE ? OUTCOME_LOADED : OUTCOME_FAILED;
    /* After an error, systemd has refused the present revision: an older one runs. */
    if (copy_phase(report) == PHASE_FAILED || result == JOB_RESULT_ERROR)
        return OUTCOME_FAILED;
    if (copy_serves(report))
        return OUTCOME_ACTIVE;
    if (result != JOB_RESULT_DONE)
        return OUTCOME_FAILED;
    return copy_phase(report) == PHASE_STOPPED ? OUTCOME_FINISHED : OUTCOME_WAITING;
}

enum unit_outcome copy_outcome_for(const struct scheduler_report *report, const struct registry_unit *unit,
                                   uint64_t generation)
{
    return copy_has_reached(report, generation) ? copy_outcome(report, unit) : OUTCOME_WAITING;
}

bool copy_has_ended(const struct scheduler_report *report, const struct registry_unit *unit)
{
    return !unit->requirements->job.ends && copy_outcome(report, unit) == OUTCOME_FINISHED &&
           (str_has_suffix(unit->name, ".service") || report->skipped[0] != '\0');
}

bool copy_has_finished(const struct scheduler_report *report, const struct registry_unit *unit)
{
    return unit->requirements->quadlet != NULL && !unit->requirements->job.ends && copy_serves(report) &&
           report->parsed_sub == SUB_STATE_EXITED;
}

/* ---- from a stored report to the next one ---- */

bool copy_changes_phase(const struct scheduler_report *before, const Fleet__UnitReport *now)
{
    return before->run != now->run ||
           copy_phase(before) != phases[active_state_from_string(now->active_state)];
}

/* systemd counts a restart while the unit is still failing, or when it is up again. The reports may skip
 * either state. */
bool copy_has_crashed(const struct scheduler_report *before, const Fleet__UnitReport *now)
{
    const bool was_failing =
        before->parsed_active == ACTIVE_STATE_FAILED || sub_state_is_auto_restart(before->parsed_sub);

    if (active_state_from_string(now->active_state) == ACTIVE_STATE_FAILED ||
        sub_state_is_auto_restart(sub_state_from_string(now->sub_state)))
        return !was_failing || (now->run != before->run && now->run != 0 && before->run != 0);
    return !was_failing && now->restarts > before->restarts && now->run != before->run && before->run != 0;
}

bool copy_was_told_to_stop(const struct scheduler_report *before, const Fleet__UnitReport *now,
                           uint64_t assigned)
{
    return now->run == before->run && now->restarts <= before->restarts && now->preparing[0] == '\0' &&
           !sub_state_is_auto_restart(sub_state_from_string(now->sub_state)) && assigned > before->generation;
}
