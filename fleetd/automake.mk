# The daemon: a library for each folder.
# What the leader does: sessions, effects, leases, admission, voting.
noinst_LIBRARIES += fleetd/leader/libleader.a
fleetd_leader_libleader_a_SOURCES = \
	fleetd/leader/admission.c fleetd/leader/admission.h \
	fleetd/leader/api_backend.c fleetd/leader/api_backend.h \
	fleetd/leader/certificates.c fleetd/leader/certificates.h \
	fleetd/leader/commands.c fleetd/leader/commands.h \
	fleetd/leader/downlink.c fleetd/leader/downlink.h \
	fleetd/leader/early_lapse.c fleetd/leader/early_lapse.h \
	fleetd/leader/effects.c fleetd/leader/effects.h \
	fleetd/leader/feature_level.c fleetd/leader/feature_level.h \
	fleetd/leader/files/small_files.c fleetd/leader/files/small_files.h \
	fleetd/leader/host_clocks.c fleetd/leader/host_clocks.h \
	fleetd/leader/host_names.c fleetd/leader/host_names.h \
	fleetd/leader/host_queries.c fleetd/leader/host_queries.h \
	fleetd/leader/inbox.c fleetd/leader/inbox.h \
	fleetd/leader/join_requests.c fleetd/leader/join_requests.h \
	fleetd/leader/join_server.c fleetd/leader/join_server.h \
	fleetd/leader/leader.c fleetd/leader/leader.h \
	fleetd/leader/leader_proof.c fleetd/leader/leader_proof.h \
	fleetd/leader/lease_grants.c fleetd/leader/lease_grants.h \
	fleetd/leader/machine_list.c fleetd/leader/machine_list.h \
	fleetd/leader/members.c fleetd/leader/members.h \
	fleetd/leader/port_checks.c fleetd/leader/port_checks.h \
	fleetd/leader/prober.c fleetd/leader/prober.h \
	fleetd/leader/images/resolve.c fleetd/leader/images/resolve.h \
	fleetd/leader/reboots/orders.c fleetd/leader/reboots/orders.h \
	fleetd/leader/registrations.c fleetd/leader/registrations.h \
	fleetd/leader/relocation.c fleetd/leader/relocation.h \
	fleetd/leader/removals.c fleetd/leader/removals.h \
	fleetd/leader/sessions.c fleetd/leader/sessions.h \
	fleetd/leader/state.h \
	fleetd/leader/throttle.c fleetd/leader/throttle.h \
	fleetd/leader/traffic/outbox.c fleetd/leader/traffic/outbox.h \
	fleetd/leader/traffic/reconnects.c fleetd/leader/traffic/reconnects.h \
	fleetd/leader/voting.c fleetd/leader/voting.h

# Founding a cluster, joining, renewing, leaving, recovery.
noinst_LIBRARIES += fleetd/membership/libmembership.a
fleetd_membership_libmembership_a_SOURCES = \
	fleetd/membership/founding.c fleetd/membership/founding.h \
	fleetd/membership/join_client.c fleetd/membership/join_client.h \
	fleetd/membership/membership.c fleetd/membership/membership.h \
	fleetd/membership/moved_address.c fleetd/membership/moved_address.h \
	fleetd/membership/recovery.c fleetd/membership/recovery.h \
	fleetd/membership/removal.c fleetd/membership/removal.h \
	fleetd/membership/renewal.c fleetd/membership/renewal.h \
	fleetd/membership/state.h

