# Unit tests: one program for each tests/unit/test-*.c. It needs a line of its own only if it replaces functions of fleet.
if HAVE_CMOCKA
check_PROGRAMS += $(UNIT_TESTS)
TESTS += $(UNIT_TESTS)
endif
UNIT_TESTS = \
	tests/unit/test-access tests/unit/test-admission tests/unit/test-agent-files tests/unit/test-agent-lease \
	tests/unit/test-agent-plan tests/unit/test-agent-runs tests/unit/test-agent-state-file tests/unit/test-agent-unit tests/unit/test-api \
	tests/unit/test-api-cluster tests/unit/test-api-hosts tests/unit/test-api-labels tests/unit/test-api-membership \
	tests/unit/test-api-rebalance tests/unit/test-api-runs tests/unit/test-api-services tests/unit/test-api-truth tests/unit/test-api-usage tests/unit/test-api-wait \
	tests/unit/test-apply tests/unit/test-apply-files \
	tests/unit/test-api-wire tests/unit/test-backup-file tests/unit/test-base tests/unit/test-certificates \
	tests/unit/test-config tests/unit/test-credentials tests/unit/test-ctl-args tests/unit/test-ctl-output \
	tests/unit/test-ctl-ssh tests/unit/test-damage tests/unit/test-decode tests/unit/test-disk-watch tests/unit/test-dns tests/unit/test-dns-cost \
	tests/unit/test-downlink tests/unit/test-edited-files tests/unit/test-exec-line tests/unit/test-forward tests/unit/test-feature-level tests/unit/test-golden \
	tests/unit/test-guard tests/unit/test-guard-chaos tests/unit/test-guard-disk tests/unit/test-guard-members \
	tests/unit/test-guard-messages tests/unit/test-host-queries tests/unit/test-http tests/unit/test-instances \
	tests/unit/test-job-warnings tests/unit/test-join-server tests/unit/test-joining tests/unit/test-journal-entry tests/unit/test-journal-streams \
	tests/unit/test-leader-proof \
	tests/unit/test-listeners tests/unit/test-log-view tests/unit/test-measure tests/unit/test-member-file tests/unit/test-message-ids \
	tests/unit/test-metrics tests/unit/test-moved-address tests/unit/test-offline tests/unit/test-pattern \
	tests/unit/test-peer tests/unit/test-peers tests/unit/test-pki tests/unit/test-pki-verify \
	tests/unit/test-placement tests/unit/test-plan tests/unit/test-plan-jobs tests/unit/test-plan-place tests/unit/test-plan-rules \
	tests/unit/test-port tests/unit/test-port-flood tests/unit/test-port-tls tests/unit/test-prober \
	tests/unit/test-progress-file tests/unit/test-reading tests/unit/test-rebalance tests/unit/test-recovery tests/unit/test-registrations \
	tests/unit/test-registry tests/unit/test-registry-security tests/unit/test-relocation tests/unit/test-expiry tests/unit/test-renewal \
	tests/unit/test-replicas tests/unit/test-requirements tests/unit/test-revisions tests/unit/test-rollout-step \
	tests/unit/test-rollout-rules \
	tests/unit/test-rollouts tests/unit/test-rotation tests/unit/test-runs tests/unit/test-scheduler-capacity tests/unit/test-scheduler-chance \
	tests/unit/test-scheduler-change tests/unit/test-scheduler-costs tests/unit/test-scheduler-decisions \
	tests/unit/test-scheduler-drain tests/unit/test-scheduler-external tests/unit/test-scheduler-failing \
	tests/unit/test-scheduler-jobs \
	tests/unit/test-scheduler-hung tests/unit/test-scheduler-leases tests/unit/test-scheduler-moving \
	tests/unit/test-scheduler-queue \
	tests/unit/test-scheduler-rebalance tests/unit/test-scheduler-services tests/unit/test-scheduler-sessions \
	tests/unit/test-scheduler-shutdown tests/unit/test-scheduler-silence tests/unit/test-scheduler-status \
	tests/unit/test-scheduler-templates tests/unit/test-scheduler-timers tests/unit/test-scheduler-unheard \
	tests/unit/test-selector tests/unit/test-service tests/unit/test-settings \
	tests/unit/test-shutdown-delay tests/unit/test-store tests/unit/test-store-kill tests/unit/test-tls \
	tests/unit/test-timer-rules tests/unit/test-tls-proxy tests/unit/test-transport tests/unit/test-unit-file tests/unit/test-unit-journal \
	tests/unit/test-unit-name tests/unit/test-uplink tests/unit/test-url tests/unit/test-voters \
	tests/unit/test-warnings

