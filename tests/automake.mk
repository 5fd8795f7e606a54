# Unit tests: one program for each tests/unit/test-*.c. It needs a line of its own only if it replaces functions of fleet.
if HAVE_CMOCKA
check_PROGRAMS += $(UNIT_TESTS)
TESTS += $(UNIT_TESTS)
endif
UNIT_TESTS = \
	tests/unit/api/test-access tests/unit/leader/test-admission tests/unit/agent/test-files tests/unit/agent/test-lease \
	tests/unit/agent/test-plan tests/unit/agent/test-runs tests/unit/agent/test-state-file tests/unit/agent/test-unit tests/unit/api/test-api \
	tests/unit/api/test-cluster tests/unit/api/test-hosts tests/unit/api/test-labels tests/unit/api/test-membership \
	tests/unit/api/test-rebalance tests/unit/api/test-runs tests/unit/api/test-services tests/unit/api/test-truth tests/unit/api/test-usage tests/unit/api/test-wait \
	tests/unit/api/test-apply tests/unit/fleetctl/test-apply-files \
	tests/unit/api/test-wire tests/unit/protocol/test-backup-file tests/unit/base/test-base tests/unit/leader/test-certificates \
	tests/unit/fleetd/test-config tests/unit/fleetd/test-credentials tests/unit/fleetctl/test-args tests/unit/fleetctl/test-output \
	tests/unit/fleetctl/test-ssh tests/unit/raftstore/test-damage tests/unit/protocol/test-decode tests/unit/raftstore/test-disk-watch tests/unit/dns/test-dns tests/unit/dns/test-dns-cost \
	tests/unit/leader/test-downlink tests/unit/agent/test-edited-files tests/unit/units/test-exec-line tests/unit/forward/test-forward tests/unit/registry/test-feature-level tests/unit/constraints/test-golden \
	tests/unit/raftstore/test-guard tests/unit/raftstore/test-guard-chaos tests/unit/raftstore/test-guard-disk tests/unit/raftstore/test-guard-members \
	tests/unit/raftstore/test-guard-messages tests/unit/leader/test-host-queries tests/unit/http/test-http tests/unit/units/test-instances \
	tests/unit/units/test-job-warnings tests/unit/leader/test-join-server tests/unit/membership/test-joining tests/unit/worker/test-journal-entry tests/unit/worker/test-journal-streams \
	tests/unit/leader/test-leader-proof \
	tests/unit/http/test-listeners tests/unit/raftstore/test-log-view tests/unit/worker/test-measure tests/unit/fleetd/test-member-file tests/unit/fleetd/test-message-ids \
	tests/unit/api/test-metrics tests/unit/membership/test-moved-address tests/unit/raftstore/test-offline tests/unit/base/test-pattern \
	tests/unit/http/test-peer tests/unit/registry/test-peers tests/unit/pki/test-pki tests/unit/pki/test-pki-verify \
	tests/unit/units/test-placement tests/unit/constraints/test-plan tests/unit/constraints/test-plan-jobs tests/unit/constraints/test-plan-place tests/unit/constraints/test-plan-rules \
	tests/unit/net/test-port tests/unit/net/test-port-flood tests/unit/net/test-port-tls tests/unit/leader/test-prober \
	tests/unit/raftstore/test-progress-file tests/unit/units/test-reading tests/unit/constraints/test-rebalance tests/unit/membership/test-recovery tests/unit/leader/test-registrations \
	tests/unit/registry/test-registry tests/unit/registry/test-security tests/unit/leader/test-relocation tests/unit/scheduler/test-expiry tests/unit/membership/test-renewal \
	tests/unit/registry/test-replicas tests/unit/units/test-requirements tests/unit/registry/test-revisions tests/unit/scheduler/test-rollout-step \
	tests/unit/scheduler/test-rollout-rules \
	tests/unit/scheduler/test-rollouts tests/unit/registry/test-rotation tests/unit/registry/test-runs tests/unit/scheduler/test-capacity tests/unit/scheduler/test-chance \
	tests/unit/scheduler/test-change tests/unit/scheduler/test-costs tests/unit/scheduler/test-decisions \
	tests/unit/scheduler/test-drain tests/unit/scheduler/test-external tests/unit/scheduler/test-failing \
	tests/unit/scheduler/test-jobs \
	tests/unit/scheduler/test-hung tests/unit/scheduler/test-leases tests/unit/scheduler/test-moving \
	tests/unit/scheduler/test-queue \
	tests/unit/scheduler/test-rebalance tests/unit/scheduler/test-services tests/unit/scheduler/test-sessions \
	tests/unit/scheduler/test-shutdown tests/unit/scheduler/test-silence tests/unit/scheduler/test-status \
	tests/unit/scheduler/test-templates tests/unit/scheduler/test-timers tests/unit/scheduler/test-unheard \
	tests/unit/units/test-selector tests/unit/units/test-service tests/unit/registry/test-settings \
	tests/unit/worker/test-shutdown-delay tests/unit/raftstore/test-store tests/unit/raftstore/test-store-kill tests/unit/net/test-tls \
	tests/unit/agent/test-timer-rules tests/unit/http/test-tls-proxy tests/unit/raftstore/test-transport tests/unit/units/test-unit-file tests/unit/worker/test-unit-journal \
	tests/unit/units/test-unit-name tests/unit/worker/test-uplink tests/unit/http/test-url tests/unit/raftstore/test-voters \
	tests/unit/units/test-warnings