# What every host does: session, share, reports, questions, shutdown.
noinst_LIBRARIES += fleetd/worker/libworker.a
fleetd_worker_libworker_a_SOURCES = \
	fleetd/worker/files.c fleetd/worker/files.h \
	fleetd/worker/followed_leader.c fleetd/worker/followed_leader.h \
	fleetd/worker/members.c fleetd/worker/members.h \
	fleetd/worker/redial.c fleetd/worker/redial.h \
	fleetd/worker/reports.c fleetd/worker/reports.h \
	fleetd/worker/share.c fleetd/worker/share.h \
	fleetd/worker/state.h \
	fleetd/worker/uplink.c fleetd/worker/uplink.h \
	fleetd/worker/worker.c fleetd/worker/worker.h \
	fleetd/worker/discovery/names.c fleetd/worker/discovery/names.h \
	fleetd/worker/discovery/names_note.c fleetd/worker/discovery/names_note.h \
	fleetd/worker/discovery/names_socket.c fleetd/worker/discovery/names_socket.h \
	fleetd/worker/pipe/buffers.c fleetd/worker/pipe/buffers.h \
	fleetd/worker/pipe/message.c fleetd/worker/pipe/message.h \
	fleetd/worker/pipe/query.c fleetd/worker/pipe/query.h \
	fleetd/worker/queries/connect.c fleetd/worker/queries/connect.h \
	fleetd/worker/queries/journal_entry.c fleetd/worker/queries/journal_entry.h \
	fleetd/worker/queries/journal_streams.c fleetd/worker/queries/journal_streams.h \
	fleetd/worker/queries/journal_sync.c fleetd/worker/queries/journal_sync.h \
	fleetd/worker/queries/output_origin.c fleetd/worker/queries/output_origin.h \
	fleetd/worker/queries/podman_state.c fleetd/worker/queries/podman_state.h \
	fleetd/worker/queries/run_streams.c fleetd/worker/queries/run_streams.h \
	fleetd/worker/queries/unit_actions.c fleetd/worker/queries/unit_actions.h \
	fleetd/worker/queries/unit_answers.c fleetd/worker/queries/unit_answers.h \
	fleetd/worker/queries/unit_journal.c fleetd/worker/queries/unit_journal.h \
	fleetd/worker/queries/unit_properties.c fleetd/worker/queries/unit_properties.h \
	fleetd/worker/queries/unit_queries.c fleetd/worker/queries/unit_queries.h \
	fleetd/worker/queries/unit_state.c fleetd/worker/queries/unit_state.h \
	fleetd/worker/clean/state_tree.c fleetd/worker/clean/state_tree.h \
	fleetd/worker/queries/unit_status.c fleetd/worker/queries/unit_status.h \
	fleetd/worker/shutdown/delay.c fleetd/worker/shutdown/delay.h \
	fleetd/worker/shutdown/logind.c fleetd/worker/shutdown/logind.h \
	fleetd/worker/shutdown/stand_in.h \
	fleetd/worker/shutdown/stand_in_note.c \
	fleetd/worker/shutdown/reboot.c fleetd/worker/shutdown/reboot.h \
	fleetd/worker/shutdown/stop_notice.c fleetd/worker/shutdown/stop_notice.h \
	fleetd/worker/usage/capacity.c fleetd/worker/usage/capacity.h \
	fleetd/worker/usage/cpu_rate.c fleetd/worker/usage/cpu_rate.h \
	fleetd/worker/usage/host_state.c fleetd/worker/usage/host_state.h \
	fleetd/worker/usage/measure.c fleetd/worker/usage/measure.h \
	fleetd/worker/usage/usage.c fleetd/worker/usage/usage.h

