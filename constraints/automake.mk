# Which unit fits on which machine. Pure: base/ and units/.
noinst_LIBRARIES += constraints/libconstraints.a
constraints_libconstraints_a_SOURCES = \
	constraints/choice.c constraints/choice.h \
	constraints/cluster.c constraints/cluster.h \
	constraints/conflicts.c constraints/conflicts.h \
	constraints/domains.c constraints/domains.h \
	constraints/fit.c constraints/fit.h \
	constraints/forecast.c constraints/forecast.h \
	constraints/make_room.c constraints/make_room.h \
	constraints/plan.c constraints/plan.h \
	constraints/planner.c constraints/planner.h \
	constraints/placing.c constraints/placing.h constraints/planner_state.h \
	constraints/ports.c constraints/ports.h \
	constraints/queue.c constraints/queue.h \
	constraints/reasons.c constraints/reasons.h \
	constraints/rebalance.c constraints/rebalance.h \
	constraints/recheck.c constraints/recheck.h \
	constraints/room.c constraints/room.h \
	constraints/spread.c constraints/spread.h \
	constraints/together.c constraints/together.h
EXTRA_DIST += tests/golden