# Worlds and helpers that several of them share. The linker takes what a test uses.
if HAVE_CMOCKA
WORLDS = tests/unit/libworlds.a
check_LIBRARIES += $(WORLDS)
endif
tests_unit_libworlds_a_SOURCES = \
	tests/unit/support/cluster-world.c tests/unit/support/cluster-world.h \
	tests/unit/support/scheduler-world.c tests/unit/support/scheduler-world.h \
	tests/unit/support/scheduler-world-effects.c \
	tests/unit/support/scheduler-world-events.c \
	tests/unit/support/scheduler-world-machines.c tests/unit/support/scheduler-world-parts.h \
	tests/unit/support/odd-client.c tests/unit/support/odd-client.h \
	tests/unit/support/pki-forge.c tests/unit/support/pki-forge.h \
	tests/unit/support/port-world.c tests/unit/support/port-world.h \
	tests/unit/support/raft-cluster.c tests/unit/support/raft-cluster.h \
	tests/unit/support/rollout-world.c tests/unit/support/rollout-world.h \
	tests/unit/support/store-node.c tests/unit/support/store-node.h
LDADD = $(WORLDS) tests/fuzz/libfuzz.a forward/libforward.a dns/libdns.a $(FLEET_LIBS) $(SYSTEM_LIBS) $(MNL_LIBS) -lresolv $(CMOCKA_LIBS)

# With pretended functions of fleet.
API_WORLD = tests/unit/support/api-world.c tests/unit/support/api-world.h tests/unit/support/fake-scheduler.c tests/unit/support/fake-scheduler.h
tests_unit_api_test_access_SOURCES = tests/unit/api/test-access.c $(API_WORLD)
tests_unit_leader_test_admission_SOURCES = tests/unit/leader/test-admission.c tests/unit/support/fake-scheduler.c
tests_unit_api_test_api_SOURCES = tests/unit/api/test-api.c $(API_WORLD)
tests_unit_api_test_cluster_SOURCES = tests/unit/api/test-cluster.c $(API_WORLD)
tests_unit_api_test_hosts_SOURCES = tests/unit/api/test-hosts.c $(API_WORLD)
tests_unit_api_test_labels_SOURCES = tests/unit/api/test-labels.c $(API_WORLD)
tests_unit_api_test_membership_SOURCES = tests/unit/api/test-membership.c $(API_WORLD)
tests_unit_api_test_rebalance_SOURCES = tests/unit/api/test-rebalance.c $(API_WORLD)
tests_unit_api_test_runs_SOURCES = tests/unit/api/test-runs.c $(API_WORLD)
tests_unit_api_test_services_SOURCES = tests/unit/api/test-services.c $(API_WORLD)
tests_unit_api_test_truth_SOURCES = tests/unit/api/test-truth.c $(API_WORLD)
tests_unit_api_test_usage_SOURCES = tests/unit/api/test-usage.c $(API_WORLD)
tests_unit_api_test_wait_SOURCES = tests/unit/api/test-wait.c $(API_WORLD)
tests_unit_api_test_wire_SOURCES = tests/unit/api/test-wire.c tests/unit/support/wire-world.c tests/unit/support/wire-world.h $(API_WORLD)
tests_unit_api_test_apply_SOURCES = tests/unit/api/test-apply.c $(API_WORLD)
tests_unit_leader_test_certificates_LDFLAGS = -Wl,--wrap=now_ms,--wrap=wall_ms
tests_unit_leader_test_relocation_LDFLAGS = -Wl,--wrap=now_ms
tests_unit_fleetd_test_message_ids_LDFLAGS = -Wl,--wrap=now_ms
tests_unit_membership_test_moved_address_LDFLAGS = -Wl,--wrap=now_ms
tests_unit_fleetd_test_message_ids_SOURCES = tests/unit/fleetd/test-message-ids.c fleetd/startup_timeout.c

