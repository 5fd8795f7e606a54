UNIT_TESTS += \
	tests/unit/programs/test-pipe-buffers \
	tests/unit/programs/test-probe
