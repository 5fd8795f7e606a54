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
	fleetd/leader/host_clocks.c fleetd/leader/host_clocks.h \
	fleetd/leader/host_names.c fleetd/leader/host_names.h \
	fleetd/leader/host_queries.c fleetd/leader/host_queries.h \
	fleetd/leader/inbox.c fleetd/leader/inbox.h \
	fleetd/leader/invitations.c fleetd/leader/invitations.h \
	fleetd/leader/join_requests.c fleetd/leader/join_requests.h \
	fleetd/leader/join_server.c fleetd/leader/join_server.h \
	fleetd/leader/leader.c fleetd/leader/leader.h \
	fleetd/leader/leader_proof.c fleetd/leader/leader_proof.h \
	fleetd/leader/lease_grants.c fleetd/leader/lease_grants.h \
	fleetd/leader/left_homes.c fleetd/leader/left_homes.h \
	fleetd/leader/machine_list.c fleetd/leader/machine_list.h \
	fleetd/leader/members.c fleetd/leader/members.h \
	fleetd/leader/move_tasks.c fleetd/leader/move_tasks.h \
	fleetd/leader/outbox.c fleetd/leader/outbox.h \
	fleetd/leader/port_checks.c fleetd/leader/port_checks.h \
	fleetd/leader/prober.c fleetd/leader/prober.h \
	fleetd/leader/reboots.c fleetd/leader/reboots.h \
	fleetd/leader/reconnects.c fleetd/leader/reconnects.h \
	fleetd/leader/registrations.c fleetd/leader/registrations.h \
	fleetd/leader/relocation.c fleetd/leader/relocation.h \
	fleetd/leader/removals.c fleetd/leader/removals.h \
	fleetd/leader/resolve_image.c fleetd/leader/resolve_image.h \
	fleetd/leader/sessions.c fleetd/leader/sessions.h \
	fleetd/leader/state.h \
	fleetd/leader/succession.c fleetd/leader/succession.h \
	fleetd/leader/throttle.c fleetd/leader/throttle.h \
	fleetd/leader/voting.c fleetd/leader/voting.h
