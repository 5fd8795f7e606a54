UNIT_TESTS += \
	tests/unit/pki/test-foreign \
	tests/unit/pki/test-pki \
	tests/unit/pki/test-pki-verify