# The HTTP API: one file for each resource; routes.c is the index.
noinst_LIBRARIES += fleetd/api/libapi.a
fleetd_api_libapi_a_SOURCES = \
	fleetd/api/api.c fleetd/api/api.h \
	fleetd/api/authorize.c fleetd/api/authorize.h \
	fleetd/api/credentials/change.c fleetd/api/credentials/change.h \
	fleetd/api/credentials/change_check.c \
	fleetd/api/credentials/change_read.c \
	fleetd/api/credentials/check.c fleetd/api/credentials/check.h \
	fleetd/api/credentials/list.c \
	fleetd/api/credentials/survey.c fleetd/api/credentials/survey.h \
	fleetd/api/credentials/users.c fleetd/api/credentials/users.h \
	fleetd/api/discovery_document.c \
	fleetd/api/events/cursor.c fleetd/api/events/cursor.h \
	fleetd/api/events/events.c fleetd/api/events/events.h \
	fleetd/api/events/filter.c fleetd/api/events/filter.h \
	fleetd/api/files/check.c fleetd/api/files/check.h \
	fleetd/api/files/file_store.c fleetd/api/files/file_store.h \
	fleetd/api/files/small_files.c \
	fleetd/api/reboots/change.c \
	fleetd/api/reboots/list.c fleetd/api/reboots/list.h \
	fleetd/api/reboots/preview.c fleetd/api/reboots/preview.h \
	fleetd/api/reboots/survey.c fleetd/api/reboots/survey.h \
	fleetd/api/homes/clean.c \
	fleetd/api/homes/homes.c fleetd/api/homes/homes.h \
	fleetd/api/homes/move.c \
	fleetd/api/images/digests.c fleetd/api/images/digests.h fleetd/api/images/pull.c fleetd/api/images/pull.h \
	fleetd/api/labels.c fleetd/api/labels.h \
	fleetd/api/metrics.c fleetd/api/metrics.h \
	fleetd/api/older_leader.c fleetd/api/older_leader.h \
	fleetd/api/openapi.c fleetd/api/openapi.h \
	fleetd/api/pages.c fleetd/api/pages.h \
	fleetd/api/read_queue.c fleetd/api/read_queue.h \
	fleetd/api/request.c fleetd/api/request.h \
	fleetd/api/request_id.c fleetd/api/request_id.h \
	fleetd/api/router.c fleetd/api/router.h \
	fleetd/api/routes.c fleetd/api/routes.h \
	fleetd/api/unit_turns.c fleetd/api/unit_turns.h \
	fleetd/api/admin/authority.c \
	fleetd/api/admin/backup.c fleetd/api/admin/backup.h \
	fleetd/api/admin/client_certificates.c \
	fleetd/api/admin/feature_level.c \
	fleetd/api/admin/join_tokens.c \
	fleetd/api/admin/settings.c \
	fleetd/api/machines/changes.c \
	fleetd/api/machines/machines.c fleetd/api/machines/machines.h \
	fleetd/api/machines/members.c fleetd/api/machines/members.h \
	fleetd/api/machines/metadata.c \
	fleetd/api/machines/port_checks.c \
	fleetd/api/machines/port_query.c fleetd/api/machines/port_query.h \
	fleetd/api/machines/removal.c \
	fleetd/api/monitoring/cluster_metrics.c fleetd/api/monitoring/cluster_metrics.h \
	fleetd/api/monitoring/exposition.c fleetd/api/monitoring/exposition.h \
	fleetd/api/monitoring/instances.c fleetd/api/monitoring/instances.h \
	fleetd/api/monitoring/problems.c fleetd/api/monitoring/problems.h \
	fleetd/api/monitoring/targets.c \
	fleetd/api/overview/machines.c \
	fleetd/api/overview/overview.c fleetd/api/overview/overview.h \
	fleetd/api/overview/survey.c fleetd/api/overview/survey.h \
	fleetd/api/overview/units.c \
	fleetd/api/overview/view.c fleetd/api/overview/view.h \
	fleetd/api/placement/cluster.c fleetd/api/placement/cluster.h \
	fleetd/api/placement/cluster_view.c fleetd/api/placement/cluster_view.h \
	fleetd/api/placement/placements.c \
	fleetd/api/placement/rebalance.c \
	fleetd/api/plan/measure.c fleetd/api/plan/measure.h \
	fleetd/api/plan/plan.c fleetd/api/plan/plan.h \
	fleetd/api/plan/question.c fleetd/api/plan/question.h \
	fleetd/api/plan/report.c fleetd/api/plan/report.h \
	fleetd/api/queries/ask.c fleetd/api/queries/ask.h \
	fleetd/api/queries/fan_out.c fleetd/api/queries/fan_out.h \
	fleetd/api/queries/followed_units.c fleetd/api/queries/followed_units.h \
	fleetd/api/queries/many_units.c \
	fleetd/api/queries/one_unit.c fleetd/api/queries/one_unit.h \
	fleetd/api/queries/orders.c \
	fleetd/api/queries/output.c fleetd/api/queries/output.h \
	fleetd/api/queries/pipe.c fleetd/api/queries/pipe.h \
	fleetd/api/queries/past_machines.c fleetd/api/queries/past_machines.h \
	fleetd/api/queries/run_journals.c fleetd/api/queries/run_journals.h \
	fleetd/api/queries/usage.c \
	fleetd/api/units/apply.c fleetd/api/units/apply.h \
	fleetd/api/units/batch.c fleetd/api/units/batch.h \
	fleetd/api/units/batch_check.c \
	fleetd/api/units/batch_credentials.c \
	fleetd/api/units/batch_folders.c \
	fleetd/api/units/batch_names.c \
	fleetd/api/units/batch_places.c \
	fleetd/api/units/batch_preview.c \
	fleetd/api/units/batch_replicas.c \
	fleetd/api/units/batch_scale.c \
	fleetd/api/units/launch.c fleetd/api/units/launch.h \
	fleetd/api/units/batch_timers.c \
	fleetd/api/units/machine_of_cycle.c \
	fleetd/api/units/needs.c fleetd/api/units/needs.h \
	fleetd/api/units/needs_cycle.c \
	fleetd/api/units/overfill.c fleetd/api/units/overfill.h \
	fleetd/api/units/restart_compat.c fleetd/api/units/restart_compat.h \
	fleetd/api/units/rollouts.c fleetd/api/units/rollouts.h \
	fleetd/api/units/rules.c fleetd/api/units/rules.h \
	fleetd/api/units/runs.c fleetd/api/units/runs.h \
	fleetd/api/units/services.c \
	fleetd/api/units/states.c \
	fleetd/api/units/timers.c \
	fleetd/api/units/units.c \
	fleetd/api/units/wait.c fleetd/api/units/wait.h
fleetd/api/openapi.$(OBJEXT): data/openapi.inc

