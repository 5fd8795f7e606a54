# The HTTP API: one file for each resource; routes.c is the index.
noinst_LIBRARIES += fleetd/api/libapi.a
fleetd_api_libapi_a_SOURCES = \
	fleetd/api/api.c fleetd/api/api.h \
	fleetd/api/applications/applications.c \
	fleetd/api/applications/needed_by.c fleetd/api/applications/needed_by.h \
	fleetd/api/applications/other_data.c fleetd/api/applications/other_data.h \
	fleetd/api/applications/remains.c fleetd/api/applications/remains.h \
	fleetd/api/applications/services.c fleetd/api/applications/services.h \
	fleetd/api/applications/site.c fleetd/api/applications/site.h \
	fleetd/api/applications/status.c \
	fleetd/api/applications/summary.c fleetd/api/applications/summary.h \
	fleetd/api/authorize.c fleetd/api/authorize.h \
	fleetd/api/bundles.c fleetd/api/bundles.h \
	fleetd/api/credentials/certificates.c fleetd/api/credentials/certificates.h \
	fleetd/api/credentials/change.c fleetd/api/credentials/change.h \
	fleetd/api/credentials/change_check.c \
	fleetd/api/credentials/change_read.c \
	fleetd/api/credentials/delivery.c fleetd/api/credentials/delivery.h \
	fleetd/api/credentials/list.c \
	fleetd/api/credentials/survey.c fleetd/api/credentials/survey.h \
	fleetd/api/credentials/unit_budget.c fleetd/api/credentials/unit_budget.h \
	fleetd/api/credentials/users.c fleetd/api/credentials/users.h \
	fleetd/api/discovery_document.c \
	fleetd/api/events/cursor.c fleetd/api/events/cursor.h \
	fleetd/api/events/events.c fleetd/api/events/events.h \
	fleetd/api/events/filter.c fleetd/api/events/filter.h \
	fleetd/api/files/check.c fleetd/api/files/check.h \
	fleetd/api/files/file_store.c fleetd/api/files/file_store.h \
	fleetd/api/files/small_files.c \
	fleetd/api/homes/set_home.c \
	fleetd/api/move/mirrors.c fleetd/api/move/mirrors.h \
	fleetd/api/move/moves.c \
	fleetd/api/move/old_copy.c \
	fleetd/api/move/restores.c \
	fleetd/api/move/request.c fleetd/api/move/request.h \
	fleetd/api/reboots/change.c \
	fleetd/api/reboots/list.c fleetd/api/reboots/list.h \
	fleetd/api/reboots/preview.c fleetd/api/reboots/preview.h \
	fleetd/api/homes/clean.c \
	fleetd/api/homes/displaced.c \
	fleetd/api/homes/data.c \
	fleetd/api/homes/homes.c fleetd/api/homes/homes.h \
	fleetd/api/images/digests.c fleetd/api/images/digests.h fleetd/api/images/pull.c fleetd/api/images/pull.h \
	fleetd/api/releases/memory.c fleetd/api/releases/memory.h fleetd/api/releases/releases.c fleetd/api/releases/releases.h \
	fleetd/api/releases/record.c fleetd/api/releases/record.h fleetd/api/releases/rollbacks.c \
	fleetd/api/releases/source.c fleetd/api/releases/source.h fleetd/api/units/rollback.c fleetd/api/units/rollback.h \
	fleetd/api/releases/scope.c fleetd/api/releases/scope.h fleetd/api/releases/screen.c fleetd/api/releases/screen.h \
	fleetd/api/units/batch_releases.c \
	fleetd/api/restore_points/list.c \
	fleetd/api/restore_points/points.c fleetd/api/restore_points/points.h \
	fleetd/api/restore_points/returns.c fleetd/api/restore_points/returns.h \
	fleetd/api/labels.c fleetd/api/labels.h \
	fleetd/api/metrics.c fleetd/api/metrics.h \
	fleetd/api/older_leader.c fleetd/api/older_leader.h \
	fleetd/api/openapi.c fleetd/api/openapi.h \
	fleetd/api/pages.c fleetd/api/pages.h \
	fleetd/api/read_queue.c fleetd/api/read_queue.h \
	fleetd/api/request.c fleetd/api/request.h \
	fleetd/api/request_id.c fleetd/api/request_id.h \
	fleetd/api/router.c fleetd/api/router.h \
	fleetd/api/routes.c fleetd/api/routes.h \
	fleetd/api/unit_turns.c fleetd/api/unit_turns.h \
	fleetd/api/admin/authority.c \
	fleetd/api/admin/backup.c fleetd/api/admin/backup.h \
	fleetd/api/admin/client_certificates.c \
	fleetd/api/admin/feature_level.c \
	fleetd/api/admin/join_tokens.c \
	fleetd/api/admin/settings.c \
	fleetd/api/list_wait.c fleetd/api/list_wait.h \
	fleetd/api/machines/changes.c \
	fleetd/api/machines/machines.c fleetd/api/machines/machines.h \
	fleetd/api/machines/members.c fleetd/api/machines/members.h \
	fleetd/api/machines/metadata.c \
	fleetd/api/machines/port_checks.c \
	fleetd/api/machines/port_query.c fleetd/api/machines/port_query.h \
	fleetd/api/machines/removal.c \
	fleetd/api/monitoring/cluster_metrics.c fleetd/api/monitoring/cluster_metrics.h \
	fleetd/api/monitoring/exposition.c fleetd/api/monitoring/exposition.h \
	fleetd/api/monitoring/instances.c fleetd/api/monitoring/instances.h \
	fleetd/api/monitoring/logins.c fleetd/api/monitoring/logins.h \
	fleetd/api/monitoring/notices.c fleetd/api/monitoring/notices.h \
	fleetd/api/monitoring/own_problems.c fleetd/api/monitoring/own_problems.h \
	fleetd/api/monitoring/problems.c fleetd/api/monitoring/problems.h \
	fleetd/api/monitoring/targets.c \
	fleetd/api/overview/causes.c \
	fleetd/api/overview/machines.c \
	fleetd/api/overview/overview.c fleetd/api/overview/overview.h \
	fleetd/api/overview/survey.c fleetd/api/overview/survey.h \
	fleetd/api/overview/units.c \
	fleetd/api/overview/view.c fleetd/api/overview/view.h \
	fleetd/api/placement/cluster.c fleetd/api/placement/cluster.h \
	fleetd/api/placement/cluster_view.c fleetd/api/placement/cluster_view.h \
	fleetd/api/placement/placements.c \
	fleetd/api/placement/rebalance.c \
	fleetd/api/plan/measure.c fleetd/api/plan/measure.h \
	fleetd/api/plan/plan.c \
	fleetd/api/plan/question.c fleetd/api/plan/question.h \
	fleetd/api/plan/report.c fleetd/api/plan/report.h \
	fleetd/api/plan/survival.c \
	fleetd/api/queries/ask.c fleetd/api/queries/ask.h \
	fleetd/api/queries/fan_out.c fleetd/api/queries/fan_out.h \
	fleetd/api/queries/followed_units.c fleetd/api/queries/followed_units.h \
	fleetd/api/queries/many_units.c \
	fleetd/api/queries/one_unit.c fleetd/api/queries/one_unit.h \
	fleetd/api/queries/refusals.c fleetd/api/queries/refusals.h \
	fleetd/api/queries/orders.c \
	fleetd/api/queries/output.c fleetd/api/queries/output.h \
	fleetd/api/queries/pipe.c fleetd/api/queries/pipe.h \
	fleetd/api/queries/past_machines.c fleetd/api/queries/past_machines.h \
	fleetd/api/queries/run_journals.c fleetd/api/queries/run_journals.h \
	fleetd/api/queries/streams.c fleetd/api/queries/streams.h \
	fleetd/api/queries/usage.c \
	fleetd/api/units/affected.c fleetd/api/units/affected.h \
	fleetd/api/units/apply.c fleetd/api/units/apply.h \
	fleetd/api/units/batch.c fleetd/api/units/batch.h \
	fleetd/api/units/batch_check.c \
	fleetd/api/units/batch_dependents.c \
	fleetd/api/units/batch_directories.c \
	fleetd/api/units/batch_load.c \
	fleetd/api/units/devices.c fleetd/api/units/devices.h \
	fleetd/api/units/batch_preview.c \
	fleetd/api/units/batch_replicas.c \
	fleetd/api/units/batch_retry.c \
	fleetd/api/units/batch_scale.c \
	fleetd/api/units/batch_successors.c \
	fleetd/api/units/launch.c fleetd/api/units/launch.h \
	fleetd/api/units/batch_timers.c \
	fleetd/api/units/needs.c fleetd/api/units/needs.h \
	fleetd/api/units/restart_compat.c fleetd/api/units/restart_compat.h \
	fleetd/api/units/rollout_group.c fleetd/api/units/rollout_group.h \
	fleetd/api/units/rollouts.c fleetd/api/units/rollouts.h \
	fleetd/api/units/rules.c fleetd/api/units/rules.h \
	fleetd/api/units/runs.c fleetd/api/units/runs.h \
	fleetd/api/units/services.c \
	fleetd/api/units/states.c \
	fleetd/api/units/timers.c \
	fleetd/api/units/units.c \
	fleetd/api/units/proxies.c fleetd/api/units/proxies.h \
	fleetd/api/units/url_probes.c fleetd/api/units/url_probes.h \
	fleetd/api/units/url_queries.c fleetd/api/units/url_queries.h \
	fleetd/api/units/url_results.c fleetd/api/units/url_results.h \
	fleetd/api/units/url_survey.c \
	fleetd/api/units/url_visits.c \
	fleetd/api/units/urls.c fleetd/api/units/urls.h \
	fleetd/api/units/wait.c fleetd/api/units/wait.h
fleetd/api/openapi.$(OBJEXT): data/openapi.inc
