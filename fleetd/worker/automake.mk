# What every host does: session, share, reports, questions, shutdown.
noinst_LIBRARIES += fleetd/worker/libworker.a
fleetd_worker_libworker_a_SOURCES = \
	fleetd/worker/followed_leader.c fleetd/worker/followed_leader.h \
	fleetd/worker/lease_stops.c fleetd/worker/lease_stops.h \
	fleetd/worker/members.c fleetd/worker/members.h \
	fleetd/worker/redial.c fleetd/worker/redial.h \
	fleetd/worker/reports.c fleetd/worker/reports.h \
	fleetd/worker/data_uses.c fleetd/worker/data_uses.h \
	fleetd/worker/share.c fleetd/worker/share.h \
	fleetd/worker/state.h \
	fleetd/worker/spares.c fleetd/worker/spares.h \
	fleetd/worker/uplink.c fleetd/worker/uplink.h \
	fleetd/worker/worker.c fleetd/worker/worker.h \
	fleetd/worker/contacts/contacts.c fleetd/worker/contacts/contacts.h \
	fleetd/worker/contacts/namespaces.c fleetd/worker/contacts/namespaces.h \
	fleetd/worker/discovery/names.c fleetd/worker/discovery/names.h \
	fleetd/worker/discovery/names_note.c fleetd/worker/discovery/names_note.h \
	fleetd/worker/discovery/names_socket.c fleetd/worker/discovery/names_socket.h \
	fleetd/worker/move/dependents.c fleetd/worker/move/dependents.h \
	fleetd/worker/move/launcher.c fleetd/worker/move/launcher.h \
	fleetd/worker/move/needs.c fleetd/worker/move/needs.h \
	fleetd/worker/move/progress.h \
	fleetd/worker/move/query.c fleetd/worker/move/query.h \
	fleetd/worker/move/tasks.c fleetd/worker/move/tasks.h \
	fleetd/worker/pipe/message.c fleetd/worker/pipe/message.h \
	fleetd/worker/pipe/query.c fleetd/worker/pipe/query.h \
	fleetd/worker/queries/url_probe.c fleetd/worker/queries/url_probe.h \
	fleetd/worker/queries/connect.c fleetd/worker/queries/connect.h \
	fleetd/worker/queries/journal_entry.c fleetd/worker/queries/journal_entry.h \
	fleetd/worker/queries/journal_streams.c fleetd/worker/queries/journal_streams.h \
	fleetd/worker/queries/log_lookup.c fleetd/worker/queries/log_lookup.h \
	fleetd/worker/queries/output_origin.c fleetd/worker/queries/output_origin.h \
	fleetd/worker/queries/podman_state.c fleetd/worker/queries/podman_state.h \
	fleetd/worker/queries/run_streams.c fleetd/worker/queries/run_streams.h \
	fleetd/worker/queries/unit_actions.c fleetd/worker/queries/unit_actions.h \
	fleetd/worker/queries/unit_answers.c fleetd/worker/queries/unit_answers.h \
	fleetd/worker/queries/unit_journal.c fleetd/worker/queries/unit_journal.h \
	fleetd/worker/queries/unit_properties.c fleetd/worker/queries/unit_properties.h \
	fleetd/worker/queries/unit_queries.c fleetd/worker/queries/unit_queries.h \
	fleetd/worker/queries/unit_state.c fleetd/worker/queries/unit_state.h \
	fleetd/worker/queries/unit_status.c fleetd/worker/queries/unit_status.h \
	fleetd/worker/shutdown/delay.c fleetd/worker/shutdown/delay.h \
	fleetd/worker/shutdown/last_rounds.c fleetd/worker/shutdown/last_rounds.h \
	fleetd/worker/shutdown/logind.c fleetd/worker/shutdown/logind.h \
	fleetd/worker/shutdown/stand_in.h \
	fleetd/worker/shutdown/stand_in_note.c \
	fleetd/worker/shutdown/reboot.c fleetd/worker/shutdown/reboot.h \
	fleetd/worker/shutdown/stop_notice.c fleetd/worker/shutdown/stop_notice.h \
	fleetd/worker/streams/requests.c fleetd/worker/streams/requests.h \
	fleetd/worker/streams/streams.c fleetd/worker/streams/streams.h \
	fleetd/worker/usage/capacity.c fleetd/worker/usage/capacity.h \
	fleetd/worker/usage/cpu_rate.c fleetd/worker/usage/cpu_rate.h \
	fleetd/worker/usage/disk_uses.c fleetd/worker/usage/disk_uses.h \
	fleetd/worker/usage/disks.c fleetd/worker/usage/disks.h \
	fleetd/worker/usage/host_state.c fleetd/worker/usage/host_state.h \
	fleetd/worker/usage/measure.c fleetd/worker/usage/measure.h \
	fleetd/worker/usage/usage.c fleetd/worker/usage/usage.h
