# What the leader does: sessions, effects, leases, admission, voting.
noinst_LIBRARIES += fleetd/leader/libleader.a
fleetd_leader_libleader_a_SOURCES = \
	fleetd/leader/api_backend.c fleetd/leader/api_backend.h \
	fleetd/leader/commands.c fleetd/leader/commands.h \
	fleetd/leader/leader.c fleetd/leader/leader.h \
	fleetd/leader/leader_proof.c fleetd/leader/leader_proof.h \
	fleetd/leader/members.c fleetd/leader/members.h \
	fleetd/leader/relocation.c fleetd/leader/relocation.h \
	fleetd/leader/state.h \
	fleetd/leader/voting.c fleetd/leader/voting.h \
	fleetd/leader/effects/effects.c fleetd/leader/effects/effects.h \
	fleetd/leader/effects/left_homes.c fleetd/leader/effects/left_homes.h \
	fleetd/leader/effects/move_tasks.c fleetd/leader/effects/move_tasks.h \
	fleetd/leader/effects/reboots.c fleetd/leader/effects/reboots.h \
	fleetd/leader/effects/removals.c fleetd/leader/effects/removals.h \
	fleetd/leader/effects/resolve_image.c fleetd/leader/effects/resolve_image.h \
	fleetd/leader/joining/admission.c fleetd/leader/joining/admission.h \
	fleetd/leader/joining/certificates.c fleetd/leader/joining/certificates.h \
	fleetd/leader/joining/early_lapse.c fleetd/leader/joining/early_lapse.h \
	fleetd/leader/joining/host_names.c fleetd/leader/joining/host_names.h \
	fleetd/leader/joining/join_requests.c fleetd/leader/joining/join_requests.h \
	fleetd/leader/joining/join_server.c fleetd/leader/joining/join_server.h \
	fleetd/leader/joining/registrations.c fleetd/leader/joining/registrations.h \
	fleetd/leader/sessions/downlink.c fleetd/leader/sessions/downlink.h \
	fleetd/leader/sessions/host_clocks.c fleetd/leader/sessions/host_clocks.h \
	fleetd/leader/sessions/host_queries.c fleetd/leader/sessions/host_queries.h \
	fleetd/leader/sessions/inbox.c fleetd/leader/sessions/inbox.h \
	fleetd/leader/sessions/invitations.c fleetd/leader/sessions/invitations.h \
	fleetd/leader/sessions/lease_grants.c fleetd/leader/sessions/lease_grants.h \
	fleetd/leader/sessions/machine_list.c fleetd/leader/sessions/machine_list.h \
	fleetd/leader/sessions/outbox.c fleetd/leader/sessions/outbox.h \
	fleetd/leader/sessions/port_checks.c fleetd/leader/sessions/port_checks.h \
	fleetd/leader/sessions/prober.c fleetd/leader/sessions/prober.h \
	fleetd/leader/sessions/reconnects.c fleetd/leader/sessions/reconnects.h \
	fleetd/leader/sessions/sessions.c fleetd/leader/sessions/sessions.h \
	fleetd/leader/sessions/succession.c fleetd/leader/sessions/succession.h \
	fleetd/leader/sessions/throttle.c fleetd/leader/sessions/throttle.h
