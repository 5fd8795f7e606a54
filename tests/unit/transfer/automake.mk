UNIT_TESTS += \
	tests/unit/transfer/test-inventory \
	tests/unit/transfer/test-listing \
	tests/unit/transfer/test-local-copy \
	tests/unit/transfer/test-path-list \
	tests/unit/transfer/test-privileges \
	tests/unit/transfer/test-slots \
	tests/unit/transfer/test-state-tree

tests_unit_transfer_test_local_copy_LDFLAGS = -Wl,--wrap=scan_is_recent,--wrap=scan_arm,--wrap=freeze_begin