# The file store: catalog/ decides, and the other files move the bytes.
noinst_LIBRARIES += fleetd/filestore/libfilestore.a
fleetd_filestore_libfilestore_a_SOURCES = \
	fleetd/filestore/coordinator.c fleetd/filestore/coordinator.h \
	fleetd/filestore/directory.c fleetd/filestore/directory.h \
	fleetd/filestore/disk.c fleetd/filestore/disk.h \
	fleetd/filestore/disk_queue.c fleetd/filestore/disk_queue.h \
	fleetd/filestore/download.c fleetd/filestore/download.h \
	fleetd/filestore/file_store.c fleetd/filestore/file_store.h \
	fleetd/filestore/keeper.c fleetd/filestore/keeper.h \
	fleetd/filestore/links.c fleetd/filestore/links.h \
	fleetd/filestore/local_store.c fleetd/filestore/local_store.h \
	fleetd/filestore/message.c fleetd/filestore/message.h \
	fleetd/filestore/piece_body.c fleetd/filestore/piece_body.h \
	fleetd/filestore/serve.c fleetd/filestore/serve.h \
	fleetd/filestore/uploads.c fleetd/filestore/uploads.h \
	fleetd/filestore/verify.c fleetd/filestore/verify.h \
	fleetd/filestore/catalog/catalog.c fleetd/filestore/catalog/catalog.h \
	fleetd/filestore/catalog/commands.c fleetd/filestore/catalog/commands.h \
	fleetd/filestore/catalog/file_id.c fleetd/filestore/catalog/file_id.h \
	fleetd/filestore/catalog/replication.c \
	fleetd/filestore/catalog/retention.c \
	fleetd/filestore/catalog/state.c fleetd/filestore/catalog/state.h \
	fleetd/filestore/catalog/uses.c fleetd/filestore/catalog/uses.h

# The HTTP server and the TLS proxy. Knows no units.
noinst_LIBRARIES += fleetd/http/libhttp.a
fleetd_http_libhttp_a_SOURCES = \
	fleetd/http/connections.c \
	fleetd/http/event_loop.c \
	fleetd/http/json.c fleetd/http/json.h \
	fleetd/http/listeners.c fleetd/http/listeners.h \
	fleetd/http/own_names.c fleetd/http/own_names.h \
	fleetd/http/peer.c fleetd/http/peer.h \
	fleetd/http/request.c \
	fleetd/http/response.c \
	fleetd/http/server.c fleetd/http/server.h \
	fleetd/http/server_state.c fleetd/http/server_state.h \
	fleetd/http/sockets.c fleetd/http/sockets.h \
	fleetd/http/tls_proxy.c fleetd/http/tls_proxy.h \
	fleetd/http/tls_proxy_accept.c \
	fleetd/http/tls_proxy_relay.c \
	fleetd/http/tls_proxy_state.c fleetd/http/tls_proxy_state.h \
	fleetd/http/url.c fleetd/http/url.h

