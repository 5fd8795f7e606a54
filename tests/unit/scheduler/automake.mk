UNIT_TESTS += \
	tests/unit/scheduler/test-budget \
	tests/unit/scheduler/test-capacity \
	tests/unit/scheduler/test-chance \
	tests/unit/scheduler/test-change \
	tests/unit/scheduler/test-combinations \
	tests/unit/scheduler/test-copies \
	tests/unit/scheduler/test-copy-state \
	tests/unit/scheduler/test-costs \
	tests/unit/scheduler/test-decisions \
	tests/unit/scheduler/test-drain \
	tests/unit/scheduler/test-dynamic-ports \
	tests/unit/scheduler/test-expiry \
	tests/unit/scheduler/test-external \
	tests/unit/scheduler/test-failing \
	tests/unit/scheduler/test-gate \
	tests/unit/scheduler/test-digests \
	tests/unit/scheduler/test-homes \
	tests/unit/scheduler/test-hung \
	tests/unit/scheduler/test-job-revisions \
	tests/unit/scheduler/test-jobs \
	tests/unit/scheduler/test-leases \
	tests/unit/scheduler/test-mirror-days \
	tests/unit/scheduler/test-mirrors \
	tests/unit/scheduler/test-moving \
	tests/unit/scheduler/test-needs \
	tests/unit/scheduler/test-notes \
	tests/unit/scheduler/test-outages \
	tests/unit/scheduler/test-own-files \
	tests/unit/scheduler/test-prepare \
	tests/unit/scheduler/test-problems \
	tests/unit/scheduler/test-queue \
	tests/unit/scheduler/test-rebalance \
	tests/unit/scheduler/test-reboots \
	tests/unit/scheduler/test-records \
	tests/unit/scheduler/test-rollout-rules \
	tests/unit/scheduler/test-rollout-step \
	tests/unit/scheduler/test-release-rest \
	tests/unit/scheduler/test-restore-points \
	tests/unit/scheduler/test-retry \
	tests/unit/scheduler/test-served-ports \
	tests/unit/scheduler/test-rollouts \
	tests/unit/scheduler/test-scale \
	tests/unit/scheduler/test-scenarios \
	tests/unit/scheduler/test-services \
	tests/unit/scheduler/test-sessions \
	tests/unit/scheduler/test-shutdown \
	tests/unit/scheduler/test-silence \
	tests/unit/scheduler/test-status \
	tests/unit/scheduler/test-survival \
	tests/unit/scheduler/test-templates \
	tests/unit/scheduler/test-ties \
	tests/unit/scheduler/test-timers \
	tests/unit/scheduler/test-unheard \
	tests/unit/scheduler/test-writers

tests_unit_scheduler_test_costs_SOURCES = tests/unit/scheduler/test-costs.c $(STEPS)
tests_unit_scheduler_test_costs_LDADD = $(WORLDS) $(STEPS_LIBRARY) $(LDADD)
tests_unit_scheduler_test_queue_SOURCES = tests/unit/scheduler/test-queue.c $(STEPS)
tests_unit_scheduler_test_queue_LDADD = $(WORLDS) $(STEPS_LIBRARY) $(LDADD)
tests_unit_scheduler_test_scale_SOURCES = tests/unit/scheduler/test-scale.c $(STEPS)
tests_unit_scheduler_test_scale_LDADD = $(STEPS_LIBRARY) $(LDADD)

EXTRA_DIST += tests/unit/scheduler/mirror-world.h
