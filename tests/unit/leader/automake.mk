UNIT_TESTS += \
	tests/unit/leader/test-admission \
	tests/unit/leader/test-certificates \
	tests/unit/leader/test-downlink \
	tests/unit/leader/test-early-lapse \
	tests/unit/leader/test-effects \
	tests/unit/leader/test-host-queries \
	tests/unit/leader/test-join-server \
	tests/unit/leader/test-leader-proof \
	tests/unit/leader/test-lease-grants \
	tests/unit/leader/test-machine-list \
	tests/unit/leader/test-prober \
	tests/unit/leader/test-reconnects \
	tests/unit/leader/test-registrations \
	tests/unit/leader/test-relocation

tests_unit_leader_test_admission_SOURCES = tests/unit/leader/test-admission.c tests/unit/support/fake-scheduler.c
tests_unit_leader_test_certificates_LDFLAGS = -Wl,--wrap=now_ms,--wrap=wall_ms
tests_unit_leader_test_effects_LDFLAGS = -Wl,--wrap=downlink_send,--wrap=store_registry
tests_unit_leader_test_leader_proof_LDFLAGS = -Wl,--wrap=local_machine_save
tests_unit_leader_test_relocation_LDFLAGS = -Wl,--wrap=now_ms