# These test the client: they link its library, and nothing of fleetd.
tests_unit_fleetctl_test_apply_files_LDADD = $(FLEETCTL_LIBS) $(CMOCKA_LIBS)
tests_unit_fleetctl_test_args_LDADD = $(FLEETCTL_LIBS) $(CMOCKA_LIBS)
tests_unit_fleetctl_test_output_LDADD = $(FLEETCTL_LIBS) $(CMOCKA_LIBS)
tests_unit_fleetctl_test_ssh_LDADD = $(FLEETCTL_LIBS) $(CMOCKA_LIBS)

# These count steps of the pure code instead of time (steps.h): libsteps.a has it with the compiler's calls for that.
if HAVE_CMOCKA
check_LIBRARIES += tests/unit/libsteps.a
endif
tests_unit_libsteps_a_SOURCES = $(constraints_libconstraints_a_SOURCES) $(fleetd_scheduler_libscheduler_a_SOURCES) \
	$(raftstore_registry_libregistry_a_SOURCES) fleetd/agent/jobs/runs.c
tests_unit_libsteps_a_CFLAGS = $(AM_CFLAGS) -fsanitize-coverage=trace-pc
tests_unit_agent_test_runs_SOURCES = tests/unit/agent/test-runs.c tests/unit/support/steps.c tests/unit/support/steps.h
tests_unit_agent_test_runs_LDADD = tests/unit/libsteps.a $(LDADD)
tests_unit_scheduler_test_costs_SOURCES = tests/unit/scheduler/test-costs.c tests/unit/support/steps.c tests/unit/support/steps.h
tests_unit_scheduler_test_costs_LDADD = $(WORLDS) tests/unit/libsteps.a $(LDADD)
tests_unit_scheduler_test_queue_SOURCES = tests/unit/scheduler/test-queue.c tests/unit/support/steps.c tests/unit/support/steps.h
tests_unit_scheduler_test_queue_LDADD = $(WORLDS) tests/unit/libsteps.a $(LDADD)
tests_unit_constraints_test_plan_SOURCES = tests/unit/constraints/test-plan.c tests/unit/support/steps.c tests/unit/support/steps.h
tests_unit_constraints_test_plan_LDADD = tests/unit/libsteps.a $(LDADD)

# These count what decoding allocates.
COUNT_DECODING = tests/unit/support/decode-cost.c tests/unit/support/decode-cost.h
tests_unit_protocol_test_decode_SOURCES = tests/unit/protocol/test-decode.c $(COUNT_DECODING)
tests_unit_protocol_test_decode_LDFLAGS = -Wl,--wrap=xmalloc

# Fuzz targets (tests/fuzz/README.md). With --enable-fuzz their main() is libFuzzer's. Otherwise it is replay.c's, which
# feeds them the files of their corpus: so they are ordinary tests.
check_PROGRAMS += $(FUZZ_TARGETS)
FUZZ_TARGETS = \
	tests/fuzz/fuzz-agent-state-file tests/fuzz/fuzz-api tests/fuzz/fuzz-snapshot-assembly tests/fuzz/fuzz-backup \
	tests/fuzz/fuzz-certificate-request tests/fuzz/fuzz-certificate tests/fuzz/fuzz-config tests/fuzz/fuzz-decode tests/fuzz/fuzz-dns \
	tests/fuzz/fuzz-frame tests/fuzz/fuzz-glob tests/fuzz/fuzz-greeting tests/fuzz/fuzz-http \
	tests/fuzz/fuzz-join-reply tests/fuzz/fuzz-join-request tests/fuzz/fuzz-join-token tests/fuzz/fuzz-member-file tests/fuzz/fuzz-names \
	tests/fuzz/fuzz-pattern tests/fuzz/fuzz-pem tests/fuzz/fuzz-raft-message tests/fuzz/fuzz-reading \
	tests/fuzz/fuzz-registry tests/fuzz/fuzz-requirements tests/fuzz/fuzz-session-down tests/fuzz/fuzz-session-up \
	tests/fuzz/fuzz-progress-file tests/fuzz/fuzz-snapshot tests/fuzz/fuzz-tls-stream tests/fuzz/fuzz-unit-file \
	tests/fuzz/fuzz-unit-name tests/fuzz/fuzz-url
