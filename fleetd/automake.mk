# The daemon: a library for each folder.
# What the leader does: sessions, effects, leases, admission, voting.
noinst_LIBRARIES += fleetd/leader/libleader.a
fleetd_leader_libleader_a_SOURCES = \
	fleetd/leader/admission.c fleetd/leader/admission.h \
	fleetd/leader/api_backend.c fleetd/leader/api_backend.h \
	fleetd/leader/certificates.c fleetd/leader/certificates.h \
	fleetd/leader/commands.c fleetd/leader/commands.h \
	fleetd/leader/downlink.c fleetd/leader/downlink.h \
	fleetd/leader/effects.c fleetd/leader/effects.h \
	fleetd/leader/feature_level.c fleetd/leader/feature_level.h \
	fleetd/leader/host_clocks.c fleetd/leader/host_clocks.h \
	fleetd/leader/host_queries.c fleetd/leader/host_queries.h \
	fleetd/leader/join_requests.c fleetd/leader/join_requests.h \
	fleetd/leader/join_server.c fleetd/leader/join_server.h \
	fleetd/leader/leader.c fleetd/leader/leader.h \
	fleetd/leader/leader_proof.c fleetd/leader/leader_proof.h \
	fleetd/leader/lease_grants.c fleetd/leader/lease_grants.h \
	fleetd/leader/members.c fleetd/leader/members.h \
	fleetd/leader/prober.c fleetd/leader/prober.h \
	fleetd/leader/registrations.c fleetd/leader/registrations.h \
	fleetd/leader/relocation.c fleetd/leader/relocation.h \
	fleetd/leader/removals.c fleetd/leader/removals.h \
	fleetd/leader/sessions.c fleetd/leader/sessions.h \
	fleetd/leader/state.h \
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
	fleetd/worker/capacity.c fleetd/worker/capacity.h \
	fleetd/worker/cpu_rate.c fleetd/worker/cpu_rate.h \
	fleetd/worker/followed_leader.c fleetd/worker/followed_leader.h \
	fleetd/worker/journal_entry.c fleetd/worker/journal_entry.h \
	fleetd/worker/journal_streams.c fleetd/worker/journal_streams.h \
	fleetd/worker/journal_sync.c fleetd/worker/journal_sync.h \
	fleetd/worker/logind.c fleetd/worker/logind.h \
	fleetd/worker/measure.c fleetd/worker/measure.h \
	fleetd/worker/members.c fleetd/worker/members.h \
	fleetd/worker/names.c fleetd/worker/names.h \
	fleetd/worker/names_note.c fleetd/worker/names_note.h \
	fleetd/worker/names_socket.c fleetd/worker/names_socket.h \
	fleetd/worker/reports.c fleetd/worker/reports.h \
	fleetd/worker/run_streams.c fleetd/worker/run_streams.h \
	fleetd/worker/share.c fleetd/worker/share.h \
	fleetd/worker/shutdown_delay.c fleetd/worker/shutdown_delay.h \
	fleetd/worker/stand_in.h \
	fleetd/worker/stand_in_note.c \
	fleetd/worker/state.h \
	fleetd/worker/stop_notice.c fleetd/worker/stop_notice.h \
	fleetd/worker/unit_actions.c fleetd/worker/unit_actions.h \
	fleetd/worker/unit_answers.c fleetd/worker/unit_answers.h \
	fleetd/worker/unit_journal.c fleetd/worker/unit_journal.h \
	fleetd/worker/unit_properties.c fleetd/worker/unit_properties.h \
	fleetd/worker/unit_queries.c fleetd/worker/unit_queries.h \
	fleetd/worker/unit_status.c fleetd/worker/unit_status.h \
	fleetd/worker/uplink.c fleetd/worker/uplink.h \
	fleetd/worker/usage.c fleetd/worker/usage.h \
	fleetd/worker/worker.c fleetd/worker/worker.h

