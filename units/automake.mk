# Unit names, unit files, [X-Fleet]. Pure: base/ and, for SHA-1, nettle.
noinst_LIBRARIES += units/libunits.a
units_libunits_a_SOURCES = \
	units/active_state.c units/active_state.h \
	units/addon.c units/addon.h \
	units/check.c units/check.h \
	units/credentials/missing.c units/credentials/missing.h \
	units/credentials/uses.c units/credentials/uses.h \
	units/cycle.c units/cycle.h \
	units/dependencies.c units/dependencies.h \
	units/directory/dropins.c units/directory/dropins.h \
	units/directory/repository.c units/directory/repository.h \
	units/directory/starts.c units/directory/starts.h \
	units/directory/starts_graph.h units/directory/starts_place.c \
	units/environment.c units/environment.h \
	units/exec_line.c units/exec_line.h \
	units/file.c units/file.h \
	units/dynamic_user.c units/dynamic_user.h \
	units/files/images.h units/files/manifest.c units/files/manifest.h \
	units/files/private_paths.c units/files/private_paths.h \
	units/files/named_paths.c units/files/named_paths.h \
	units/files/path_warnings.c \
	units/health/first_check.c units/health/first_check.h \
	units/health/health.c units/health/health.h \
	units/health/target.c units/health/target.h \
	units/health/url_response.c units/health/url_response.h \
	units/health/visit.c units/health/visit.h \
	units/health/warning.c \
	units/instances.c units/instances.h \
	units/grants.c units/grants.h \
	units/job.c units/job.h \
	units/job_warnings.c units/job_warnings.h \
	units/local_state/mirror.c units/local_state/mirror.h \
	units/local_state/excluded.c \
	units/local_state/restore_point.c units/local_state/restore_point.h \
	units/local_state/rules.c units/local_state/rules.h \
	units/local_state/loose.c units/local_state/loose.h \
	units/local_state/watch.c units/local_state/watch.h \
	units/legacy.h \
	units/name.c units/name.h \
	units/option_warnings.h \
	units/notation.c units/notation.h \
	units/options.c units/options.h \
	units/placement.c units/placement.h \
	units/prefix/leaks.c units/prefix/leaks.h \
	units/prefix/names.c units/prefix/names.h \
	units/prefix/rewrite.c units/prefix/rewrite.h \
	units/prefix/shared.c units/prefix/shared.h \
	units/prepare/protection.c units/prepare/protection.h \
	units/prepare/rules.c units/prepare/rules.h \
	units/privacy.c units/privacy.h \
	units/quadlet/check.c units/quadlet/check.h \
	units/quadlet/compose_lines.h \
	units/quadlet/data_change.c units/quadlet/data_change.h \
	units/quadlet/databases.c units/quadlet/databases.h \
	units/quadlet/devices.c units/quadlet/devices.h \
	units/quadlet/flag_words.c units/quadlet/flag_words.h \
	units/quadlet/flags.c units/quadlet/flags.h \
	units/quadlet/names.c units/quadlet/names.h \
	units/quadlet/pull_arguments.c units/quadlet/pull_arguments.h \
	units/quadlet/plain_run.c units/quadlet/plain_run.h \
	units/quadlet/ports.c units/quadlet/ports.h \
	units/quadlet/overlap.c units/quadlet/overlap.h \
	units/quadlet/quadlet.c units/quadlet/quadlet.h \
	units/quadlet/reach.c units/quadlet/reach.h \
	units/quadlet/release.c units/quadlet/release.h \
	units/quadlet/restriction.c units/quadlet/restriction.h \
	units/quadlet/rules.c units/quadlet/rules.h \
	units/quadlet/shipped_mounts.c units/quadlet/shipped_mounts.h \
	units/quadlet/start_limit.h \
	units/quadlet/values.c units/quadlet/values.h \
	units/quadlet/version.c units/quadlet/version.h \
	units/quadlet/warnings.c units/quadlet/warnings.h \
	units/reading.c units/reading.h \
	units/requirements.c units/requirements.h \
	units/reservation.c units/reservation.h \
	units/restart.c units/restart.h \
	units/schedule/calendar.c units/schedule/calendar.h \
	units/schedule/cron.c units/schedule/cron.h \
	units/schedule/schedule.c units/schedule/schedule.h \
	units/selector.c units/selector.h \
	units/port_set.c units/port_set.h \
	units/publish.c units/publish.h \
	units/service.c units/service.h \
	units/slips.c units/slips.h \
	units/short_name.c units/short_name.h \
	units/state.c units/state.h \
	units/systemd_option.c units/systemd_option.h \
	units/text.c units/text.h \
	units/time_to_serve.c units/time_to_serve.h \
	units/timer.c units/timer.h \
	units/update_policy.c units/update_policy.h \
	units/warnings.c units/warnings.h \
	units/warning_list.c units/warning_list.h \
	units/xfleet.c units/xfleet.h
