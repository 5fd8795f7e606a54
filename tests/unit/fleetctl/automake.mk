UNIT_TESTS += $(FLEETCTL_TESTS)
FLEETCTL_TESTS = \
	tests/unit/fleetctl/test-apply-files \
	tests/unit/fleetctl/test-args \
	tests/unit/fleetctl/test-check-host \
	tests/unit/fleetctl/test-compose-guards \
	tests/unit/fleetctl/test-expected \
	tests/unit/fleetctl/test-output \
	tests/unit/fleetctl/test-outside \
	tests/unit/fleetctl/test-rows \
	tests/unit/fleetctl/test-run-like \
	tests/unit/fleetctl/test-setup-plan \
	tests/unit/fleetctl/test-ssh \
	tests/unit/fleetctl/test-upload \
	tests/unit/fleetctl/test-url-verdict
# They link the client, and nothing of fleetd.
$(FLEETCTL_TESTS): private LDADD = $(FLEETCTL_LIBS) $(CMOCKA_LIBS)
$(FLEETCTL_TESTS): fleetctl/libfleetctl.a
