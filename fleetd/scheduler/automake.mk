# Which machine lives, and which unit goes where. Pure.
noinst_LIBRARIES += fleetd/scheduler/libscheduler.a
fleetd_scheduler_libscheduler_a_SOURCES = \
	fleetd/scheduler/assignments.c fleetd/scheduler/assignments.h \
	fleetd/scheduler/checked_report.c fleetd/scheduler/checked_report.h \
	fleetd/scheduler/checked_report_fields.h \
	fleetd/scheduler/checks/addons.c \
	fleetd/scheduler/checks/applications.c \
	fleetd/scheduler/checks/changes.c fleetd/scheduler/checks/changes.h \
	fleetd/scheduler/checks/checks.c fleetd/scheduler/checks/checks.h fleetd/scheduler/checks/rows.h \
	fleetd/scheduler/checks/copies.c \
	fleetd/scheduler/checks/credentials.c \
	fleetd/scheduler/checks/cycles.c \
	fleetd/scheduler/checks/data.c \
	fleetd/scheduler/checks/dependents.c fleetd/scheduler/checks/dependents.h \
	fleetd/scheduler/checks/entry_ports.c \
	fleetd/scheduler/checks/found_data.c \
	fleetd/scheduler/checks/loose_data.c \
	fleetd/scheduler/checks/homes.c \
	fleetd/scheduler/checks/restore_points.c \
	fleetd/scheduler/checks/rollbacks.c \
	fleetd/scheduler/checks/instances.c \
	fleetd/scheduler/checks/mirrors.c \
	fleetd/scheduler/checks/needs.c \
	fleetd/scheduler/checks/places.c \
	fleetd/scheduler/checks/shared_names.c fleetd/scheduler/checks/shared_names.h \
	fleetd/scheduler/checks/takeovers.c \
	fleetd/scheduler/checks/ties.c \
	fleetd/scheduler/checks/urls.c \
	fleetd/scheduler/containers.c fleetd/scheduler/containers.h \
	fleetd/scheduler/copies.c fleetd/scheduler/copies.h \
	fleetd/scheduler/copy_state.c fleetd/scheduler/copy_state.h \
	fleetd/scheduler/credentials.c fleetd/scheduler/credentials.h \
	fleetd/scheduler/discovery/addresses.c fleetd/scheduler/discovery/addresses.h \
	fleetd/scheduler/discovery/host_names.c fleetd/scheduler/discovery/host_names.h \
	fleetd/scheduler/discovery/index.c fleetd/scheduler/discovery/index.h \
	fleetd/scheduler/discovery/lost.c fleetd/scheduler/discovery/lost.h \
	fleetd/scheduler/discovery/machine_address.c fleetd/scheduler/discovery/machine_address.h \
	fleetd/scheduler/discovery/needs.c fleetd/scheduler/discovery/needs.h \
	fleetd/scheduler/discovery/pings.c fleetd/scheduler/discovery/pings.h \
	fleetd/scheduler/discovery/ports.c fleetd/scheduler/discovery/ports.h \
	fleetd/scheduler/discovery/records.c fleetd/scheduler/discovery/records.h \
	fleetd/scheduler/discovery/routes.c fleetd/scheduler/discovery/routes.h \
	fleetd/scheduler/discovery/served_ports.c fleetd/scheduler/discovery/served_ports.h \
	fleetd/scheduler/discovery/services.c fleetd/scheduler/discovery/services.h \
	fleetd/scheduler/discovery/starts.c fleetd/scheduler/discovery/starts.h \
	fleetd/scheduler/discovery/withdrawal.c fleetd/scheduler/discovery/withdrawal.h \
	fleetd/scheduler/effects.c fleetd/scheduler/effects.h \
	fleetd/scheduler/drains/budget.c fleetd/scheduler/drains/budget.h \
	fleetd/scheduler/drains/drain.c fleetd/scheduler/drains/drain.h \
	fleetd/scheduler/drains/arrival.c fleetd/scheduler/drains/arrival.h \
	fleetd/scheduler/drains/failure_limit.c fleetd/scheduler/drains/failure_limit.h \
	fleetd/scheduler/drains/handover.c fleetd/scheduler/drains/handover.h \
	fleetd/scheduler/drains/handover_failure.c fleetd/scheduler/drains/handover_failure.h \
	fleetd/scheduler/drains/kept_copy.c fleetd/scheduler/drains/kept_copy.h \
	fleetd/scheduler/drains/rebalance.c fleetd/scheduler/drains/rebalance.h \
	fleetd/scheduler/drains/shutdown.c fleetd/scheduler/drains/shutdown.h \
	fleetd/scheduler/drains/start_result.c fleetd/scheduler/drains/start_result.h \
	fleetd/scheduler/events/charges.c fleetd/scheduler/events/charges.h \
	fleetd/scheduler/events/crashes.c fleetd/scheduler/events/crashes.h \
	fleetd/scheduler/events/lease_stops.c fleetd/scheduler/events/lease_stops.h \
	fleetd/scheduler/events/notes.c fleetd/scheduler/events/notes.h \
	fleetd/scheduler/gate.c fleetd/scheduler/gate.h \
	fleetd/scheduler/homes/departures.c fleetd/scheduler/homes/departures.h \
	fleetd/scheduler/homes/reasons.c fleetd/scheduler/homes/reasons.h \
	fleetd/scheduler/homes/left_behind.c fleetd/scheduler/homes/left_behind.h \
	fleetd/scheduler/homes/replication.c fleetd/scheduler/homes/replication.h \
	fleetd/scheduler/homes/restore.c fleetd/scheduler/homes/restore.h \
	fleetd/scheduler/homes/uses.c fleetd/scheduler/homes/uses.h \
	fleetd/scheduler/growth.c fleetd/scheduler/growth.h \
	fleetd/scheduler/host_index.c fleetd/scheduler/host_index.h \
	fleetd/scheduler/images/disputes.c fleetd/scheduler/images/disputes.h \
	fleetd/scheduler/images/inquiry.c fleetd/scheduler/images/inquiry.h \
	fleetd/scheduler/images/query.c fleetd/scheduler/images/query.h \
	fleetd/scheduler/images/registry_auth.c fleetd/scheduler/images/registry_auth.h \
	fleetd/scheduler/jobs/dependents.c fleetd/scheduler/jobs/dependents.h \
	fleetd/scheduler/jobs/expiry.c fleetd/scheduler/jobs/expiry.h \
	fleetd/scheduler/jobs/jobs.c fleetd/scheduler/jobs/jobs.h \
	fleetd/scheduler/jobs/moves.c fleetd/scheduler/jobs/moves.h \
	fleetd/scheduler/jobs/runs.c fleetd/scheduler/jobs/runs.h \
	fleetd/scheduler/jobs/state.h \
	fleetd/scheduler/jobs/text.c fleetd/scheduler/jobs/text.h \
	fleetd/scheduler/jobs/timer_jobs.c fleetd/scheduler/jobs/timer_jobs.h \
	fleetd/scheduler/jobs/timers.c fleetd/scheduler/jobs/timers.h \
	fleetd/scheduler/jobs/tries.c fleetd/scheduler/jobs/tries.h \
	fleetd/scheduler/liveness/failure_detector.c fleetd/scheduler/liveness/failure_detector.h \
	fleetd/scheduler/liveness/holders.c fleetd/scheduler/liveness/holders.h \
	fleetd/scheduler/liveness/leases.c fleetd/scheduler/liveness/leases.h \
	fleetd/scheduler/liveness/sessions.c \
	fleetd/scheduler/liveness/unreachable.c fleetd/scheduler/liveness/unreachable.h \
	fleetd/scheduler/machine_budget.c fleetd/scheduler/machine_budget.h \
	fleetd/scheduler/machine_reasons.c fleetd/scheduler/machine_reasons.h \
	fleetd/scheduler/machine_state.c fleetd/scheduler/machine_state.h \
	fleetd/scheduler/machines.c fleetd/scheduler/machines.h \
	fleetd/scheduler/need_cause.c fleetd/scheduler/need_cause.h \
	fleetd/scheduler/own_files.c fleetd/scheduler/own_files.h \
	fleetd/scheduler/mirrors/choice.c fleetd/scheduler/mirrors/choice.h \
	fleetd/scheduler/mirrors/failover.c fleetd/scheduler/mirrors/failover.h \
	fleetd/scheduler/mirrors/health.c fleetd/scheduler/mirrors/health.h \
	fleetd/scheduler/mirrors/kept.c fleetd/scheduler/mirrors/kept.h \
	fleetd/scheduler/mirrors/migrations.c fleetd/scheduler/mirrors/migrations.h \
	fleetd/scheduler/mirrors/mirrors.c fleetd/scheduler/mirrors/mirrors.h \
	fleetd/scheduler/mirrors/outlook.c fleetd/scheduler/mirrors/outlook.h \
	fleetd/scheduler/mirrors/rounds.c fleetd/scheduler/mirrors/rounds.h \
	fleetd/scheduler/mirrors/state.c fleetd/scheduler/mirrors/state.h \
	fleetd/scheduler/mirrors/switchover.c fleetd/scheduler/mirrors/switchover.h \
	fleetd/scheduler/mirrors/tag.c fleetd/scheduler/mirrors/tag.h \
	fleetd/scheduler/mirrors/writers.c fleetd/scheduler/mirrors/writers.h \
	fleetd/scheduler/move/attempt.c fleetd/scheduler/move/attempt.h \
	fleetd/scheduler/move/dependencies.c fleetd/scheduler/move/dependencies.h \
	fleetd/scheduler/move/fit.c fleetd/scheduler/move/fit.h \
	fleetd/scheduler/move/mover.c fleetd/scheduler/move/mover.h \
	fleetd/scheduler/move/returns.c fleetd/scheduler/move/returns.h \
	fleetd/scheduler/move/start_needs.c fleetd/scheduler/move/start_needs.h \
	fleetd/scheduler/move/trial.c fleetd/scheduler/move/trial.h \
	fleetd/scheduler/placement/capacity.c fleetd/scheduler/placement/capacity.h \
	fleetd/scheduler/placement/decide.c fleetd/scheduler/placement/decide.h \
	fleetd/scheduler/placement/devices.c fleetd/scheduler/placement/devices.h \
	fleetd/scheduler/placement/external.c fleetd/scheduler/placement/external.h \
	fleetd/scheduler/placement/facts.c fleetd/scheduler/placement/facts.h \
	fleetd/scheduler/placement/machine_facts.c fleetd/scheduler/placement/machine_facts.h \
	fleetd/scheduler/placement/plan.c fleetd/scheduler/placement/plan.h \
	fleetd/scheduler/placement/planned_ties.h \
	fleetd/scheduler/placement/recheck.c fleetd/scheduler/placement/recheck.h \
	fleetd/scheduler/placement/trial_plan.c \
	fleetd/scheduler/prepare/digests.c fleetd/scheduler/prepare/digests.h \
	fleetd/scheduler/prepare/old_copy.c fleetd/scheduler/prepare/old_copy.h \
	fleetd/scheduler/prepare/requests.c fleetd/scheduler/prepare/requests.h \
	fleetd/scheduler/prepare/successor.c fleetd/scheduler/prepare/successor.h \
	fleetd/scheduler/problems/cluster_ports.c fleetd/scheduler/problems/cluster_ports.h \
	fleetd/scheduler/problems/conditions.c fleetd/scheduler/problems/conditions.h \
	fleetd/scheduler/problems/conflicts.c fleetd/scheduler/problems/conflicts.h \
	fleetd/scheduler/problems/findings.c fleetd/scheduler/problems/findings.h \
	fleetd/scheduler/problems/kinds.c fleetd/scheduler/problems/kinds.h \
	fleetd/scheduler/problems/legacy.c fleetd/scheduler/problems/legacy.h \
	fleetd/scheduler/problems/low_disks.c fleetd/scheduler/problems/low_disks.h \
	fleetd/scheduler/problems/machines.c fleetd/scheduler/problems/machines.h \
	fleetd/scheduler/problems/missing_files.c fleetd/scheduler/problems/missing_files.h \
	fleetd/scheduler/problems/notices.c fleetd/scheduler/problems/notices.h \
	fleetd/scheduler/problems/outage_causes.c fleetd/scheduler/problems/outage_causes.h \
	fleetd/scheduler/problems/outages.c fleetd/scheduler/problems/outages.h \
	fleetd/scheduler/problems/overdue_runs.c fleetd/scheduler/problems/overdue_runs.h \
	fleetd/scheduler/problems/problems.c fleetd/scheduler/problems/problems.h \
	fleetd/scheduler/problems/restarts.c fleetd/scheduler/problems/restarts.h \
	fleetd/scheduler/problems/spare_room.c fleetd/scheduler/problems/spare_room.h \
	fleetd/scheduler/problems/subjects.c fleetd/scheduler/problems/subjects.h \
	fleetd/scheduler/problems/tracker.c fleetd/scheduler/problems/tracker.h \
	fleetd/scheduler/problems/unfit.c fleetd/scheduler/problems/unfit.h \
	fleetd/scheduler/problems/units.c fleetd/scheduler/problems/units.h \
	fleetd/scheduler/proposals.c fleetd/scheduler/proposals.h \
	fleetd/scheduler/reboots/instances.c fleetd/scheduler/reboots/instances.h \
	fleetd/scheduler/reboots/obstacles.c fleetd/scheduler/reboots/obstacles.h \
	fleetd/scheduler/reboots/progress.c fleetd/scheduler/reboots/progress.h \
	fleetd/scheduler/reboots/queue.c fleetd/scheduler/reboots/queue.h \
	fleetd/scheduler/reboots/stops.c fleetd/scheduler/reboots/stops.h \
	fleetd/scheduler/reboots/watches.c fleetd/scheduler/reboots/watches.h \
	fleetd/scheduler/reports.c fleetd/scheduler/reports.h \
	fleetd/scheduler/restore_points/closure.c fleetd/scheduler/restore_points/closure.h \
	fleetd/scheduler/restore_points/driver.c fleetd/scheduler/restore_points/driver.h \
	fleetd/scheduler/restore_points/instances.c fleetd/scheduler/restore_points/instances.h \
	fleetd/scheduler/restore_points/looks.c fleetd/scheduler/restore_points/looks.h \
	fleetd/scheduler/restore_points/preparation.c fleetd/scheduler/restore_points/preparation.h \
	fleetd/scheduler/restore_points/progress.c fleetd/scheduler/restore_points/progress.h \
	fleetd/scheduler/rollouts/agenda.c fleetd/scheduler/rollouts/agenda.h \
	fleetd/scheduler/rollouts/deadline.c fleetd/scheduler/rollouts/deadline.h \
	fleetd/scheduler/rollouts/instance_watch.c fleetd/scheduler/rollouts/instance_watch.h \
	fleetd/scheduler/rollouts/instances.c fleetd/scheduler/rollouts/instances.h \
	fleetd/scheduler/rollouts/needs_gate.c fleetd/scheduler/rollouts/needs_gate.h \
	fleetd/scheduler/rollouts/port_pause.c fleetd/scheduler/rollouts/port_pause.h \
	fleetd/scheduler/rollouts/urls_before.c fleetd/scheduler/rollouts/urls_before.h \
	fleetd/scheduler/urls/order.c fleetd/scheduler/urls/order.h \
	fleetd/scheduler/urls/responses.c fleetd/scheduler/urls/responses.h \
	fleetd/scheduler/urls/served_sites.c fleetd/scheduler/urls/served_sites.h \
	fleetd/scheduler/urls/verdict.c fleetd/scheduler/urls/verdict.h \
	fleetd/scheduler/rollouts/prepare_gate.c fleetd/scheduler/rollouts/prepare_gate.h \
	fleetd/scheduler/rollouts/retry.c fleetd/scheduler/rollouts/retry.h \
	fleetd/scheduler/rollouts/release_rest.c fleetd/scheduler/rollouts/release_rest.h \
	fleetd/scheduler/rollouts/rollback_group.c fleetd/scheduler/rollouts/rollback_group.h \
	fleetd/scheduler/rollouts/rollback_search.c \
	fleetd/scheduler/rollouts/rollouts.c fleetd/scheduler/rollouts/rollouts.h \
	fleetd/scheduler/rollouts/room.c fleetd/scheduler/rollouts/room.h \
	fleetd/scheduler/rollouts/state.h \
	fleetd/scheduler/rollouts/step.c fleetd/scheduler/rollouts/step.h \
	fleetd/scheduler/rollouts/tied_updates.c fleetd/scheduler/rollouts/tied_updates.h \
	fleetd/scheduler/scenarios/failovers.c fleetd/scheduler/scenarios/failovers.h \
	fleetd/scheduler/scenarios/outages.c fleetd/scheduler/scenarios/outages.h \
	fleetd/scheduler/scenarios/outcome.c fleetd/scheduler/scenarios/outcome.h \
	fleetd/scheduler/scenarios/prospects.c fleetd/scheduler/scenarios/prospects.h \
	fleetd/scheduler/scenarios/scenario.c fleetd/scheduler/scenarios/scenario.h \
	fleetd/scheduler/scenarios/site_parts.c fleetd/scheduler/scenarios/site_parts.h \
	fleetd/scheduler/scenarios/survival.c fleetd/scheduler/scenarios/survival.h \
	fleetd/scheduler/scheduler.c fleetd/scheduler/scheduler.h \
	fleetd/scheduler/separated_units.c fleetd/scheduler/separated_units.h \
	fleetd/scheduler/state.c fleetd/scheduler/state.h \
	fleetd/scheduler/status.c fleetd/scheduler/status.h \
	fleetd/scheduler/templates.c fleetd/scheduler/templates.h \
	fleetd/scheduler/timetable.c fleetd/scheduler/timetable.h \
	fleetd/scheduler/turn.c fleetd/scheduler/turn.h
