UNIT_TESTS += \
	tests/unit/dns/test-dns \
	tests/unit/dns/test-dns-cost
