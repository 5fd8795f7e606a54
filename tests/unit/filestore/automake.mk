UNIT_TESTS += \
	tests/unit/filestore/test-catalog \
	tests/unit/filestore/test-pieces \
	tests/unit/filestore/test-transfer

tests_unit_filestore_test_transfer_LDFLAGS = -Wl,--wrap=fstatfs -Wl,--wrap=link_ask