# Makes this host's systemd run the host's share of units.
noinst_LIBRARIES += fleetd/agent/libagent.a
fleetd_agent_libagent_a_SOURCES = \
	fleetd/agent/agent.c fleetd/agent/agent.h \
	fleetd/agent/local_unit.c fleetd/agent/local_unit.h \
	fleetd/agent/plan.c fleetd/agent/plan.h \
	fleetd/agent/reconcile.c fleetd/agent/reconcile.h \
	fleetd/agent/state.c fleetd/agent/state.h \
	fleetd/agent/state_file.c fleetd/agent/state_file.h \
	fleetd/agent/containers/bridges.c fleetd/agent/containers/bridges.h \
	fleetd/agent/containers/commands.c fleetd/agent/containers/commands.h \
	fleetd/agent/containers/disk.c fleetd/agent/containers/disk.h \
	fleetd/agent/containers/generator.c fleetd/agent/containers/generator.h \
	fleetd/agent/containers/host.h \
	fleetd/agent/containers/image.c fleetd/agent/containers/image.h \
	fleetd/agent/containers/input.c fleetd/agent/containers/input.h \
	fleetd/agent/containers/last_words.c fleetd/agent/containers/last_words.h \
	fleetd/agent/containers/notes.c fleetd/agent/containers/notes.h \
	fleetd/agent/containers/owned.c fleetd/agent/containers/owned.h \
	fleetd/agent/containers/pull.c fleetd/agent/containers/pull.h \
	fleetd/agent/containers/queries.c fleetd/agent/containers/queries.h \
	fleetd/agent/containers/resources.c fleetd/agent/containers/resources.h \
	fleetd/agent/containers/secrets.c fleetd/agent/containers/secrets.h \
	fleetd/agent/containers/service.c fleetd/agent/containers/service.h \
	fleetd/agent/containers/state.c fleetd/agent/containers/state.h \
	fleetd/agent/containers/step.c fleetd/agent/containers/step.h \
	fleetd/agent/containers/sweep.c fleetd/agent/containers/sweep.h \
	fleetd/agent/containers/task.c fleetd/agent/containers/task.h \
	fleetd/agent/containers/unit_image.c fleetd/agent/containers/unit_image.h \
	fleetd/agent/credentials/credstore.c fleetd/agent/credentials/credstore.h \
	fleetd/agent/credentials/grant.c fleetd/agent/credentials/grant.h \
	fleetd/agent/credentials/step.c fleetd/agent/credentials/step.h \
	fleetd/agent/credentials/values.c fleetd/agent/credentials/values.h \
	fleetd/agent/files/aliases.c fleetd/agent/files/aliases.h \
	fleetd/agent/files/claim.c fleetd/agent/files/claim.h \
	fleetd/agent/files/dropin.c fleetd/agent/files/dropin.h \
	fleetd/agent/files/dropin_rule.c fleetd/agent/files/dropin_rule.h \
	fleetd/agent/files/edited_files.c fleetd/agent/files/edited_files.h \
	fleetd/agent/files/environment.c fleetd/agent/files/environment.h \
	fleetd/agent/files/host_unit.c fleetd/agent/files/host_unit.h \
	fleetd/agent/files/host_dropins.c fleetd/agent/files/host_dropins.h \
	fleetd/agent/files/log_limit.c fleetd/agent/files/log_limit.h \
	fleetd/agent/files/templates.c fleetd/agent/files/templates.h \
	fleetd/agent/files/unit_files.c fleetd/agent/files/unit_files.h \
	fleetd/agent/health/probe.c fleetd/agent/health/probe.h \
	fleetd/agent/health/status.h fleetd/agent/health/step.c fleetd/agent/health/step.h \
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
	fleetd/agent/ports/port_map.c fleetd/agent/ports/port_map.h \
	fleetd/agent/ports/listener.c fleetd/agent/ports/listener.h \
	fleetd/agent/ports/port_pool.c fleetd/agent/ports/port_pool.h \
	fleetd/agent/ports/port_probe.c fleetd/agent/ports/port_probe.h \
	fleetd/agent/ports/ports.c fleetd/agent/ports/ports.h \
	fleetd/agent/ports/private_ports.c fleetd/agent/ports/private_ports.h \
	fleetd/agent/ports/private_state.h \
	fleetd/agent/ports/private_step.c fleetd/agent/ports/private_step.h \
	fleetd/agent/ports/surge.c fleetd/agent/ports/surge.h \
	fleetd/agent/prepare/attempt.c fleetd/agent/prepare/attempt.h \
	fleetd/agent/prepare/command.c fleetd/agent/prepare/command.h \
	fleetd/agent/prepare/files.c fleetd/agent/prepare/files.h \
	fleetd/agent/prepare/helper.c fleetd/agent/prepare/helper.h \
	fleetd/agent/prepare/helper_io.c fleetd/agent/prepare/helper_io.h \
	fleetd/agent/prepare/helper_unit.c fleetd/agent/prepare/helper_unit.h \
	fleetd/agent/prepare/settings.c fleetd/agent/prepare/settings.h \
	fleetd/agent/sandbox.c fleetd/agent/sandbox.h \
	fleetd/agent/prepare/phase.c fleetd/agent/prepare/phase.h \
	fleetd/agent/prepare/state_check.c fleetd/agent/prepare/state_check.h \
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
	fleetd/agent/systemd/oom.c fleetd/agent/systemd/oom.h \
	fleetd/agent/systemd/signals.c fleetd/agent/systemd/signals.h \
	fleetd/agent/systemd/states.c fleetd/agent/systemd/states.h \
	fleetd/agent/systemd/unload.c fleetd/agent/systemd/unload.h \
	fleetd/agent/trees/template_trees.c fleetd/agent/trees/template_trees.h \
	fleetd/agent/trees/tree_disk.c fleetd/agent/trees/tree_disk.h \
	fleetd/agent/trees/trees.c fleetd/agent/trees/trees.h

# Who this host is: ids, certificate, member file.
noinst_LIBRARIES += fleetd/machine/libmachine.a
fleetd_machine_libmachine_a_SOURCES = \
	fleetd/machine/credentials.c fleetd/machine/credentials.h \
	fleetd/machine/data_lock.c fleetd/machine/data_lock.h \
	fleetd/machine/identity.c fleetd/machine/identity.h \
	fleetd/machine/known_members.c fleetd/machine/known_members.h \
	fleetd/machine/interfaces.c fleetd/machine/interfaces.h \
	fleetd/machine/last_ip.c fleetd/machine/last_ip.h \
	fleetd/machine/learn_members.c \
	fleetd/machine/local_machine.c fleetd/machine/local_machine.h \
	fleetd/machine/member_file.c fleetd/machine/member_file.h \
	fleetd/machine/podman_version.c fleetd/machine/podman_version.h \
	fleetd/machine/registration.c \
	fleetd/machine/state.h

