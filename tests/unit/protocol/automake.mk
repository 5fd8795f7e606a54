UNIT_TESTS += \
	tests/unit/protocol/test-backup-file \
	tests/unit/protocol/test-channel \
	tests/unit/protocol/test-decode \
	tests/unit/protocol/test-every-message \
	tests/unit/protocol/test-machine-fields \
	tests/unit/protocol/test-report-pieces \
	tests/unit/protocol/test-unit-log \
	tests/unit/protocol/test-variables-file \
	tests/unit/protocol/test-watch

tests_unit_protocol_test_decode_SOURCES = tests/unit/protocol/test-decode.c $(COUNT_DECODING)
tests_unit_protocol_test_decode_LDFLAGS = -Wl,--wrap=xmalloc
tests_unit_protocol_test_every_message_SOURCES = tests/unit/protocol/test-every-message.c $(COUNT_DECODING)
tests_unit_protocol_test_every_message_LDFLAGS = -Wl,--wrap=xmalloc
tests_unit_protocol_test_watch_SOURCES = tests/unit/protocol/test-watch.c $(COUNT_DECODING)
tests_unit_protocol_test_watch_LDFLAGS = -Wl,--wrap=xmalloc