# The HTTP API: one file for each resource; routes.c is the index.
noinst_LIBRARIES += fleetd/api/libapi.a
fleetd_api_libapi_a_SOURCES = \
	fleetd/api/api.c fleetd/api/api.h \
	fleetd/api/apply.c fleetd/api/apply.h \
	fleetd/api/authority.c \
	fleetd/api/authorize.c fleetd/api/authorize.h \
	fleetd/api/backup.c fleetd/api/backup.h \
	fleetd/api/client_certificates.c \
	fleetd/api/cluster.c fleetd/api/cluster.h \
	fleetd/api/cluster_view.c fleetd/api/cluster_view.h \
	fleetd/api/discovery.c \
	fleetd/api/feature_level.c \
	fleetd/api/statuses_and_journals.c \
	fleetd/api/orders.c \
	fleetd/api/output.c fleetd/api/output.h \
	fleetd/api/hosts.c fleetd/api/hosts.h \
	fleetd/api/join_tokens.c \
	fleetd/api/labels.c fleetd/api/labels.h \
	fleetd/api/machine_changes.c \
	fleetd/api/machine_metadata.c \
	fleetd/api/machine_of_cycle.c \
	fleetd/api/machine_removal.c \
	fleetd/api/machines.c fleetd/api/machines.h \
	fleetd/api/members.c fleetd/api/members.h \
	fleetd/api/metrics.c fleetd/api/metrics.h \
	fleetd/api/needs_cycle.c \
	fleetd/api/pages.c fleetd/api/pages.h \
	fleetd/api/placements.c \
	fleetd/api/rebalance.c \
	fleetd/api/request.c fleetd/api/request.h \
	fleetd/api/restart_compat.c fleetd/api/restart_compat.h \
	fleetd/api/router.c fleetd/api/router.h \
	fleetd/api/routes.c fleetd/api/routes.h \
	fleetd/api/rollouts.c \
	fleetd/api/run_journals.c fleetd/api/run_journals.h \
	fleetd/api/runs.c fleetd/api/runs.h \
	fleetd/api/services.c \
	fleetd/api/settings.c \
	fleetd/api/status_and_journal.c fleetd/api/status_and_journal.h \
	fleetd/api/timers.c \
	fleetd/api/unit_rules.c fleetd/api/unit_rules.h \
	fleetd/api/unit_states.c \
	fleetd/api/unit_turns.c fleetd/api/unit_turns.h \
	fleetd/api/units.c \
	fleetd/api/units_batch.c fleetd/api/units_batch.h \
	fleetd/api/units_batch_check.c \
	fleetd/api/units_batch_folders.c \
	fleetd/api/units_batch_places.c \
	fleetd/api/usage.c \
	fleetd/api/wait.c fleetd/api/wait.h

# The HTTP server and the TLS proxy. Knows no units.
noinst_LIBRARIES += fleetd/http/libhttp.a
fleetd_http_libhttp_a_SOURCES = \
	fleetd/http/connections.c \
	fleetd/http/event_loop.c \
	fleetd/http/json.c fleetd/http/json.h \
	fleetd/http/listeners.c fleetd/http/listeners.h \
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
	fleetd/agent/bus.c fleetd/agent/bus.h \
	fleetd/agent/claim.c fleetd/agent/claim.h \
	fleetd/agent/clock_watch.c fleetd/agent/clock_watch.h \
	fleetd/agent/dropin.c fleetd/agent/dropin.h \
	fleetd/agent/edited_files.c fleetd/agent/edited_files.h \
	fleetd/agent/environment.c fleetd/agent/environment.h \
	fleetd/agent/failure_reason.c fleetd/agent/failure_reason.h \
	fleetd/agent/host_unit.c fleetd/agent/host_unit.h \
	fleetd/agent/lease.c fleetd/agent/lease.h \
	fleetd/agent/lease_page.c fleetd/agent/lease_page.h \
	fleetd/agent/local_unit.c fleetd/agent/local_unit.h \
	fleetd/agent/plan.c fleetd/agent/plan.h \
	fleetd/agent/planned_time.c fleetd/agent/planned_time.h \
	fleetd/agent/reconcile.c fleetd/agent/reconcile.h \
	fleetd/agent/run_disk.c fleetd/agent/run_disk.h \
	fleetd/agent/run_end.c fleetd/agent/run_end.h \
	fleetd/agent/run_files.c fleetd/agent/run_files.h \
	fleetd/agent/run_note.c fleetd/agent/run_note.h \
	fleetd/agent/runs.c fleetd/agent/runs.h \
	fleetd/agent/state.c fleetd/agent/state.h \
	fleetd/agent/state_file.c fleetd/agent/state_file.h \
	fleetd/agent/systemd_call.c fleetd/agent/systemd_call.h \
	fleetd/agent/systemd_connection.c fleetd/agent/systemd_connection.h \
	fleetd/agent/systemd_jobs.c fleetd/agent/systemd_jobs.h \
	fleetd/agent/systemd_link.c fleetd/agent/systemd_link.h \
	fleetd/agent/systemd_runs.c fleetd/agent/systemd_runs.h \
	fleetd/agent/systemd_signals.c fleetd/agent/systemd_signals.h \
	fleetd/agent/systemd_states.c fleetd/agent/systemd_states.h \
	fleetd/agent/systemd_unload.c fleetd/agent/systemd_unload.h \
	fleetd/agent/templates.c fleetd/agent/templates.h \
	fleetd/agent/timer_rules.c fleetd/agent/timer_rules.h \
	fleetd/agent/timers.c fleetd/agent/timers.h \
	fleetd/agent/unit_files.c fleetd/agent/unit_files.h

