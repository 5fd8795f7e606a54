# What every host does: session, share, reports, questions, shutdown.
noinst_LIBRARIES += fleetd/worker/libworker.a
fleetd_worker_libworker_a_SOURCES = \
	fleetd/worker/followed_leader.c fleetd/worker/followed_leader.h \
	fleetd/worker/members.c fleetd/worker/members.h \
	fleetd/worker/redial.c fleetd/worker/redial.h \
	fleetd/worker/reports.c fleetd/worker/reports.h \
	fleetd/worker/data_uses.c fleetd/worker/data_uses.h \
	fleetd/worker/share.c fleetd/worker/share.h \
	fleetd/worker/state.h \
	fleetd/worker/spares.c fleetd/worker/spares.h \
	fleetd/worker/uplink.c fleetd/worker/uplink.h \
	fleetd/worker/worker.c fleetd/worker/worker.h \
	fleetd/worker/discovery/names.c fleetd/worker/discovery/names.h \
	fleetd/worker/discovery/names_note.c fleetd/worker/discovery/names_note.h \
	fleetd/worker/discovery/names_socket.c fleetd/worker/discovery/names_socket.h \
	fleetd/worker/move/condition.c fleetd/worker/move/condition.h \
	fleetd/worker/move/dependents.c fleetd/worker/move/dependents.h \
	fleetd/worker/move/freeze.c fleetd/worker/move/freeze.h \
	fleetd/worker/move/hints.c fleetd/worker/move/hints.h \
	fleetd/worker/move/import.c fleetd/worker/move/import.h \
	fleetd/worker/move/inventory.c fleetd/worker/move/inventory.h \
	fleetd/worker/move/jail.c fleetd/worker/move/jail.h \
	fleetd/worker/move/labels.c fleetd/worker/move/labels.h \
	fleetd/worker/move/launcher.c fleetd/worker/move/launcher.h \
	fleetd/worker/move/listing.c fleetd/worker/move/listing.h \
	fleetd/worker/move/local_copy.c fleetd/worker/move/local_copy.h \
	fleetd/worker/move/needs.c fleetd/worker/move/needs.h \
	fleetd/worker/move/path_list.c fleetd/worker/move/path_list.h \
	fleetd/worker/move/privileges.c fleetd/worker/move/privileges.h \
	fleetd/worker/move/programs.c fleetd/worker/move/programs.h \
	fleetd/worker/move/progress.h \
	fleetd/worker/move/query.c fleetd/worker/move/query.h \
	fleetd/worker/move/roster.c fleetd/worker/move/roster.h \
	fleetd/worker/move/roster_copy.c fleetd/worker/move/roster_copy.h \
	fleetd/worker/move/round.c fleetd/worker/move/round.h \
	fleetd/worker/move/scan.c fleetd/worker/move/scan.h \
	fleetd/worker/move/shadow.c fleetd/worker/move/shadow.h \
	fleetd/worker/move/site.c fleetd/worker/move/site.h \
	fleetd/worker/move/slots.c fleetd/worker/move/slots.h \
	fleetd/worker/move/tasks.c fleetd/worker/move/tasks.h \
	fleetd/worker/move/orders.h fleetd/worker/move/receiver.c \
	fleetd/worker/move/transfer.c fleetd/worker/move/transfer.h \
	fleetd/worker/move/users.c fleetd/worker/move/users.h \
	fleetd/worker/move/watcher.c fleetd/worker/move/watcher.h \
	fleetd/worker/pipe/buffers.c fleetd/worker/pipe/buffers.h \
	fleetd/worker/pipe/message.c fleetd/worker/pipe/message.h \
	fleetd/worker/pipe/query.c fleetd/worker/pipe/query.h \
	fleetd/worker/queries/url_probe.c fleetd/worker/queries/url_probe.h \
	fleetd/worker/queries/connect.c fleetd/worker/queries/connect.h \
	fleetd/worker/queries/journal_entry.c fleetd/worker/queries/journal_entry.h \
	fleetd/worker/queries/journal_streams.c fleetd/worker/queries/journal_streams.h \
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
	fleetd/worker/shutdown/last_rounds.c fleetd/worker/shutdown/last_rounds.h \
	fleetd/worker/shutdown/logind.c fleetd/worker/shutdown/logind.h \
	fleetd/worker/shutdown/stand_in.h \
	fleetd/worker/shutdown/stand_in_note.c \
	fleetd/worker/shutdown/reboot.c fleetd/worker/shutdown/reboot.h \
	fleetd/worker/shutdown/stop_notice.c fleetd/worker/shutdown/stop_notice.h \
	fleetd/worker/streams/environment_file.c fleetd/worker/streams/environment_file.h \
	fleetd/worker/streams/requests.c fleetd/worker/streams/requests.h \
	fleetd/worker/streams/streams.c fleetd/worker/streams/streams.h \
	fleetd/worker/usage/capacity.c fleetd/worker/usage/capacity.h \
	fleetd/worker/usage/cpu_rate.c fleetd/worker/usage/cpu_rate.h \
	fleetd/worker/usage/disks.c fleetd/worker/usage/disks.h \
	fleetd/worker/usage/host_state.c fleetd/worker/usage/host_state.h \
	fleetd/worker/usage/measure.c fleetd/worker/usage/measure.h \
	fleetd/worker/usage/usage.c fleetd/worker/usage/usage.h

