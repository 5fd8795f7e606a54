# The store that replicates the registry; who votes; recovery of logs.
noinst_LIBRARIES += raftstore/libraftstore.a
raftstore_libraftstore_a_SOURCES = \
	raftstore/checksum.c raftstore/checksum.h \
	raftstore/disk_watch.c raftstore/disk_watch.h \
	raftstore/log_view.c raftstore/log_view.h \
	raftstore/offline.c raftstore/offline.h \
	raftstore/progress_file.c raftstore/progress_file.h \
	raftstore/store.c raftstore/store.h \
	raftstore/store_addresses.c \
	raftstore/store_compact.c \
	raftstore/store_disk.c \
	raftstore/store_fsm.c \
	raftstore/store_handover.c \
	raftstore/store_members.c \
	raftstore/store_propose.c \
	raftstore/store_snapshot.c \
	raftstore/store_state.c raftstore/store_state.h \
	raftstore/store_text.c raftstore/store_text.h \
	raftstore/voters.c raftstore/voters.h \
	raftstore/voters_choice.c raftstore/voters_choice.h \
	raftstore/voters_text.c

# libraft: the guard around it, its network, its messages' encoding.
noinst_LIBRARIES += raftstore/raft/libconsensus.a
raftstore_raft_libconsensus_a_SOURCES = \
	raftstore/raft/codec.c raftstore/raft/codec.h \
	raftstore/raft/compat.h \
	raftstore/raft/configuration.c raftstore/raft/configuration.h \
	raftstore/raft/crash_message.c raftstore/raft/crash_message.h \
	raftstore/raft/guard.c raftstore/raft/guard.h \
	raftstore/raft/guard_disk.c \
	raftstore/raft/guard_members.c raftstore/raft/guard_members.h \
	raftstore/raft/guard_message.c raftstore/raft/guard_message.h \
	raftstore/raft/guard_receive.c \
	raftstore/raft/guard_state.c raftstore/raft/guard_state.h \
	raftstore/raft/snapshot_assembly.c raftstore/raft/snapshot_assembly.h \
	raftstore/raft/transport.c raftstore/raft/transport.h \
	raftstore/raft/transport_link.c \
	raftstore/raft/transport_null.c \
	raftstore/raft/transport_peer.c \
	raftstore/raft/transport_receive.c \
	raftstore/raft/transport_send.c \
	raftstore/raft/transport_snapshot.c \
	raftstore/raft/transport_state.c raftstore/raft/transport_state.h

