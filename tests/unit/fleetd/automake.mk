UNIT_TESTS += \
	tests/unit/fleetd/test-config \
	tests/unit/fleetd/test-credentials \
	tests/unit/fleetd/test-member-file \
	tests/unit/fleetd/test-message-ids \
	tests/unit/fleetd/test-own-address

tests_unit_fleetd_test_message_ids_LDFLAGS = -Wl,--wrap=now_ms
tests_unit_fleetd_test_message_ids_SOURCES = tests/unit/fleetd/test-message-ids.c fleetd/startup_timeout.c
