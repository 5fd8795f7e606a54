# fleetctl itself, against a fake fleetd. It takes longest, so it starts first.
CTL_TESTS = tests/ctl/test-ctl.sh
TESTS += $(CTL_TESTS)
EXTRA_DIST += tests/ctl/test-ctl.sh $(srcdir)/tests/ctl/*.py tests/ctl/docker-inspect.json

include tests/unit/automake.mk

# Fuzz targets (tests/fuzz/README.md). With --enable-fuzz their main() is libFuzzer's. Otherwise it is replay.c's, which
# feeds them the files of their corpus: so they are ordinary tests.
check_PROGRAMS += $(FUZZ_TARGETS)
FUZZ_TARGETS = \
	tests/fuzz/fuzz-agent-state-file tests/fuzz/fuzz-api tests/fuzz/fuzz-snapshot-assembly tests/fuzz/fuzz-backup tests/fuzz/fuzz-calendar \
	tests/fuzz/fuzz-certificate-request tests/fuzz/fuzz-certificate tests/fuzz/fuzz-config tests/fuzz/fuzz-decode tests/fuzz/fuzz-dns \
	tests/fuzz/fuzz-file-store tests/fuzz/fuzz-frame tests/fuzz/fuzz-glob tests/fuzz/fuzz-greeting tests/fuzz/fuzz-health tests/fuzz/fuzz-http \
	tests/fuzz/fuzz-join-reply tests/fuzz/fuzz-join-request tests/fuzz/fuzz-join-token tests/fuzz/fuzz-member-file tests/fuzz/fuzz-names \
	tests/fuzz/fuzz-pattern tests/fuzz/fuzz-pem tests/fuzz/fuzz-podman-output tests/fuzz/fuzz-raft-message tests/fuzz/fuzz-reading \
	tests/fuzz/fuzz-registry tests/fuzz/fuzz-requirements tests/fuzz/fuzz-session-down tests/fuzz/fuzz-session-up \
	tests/fuzz/fuzz-progress-file tests/fuzz/fuzz-snapshot tests/fuzz/fuzz-tls-stream tests/fuzz/fuzz-unit-file \
	tests/fuzz/fuzz-checkout tests/fuzz/fuzz-chunks tests/fuzz/fuzz-compose tests/fuzz/fuzz-credential tests/fuzz/fuzz-dashboard \
	tests/fuzz/fuzz-log-text tests/fuzz/fuzz-manifest tests/fuzz/fuzz-move tests/fuzz/fuzz-named-paths tests/fuzz/fuzz-quadlet \
	tests/fuzz/fuzz-piece tests/fuzz/fuzz-stream tests/fuzz/fuzz-upgrade tests/fuzz/fuzz-written-unit \
	tests/fuzz/fuzz-bundle tests/fuzz/fuzz-bundle-response \
	tests/fuzz/fuzz-build tests/fuzz/fuzz-unit-name tests/fuzz/fuzz-url tests/fuzz/fuzz-visit
if FUZZ
tests/fuzz/fuzz-%: AM_LDFLAGS += -fsanitize=fuzzer
else
TESTS += $(FUZZ_TARGETS)
endif
EXTRA_DIST += tests/fuzz/README.md tests/fuzz/corpus
check_LIBRARIES += tests/fuzz/libfuzz.a
tests_fuzz_libfuzz_a_SOURCES = \
	tests/fuzz/authority.c tests/fuzz/authority.h \
	tests/fuzz/file.c tests/fuzz/file.h \
	tests/fuzz/replay.c tests/fuzz/fuzz.h \
	tests/fuzz/snapshot.c tests/fuzz/snapshot.h
tests_fuzz_fuzz_api_SOURCES = tests/fuzz/fuzz-api.c tests/unit/support/fake-scheduler.c tests/unit/support/fake-scheduler.h
tests_fuzz_fuzz_checkout_LDADD = tests/fuzz/libfuzz.a $(FLEETCTL_LIBS)
tests_fuzz_fuzz_build_LDADD = tests/fuzz/libfuzz.a $(FLEETCTL_LIBS)
tests_fuzz_fuzz_bundle_response_LDADD = tests/fuzz/libfuzz.a $(FLEETCTL_LIBS)
tests_fuzz_fuzz_compose_LDADD = tests/fuzz/libfuzz.a $(FLEETCTL_LIBS)
tests_fuzz_fuzz_dashboard_LDADD = tests/fuzz/libfuzz.a $(FLEETCTL_LIBS)
tests_fuzz_fuzz_upgrade_LDADD = tests/fuzz/libfuzz.a $(FLEETCTL_LIBS)
tests_fuzz_fuzz_bundle_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=http_reserve_response
tests_fuzz_fuzz_file_store_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=fallocate
tests_fuzz_fuzz_move_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=site_open_target,--wrap=jail_enter,--wrap=syncfs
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
tests_sim_test_sim_SOURCES = tests/sim/test-sim.c $(SIMULATOR)
SIMULATOR = \
	tests/sim/sim-backup.c \
	tests/sim/sim-bus.c \
	tests/sim/sim-calls.c \
	tests/sim/sim-consensus.c tests/sim/sim-consensus.h \
	tests/sim/sim-faults.c \
	tests/sim/sim-files.c \
	tests/sim/sim-helpers.c \
	tests/sim/sim-file-store.c tests/sim/sim-file-store.h \
	tests/sim/sim-history.c \
	tests/sim/sim-host.c \
	tests/sim/sim-keeper.c \
	tests/sim/sim-laws-end.c \
	tests/sim/sim-laws-placement.c \
	tests/sim/sim-laws-problems.c \
	tests/sim/sim-laws-processes.c \
	tests/sim/sim-laws.c tests/sim/sim-laws.h \
	tests/sim/sim-liar.c tests/sim/sim-liar-run.c tests/sim/sim-liar.h \
	tests/sim/sim-liar-fields.c tests/sim/sim-liar-fields.h tests/unit/support/machine-fields.c \
	tests/sim/sim-liar-files.c tests/sim/sim-liar-files.h \
	tests/sim/sim-log.c \
	tests/sim/sim-members.c \
	tests/sim/sim-menu.c tests/sim/sim-menu.h \
	tests/sim/sim-message.c \
	tests/sim/sim-names.c \
	tests/sim/sim-net.c \
	tests/sim/sim-pages.c tests/sim/sim-pages.h \
	tests/sim/sim-podman.c \
	tests/sim/sim-ports.c \
	tests/sim/sim-prober.c \
	tests/sim/sim-restarts.c \
	tests/sim/sim-rollouts.c tests/sim/sim-jobs.c \
	tests/sim/sim-runs.c \
	tests/sim/sim-store.c \
	tests/sim/sim-systemd.c tests/sim/sim-systemd.h \
	tests/sim/sim-timers.c \
	tests/sim/sim-tmpfs.c \
	tests/sim/sim-trees.c \
	tests/sim/sim-usage.c \
	tests/sim/sim-users.c \
	tests/sim/sim-uv.c \
	tests/sim/sim.c tests/sim/sim.h \
	tests/sim/sim-swarm.h tests/sim/swarm/swarm.h \
	tests/sim/swarm/client.c \
	tests/sim/swarm/commands.c \
	tests/sim/swarm/credentials.c \
	tests/sim/swarm/drafts.c \
	tests/sim/swarm/files.c \
	tests/sim/swarm/law-commands.c \
	tests/sim/swarm/law-copies.c \
	tests/sim/swarm/law-data.c \
	tests/sim/swarm/law-events.c \
	tests/sim/swarm/law-homes.c \
	tests/sim/swarm/law-leader.c \
	tests/sim/swarm/law-mirrors.c tests/sim/swarm/mirrors.c tests/sim/swarm/mirrors.h \
	tests/sim/swarm/law-moves.c \
	tests/sim/swarm/law-releases.c tests/sim/swarm/releases.c tests/sim/swarm/releases.h \
	tests/sim/swarm/law-pairs.c tests/sim/swarm/pairs.c tests/sim/swarm/pairs.h \
	tests/sim/swarm/law-plan.c \
	tests/sim/swarm/law-points.c tests/sim/swarm/points.c tests/sim/swarm/points.h tests/sim/swarm/points-mishaps.c \
	tests/sim/swarm/stores.c tests/sim/swarm/stores.h \
	tests/sim/swarm/law-prepare.c \
	tests/sim/swarm/law-revisions.c \
	tests/sim/swarm/law-runs.c \
	tests/sim/swarm/law-outages.c \
	tests/sim/swarm/law-urls.c tests/sim/swarm/sites.c tests/sim/swarm/sites.h \
	tests/sim/swarm/law-values.c \
	tests/sim/swarm/reboots.c \
	tests/sim/swarm/run.c \
	tests/sim/swarm/world.c \
	fleetd/api_service.c fleetd/cluster.c fleetd/daemon.c fleetd/metrics_source.c fleetd/monitoring.c \
	fleetd/reload.c fleetd/status.c fleetd/stream_gateway.c
tests_sim_test_sim_LDFLAGS = \
	-Wl,--wrap=credential_change_check_access -Wl,--wrap=registry_credentials_drop_values -Wl,--wrap=stat \
	-Wl,--wrap=private_ports_advance -Wl,--wrap=private_ports_check -Wl,--wrap=private_ports_fill_health \
	-Wl,--wrap=file_store_new -Wl,--wrap=file_store_connect -Wl,--wrap=file_store_stop -Wl,--wrap=file_store_free \
	-Wl,--wrap=file_store_turn -Wl,--wrap=file_store_tick -Wl,--wrap=file_store_lead -Wl,--wrap=file_store_yield \
	-Wl,--wrap=file_store_client_gone -Wl,--wrap=directory_list -Wl,--wrap=fsync \
	-Wl,--wrap=now_ms -Wl,--wrap=wall_ms -Wl,--wrap=getrandom -Wl,--wrap=downlink_send \
	-Wl,--wrap=config_load_strict -Wl,--wrap=_exit -Wl,--wrap=agent_new -Wl,--wrap=scheduler_new
# Neither libuv nor libsystemd: the linker reports functions that are not simulated.
tests_sim_test_sim_LDADD = $(FLEET_LIBS) $(GNUTLS_LIBS) $(NETTLE_LIBS) $(JANSSON_LIBS) $(INIH_LIBS) $(PROTOBUF_C_LIBS) \
	$(ZSTD_LIBS) $(CMOCKA_LIBS)

# To be run by hand; and programs that the lab needs.
if HAVE_CMOCKA
check_PROGRAMS += $(BENCHMARKS)
endif
BENCHMARKS = tests/bench/bench-metrics tests/bench/bench-planner tests/bench/bench-port
check_PROGRAMS += tests/bench/bench-hosts
tests_bench_bench_hosts_LDADD = $(FLEET_LIBS) $(SYSTEM_LIBS)
EXTRA_DIST += $(srcdir)/tests/bench/*.py
check_PROGRAMS += tests/lab/harness/agent-probe tests/lab/harness/forger
tests_lab_harness_agent_probe_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=sd_bus_call_async

# For the steps of tools/check. SHORT_TESTS lacks the programs that do nothing but count steps.
STEP_TESTS = $(basename $(shell cd $(srcdir) && grep -l support/steps.h $(UNIT_TESTS:=.c)))
SHORT_TESTS = tests/sim/test-sim $(filter-out %/test-costs %/test-scale,$(UNIT_TESTS)) $(FUZZ_TARGETS)
SANITIZED_TESTS = tests/sim/test-sim $(filter-out $(STEP_TESTS),$(UNIT_TESTS)) $(FUZZ_TARGETS)

EXTRA_DIST += tests/valgrind.supp tests/valgrind-store.supp
EXTRA_DIST += tests/promises.md tests/sim/README.md tests/data

# The lab: hosts with real systemd on one machine, and the scenarios that run there (tests/lab/README.md).
EXTRA_DIST += tests/lab/README.md $(srcdir)/tests/lab/*.py $(srcdir)/tests/lab/harness/*.py tests/lab/harness/clock.c \
	tests/lab/harness/faults.c tests/lab/like_docker tests/lab/software tests/lab/year tools

# Loaded into fleetd by LD_PRELOAD. Without the sanitizers: they want to be loaded first. Python would take a faults.so for
# the module faults, where the sources are built in their own folder.
check_DATA = tests/lab/lab-faults.so tests/lab/lab-clock.so
# Everything that tests/lab/run.py needs, without the unit tests.
.PHONY: lab
lab: all
	$(MAKE) $(AM_MAKEFLAGS) tests/lab/harness/agent-probe tests/lab/lab-faults.so tests/lab/lab-clock.so tests/lab/harness/forger \
		tests/bench/bench-hosts
CLEANFILES += tests/lab/lab-faults.so tests/lab/lab-clock.so
LAB_LIBRARY = $(AM_V_CC)$(MKDIR_P) $(@D) && $(CC) $(STD_CFLAGS) -O1 $(WARN_CFLAGS) -D_GNU_SOURCE -shared -fPIC -o $@
tests/lab/lab-clock.so: tests/lab/harness/clock.c
	$(LAB_LIBRARY) $(top_srcdir)/tests/lab/harness/clock.c -ldl
tests/lab/lab-faults.so: tests/lab/harness/faults.c
	$(LAB_LIBRARY) $(top_srcdir)/tests/lab/harness/faults.c -ldl