# Roles, audit, the authority.
noinst_LIBRARIES += fleetd/security/libsecurity.a
fleetd_security_libsecurity_a_SOURCES = \
	fleetd/security/access.c fleetd/security/access.h \
	fleetd/security/audit.c fleetd/security/audit.h \
	fleetd/security/authority.c fleetd/security/authority.h \
	fleetd/security/quota.c fleetd/security/quota.h \
	fleetd/security/user_name.c fleetd/security/user_name.h

# Which machine lives, and which unit goes where. Pure.
noinst_LIBRARIES += fleetd/scheduler/libscheduler.a
fleetd_scheduler_libscheduler_a_SOURCES = \
	fleetd/scheduler/assignments.c fleetd/scheduler/assignments.h \
	fleetd/scheduler/checked_report.c fleetd/scheduler/checked_report.h \
	fleetd/scheduler/checked_report_fields.h \
	fleetd/scheduler/effects.c fleetd/scheduler/effects.h \
	fleetd/scheduler/events/charges.c fleetd/scheduler/events/charges.h \
	fleetd/scheduler/events/crashes.c fleetd/scheduler/events/crashes.h \
	fleetd/scheduler/events/notes.c fleetd/scheduler/events/notes.h \
	fleetd/scheduler/gate.c fleetd/scheduler/gate.h \
	fleetd/scheduler/host_index.c fleetd/scheduler/host_index.h \
	fleetd/scheduler/homes/reasons.c fleetd/scheduler/homes/reasons.h \
	fleetd/scheduler/homes/uses.c fleetd/scheduler/homes/uses.h \
	fleetd/scheduler/machine_budget.c fleetd/scheduler/machine_budget.h \
	fleetd/scheduler/machine_reasons.c fleetd/scheduler/machine_reasons.h \
	fleetd/scheduler/machine_state.c fleetd/scheduler/machine_state.h \
	fleetd/scheduler/machines.c fleetd/scheduler/machines.h \
	fleetd/scheduler/need_cause.c fleetd/scheduler/need_cause.h \
	fleetd/scheduler/proposals.c fleetd/scheduler/proposals.h \
	fleetd/scheduler/reboots/instances.c fleetd/scheduler/reboots/instances.h \
	fleetd/scheduler/reboots/obstacles.c fleetd/scheduler/reboots/obstacles.h \
	fleetd/scheduler/reboots/progress.c fleetd/scheduler/reboots/progress.h \
	fleetd/scheduler/reboots/queue.c fleetd/scheduler/reboots/queue.h \
	fleetd/scheduler/reboots/stops.c fleetd/scheduler/reboots/stops.h \
	fleetd/scheduler/reboots/watches.c fleetd/scheduler/reboots/watches.h \
	fleetd/scheduler/reports.c fleetd/scheduler/reports.h \
	fleetd/scheduler/scheduler.c fleetd/scheduler/scheduler.h \
	fleetd/scheduler/separated_units.c fleetd/scheduler/separated_units.h \
	fleetd/scheduler/state.c fleetd/scheduler/state.h \
	fleetd/scheduler/status.c fleetd/scheduler/status.h \
	fleetd/scheduler/own_files.c fleetd/scheduler/own_files.h \
	fleetd/scheduler/templates.c fleetd/scheduler/templates.h \
	fleetd/scheduler/turn.c fleetd/scheduler/turn.h \
	fleetd/scheduler/containers.c fleetd/scheduler/containers.h \
	fleetd/scheduler/copies.c fleetd/scheduler/copies.h \
	fleetd/scheduler/credentials.c fleetd/scheduler/credentials.h \
	fleetd/scheduler/discovery/addresses.c fleetd/scheduler/discovery/addresses.h \
	fleetd/scheduler/discovery/index.c fleetd/scheduler/discovery/index.h \
	fleetd/scheduler/discovery/needs.c fleetd/scheduler/discovery/needs.h \
	fleetd/scheduler/discovery/machine_address.c fleetd/scheduler/discovery/machine_address.h \
	fleetd/scheduler/discovery/records.c fleetd/scheduler/discovery/records.h \
	fleetd/scheduler/discovery/services.c fleetd/scheduler/discovery/services.h \
	fleetd/scheduler/discovery/starts.c fleetd/scheduler/discovery/starts.h \
	fleetd/scheduler/discovery/withdrawal.c fleetd/scheduler/discovery/withdrawal.h \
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
	fleetd/scheduler/moves/budget.c fleetd/scheduler/moves/budget.h \
	fleetd/scheduler/moves/drain.c fleetd/scheduler/moves/drain.h \
	fleetd/scheduler/moves/failure_limit.c fleetd/scheduler/moves/failure_limit.h \
	fleetd/scheduler/moves/handover.c fleetd/scheduler/moves/handover.h \
	fleetd/scheduler/moves/handover_failure.c fleetd/scheduler/moves/handover_failure.h \
	fleetd/scheduler/moves/handover_times.c fleetd/scheduler/moves/handover_times.h \
	fleetd/scheduler/moves/kept_copy.c fleetd/scheduler/moves/kept_copy.h \
	fleetd/scheduler/moves/rebalance.c fleetd/scheduler/moves/rebalance.h \
	fleetd/scheduler/moves/shutdown.c fleetd/scheduler/moves/shutdown.h \
	fleetd/scheduler/moves/start_result.c fleetd/scheduler/moves/start_result.h \
	fleetd/scheduler/placement/capacity.c fleetd/scheduler/placement/capacity.h \
	fleetd/scheduler/placement/decide.c fleetd/scheduler/placement/decide.h \
	fleetd/scheduler/placement/external.c fleetd/scheduler/placement/external.h \
	fleetd/scheduler/placement/facts.c fleetd/scheduler/placement/facts.h \
	fleetd/scheduler/placement/machine_facts.c fleetd/scheduler/placement/machine_facts.h \
	fleetd/scheduler/placement/plan.c fleetd/scheduler/placement/plan.h \
	fleetd/scheduler/placement/recheck.c fleetd/scheduler/placement/recheck.h \
	fleetd/scheduler/placement/trial_plan.c \
	fleetd/scheduler/images/disputes.c fleetd/scheduler/images/disputes.h \
	fleetd/scheduler/images/inquiry.c fleetd/scheduler/images/inquiry.h \
	fleetd/scheduler/images/query.c fleetd/scheduler/images/query.h \
	fleetd/scheduler/images/registry_auth.c fleetd/scheduler/images/registry_auth.h \
	fleetd/scheduler/prepare/digests.c fleetd/scheduler/prepare/digests.h \
	fleetd/scheduler/prepare/old_copy.c fleetd/scheduler/prepare/old_copy.h \
	fleetd/scheduler/prepare/requests.c fleetd/scheduler/prepare/requests.h \
	fleetd/scheduler/prepare/successor.c fleetd/scheduler/prepare/successor.h \
	fleetd/scheduler/scenarios/outages.c fleetd/scheduler/scenarios/outages.h \
	fleetd/scheduler/scenarios/outcome.c fleetd/scheduler/scenarios/outcome.h \
	fleetd/scheduler/scenarios/prospects.c fleetd/scheduler/scenarios/prospects.h \
	fleetd/scheduler/scenarios/scenario.c fleetd/scheduler/scenarios/scenario.h \
	fleetd/scheduler/scenarios/spare_room.c fleetd/scheduler/scenarios/spare_room.h \
	fleetd/scheduler/problems/cluster_ports.c fleetd/scheduler/problems/cluster_ports.h \
	fleetd/scheduler/problems/conditions.c fleetd/scheduler/problems/conditions.h \
	fleetd/scheduler/problems/findings.c fleetd/scheduler/problems/findings.h \
	fleetd/scheduler/problems/kinds.c fleetd/scheduler/problems/kinds.h \
	fleetd/scheduler/problems/machines.c fleetd/scheduler/problems/machines.h \
	fleetd/scheduler/problems/problems.c fleetd/scheduler/problems/problems.h \
	fleetd/scheduler/problems/restarts.c fleetd/scheduler/problems/restarts.h \
	fleetd/scheduler/problems/subjects.c fleetd/scheduler/problems/subjects.h \
	fleetd/scheduler/problems/tracker.c fleetd/scheduler/problems/tracker.h \
	fleetd/scheduler/problems/units.c fleetd/scheduler/problems/units.h \
	fleetd/scheduler/rollouts/agenda.c fleetd/scheduler/rollouts/agenda.h \
	fleetd/scheduler/rollouts/deadline.c fleetd/scheduler/rollouts/deadline.h \
	fleetd/scheduler/rollouts/instance_watch.c fleetd/scheduler/rollouts/instance_watch.h \
	fleetd/scheduler/rollouts/instances.c fleetd/scheduler/rollouts/instances.h \
	fleetd/scheduler/rollouts/needs_gate.c fleetd/scheduler/rollouts/needs_gate.h \
	fleetd/scheduler/rollouts/pods.c fleetd/scheduler/rollouts/pods.h \
	fleetd/scheduler/rollouts/prepare_gate.c fleetd/scheduler/rollouts/prepare_gate.h \
	fleetd/scheduler/rollouts/rollouts.c fleetd/scheduler/rollouts/rollouts.h \
	fleetd/scheduler/rollouts/room.c fleetd/scheduler/rollouts/room.h \
	fleetd/scheduler/rollouts/state.h \
	fleetd/scheduler/rollouts/step.c fleetd/scheduler/rollouts/step.h \
	fleetd/scheduler/rollouts/tied_updates.c fleetd/scheduler/rollouts/tied_updates.h

