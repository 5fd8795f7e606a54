UNIT_TESTS += $(API_TESTS)
API_TESTS = \
	tests/unit/api/test-access \
	tests/unit/api/test-api \
	tests/unit/api/test-applications \
	tests/unit/api/test-apply \
	tests/unit/api/test-bundles \
	tests/unit/api/test-checks \
	tests/unit/api/test-cluster \
	tests/unit/api/test-credentials \
	tests/unit/api/test-dry-run \
	tests/unit/api/test-entry-ports \
	tests/unit/api/test-events \
	tests/unit/api/test-containers \
	tests/unit/api/test-homes \
	tests/unit/api/test-hosts \
	tests/unit/api/test-labels \
	tests/unit/api/test-membership \
	tests/unit/api/test-metrics \
	tests/unit/api/test-monitoring \
	tests/unit/api/test-site \
	tests/unit/api/test-openapi \
	tests/unit/api/test-port-checks \
	tests/unit/api/test-preview \
	tests/unit/api/test-quota \
	tests/unit/api/test-rebalance \
	tests/unit/api/test-reboot-requests \
	tests/unit/api/test-releases \
	tests/unit/api/test-restore-points \
	tests/unit/api/test-retry \
	tests/unit/api/test-rollbacks \
	tests/unit/api/test-runs \
	tests/unit/api/test-services \
	tests/unit/api/test-small-files \
	tests/unit/api/test-streams \
	tests/unit/api/test-successors \
	tests/unit/api/test-truth \
	tests/unit/api/test-notices \
	tests/unit/api/test-unit-changes \
	tests/unit/api/test-url-survey \
	tests/unit/api/test-urls \
	tests/unit/api/test-usage \
	tests/unit/api/test-wait \
	tests/unit/api/test-wire
# Their scheduler is a fake.
$(API_TESTS): private WORLDS = $(API_WORLD)
$(API_TESTS): $(API_WORLD)
