UNIT_TESTS += \
	tests/unit/units/test-calendar \
	tests/unit/units/test-credential-uses \
	tests/unit/units/test-exec-line \
	tests/unit/units/test-health \
	tests/unit/units/test-visit \
	tests/unit/units/test-instances \
	tests/unit/units/test-job-warnings \
	tests/unit/units/test-loose \
	tests/unit/units/test-named-files \
	tests/unit/units/test-options \
	tests/unit/units/test-placement \
	tests/unit/units/test-quadlet \
	tests/unit/units/test-reading \
	tests/unit/units/test-requirements \
	tests/unit/units/test-restart \
	tests/unit/units/test-selector \
	tests/unit/units/test-service \
	tests/unit/units/test-unit-file \
	tests/unit/units/test-unit-name \
	tests/unit/units/test-warnings