# Deletes state directories for "fleetctl clean", outside of fleetd's sandbox.
libexec_PROGRAMS += fleetd/fleet-clean
fleetd_fleet_clean_SOURCES = fleetd/worker/clean/clean.c
fleetd_fleet_clean_LDADD = fleetd/worker/libworker.a units/libunits.a base/libbase.a $(NETTLE_LIBS)

# Copies state directories and volumes for "fleetctl move", outside of fleetd's sandbox.
libexec_PROGRAMS += fleetd/fleet-move
fleetd_fleet_move_SOURCES = fleetd/worker/move/move.c
fleetd_fleet_move_LDADD = $(fleetd_fleet_clean_LDADD)

# Lets a backup program read and restore state directories and volumes.
sbin_PROGRAMS += fleetd/fleet-data
fleetd_fleet_data_SOURCES = fleetd/worker/move/data.c
fleetd_fleet_data_LDADD = $(fleetd_fleet_move_LDADD)

# Holds the standard streams of a job of "fleetctl run --pipe", without fleetd.
libexec_PROGRAMS += fleetd/fleet-pipe
fleetd_fleet_pipe_SOURCES = fleetd/worker/pipe/fd_store.h fleetd/worker/pipe/relay.c
fleetd_fleet_pipe_LDADD = fleetd/worker/libworker.a fleetd/agent/libagent.a protocol/libprotocol.a base/libbase.a \
	$(PROTOBUF_C_LIBS) $(UV_LIBS) $(SYSTEMD_LIBS)

# The far end of "fleetctl exec" and "fleetctl port-forward", outside of fleetd's sandbox.
libexec_PROGRAMS += fleetd/fleet-stream
fleetd_fleet_stream_SOURCES = \
	fleetd/worker/streams/container.c fleetd/worker/streams/container.h \
	fleetd/worker/streams/enter.c fleetd/worker/streams/enter.h \
	fleetd/worker/streams/exec.c fleetd/worker/streams/exec.h \
	fleetd/worker/streams/guard.c fleetd/worker/streams/guard.h \
	fleetd/worker/streams/main.c \
	fleetd/worker/streams/unit.c fleetd/worker/streams/unit.h \
	fleetd/worker/streams/user.c fleetd/worker/streams/user.h
fleetd_fleet_stream_LDADD = $(fleetd_fleet_pipe_LDADD) $(JANSSON_LIBS)

# Says that this host is there while fleetd does not run. Without libraft: the less it needs, the more can be broken.
libexec_PROGRAMS += fleetd/fleet-stand-in
fleetd_fleet_stand_in_SOURCES = fleetd/worker/shutdown/stand_in.c
fleetd_fleet_stand_in_LDADD = fleetd/agent/libagent.a fleetd/machine/libmachine.a fleetd/config/libconfig.a \
	raftstore/libraftstore.a raftstore/registry/libregistry.a net/libnet.a protocol/libprotocol.a units/libunits.a \
	pki/libpki.a base/libbase.a \
	$(GNUTLS_LIBS) $(NETTLE_LIBS) $(PROTOBUF_C_LIBS) $(INIH_LIBS) $(UV_LIBS) $(SYSTEMD_LIBS)