# Who this host is: ids, certificate, member file.
noinst_LIBRARIES += fleetd/machine/libmachine.a
fleetd_machine_libmachine_a_SOURCES = \
	fleetd/machine/credentials.c fleetd/machine/credentials.h \
	fleetd/machine/data_lock.c fleetd/machine/data_lock.h \
	fleetd/machine/identity.c fleetd/machine/identity.h \
	fleetd/machine/known_members.c fleetd/machine/known_members.h \
	fleetd/machine/learn_members.c \
	fleetd/machine/local_machine.c fleetd/machine/local_machine.h \
	fleetd/machine/member_file.c fleetd/machine/member_file.h \
	fleetd/machine/registration.c \
	fleetd/machine/state.h

# Roles, audit, the authority.
noinst_LIBRARIES += fleetd/security/libsecurity.a
fleetd_security_libsecurity_a_SOURCES = \
	fleetd/security/access.c fleetd/security/access.h \
	fleetd/security/audit.c fleetd/security/audit.h \
	fleetd/security/authority.c fleetd/security/authority.h

# Which machine lives, and which unit goes where. Pure.
noinst_LIBRARIES += fleetd/scheduler/libscheduler.a
fleetd_scheduler_libscheduler_a_SOURCES = \
	fleetd/scheduler/capacity.c fleetd/scheduler/capacity.h \
	fleetd/scheduler/decide.c fleetd/scheduler/decide.h \
	fleetd/scheduler/drain.c fleetd/scheduler/drain.h \
	fleetd/scheduler/effects.c fleetd/scheduler/effects.h \
	fleetd/scheduler/external.c fleetd/scheduler/external.h \
	fleetd/scheduler/failure_detector.c fleetd/scheduler/failure_detector.h \
	fleetd/scheduler/failure_limit.c fleetd/scheduler/failure_limit.h \
	fleetd/scheduler/handover.c fleetd/scheduler/handover.h \
	fleetd/scheduler/holders.c fleetd/scheduler/holders.h \
	fleetd/scheduler/held_back.c fleetd/scheduler/held_back.h \
	fleetd/scheduler/instance_watch.c fleetd/scheduler/instance_watch.h \
	fleetd/scheduler/job_moves.c fleetd/scheduler/job_moves.h \
	fleetd/scheduler/job_text.c fleetd/scheduler/job_text.h \
	fleetd/scheduler/job_tries.c fleetd/scheduler/job_tries.h \
	fleetd/scheduler/jobs.c fleetd/scheduler/jobs.h \
	fleetd/scheduler/leases.c fleetd/scheduler/leases.h \
	fleetd/scheduler/machine_facts.c fleetd/scheduler/machine_facts.h \
	fleetd/scheduler/machine_reasons.c fleetd/scheduler/machine_reasons.h \
	fleetd/scheduler/machine_state.c fleetd/scheduler/machine_state.h \
	fleetd/scheduler/machines.c fleetd/scheduler/machines.h \
	fleetd/scheduler/needs.c fleetd/scheduler/needs.h \
	fleetd/scheduler/plan.c fleetd/scheduler/plan.h \
	fleetd/scheduler/rebalance.c fleetd/scheduler/rebalance.h \
	fleetd/scheduler/expiry.c fleetd/scheduler/expiry.h \
	fleetd/scheduler/reports.c fleetd/scheduler/reports.h \
	fleetd/scheduler/rollout_deadline.c fleetd/scheduler/rollout_deadline.h \
	fleetd/scheduler/rollout_instances.c fleetd/scheduler/rollout_instances.h \
	fleetd/scheduler/rollout_room.c fleetd/scheduler/rollout_room.h \
	fleetd/scheduler/rollout_step.c fleetd/scheduler/rollout_step.h \
	fleetd/scheduler/rollouts.c fleetd/scheduler/rollouts.h \
	fleetd/scheduler/runs.c fleetd/scheduler/runs.h \
	fleetd/scheduler/scheduler.c fleetd/scheduler/scheduler.h \
	fleetd/scheduler/service_addresses.c fleetd/scheduler/service_addresses.h \
	fleetd/scheduler/service_index.c fleetd/scheduler/service_index.h \
	fleetd/scheduler/service_records.c fleetd/scheduler/service_records.h \
	fleetd/scheduler/services.c fleetd/scheduler/services.h \
	fleetd/scheduler/separated_units.c fleetd/scheduler/separated_units.h \
	fleetd/scheduler/sessions.c \
	fleetd/scheduler/shares.c fleetd/scheduler/shares.h \
	fleetd/scheduler/shutdown.c fleetd/scheduler/shutdown.h \
	fleetd/scheduler/state.c fleetd/scheduler/state.h \
	fleetd/scheduler/status.c fleetd/scheduler/status.h \
	fleetd/scheduler/stricter_content.c fleetd/scheduler/stricter_content.h \
	fleetd/scheduler/templates.c fleetd/scheduler/templates.h \
	fleetd/scheduler/tied_updates.c fleetd/scheduler/tied_updates.h \
	fleetd/scheduler/takeover.c fleetd/scheduler/takeover.h \
	fleetd/scheduler/timer_jobs.c fleetd/scheduler/timer_jobs.h \
	fleetd/scheduler/timers.c fleetd/scheduler/timers.h \
	fleetd/scheduler/turn.c fleetd/scheduler/turn.h \
	fleetd/scheduler/trial_plan.c \
	fleetd/scheduler/unit_fate.c fleetd/scheduler/unit_fate.h \
	fleetd/scheduler/unreachable.c fleetd/scheduler/unreachable.h \
	fleetd/scheduler/withdrawal.c fleetd/scheduler/withdrawal.h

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
	fleetd/api_service.c fleetd/api_service.h \
	fleetd/cluster.c fleetd/cluster.h \
	fleetd/daemon.c fleetd/daemon.h \
	fleetd/debug_dump.c fleetd/debug_dump.h \
	fleetd/main.c \
	fleetd/metrics_source.c fleetd/metrics_source.h \
	fleetd/parts.h \
	fleetd/reload.c fleetd/reload.h \
	fleetd/startup_timeout.c fleetd/startup_timeout.h \
	fleetd/status.c fleetd/status.h
