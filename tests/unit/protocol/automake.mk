UNIT_TESTS += \
	tests/unit/protocol/test-backup-file \
	tests/unit/protocol/test-decode

tests_unit_protocol_test_decode_SOURCES = tests/unit/protocol/test-decode.c $(COUNT_DECODING)
tests_unit_protocol_test_decode_LDFLAGS = -Wl,--wrap=xmalloc
