UNIT_TESTS += \
	tests/unit/net/test-port \
	tests/unit/net/test-port-flood \
	tests/unit/net/test-port-overload \
	tests/unit/net/test-port-tls \
	tests/unit/net/test-tls