if FUZZ
tests/fuzz/fuzz-%: AM_LDFLAGS += -fsanitize=fuzzer
else
TESTS += $(FUZZ_TARGETS)
endif
EXTRA_DIST += tests/fuzz/README.md \
	tests/fuzz/corpus/agent-state-file tests/fuzz/corpus/api tests/fuzz/corpus/snapshot-assembly tests/fuzz/corpus/backup \
	tests/fuzz/corpus/certificate tests/fuzz/corpus/certificate-request tests/fuzz/corpus/config \
	tests/fuzz/corpus/decode tests/fuzz/corpus/dns tests/fuzz/corpus/frame tests/fuzz/corpus/glob tests/fuzz/corpus/greeting \
	tests/fuzz/corpus/http tests/fuzz/corpus/join-reply tests/fuzz/corpus/join-request \
	tests/fuzz/corpus/join-token tests/fuzz/corpus/member-file tests/fuzz/corpus/names tests/fuzz/corpus/pattern tests/fuzz/corpus/pem \
	tests/fuzz/corpus/raft-message tests/fuzz/corpus/reading tests/fuzz/corpus/registry \
	tests/fuzz/corpus/requirements tests/fuzz/corpus/session-down tests/fuzz/corpus/session-up \
	tests/fuzz/corpus/progress-file tests/fuzz/corpus/snapshot tests/fuzz/corpus/tls-stream tests/fuzz/corpus/unit-file \
	tests/fuzz/corpus/unit-name tests/fuzz/corpus/url
check_LIBRARIES += tests/fuzz/libfuzz.a
tests_fuzz_libfuzz_a_SOURCES = \
	tests/fuzz/authority.c tests/fuzz/authority.h \
	tests/fuzz/file.c tests/fuzz/file.h \
	tests/fuzz/replay.c tests/fuzz/fuzz.h \
	tests/fuzz/snapshot.c tests/fuzz/snapshot.h
tests_fuzz_fuzz_api_SOURCES = tests/fuzz/fuzz-api.c tests/unit/support/fake-scheduler.c tests/unit/support/fake-scheduler.h
tests_fuzz_fuzz_decode_SOURCES = tests/fuzz/fuzz-decode.c $(COUNT_DECODING)
tests_fuzz_fuzz_decode_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=xmalloc
# A leader without Raft or a network; and a host without either.
FUZZ_LEADER = tests/fuzz/conn.c tests/fuzz/conn.h tests/fuzz/leader.c tests/fuzz/leader.h
FUZZ_HOST = tests/fuzz/conn.c tests/fuzz/conn.h tests/fuzz/host.c tests/fuzz/host.h
tests_fuzz_fuzz_session_up_SOURCES = tests/fuzz/fuzz-session-up.c $(FUZZ_LEADER)
tests_fuzz_fuzz_join_request_SOURCES = tests/fuzz/fuzz-join-request.c $(FUZZ_LEADER)
tests_fuzz_fuzz_session_down_SOURCES = tests/fuzz/fuzz-session-down.c $(FUZZ_HOST)
tests_fuzz_fuzz_session_down_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=agent_is_informed
tests_fuzz_fuzz_join_reply_SOURCES = tests/fuzz/fuzz-join-reply.c $(FUZZ_HOST)