# fleet.conf and the command line.
noinst_LIBRARIES += fleetd/config/libconfig.a
fleetd_config_libconfig_a_SOURCES = \
	fleetd/config/command_line.c fleetd/config/command_line.h \
	fleetd/config/config.c fleetd/config/config.h \
	fleetd/config/load.c \
	fleetd/config/syntax.c fleetd/config/syntax.h

# Where log lines go, and their message ids.
noinst_LIBRARIES += fleetd/journal/libjournal.a
fleetd_journal_libjournal_a_SOURCES = \
	fleetd/journal/fatal.c fleetd/journal/fatal.h \
	fleetd/journal/journal.c fleetd/journal/journal.h \
	fleetd/journal/message_ids.h

sbin_PROGRAMS += fleetd/fleetd
fleetd_fleetd_SOURCES = \
	fleetd/address_wait.c fleetd/address_wait.h \
	fleetd/api_service.c fleetd/api_service.h \
	fleetd/cluster.c fleetd/cluster.h \
	fleetd/daemon.c fleetd/daemon.h \
	fleetd/debug_dump.c fleetd/debug_dump.h \
	fleetd/main.c \
	fleetd/metrics_source.c fleetd/metrics_source.h \
	fleetd/monitoring.c fleetd/monitoring.h \
	fleetd/parts.h \
	fleetd/reload.c fleetd/reload.h \
	fleetd/startup_timeout.c fleetd/startup_timeout.h \
	fleetd/status.c fleetd/status.h
