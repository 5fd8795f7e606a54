UNIT_TESTS += \
	tests/unit/base/test-base \
	tests/unit/base/test-budget \
	tests/unit/base/test-disk-space \
	tests/unit/base/test-file \
	tests/unit/base/test-name-map \
	tests/unit/base/test-ordered \
	tests/unit/base/test-parse \
	tests/unit/base/test-pattern \
	tests/unit/base/test-socket-table

tests_unit_base_test_disk_space_LDFLAGS = -Wl,--wrap=now_ms
