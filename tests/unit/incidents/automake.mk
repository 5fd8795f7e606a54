UNIT_TESTS += \
	tests/unit/incidents/test-agent \
	tests/unit/incidents/test-data \
	tests/unit/incidents/test-relaunch \
	tests/unit/incidents/test-updates

INCIDENT = tests/unit/support/incident.c tests/unit/support/incident.h $(SIMULATOR)
tests_unit_incidents_test_agent_SOURCES = tests/unit/incidents/test-agent.c $(INCIDENT)
tests_unit_incidents_test_agent_LDFLAGS = $(tests_sim_test_sim_LDFLAGS)
tests_unit_incidents_test_agent_LDADD = $(tests_sim_test_sim_LDADD)
tests_unit_incidents_test_data_SOURCES = tests/unit/incidents/test-data.c $(INCIDENT)
tests_unit_incidents_test_data_LDFLAGS = $(tests_sim_test_sim_LDFLAGS)
tests_unit_incidents_test_data_LDADD = $(tests_sim_test_sim_LDADD)
tests_unit_incidents_test_relaunch_SOURCES = tests/unit/incidents/test-relaunch.c $(INCIDENT)
tests_unit_incidents_test_relaunch_LDFLAGS = $(tests_sim_test_sim_LDFLAGS)
tests_unit_incidents_test_relaunch_LDADD = $(tests_sim_test_sim_LDADD)
tests_unit_incidents_test_updates_SOURCES = tests/unit/incidents/test-updates.c $(INCIDENT)
tests_unit_incidents_test_updates_LDFLAGS = $(tests_sim_test_sim_LDFLAGS)
tests_unit_incidents_test_updates_LDADD = $(tests_sim_test_sim_LDADD)