# Worlds and helpers that several of them share. The linker takes what a test uses.
if HAVE_CMOCKA
WORLDS = tests/unit/libworlds.a
check_LIBRARIES += $(WORLDS)
endif
tests_unit_libworlds_a_SOURCES = \
	tests/unit/cluster-world.c tests/unit/cluster-world.h \
	tests/unit/scheduler-world.c tests/unit/scheduler-world.h \
	tests/unit/scheduler-world-effects.c \
	tests/unit/scheduler-world-events.c \
	tests/unit/scheduler-world-machines.c tests/unit/scheduler-world-parts.h \
	tests/unit/odd-client.c tests/unit/odd-client.h \
	tests/unit/pki-forge.c tests/unit/pki-forge.h \
	tests/unit/port-world.c tests/unit/port-world.h \
	tests/unit/raft-cluster.c tests/unit/raft-cluster.h \
	tests/unit/rollout-world.c tests/unit/rollout-world.h \
	tests/unit/store-node.c tests/unit/store-node.h
LDADD = $(WORLDS) tests/fuzz/libfuzz.a forward/libforward.a dns/libdns.a $(FLEET_LIBS) $(SYSTEM_LIBS) $(MNL_LIBS) -lresolv $(CMOCKA_LIBS)

# With pretended functions of fleet.
API_WORLD = tests/unit/api-world.c tests/unit/api-world.h tests/unit/fake-scheduler.c tests/unit/fake-scheduler.h
tests_unit_test_access_SOURCES = tests/unit/test-access.c $(API_WORLD)
tests_unit_test_admission_SOURCES = tests/unit/test-admission.c tests/unit/fake-scheduler.c
tests_unit_test_api_SOURCES = tests/unit/test-api.c $(API_WORLD)
tests_unit_test_api_cluster_SOURCES = tests/unit/test-api-cluster.c $(API_WORLD)
tests_unit_test_api_hosts_SOURCES = tests/unit/test-api-hosts.c $(API_WORLD)
tests_unit_test_api_labels_SOURCES = tests/unit/test-api-labels.c $(API_WORLD)
tests_unit_test_api_membership_SOURCES = tests/unit/test-api-membership.c $(API_WORLD)
tests_unit_test_api_rebalance_SOURCES = tests/unit/test-api-rebalance.c $(API_WORLD)
tests_unit_test_api_runs_SOURCES = tests/unit/test-api-runs.c $(API_WORLD)
tests_unit_test_api_services_SOURCES = tests/unit/test-api-services.c $(API_WORLD)
tests_unit_test_api_truth_SOURCES = tests/unit/test-api-truth.c $(API_WORLD)
tests_unit_test_api_usage_SOURCES = tests/unit/test-api-usage.c $(API_WORLD)
tests_unit_test_api_wait_SOURCES = tests/unit/test-api-wait.c $(API_WORLD)
tests_unit_test_api_wire_SOURCES = tests/unit/test-api-wire.c tests/unit/wire-world.c tests/unit/wire-world.h $(API_WORLD)
tests_unit_test_apply_SOURCES = tests/unit/test-apply.c $(API_WORLD)
tests_unit_test_certificates_LDFLAGS = -Wl,--wrap=now_ms,--wrap=wall_ms
tests_unit_test_relocation_LDFLAGS = -Wl,--wrap=now_ms
tests_unit_test_message_ids_LDFLAGS = -Wl,--wrap=now_ms
tests_unit_test_moved_address_LDFLAGS = -Wl,--wrap=now_ms
tests_unit_test_message_ids_SOURCES = tests/unit/test-message-ids.c fleetd/startup_timeout.c

# These test the client: they link its library, and nothing of fleetd.
tests_unit_test_apply_files_LDADD = $(FLEETCTL_LIBS) $(CMOCKA_LIBS)
tests_unit_test_ctl_args_LDADD = $(FLEETCTL_LIBS) $(CMOCKA_LIBS)
tests_unit_test_ctl_output_LDADD = $(FLEETCTL_LIBS) $(CMOCKA_LIBS)
tests_unit_test_ctl_ssh_LDADD = $(FLEETCTL_LIBS) $(CMOCKA_LIBS)

# These count steps of the pure code instead of time (steps.h): libsteps.a has it with the compiler's calls for that.
if HAVE_CMOCKA
check_LIBRARIES += tests/unit/libsteps.a
endif
tests_unit_libsteps_a_SOURCES = $(constraints_libconstraints_a_SOURCES) $(fleetd_scheduler_libscheduler_a_SOURCES) \
	$(raftstore_registry_libregistry_a_SOURCES) fleetd/agent/runs.c