# What is replicated, as a state machine. Pure.
noinst_LIBRARIES += raftstore/registry/libregistry.a
raftstore_registry_libregistry_a_SOURCES = \
	raftstore/registry/addresses.c raftstore/registry/addresses.h \
	raftstore/registry/applications.c raftstore/registry/applications.h \
	raftstore/registry/clients.c raftstore/registry/clients.h \
	raftstore/registry/contents.c raftstore/registry/contents.h \
	raftstore/registry/copies.c raftstore/registry/copies.h \
	raftstore/registry/credentials.c raftstore/registry/credentials.h \
	raftstore/registry/events/event_kinds.c raftstore/registry/events/event_kinds.h \
	raftstore/registry/events/events.c raftstore/registry/events/events.h \
	raftstore/registry/extras.c \
	raftstore/registry/feature_level.c raftstore/registry/feature_level.h \
	raftstore/registry/files.c raftstore/registry/files.h \
	raftstore/registry/images/digests.c raftstore/registry/images/digests.h \
	raftstore/registry/index.c raftstore/registry/index.h \
	raftstore/registry/homes/data.c raftstore/registry/homes/data.h \
	raftstore/registry/homes/home_changes.c \
	raftstore/registry/notices.c raftstore/registry/notices.h \
	raftstore/registry/homes/homes.c raftstore/registry/homes/homes.h \
	raftstore/registry/homes/lost_uses.c raftstore/registry/homes/lost_uses.h \
	raftstore/registry/homes/sharers.c raftstore/registry/homes/sharers.h \
	raftstore/registry/homes/tied_leases.c \
	raftstore/registry/move/mirrors.c \
	raftstore/registry/move/move_changes.c \
	raftstore/registry/move/move_group.c \
	raftstore/registry/move/moves.c raftstore/registry/move/moves.h \
	raftstore/registry/move/phases.c \
	raftstore/registry/move/restores.c \
	raftstore/registry/move/target.c \
	raftstore/registry/reboots/reboot_changes.c \
	raftstore/registry/reboots/reboots.c raftstore/registry/reboots/reboots.h \
	raftstore/registry/job_state.c raftstore/registry/job_state.h \
	raftstore/registry/legacy.c raftstore/registry/legacy.h \
	raftstore/registry/machine_names.c \
	raftstore/registry/machine_names.h \
	raftstore/registry/machines.c \
	raftstore/registry/new_history.c \
	raftstore/registry/peers.c raftstore/registry/peers.h \
	raftstore/registry/events/hostnames.c \
	raftstore/registry/events/problems.c raftstore/registry/events/problems.h \
	raftstore/registry/record_runs.c \
	raftstore/registry/registry.c raftstore/registry/registry.h \
	raftstore/registry/releases/advice.c raftstore/registry/releases/advice.h \
	raftstore/registry/releases/recording.c \
	raftstore/registry/releases/releases.c raftstore/registry/releases/releases.h raftstore/registry/releases/store.h \
	raftstore/registry/releases/undo.c raftstore/registry/releases/undo.h \
	raftstore/registry/releases/upgrade.c \
	raftstore/registry/releases/verdict.c raftstore/registry/releases/verdict.h \
	raftstore/registry/restore_points/beginning.c \
	raftstore/registry/restore_points/failures.c \
	raftstore/registry/restore_points/failures.h \
	raftstore/registry/restore_points/leaks.c \
	raftstore/registry/restore_points/needed.c \
	raftstore/registry/restore_points/parts.c \
	raftstore/registry/restore_points/phases.c \
	raftstore/registry/restore_points/point_changes.c \
	raftstore/registry/restore_points/points.c raftstore/registry/restore_points/points.h \
	raftstore/registry/restore_points/snapshot.c \
	raftstore/registry/restore_points/store.h \
	raftstore/registry/restore_points/versions.c \
	raftstore/registry/replicas.c raftstore/registry/replicas.h \
	raftstore/registry/retries.c \
	raftstore/registry/revision_ranks.c raftstore/registry/revision_ranks.h \
	raftstore/registry/revisions.c raftstore/registry/revisions.h \
	raftstore/registry/rollouts.c \
	raftstore/registry/rotation.c raftstore/registry/rotation.h \
	raftstore/registry/route_claims.c raftstore/registry/route_claims.h \
	raftstore/registry/route_table.c raftstore/registry/route_table.h \
	raftstore/registry/runs.c raftstore/registry/runs.h \
	raftstore/registry/scopes.c raftstore/registry/scopes.h \
	raftstore/registry/security.c raftstore/registry/security.h \
	raftstore/registry/servers.h \
	raftstore/registry/settings.c raftstore/registry/settings.h \
	raftstore/registry/snapshots/sealing.c raftstore/registry/snapshots/sealing.h \
	raftstore/registry/snapshots/snapshot.c \
	raftstore/registry/snapshots/unit_message.c \
	raftstore/registry/snapshots/unit_records.c raftstore/registry/snapshots/unit_records.h \
	raftstore/registry/state.c raftstore/registry/state.h \
	raftstore/registry/stored_settings.c \
	raftstore/registry/served_ports.c raftstore/registry/served_ports.h \
	raftstore/registry/shared_ports.c raftstore/registry/shared_ports.h \
	raftstore/registry/sites.c raftstore/registry/sites.h \
	raftstore/registry/successors.c raftstore/registry/successors.h \
	raftstore/registry/surplus.c raftstore/registry/surplus.h \
	raftstore/registry/ties.c raftstore/registry/ties.h \
	raftstore/registry/timer_instances.c raftstore/registry/timer_instances.h \
	raftstore/registry/unit_changes.c \
	raftstore/registry/units.c