fleetd_fleetd_LDADD = $(FLEET_LIBS) $(SYSTEM_LIBS)

# Keeps the lease that units with OnDisconnect=stop are bound to, without fleetd.
libexec_PROGRAMS += fleetd/fleet-lease
fleetd_fleet_lease_SOURCES = fleetd/agent/lease/keeper.c
fleetd_fleet_lease_LDADD = fleetd/agent/libagent.a base/libbase.a $(SYSTEMD_LIBS)

# Notes that a job has succeeded, without fleetd. It runs once for each job, so it links few libraries.
libexec_PROGRAMS += fleetd/fleet-job-done
fleetd_fleet_job_done_SOURCES = fleetd/agent/jobs/job_done.c
fleetd_fleet_job_done_LDADD = fleetd/agent/libagent.a base/libbase.a $(SYSTEMD_LIBS)

# Checks the health of a service from within its sandbox. Static, because the sandbox may have no libraries.
libexec_PROGRAMS += fleetd/fleet-health
fleetd_fleet_health_SOURCES = fleetd/agent/health/checker.c
fleetd_fleet_health_LDADD = fleetd/agent/libagent.a units/libunits.a base/libbase.a
fleetd_fleet_health_LDFLAGS = $(AM_LDFLAGS) $(STATIC_LDFLAGS)

# Deletes state directories for "fleetctl clean", outside of fleetd's sandbox.
libexec_PROGRAMS += fleetd/fleet-clean
fleetd_fleet_clean_SOURCES = fleetd/worker/clean/clean.c
fleetd_fleet_clean_LDADD = fleetd/worker/libworker.a units/libunits.a base/libbase.a $(NETTLE_LIBS)

# Holds the standard streams of a job of "fleetctl run --pipe", without fleetd.
libexec_PROGRAMS += fleetd/fleet-pipe
fleetd_fleet_pipe_SOURCES = fleetd/worker/pipe/relay.c
fleetd_fleet_pipe_LDADD = fleetd/worker/libworker.a fleetd/agent/libagent.a protocol/libprotocol.a base/libbase.a \
	$(PROTOBUF_C_LIBS) $(UV_LIBS) $(SYSTEMD_LIBS)

# Says that this host is there while fleetd does not run. Without libraft: the less it needs, the more can be broken.
libexec_PROGRAMS += fleetd/fleet-stand-in
fleetd_fleet_stand_in_SOURCES = fleetd/worker/shutdown/stand_in.c
fleetd_fleet_stand_in_LDADD = fleetd/agent/libagent.a fleetd/machine/libmachine.a fleetd/config/libconfig.a \
	raftstore/libraftstore.a raftstore/registry/libregistry.a net/libnet.a protocol/libprotocol.a units/libunits.a \
	pki/libpki.a base/libbase.a \
	$(GNUTLS_LIBS) $(NETTLE_LIBS) $(PROTOBUF_C_LIBS) $(INIH_LIBS) $(UV_LIBS) $(SYSTEMD_LIBS)