fleetd_fleetd_LDADD = $(FLEET_LIBS) $(SYSTEM_LIBS)

# Keeps the lease that units with OnDisconnect=stop are bound to, without fleetd.
libexec_PROGRAMS += fleetd/fleet-lease
fleetd_fleet_lease_SOURCES = fleetd/agent/lease_keeper.c
fleetd_fleet_lease_LDADD = fleetd/agent/libagent.a base/libbase.a $(SYSTEMD_LIBS)

# Notes that a job has succeeded, without fleetd. It runs once for each job: it needs libc alone.
libexec_PROGRAMS += fleetd/fleet-job-done
fleetd_fleet_job_done_SOURCES = fleetd/agent/job_done.c
fleetd_fleet_job_done_LDADD = fleetd/agent/libagent.a

# Says that this host is there while fleetd does not run. Without libraft: the less it needs, the more can be broken.
libexec_PROGRAMS += fleetd/fleet-stand-in
fleetd_fleet_stand_in_SOURCES = fleetd/worker/stand_in.c
fleetd_fleet_stand_in_LDADD = fleetd/agent/libagent.a fleetd/machine/libmachine.a fleetd/config/libconfig.a \
	raftstore/libraftstore.a raftstore/registry/libregistry.a net/libnet.a protocol/libprotocol.a units/libunits.a \
	pki/libpki.a base/libbase.a \
	$(GNUTLS_LIBS) $(NETTLE_LIBS) $(PROTOBUF_C_LIBS) $(INIH_LIBS) $(UV_LIBS) $(SYSTEMD_LIBS)