tests_unit_libsteps_a_CFLAGS = $(AM_CFLAGS) -fsanitize-coverage=trace-pc
tests_unit_test_agent_runs_SOURCES = tests/unit/test-agent-runs.c tests/unit/steps.c tests/unit/steps.h
tests_unit_test_agent_runs_LDADD = tests/unit/libsteps.a $(LDADD)
tests_unit_test_scheduler_costs_SOURCES = tests/unit/test-scheduler-costs.c tests/unit/steps.c tests/unit/steps.h
tests_unit_test_scheduler_costs_LDADD = $(WORLDS) tests/unit/libsteps.a $(LDADD)
tests_unit_test_scheduler_queue_SOURCES = tests/unit/test-scheduler-queue.c tests/unit/steps.c tests/unit/steps.h
tests_unit_test_scheduler_queue_LDADD = $(WORLDS) tests/unit/libsteps.a $(LDADD)
tests_unit_test_plan_SOURCES = tests/unit/test-plan.c tests/unit/steps.c tests/unit/steps.h
tests_unit_test_plan_LDADD = tests/unit/libsteps.a $(LDADD)

# These count what decoding allocates.
COUNT_DECODING = tests/unit/decode-cost.c tests/unit/decode-cost.h
tests_unit_test_decode_SOURCES = tests/unit/test-decode.c $(COUNT_DECODING)
tests_unit_test_decode_LDFLAGS = -Wl,--wrap=xmalloc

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
tests_fuzz_fuzz_api_SOURCES = tests/fuzz/fuzz-api.c tests/unit/fake-scheduler.c tests/unit/fake-scheduler.h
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
check_PROGRAMS += tests/lab/agent-probe tests/lab/forger

EXTRA_DIST += tests/valgrind.supp tests/valgrind-store.supp tests/unit/deadline.h tests/unit/effort.h tests/unit/under-valgrind.h
EXTRA_DIST += tests/sim/README.md tests/data

# fleetctl itself, against a pretended fleetd.
TESTS += tests/ctl/test-ctl.sh
EXTRA_DIST += tests/ctl/test-ctl.sh tests/ctl/bench.py tests/ctl/fake_fleetd.py tests/ctl/fake_ssh.py tests/ctl/test_ctl.py \
	tests/ctl/test_access.py tests/ctl/test_completions.py tests/ctl/test_habits.py tests/ctl/test_hostile.py tests/ctl/test_labels.py \
	tests/ctl/test_membership.py tests/ctl/test_rebalance.py tests/ctl/test_remote.py tests/ctl/test_rollouts.py \
	tests/ctl/test_rules.py tests/ctl/test_run.py tests/ctl/test_runs.py tests/ctl/test_top.py

# The lab: hosts with real systemd on one machine, and the scenarios that run there (tests/lab/README.md).
EXTRA_DIST += tests/lab/README.md tests/lab/clock.c tests/lab/faults.c $(LAB_FILES) tools/bench tools/check tools/demo tools/fuzz tools/lab-host tools/lint tools/package tools/setup tools/sources
LAB_FILES = \
	tests/lab/demo.py \
	tests/lab/copies.py \
	tests/lab/caller.py \
	tests/lab/clock.py \
	tests/lab/disks.py \
	tests/lab/fake_names.py \
	tests/lab/faults.py \
	tests/lab/fleet.py \
	tests/lab/flood.py \
	tests/lab/host.py \
	tests/lab/impostor.py \
	tests/lab/janitor.py \
	tests/lab/jobs.py \
	tests/lab/kernel.py \
	tests/lab/names_client.py \
	tests/lab/lab.py \
	tests/lab/linear.py \
	tests/lab/patience.py \
	tests/lab/release.py \
	tests/lab/run.py \
	tests/lab/sanitizers.py \
	tests/lab/supervisor.py \
	tests/lab/fleet_peer.py \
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
	tests/lab/testing.py \
	tests/lab/witness.py

# Loaded into fleetd by LD_PRELOAD. Without the sanitizers: they want to be loaded first. Python would take a faults.so for
# the module faults, where the sources are built in their own folder.
check_DATA = tests/lab/lab-faults.so tests/lab/lab-clock.so
# Everything that tests/lab/run.py needs, without the unit tests.
.PHONY: lab
lab: all
	$(MAKE) $(AM_MAKEFLAGS) tests/lab/agent-probe tests/lab/lab-faults.so tests/lab/lab-clock.so tests/lab/forger
CLEANFILES += tests/lab/lab-faults.so tests/lab/lab-clock.so
LAB_LIBRARY = $(AM_V_CC)$(MKDIR_P) $(@D) && $(CC) -std=gnu11 -O1 $(WARN_CFLAGS) -D_GNU_SOURCE -shared -fPIC -o $@
tests/lab/lab-clock.so: tests/lab/clock.c
	$(LAB_LIBRARY) $(top_srcdir)/tests/lab/clock.c -ldl
tests/lab/lab-faults.so: tests/lab/faults.c
	$(LAB_LIBRARY) $(top_srcdir)/tests/lab/faults.c -ldl
