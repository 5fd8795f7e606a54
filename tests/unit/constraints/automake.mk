UNIT_TESTS += \
	tests/unit/constraints/test-golden \
	tests/unit/constraints/test-kept-plan \
	tests/unit/constraints/test-plan \
	tests/unit/constraints/test-plan-devices \
	tests/unit/constraints/test-plan-jobs \
	tests/unit/constraints/test-plan-place \
	tests/unit/constraints/test-plan-rules \
	tests/unit/constraints/test-rebalance

tests_unit_constraints_test_plan_SOURCES = tests/unit/constraints/test-plan.c $(STEPS)
tests_unit_constraints_test_plan_LDADD = $(STEPS_LIBRARY) $(LDADD)
