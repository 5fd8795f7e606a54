UNIT_TESTS += \
	tests/unit/worker/test-connect \
	tests/unit/worker/test-disk-uses \
	tests/unit/worker/test-journal-entry \
	tests/unit/worker/test-journal-streams \
	tests/unit/worker/test-measure \
	tests/unit/worker/test-names \
	tests/unit/worker/test-redial \
	tests/unit/worker/test-shutdown-delay \
	tests/unit/worker/test-streams \
	tests/unit/worker/test-unit-journal \
	tests/unit/worker/test-uplink

tests_unit_worker_test_names_LDFLAGS = -Wl,--wrap=uplink_send,--wrap=uplink_poll_silence,--wrap=uplink_leader_id
