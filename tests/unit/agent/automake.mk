UNIT_TESTS += \
	tests/unit/agent/test-containers \
	tests/unit/agent/test-edited-files \
	tests/unit/agent/test-files \
	tests/unit/agent/test-host-dropins \
	tests/unit/agent/test-lease \
	tests/unit/agent/test-plan \
	tests/unit/agent/test-ports \
	tests/unit/agent/test-reach \
	tests/unit/agent/test-relaunch-rules \
	tests/unit/agent/test-revision \
	tests/unit/agent/test-runs \
	tests/unit/agent/test-state-file \
	tests/unit/agent/test-timer-rules \
	tests/unit/agent/test-trees \
	tests/unit/agent/test-unit \
	tests/unit/agent/test-written-unit

tests_unit_agent_test_runs_SOURCES = tests/unit/agent/test-runs.c $(STEPS)
tests_unit_agent_test_runs_LDADD = $(STEPS_LIBRARY) $(LDADD)
