# Unit tests: one program for each tests/unit/DIRECTORY/test-*.c. "make check-DIRECTORY" builds and runs one directory.
# A program needs a line of its own only if it replaces functions of fleet.
if HAVE_CMOCKA
check_PROGRAMS += $(UNIT_TESTS)
TESTS += $(UNIT_TESTS)
endif
UNIT_TESTS =
include tests/unit/agent/automake.mk
include tests/unit/api/automake.mk
include tests/unit/base/automake.mk
include tests/unit/constraints/automake.mk
include tests/unit/dns/automake.mk
include tests/unit/filestore/automake.mk
include tests/unit/fleetctl/automake.mk
include tests/unit/fleetd/automake.mk
include tests/unit/forward/automake.mk
include tests/unit/http/automake.mk
include tests/unit/incidents/automake.mk
include tests/unit/leader/automake.mk
include tests/unit/membership/automake.mk
include tests/unit/net/automake.mk
include tests/unit/pki/automake.mk
include tests/unit/programs/automake.mk
include tests/unit/protocol/automake.mk
include tests/unit/raftstore/automake.mk
include tests/unit/registry/automake.mk
include tests/unit/scheduler/automake.mk
include tests/unit/transfer/automake.mk
include tests/unit/units/automake.mk
include tests/unit/worker/automake.mk

# Optimizing the tests' own code takes longer than it saves.
$(addsuffix .$(OBJEXT),$(UNIT_TESTS)): override CFLAGS += -O0

CHECK_DIRECTORIES = $(sort $(patsubst tests/unit/%/,check-%,$(dir $(UNIT_TESTS))))
.PHONY: $(CHECK_DIRECTORIES) chosen-directories
# One inner make for all goals, because several would build the same files at once.
$(CHECK_DIRECTORIES): chosen-directories
chosen-directories: $(BUILT_SOURCES)
	$(MAKE) $(AM_MAKEFLAGS) check-TESTS check_PROGRAMS= check_LIBRARIES= check_DATA= \
		TESTS="$(filter $(addsuffix /%,$(MAKECMDGOALS:check-%=tests/unit/%)),$(UNIT_TESTS))"

# Worlds and helpers that several of them share. The linker takes what a test uses.
WORLDS = tests/unit/libworlds.a
if HAVE_CMOCKA
check_LIBRARIES += $(WORLDS) $(API_WORLD) $(STEPS_LIBRARY)
endif
tests_unit_libworlds_a_SOURCES = \
	tests/unit/support/cluster-world.c tests/unit/support/cluster-world.h \
	tests/unit/support/scheduler-world.c tests/unit/support/scheduler-world.h \
	tests/unit/support/scheduler-world-effects.c \
	tests/unit/support/scheduler-world-events.c \
	tests/unit/support/scheduler-world-machines.c tests/unit/support/scheduler-world-parts.h \
	tests/unit/support/remove-directory.h \
	tests/unit/support/compute.h \
	tests/unit/support/deadline.h tests/unit/support/effort.h tests/unit/support/under-valgrind.h \
	tests/unit/support/machine-fields.c tests/unit/support/machine-fields.h \
	tests/unit/support/odd-client.c tests/unit/support/odd-client.h \
	tests/unit/support/pki-forge.c tests/unit/support/pki-forge.h \
	tests/unit/support/port-world.c tests/unit/support/port-world.h \
	tests/unit/support/raft-cluster.c tests/unit/support/raft-cluster.h \
	tests/unit/support/rollout-world.c tests/unit/support/rollout-world.h \
	tests/unit/support/store-node.c tests/unit/support/store-node.h
LDADD = $(WORLDS) tests/fuzz/libfuzz.a programs/libprograms.a transfer/libtransfer.a forward/libforward.a dns/libdns.a \
	$(FLEET_LIBS) $(SYSTEM_LIBS) $(MNL_LIBS) -lresolv $(CMOCKA_LIBS)

# The API with a fake scheduler.
API_WORLD = tests/unit/libapiworld.a
tests_unit_libapiworld_a_SOURCES = \
	tests/unit/support/api-description.c tests/unit/support/api-description.h \
	tests/unit/support/api-world.c tests/unit/support/api-world.h \
	tests/unit/support/fake-scheduler.c tests/unit/support/fake-scheduler.h \
	tests/unit/support/wire-world.c tests/unit/support/wire-world.h

# For tests that count steps of the pure code instead of time: libsteps.a has that code with the compiler's calls.
# ./tools/check without --ci saves that compilation: it empties STEPS_LIBRARY, and the tests that count steps are skipped.
STEPS_LIBRARY = tests/unit/libsteps.a
STEPS = tests/unit/support/steps.c tests/unit/support/steps.h
tests_unit_libsteps_a_SOURCES = $(constraints_libconstraints_a_SOURCES) $(fleetd_scheduler_libscheduler_a_SOURCES) \
	$(raftstore_registry_libregistry_a_SOURCES) fleetd/agent/jobs/runs.c
tests_unit_libsteps_a_CFLAGS = $(AM_CFLAGS) -fsanitize-coverage=trace-pc

# For tests that count what decoding allocates.
COUNT_DECODING = tests/unit/support/decode-cost.c tests/unit/support/decode-cost.h

# Preloaded into the tests under qemu-user (tools/check --long=arm64).
EXTRA_DIST += tests/unit/support/qemu-aio.c
CLEANFILES += tests/unit/qemu-aio.so
tests/unit/qemu-aio.so: tests/unit/support/qemu-aio.c
	$(LAB_LIBRARY) $(top_srcdir)/tests/unit/support/qemu-aio.c -ldl
