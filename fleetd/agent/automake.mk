# Makes this host's systemd run the host's share of units.
noinst_LIBRARIES += fleetd/agent/libagent.a
fleetd_agent_libagent_a_SOURCES = \
	fleetd/agent/agent.c fleetd/agent/agent.h \
	fleetd/agent/local_unit.c fleetd/agent/local_unit.h \
	fleetd/agent/plan.c fleetd/agent/plan.h \
	fleetd/agent/reconcile.c fleetd/agent/reconcile.h \
	fleetd/agent/state.c fleetd/agent/state.h \
	fleetd/agent/state_file.c fleetd/agent/state_file.h \
	fleetd/agent/containers/amend.c fleetd/agent/containers/amend.h \
	fleetd/agent/containers/checks.c fleetd/agent/containers/checks.h \
	fleetd/agent/containers/cleanup.c fleetd/agent/containers/cleanup.h \
	fleetd/agent/containers/commands.c fleetd/agent/containers/commands.h \
	fleetd/agent/containers/device_check.c fleetd/agent/containers/device_check.h \
	fleetd/agent/containers/device_watch.c fleetd/agent/containers/device_watch.h \
	fleetd/agent/containers/disk.c fleetd/agent/containers/disk.h \
	fleetd/agent/containers/generator.c fleetd/agent/containers/generator.h \
	fleetd/agent/containers/host.h \
	fleetd/agent/containers/graph_root.c fleetd/agent/containers/graph_root.h \
	fleetd/agent/containers/image.c fleetd/agent/containers/image.h \
	fleetd/agent/containers/image_index.c fleetd/agent/containers/image_index.h \
	fleetd/agent/containers/input.c fleetd/agent/containers/input.h \
	fleetd/agent/containers/last_words.c fleetd/agent/containers/last_words.h \
	fleetd/agent/containers/late_start.c fleetd/agent/containers/late_start.h \
	fleetd/agent/containers/name.c \
	fleetd/agent/containers/network.c \
	fleetd/agent/containers/notes.c fleetd/agent/containers/notes.h \
	fleetd/agent/containers/owned.c fleetd/agent/containers/owned.h \
	fleetd/agent/containers/pull.c fleetd/agent/containers/pull.h \
	fleetd/agent/containers/queries.c fleetd/agent/containers/queries.h \
	fleetd/agent/containers/resources.c \
	fleetd/agent/containers/secrets.c \
	fleetd/agent/containers/service.c fleetd/agent/containers/service.h \
	fleetd/agent/containers/state.c fleetd/agent/containers/state.h \
	fleetd/agent/containers/step.c fleetd/agent/containers/step.h \
	fleetd/agent/containers/sweep.c fleetd/agent/containers/sweep.h \
	fleetd/agent/containers/task.c fleetd/agent/containers/task.h \
	fleetd/agent/containers/translation.h \
	fleetd/agent/containers/unit_image.c \
	fleetd/agent/credentials/credstore.c fleetd/agent/credentials/credstore.h \
	fleetd/agent/credentials/grant.c fleetd/agent/credentials/grant.h \
	fleetd/agent/credentials/step.c \
	fleetd/agent/credentials/values.c fleetd/agent/credentials/values.h \
	fleetd/agent/files/claim.c fleetd/agent/files/claim.h \
	fleetd/agent/files/dropin.c fleetd/agent/files/dropin.h \
	fleetd/agent/files/edited_files.c fleetd/agent/files/edited_files.h \
	fleetd/agent/files/environment.c fleetd/agent/files/environment.h \
	fleetd/agent/files/host_unit.c fleetd/agent/files/host_unit.h \
	fleetd/agent/files/host_dropins.c fleetd/agent/files/host_dropins.h \
	fleetd/agent/files/log_limit.c fleetd/agent/files/log_limit.h \
	fleetd/agent/files/on_disk.c fleetd/agent/files/on_disk.h \
	fleetd/agent/files/templates.c fleetd/agent/files/templates.h \
	fleetd/agent/files/unit_files.c fleetd/agent/files/unit_files.h \
	fleetd/agent/cgroup_root.h \
	fleetd/agent/health/inspection.c fleetd/agent/health/inspection.h \
	fleetd/agent/health/reach.c fleetd/agent/health/reach.h \
	fleetd/agent/health/serving.c fleetd/agent/health/serving.h \
	fleetd/agent/health/start_arguments.h \
	fleetd/agent/health/status.h fleetd/agent/health/step.c \
	fleetd/agent/health/url_fetch.c fleetd/agent/health/url_fetch.h \
	fleetd/agent/health/url_watch.c fleetd/agent/health/url_watch.h \
	fleetd/agent/health/urls.c fleetd/agent/health/urls.h \
	fleetd/agent/jobs/clock_watch.c fleetd/agent/jobs/clock_watch.h \
	fleetd/agent/jobs/placeholder.c fleetd/agent/jobs/placeholder.h \
	fleetd/agent/jobs/planned_time.c fleetd/agent/jobs/planned_time.h \
	fleetd/agent/jobs/recorder.c fleetd/agent/jobs/recorder.h fleetd/agent/jobs/recorder_name.h \
	fleetd/agent/jobs/run_disk.c fleetd/agent/jobs/run_disk.h \
	fleetd/agent/jobs/run_end.c fleetd/agent/jobs/run_end.h \
	fleetd/agent/jobs/run_files.c fleetd/agent/jobs/run_files.h \
	fleetd/agent/jobs/run_note.c fleetd/agent/jobs/run_note.h \
	fleetd/agent/jobs/run_peak.c fleetd/agent/jobs/run_peak.h \
	fleetd/agent/jobs/run_update.c fleetd/agent/jobs/run_update.h \
	fleetd/agent/jobs/runs.c fleetd/agent/jobs/runs.h \
	fleetd/agent/jobs/systemd_runs.c fleetd/agent/jobs/systemd_runs.h \
	fleetd/agent/jobs/timer_rules.c fleetd/agent/jobs/timer_rules.h \
	fleetd/agent/jobs/timer_stamp.c fleetd/agent/jobs/timer_stamp.h \
	fleetd/agent/jobs/timer_update.c fleetd/agent/jobs/timer_update.h \
	fleetd/agent/jobs/timers.c fleetd/agent/jobs/timers.h \
	fleetd/agent/lease/lease.c fleetd/agent/lease/lease.h \
	fleetd/agent/lease/page.c fleetd/agent/lease/page.h \
	fleetd/agent/relaunch/relaunch.c fleetd/agent/relaunch/relaunch.h \
	fleetd/agent/relaunch/rules.c fleetd/agent/relaunch/rules.h \
	fleetd/agent/relaunch/survey.c fleetd/agent/relaunch/survey.h \
	fleetd/agent/lease/stops.c fleetd/agent/lease/stops.h \
	fleetd/agent/ports/port_map.c fleetd/agent/ports/port_map.h \
	fleetd/agent/ports/listener.c fleetd/agent/ports/listener.h \
	fleetd/agent/ports/socket_list.c fleetd/agent/ports/socket_list.h \
	fleetd/agent/ports/port_pool.c fleetd/agent/ports/port_pool.h \
	fleetd/agent/ports/port_probe.c fleetd/agent/ports/port_probe.h \
	fleetd/agent/ports/ports.c fleetd/agent/ports/ports.h \
	fleetd/agent/ports/private_ports.c fleetd/agent/ports/private_ports.h \
	fleetd/agent/ports/entry_step.c fleetd/agent/ports/entry_step.h \
	fleetd/agent/ports/private_step.c fleetd/agent/ports/private_step.h \
	fleetd/agent/ports/private_tokens.h \
	fleetd/agent/ports/restricted.c fleetd/agent/ports/restricted.h \
	fleetd/agent/ports/surge.c fleetd/agent/ports/surge.h \
	fleetd/agent/prepare/attempt.c fleetd/agent/prepare/attempt.h \
	fleetd/agent/prepare/command.c \
	fleetd/agent/prepare/files.c fleetd/agent/prepare/files.h \
	fleetd/agent/prepare/helper.c fleetd/agent/prepare/helper.h \
	fleetd/agent/prepare/helper_io.c fleetd/agent/prepare/helper_io.h \
	fleetd/agent/prepare/helper_unit.c fleetd/agent/prepare/helper_unit.h \
	fleetd/agent/prepare/settings.c fleetd/agent/prepare/settings.h \
	fleetd/agent/report.c fleetd/agent/report.h \
	fleetd/agent/revision.c fleetd/agent/revision.h \
	fleetd/agent/sandbox.c fleetd/agent/sandbox.h \
	fleetd/agent/prepare/phase.c fleetd/agent/prepare/phase.h \
	fleetd/agent/prepare/state_check.c \
	fleetd/agent/prepare/step.c fleetd/agent/prepare/step.h \
	fleetd/agent/prepare/steps.c fleetd/agent/prepare/steps.h \
	fleetd/agent/prepare/ties.c fleetd/agent/prepare/ties.h \
	fleetd/agent/prepare/tokens.c fleetd/agent/prepare/tokens.h \
	fleetd/agent/prepare/written_unit.c fleetd/agent/prepare/written_unit.h \
	fleetd/agent/systemd/bus.c fleetd/agent/systemd/bus.h \
	fleetd/agent/systemd/call.c fleetd/agent/systemd/call.h \
	fleetd/agent/systemd/connection.c fleetd/agent/systemd/connection.h \
	fleetd/agent/systemd/exit_cause.c fleetd/agent/systemd/exit_cause.h \
	fleetd/agent/systemd/failure_reason.c fleetd/agent/systemd/failure_reason.h \
	fleetd/agent/systemd/journal_fields.c fleetd/agent/systemd/journal_fields.h \
	fleetd/agent/systemd/jobs.c fleetd/agent/systemd/jobs.h \
	fleetd/agent/systemd/link.c fleetd/agent/systemd/link.h \
	fleetd/agent/systemd/loaded_file.c fleetd/agent/systemd/loaded_file.h \
	fleetd/agent/systemd/signals.c fleetd/agent/systemd/signals.h \
	fleetd/agent/systemd/states.c fleetd/agent/systemd/states.h \
	fleetd/agent/systemd/unload.c fleetd/agent/systemd/unload.h \
	fleetd/agent/trees/template_trees.c fleetd/agent/trees/template_trees.h \
	fleetd/agent/trees/tree_disk.c fleetd/agent/trees/tree_disk.h \
	fleetd/agent/trees/trees.c fleetd/agent/trees/trees.h
