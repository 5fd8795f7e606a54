UNIT_TESTS += \
	tests/unit/forward/test-forward
