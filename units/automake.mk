# Unit names, unit files, [X-Fleet]. Pure: base/ and, for SHA-1, nettle.
noinst_LIBRARIES += units/libunits.a
units_libunits_a_SOURCES = \
	units/calendar.c units/calendar.h \
	units/check.c units/check.h \
	units/dependencies.c units/dependencies.h \
	units/exec_line.c units/exec_line.h \
	units/file.c units/file.h \
	units/instances.c units/instances.h \
	units/job.c units/job.h \
	units/job_warnings.c units/job_warnings.h \
	units/port_warnings.c units/port_warnings.h \
	units/name.c units/name.h \
	units/options.c units/options.h \
	units/placement.c units/placement.h \
	units/reading.c units/reading.h \
	units/requirements.c units/requirements.h \
	units/reservation.c units/reservation.h \
	units/selector.c units/selector.h \
	units/service.c units/service.h \
	units/state.c units/state.h \
	units/systemd_option.c units/systemd_option.h \
	units/text.c units/text.h \
	units/timer.c units/timer.h \
	units/update_policy.c units/update_policy.h \
	units/warnings.c units/warnings.h \
	units/xfleet.c units/xfleet.h
