UNIT_TESTS += \
	tests/unit/membership/test-joining \
	tests/unit/membership/test-moved-address \
	tests/unit/membership/test-recovery \
	tests/unit/membership/test-renewal

tests_unit_membership_test_moved_address_LDFLAGS = -Wl,--wrap=now_ms
