UNIT_TESTS += \
	tests/unit/registry/test-feature-level \
	tests/unit/registry/test-peers \
	tests/unit/registry/test-registry \
	tests/unit/registry/test-replicas \
	tests/unit/registry/test-restore-points \
	tests/unit/registry/test-revisions \
	tests/unit/registry/test-rotation \
	tests/unit/registry/test-runs \
	tests/unit/registry/test-security \
	tests/unit/registry/test-settings \
	tests/unit/registry/test-snapshot \
	tests/unit/registry/test-undo