# The simulation: the daemon's own objects; tests/sim replaces the functions that touch the world.
if HAVE_CMOCKA
check_PROGRAMS += tests/sim/test-sim
TESTS += tests/sim/test-sim
endif
tests_sim_test_sim_SOURCES = \
	tests/sim/test-sim.c \
	tests/sim/sim-bus.c \
	tests/sim/sim-calls.c \
	tests/sim/sim-consensus.c tests/sim/sim-consensus.h \
	tests/sim/sim-faults.c \
	tests/sim/sim-history.c \
	tests/sim/sim-host.c \
	tests/sim/sim-keeper.c \
	tests/sim/sim-laws-end.c \
	tests/sim/sim-laws-placement.c \
	tests/sim/sim-laws-processes.c \
	tests/sim/sim-laws.c tests/sim/sim-laws.h \
	tests/sim/sim-log.c \
	tests/sim/sim-members.c \
	tests/sim/sim-menu.c tests/sim/sim-menu.h \
	tests/sim/sim-message.c \
	tests/sim/sim-names.c \
	tests/sim/sim-net.c \
	tests/sim/sim-prober.c \
	tests/sim/sim-rollouts.c tests/sim/sim-jobs.c \
	tests/sim/sim-runs.c \
	tests/sim/sim-store.c \
	tests/sim/sim-systemd.c tests/sim/sim-systemd.h \
	tests/sim/sim-tmpfs.c \
	tests/sim/sim-usage.c \
	tests/sim/sim-users.c \
	tests/sim/sim-uv.c \
	tests/sim/sim.c tests/sim/sim.h \
	fleetd/api_service.c fleetd/cluster.c fleetd/daemon.c fleetd/metrics_source.c fleetd/reload.c fleetd/status.c
tests_sim_test_sim_LDFLAGS = \
	-Wl,--wrap=now_ms -Wl,--wrap=wall_ms -Wl,--wrap=getrandom -Wl,--wrap=downlink_send \
	-Wl,--wrap=config_load_strict -Wl,--wrap=_exit -Wl,--wrap=agent_new -Wl,--wrap=scheduler_new
# Neither libuv nor libsystemd: the linker reports functions that are not simulated.
tests_sim_test_sim_LDADD = $(FLEET_LIBS) $(GNUTLS_LIBS) $(NETTLE_LIBS) $(JANSSON_LIBS) $(INIH_LIBS) $(PROTOBUF_C_LIBS) \
	$(CMOCKA_LIBS)

# To be run by hand; and programs that the lab needs.
if HAVE_CMOCKA
check_PROGRAMS += tests/bench/bench-planner tests/bench/bench-port
endif
check_PROGRAMS += tests/lab/harness/agent-probe tests/lab/harness/forger

EXTRA_DIST += tests/valgrind.supp tests/valgrind-store.supp tests/unit/support/deadline.h tests/unit/support/effort.h tests/unit/support/under-valgrind.h
EXTRA_DIST += tests/sim/README.md tests/data

# fleetctl itself, against a pretended fleetd.
TESTS += tests/ctl/test-ctl.sh
EXTRA_DIST += tests/ctl/test-ctl.sh tests/ctl/bench.py tests/ctl/fake_fleetd.py tests/ctl/fake_ssh.py tests/ctl/test_ctl.py \
	tests/ctl/test_access.py tests/ctl/test_completions.py tests/ctl/test_habits.py tests/ctl/test_hostile.py tests/ctl/test_labels.py \
	tests/ctl/test_membership.py tests/ctl/test_rebalance.py tests/ctl/test_remote.py tests/ctl/test_rollouts.py \
	tests/ctl/test_rules.py tests/ctl/test_run.py tests/ctl/test_runs.py tests/ctl/test_top.py

