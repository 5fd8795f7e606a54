UNIT_TESTS += \
	tests/unit/base/test-base \
	tests/unit/base/test-budget \
	tests/unit/base/test-ordered \
	tests/unit/base/test-pattern