# The lab: hosts with real systemd on one machine, and the scenarios that run there (tests/lab/README.md).
EXTRA_DIST += tests/lab/README.md tests/lab/harness/clock.c tests/lab/harness/faults.c $(LAB_FILES) tools/bench tools/check tools/demo tools/fuzz tools/lab-host tools/lint tools/package tools/setup tools/sources
LAB_FILES = \
	tests/lab/harness/demo.py \
	tests/lab/harness/copies.py \
	tests/lab/harness/caller.py \
	tests/lab/harness/clock.py \
	tests/lab/harness/disks.py \
	tests/lab/harness/fake_names.py \
	tests/lab/harness/faults.py \
	tests/lab/harness/fleet.py \
	tests/lab/harness/flood.py \
	tests/lab/harness/host.py \
	tests/lab/harness/impostor.py \
	tests/lab/harness/janitor.py \
	tests/lab/harness/jobs.py \
	tests/lab/harness/kernel.py \
	tests/lab/harness/names_client.py \
	tests/lab/lab.py \
	tests/lab/harness/linear.py \
	tests/lab/harness/patience.py \
	tests/lab/release.py \
	tests/lab/run.py \
	tests/lab/harness/sanitizers.py \
	tests/lab/harness/supervisor.py \
	tests/lab/harness/fleet_peer.py \
	tests/lab/test_access.py \
	tests/lab/test_addresses.py \
	tests/lab/test_adoption.py \
	tests/lab/test_agent.py \
	tests/lab/test_answers.py \
	tests/lab/test_api.py \
	tests/lab/test_building.py \
	tests/lab/test_certificates.py \
	tests/lab/test_chaos.py \
	tests/lab/test_clones.py \
	tests/lab/test_consistency.py \
	tests/lab/test_daemon.py \
	tests/lab/test_disk.py \
	tests/lab/test_errors.py \
	tests/lab/test_failover.py \
	tests/lab/test_files.py \
	tests/lab/test_flood.py \
	tests/lab/test_growing.py \
	tests/lab/test_hostverbs.py \
	tests/lab/test_impostor.py \
	tests/lab/test_lab.py \
	tests/lab/test_jobs.py \
	tests/lab/test_jobs_lost.py \
	tests/lab/test_joining.py \
	tests/lab/test_labels.py \
	tests/lab/test_leases.py \
	tests/lab/test_linear.py \
	tests/lab/test_ledger.py \
	tests/lab/test_liveness.py \
	tests/lab/test_machines.py \
	tests/lab/test_many_jobs.py \
	tests/lab/test_moving.py \
	tests/lab/test_names.py tests/lab/test_names_speed.py tests/lab/test_service_addresses.py \
	tests/lab/test_packages.py \
	tests/lab/test_packaging.py \
	tests/lab/test_placement.py \
	tests/lab/test_power_cut.py \
	tests/lab/test_proxy.py \
	tests/lab/test_rebalance.py \
	tests/lab/test_recovery.py \
	tests/lab/test_releases.py \
	tests/lab/test_remote.py \
	tests/lab/test_replicas.py tests/lab/test_resources.py tests/lab/test_rollout_places.py tests/lab/test_rollouts.py \
	tests/lab/test_run.py tests/lab/test_runs.py tests/lab/test_schedulers.py \
	tests/lab/test_scheduling.py \
	tests/lab/test_services.py \
	tests/lab/test_settings.py \
	tests/lab/test_shutdown.py \
	tests/lab/test_speed.py tests/lab/test_spread.py \
	tests/lab/test_stand_in.py \
	tests/lab/test_story.py \
	tests/lab/test_text.py \
	tests/lab/test_truth.py \
	tests/lab/test_timers.py \
	tests/lab/test_units.py \
	tests/lab/test_versions.py \
	tests/lab/test_voters.py \
	tests/lab/harness/testing.py \
	tests/lab/harness/witness.py

# Loaded into fleetd by LD_PRELOAD. Without the sanitizers: they want to be loaded first. Python would take a faults.so for
# the module faults, where the sources are built in their own folder.
check_DATA = tests/lab/lab-faults.so tests/lab/lab-clock.so
# Everything that tests/lab/run.py needs, without the unit tests.
.PHONY: lab
lab: all
	$(MAKE) $(AM_MAKEFLAGS) tests/lab/harness/agent-probe tests/lab/lab-faults.so tests/lab/lab-clock.so tests/lab/harness/forger
CLEANFILES += tests/lab/lab-faults.so tests/lab/lab-clock.so
LAB_LIBRARY = $(AM_V_CC)$(MKDIR_P) $(@D) && $(CC) -std=gnu11 -O1 $(WARN_CFLAGS) -D_GNU_SOURCE -shared -fPIC -o $@
tests/lab/lab-clock.so: tests/lab/harness/clock.c
	$(LAB_LIBRARY) $(top_srcdir)/tests/lab/harness/clock.c -ldl
tests/lab/lab-faults.so: tests/lab/harness/faults.c
	$(LAB_LIBRARY) $(top_srcdir)/tests/lab/harness/faults.c -ldl
