# The client. All but main() is a library, so that tests can reach it.
noinst_LIBRARIES += fleetctl/libfleetctl.a
fleetctl_libfleetctl_a_SOURCES = \
	fleetctl/abbreviation.c fleetctl/abbreviation.h \
	fleetctl/addons/add.c \
	fleetctl/addons/assign.c fleetctl/addons/assign.h \
	fleetctl/addons/directory.c fleetctl/addons/directory.h \
	fleetctl/addons/install.c fleetctl/addons/install.h \
	fleetctl/addons/job.c fleetctl/addons/job.h \
	fleetctl/addons/needs.c fleetctl/addons/needs.h \
	fleetctl/addons/now.c fleetctl/addons/now.h \
	fleetctl/addons/settings.c fleetctl/addons/settings.h \
	fleetctl/addons/shipped.c fleetctl/addons/shipped.h \
	fleetctl/check_host/check_host.c \
	fleetctl/check_host/checks.c fleetctl/check_host/checks.h \
	fleetctl/check_host/container.c fleetctl/check_host/container.h \
	fleetctl/check_host/facts.c fleetctl/check_host/facts.h \
	fleetctl/check_host/firewall.c fleetctl/check_host/firewall.h \
	fleetctl/check_host/member.c fleetctl/check_host/member.h \
	fleetctl/compose/application.c fleetctl/compose/application.h \
	fleetctl/compose/cluster.c fleetctl/compose/cluster.h \
	fleetctl/compose/credentials.c fleetctl/compose/credentials.h \
	fleetctl/compose/edit.c fleetctl/compose/edit.h \
	fleetctl/compose/guards/guard.c fleetctl/compose/guards/guard.h \
	fleetctl/compose/guards/guards.c fleetctl/compose/guards/guards.h \
	fleetctl/compose/guards/access.c \
	fleetctl/compose/guards/databases.c \
	fleetctl/compose/guards/mounts.c \
	fleetctl/compose/guards/ports.c \
	fleetctl/compose/guards/secrets.c \
	fleetctl/compose/guards/services.c \
	fleetctl/compose/guards/settings.c \
	fleetctl/compose/guards/writers.c \
	fleetctl/compose/image_volumes.c fleetctl/compose/image_volumes.h \
	fleetctl/compose/keep.c fleetctl/compose/keep.h \
	fleetctl/compose/notation.c fleetctl/compose/notation.h \
	fleetctl/compose/notes.c fleetctl/compose/notes.h \
	fleetctl/compose/places.c fleetctl/compose/places.h \
	fleetctl/compose/private_values.c fleetctl/compose/private_values.h \
	fleetctl/compose/programs.c fleetctl/compose/programs.h \
	fleetctl/compose/reach.c fleetctl/compose/reach.h \
	fleetctl/compose/read_ahead.c fleetctl/compose/read_ahead.h \
	fleetctl/compose/removals.c fleetctl/compose/removals.h \
	fleetctl/compose/source.c fleetctl/compose/source.h \
	fleetctl/compose/state.c fleetctl/compose/state.h \
	fleetctl/compose/survey.c fleetctl/compose/survey.h \
	fleetctl/compose/trial.c fleetctl/compose/trial.h \
	fleetctl/compose/volumes.c fleetctl/compose/volumes.h \
	fleetctl/convert/access.c fleetctl/convert/access.h \
	fleetctl/convert/build.c fleetctl/convert/build.h \
	fleetctl/convert/caddy.c fleetctl/convert/caddy.h \
	fleetctl/convert/checksum.c fleetctl/convert/checksum.h \
	fleetctl/convert/commands.c fleetctl/convert/commands.h \
	fleetctl/convert/compose.c fleetctl/convert/compose.h \
	fleetctl/convert/data.c fleetctl/convert/data.h \
	fleetctl/convert/defaults.c fleetctl/convert/defaults.h \
	fleetctl/convert/direct.c fleetctl/convert/direct.h \
	fleetctl/convert/docker.c fleetctl/convert/docker.h \
	fleetctl/convert/draft.c fleetctl/convert/draft.h \
	fleetctl/convert/drift.c fleetctl/convert/drift.h \
	fleetctl/convert/emptied.c fleetctl/convert/emptied.h \
	fleetctl/convert/env_files.c fleetctl/convert/env_files.h \
	fleetctl/convert/final_check.c fleetctl/convert/final_check.h \
	fleetctl/convert/fleet_keys.c fleetctl/convert/fleet_keys.h \
	fleetctl/convert/image.c fleetctl/convert/image.h \
	fleetctl/convert/gpus.c fleetctl/convert/gpus.h \
	fleetctl/convert/implied.c fleetctl/convert/implied.h \
	fleetctl/convert/keys.c fleetctl/convert/keys.h \
	fleetctl/convert/links.c fleetctl/convert/links.h \
	fleetctl/convert/load.c fleetctl/convert/load.h \
	fleetctl/convert/merge.c fleetctl/convert/merge.h \
	fleetctl/convert/mounts.c fleetctl/convert/mounts.h \
	fleetctl/convert/networks.c fleetctl/convert/networks.h \
	fleetctl/convert/node.c fleetctl/convert/node.h \
	fleetctl/convert/outside_hosts.c fleetctl/convert/outside_hosts.h \
	fleetctl/convert/passwords.c fleetctl/convert/passwords.h \
	fleetctl/convert/placeholders.c fleetctl/convert/placeholders.h \
	fleetctl/convert/preview.c fleetctl/convert/preview.h \
	fleetctl/convert/process.c fleetctl/convert/process.h \
	fleetctl/convert/project.c fleetctl/convert/project.h \
	fleetctl/convert/proxy.c fleetctl/convert/proxy.h \
	fleetctl/convert/redact.c fleetctl/convert/redact.h \
	fleetctl/convert/replicas.c fleetctl/convert/replicas.h \
	fleetctl/convert/restriction.c fleetctl/convert/restriction.h \
	fleetctl/convert/route.c fleetctl/convert/route.h \
	fleetctl/convert/routes.c fleetctl/convert/routes.h \
	fleetctl/convert/schedule.c fleetctl/convert/schedule.h \
	fleetctl/convert/secrets.c fleetctl/convert/secrets.h \
	fleetctl/convert/traefik.c fleetctl/convert/traefik.h \
	fleetctl/convert/variables.c fleetctl/convert/variables.h \
	fleetctl/import/copy.c fleetctl/import/copy.h \
	fleetctl/import/hosts.c fleetctl/import/hosts.h \
	fleetctl/import/import.h \
	fleetctl/import/units.c fleetctl/import/units.h \
	fleetctl/credentials/list.c \
	fleetctl/credentials/logins.c fleetctl/credentials/logins.h \
	fleetctl/credentials/set.c fleetctl/credentials/set.h \
	fleetctl/credentials/proxy_value.c fleetctl/credentials/proxy_value.h \
	fleetctl/credentials/value.c fleetctl/credentials/value.h \
	fleetctl/ctl.c fleetctl/ctl.h \
	fleetctl/dashboard/dashboard.c \
	fleetctl/dashboard/files.h \
	fleetctl/dashboard/login.c fleetctl/dashboard/login.h \
	fleetctl/dashboard/proxy.c fleetctl/dashboard/proxy.h \
	fleetctl/dashboard/reply.c fleetctl/dashboard/reply.h \
	fleetctl/dashboard/routes.c fleetctl/dashboard/routes.h \
	fleetctl/dashboard/series.c fleetctl/dashboard/series.h \
	fleetctl/dashboard/server.c fleetctl/dashboard/server.h \
	fleetctl/dashboard/site.c fleetctl/dashboard/site.h \
	fleetctl/dashboard/upstream.c fleetctl/dashboard/upstream.h \
	fleetctl/applications/arguments.c fleetctl/applications/arguments.h \
	fleetctl/applications/last_error.c fleetctl/applications/last_error.h \
	fleetctl/applications/list.c \
	fleetctl/applications/purge.c fleetctl/applications/purge.h \
	fleetctl/applications/report.c fleetctl/applications/report.h \
	fleetctl/applications/screen.c fleetctl/applications/screen.h \
	fleetctl/applications/screen_texts.c fleetctl/applications/screen_texts.h \
	fleetctl/applications/status.c fleetctl/applications/status.h \
	fleetctl/events/cursor_file.c fleetctl/events/cursor_file.h \
	fleetctl/events/events.c \
	fleetctl/events/output.c fleetctl/events/output.h \
	fleetctl/events/query.c fleetctl/events/query.h \
	fleetctl/builds/archive.c fleetctl/builds/archive.h \
	fleetctl/builds/build_file.c fleetctl/builds/build_file.h \
	fleetctl/builds/builder.c fleetctl/builds/builder.h \
	fleetctl/builds/builds.c fleetctl/builds/builds.h \
	fleetctl/builds/exposed_files.c fleetctl/builds/exposed_files.h \
	fleetctl/builds/platform.c fleetctl/builds/platform.h \
	fleetctl/builds/recipe.c fleetctl/builds/recipe.h \
	fleetctl/builds/scratch.c fleetctl/builds/scratch.h \
	fleetctl/builds/stored_image.c fleetctl/builds/stored_image.h \
	fleetctl/files/attach.c fleetctl/files/attach.h \
	fleetctl/files/confinement.c fleetctl/files/confinement.h \
	fleetctl/files/image_files.c fleetctl/files/image_files.h \
	fleetctl/files/private_files.c fleetctl/files/private_files.h \
	fleetctl/files/tree_checks.c fleetctl/files/tree_checks.h \
	fleetctl/files/local_tree.c fleetctl/files/local_tree.h \
	fleetctl/files/overlay.c fleetctl/files/overlay.h \
	fleetctl/files/pace.c fleetctl/files/pace.h \
	fleetctl/files/piece.c fleetctl/files/piece.h \
	fleetctl/files/progress.c fleetctl/files/progress.h \
	fleetctl/files/proxy_snippets.c fleetctl/files/proxy_snippets.h \
	fleetctl/files/read_meter.c fleetctl/files/read_meter.h \
	fleetctl/files/store_upload.c fleetctl/files/store_upload.h \
	fleetctl/files/stored.c fleetctl/files/stored.h \
	fleetctl/files/unit_diff.c fleetctl/files/unit_diff.h \
	fleetctl/files/upload.c fleetctl/files/upload.h \
	fleetctl/journal_reader.c fleetctl/journal_reader.h \
	fleetctl/labels.c fleetctl/labels.h \
	fleetctl/priorities.c fleetctl/priorities.h \
	fleetctl/machine.c fleetctl/machine.h \
	fleetctl/options.c fleetctl/options.h \
	fleetctl/quadlet/companions.c fleetctl/quadlet/companions.h \
	fleetctl/quadlet/compose_record.c fleetctl/quadlet/compose_record.h \
	fleetctl/quadlet/local_names.c fleetctl/quadlet/local_names.h \
	fleetctl/quadlet/neighbours.c fleetctl/quadlet/neighbours.h \
	fleetctl/quadlet/networks.c fleetctl/quadlet/networks.h \
	fleetctl/quadlet/pods.c fleetctl/quadlet/pods.h \
	fleetctl/quadlet/pull.c fleetctl/quadlet/pull.h \
	fleetctl/quadlet/stored_names.c fleetctl/quadlet/stored_names.h \
	fleetctl/quadlet/volume_files.c fleetctl/quadlet/volume_files.h \
	fleetctl/program.c fleetctl/program.h \
	fleetctl/revisions.c fleetctl/revisions.h \
	fleetctl/sources.c fleetctl/sources.h \
	fleetctl/verbs.c fleetctl/verbs.h \
	fleetctl/changes/apply_as.c fleetctl/changes/apply_as.h \
	fleetctl/changes/apply_files.c fleetctl/changes/apply_files.h \
	fleetctl/changes/apply_outcome.c fleetctl/changes/apply_outcome.h \
	fleetctl/changes/apply_report.c fleetctl/changes/apply_report.h \
	fleetctl/changes/apply_request.c fleetctl/changes/apply_request.h \
	fleetctl/changes/apply_source.c fleetctl/changes/apply_source.h \
	fleetctl/changes/change.c fleetctl/changes/change.h \
	fleetctl/changes/checkout.c fleetctl/changes/checkout.h \
	fleetctl/changes/cluster_units.c fleetctl/changes/cluster_units.h \
	fleetctl/changes/directory_source.c fleetctl/changes/directory_source.h \
	fleetctl/changes/dropin_files.c fleetctl/changes/dropin_files.h \
	fleetctl/changes/findings.c fleetctl/changes/findings.h \
	fleetctl/changes/local_files.c fleetctl/changes/local_files.h \
	fleetctl/changes/missing_needs.c fleetctl/changes/missing_needs.h \
	fleetctl/changes/pattern_jobs.c fleetctl/changes/pattern_jobs.h \
	fleetctl/changes/peer_graph.c fleetctl/changes/peer_graph.h \
	fleetctl/changes/triggers.c fleetctl/changes/triggers.h \
	fleetctl/changes/unit_directory.c fleetctl/changes/unit_directory.h \
	fleetctl/changes/unit_like.c fleetctl/changes/unit_like.h \
	fleetctl/changes/unit_plan.c fleetctl/changes/unit_plan.h \
	fleetctl/changes/unit_questions.c fleetctl/changes/unit_questions.h \
	fleetctl/client/api.c fleetctl/client/api.h \
	fleetctl/client/certificates.c fleetctl/client/certificates.h \
	fleetctl/client/endpoint.c fleetctl/client/endpoint.h \
	fleetctl/client/expected.c fleetctl/client/expected.h \
	fleetctl/client/old_texts.c fleetctl/client/old_texts.h \
	fleetctl/client/relay.c fleetctl/client/relay.h \
	fleetctl/client/ssh_errors.c fleetctl/client/ssh_errors.h \
	fleetctl/client/remembered.c fleetctl/client/remembered.h \
	fleetctl/client/routes.c fleetctl/client/routes.h \
	fleetctl/client/ssh.c fleetctl/client/ssh.h \
	fleetctl/client/upgrade.c fleetctl/client/upgrade.h \
	fleetctl/client/tunnel.c fleetctl/client/tunnel.h \
	fleetctl/output/amount.c fleetctl/output/amount.h \
	fleetctl/output/job_run.c fleetctl/output/job_run.h \
	fleetctl/output/journal_line.c fleetctl/output/journal_line.h \
	fleetctl/output/journal_view.c fleetctl/output/journal_view.h \
	fleetctl/output/listing.c fleetctl/output/listing.h \
	fleetctl/output/live_lines.c fleetctl/output/live_lines.h \
	fleetctl/output/output.c fleetctl/output/output.h \
	fleetctl/output/table_fit.c fleetctl/output/table_fit.h \
	fleetctl/output/terminal.c fleetctl/output/terminal.h \
	fleetctl/output/timestamp.c fleetctl/output/timestamp.h \
	fleetctl/output/unit_sections.c fleetctl/output/unit_sections.h \
	fleetctl/overview/activity.c fleetctl/overview/activity.h \
	fleetctl/overview/addons.c fleetctl/overview/addons.h \
	fleetctl/overview/facts.c fleetctl/overview/facts.h \
	fleetctl/overview/older_leader.c fleetctl/overview/older_leader.h \
	fleetctl/overview/overview.c fleetctl/overview/overview.h \
	fleetctl/mirrors/first_copy.c \
	fleetctl/mirrors/mirrors.c fleetctl/mirrors/mirrors.h \
	fleetctl/notices/notices.c fleetctl/notices/notices.h \
	fleetctl/verbs/list-data.c \
	fleetctl/overview/problem_text.c fleetctl/overview/problem_text.h \
	fleetctl/overview/problems.c fleetctl/overview/problems.h \
	fleetctl/overview/unfit.c fleetctl/overview/unfit.h \
	fleetctl/plan/plan.c fleetctl/plan/plan.h \
	fleetctl/plan/print.c fleetctl/plan/print.h \
	fleetctl/plan/survival.c fleetctl/plan/survival.h \
	fleetctl/reboots/follow.c fleetctl/reboots/follow.h \
	fleetctl/reboots/list.c \
	fleetctl/reboots/reboot.c \
	fleetctl/releases/commit.c fleetctl/releases/commit.h \
	fleetctl/releases/list.c \
	fleetctl/releases/record.c fleetctl/releases/record.h \
	fleetctl/releases/rollback.c \
	fleetctl/releases/statement.c fleetctl/releases/statement.h \
	fleetctl/releases/summary.c fleetctl/releases/summary.h \
	fleetctl/releases/undo.c fleetctl/releases/undo.h \
	fleetctl/restore_points/follow.c fleetctl/restore_points/follow.h \
	fleetctl/restore_points/words.c fleetctl/restore_points/words.h \
	fleetctl/run/check.c fleetctl/run/check.h \
	fleetctl/run/container.c fleetctl/run/container.h \
	fleetctl/run/follow.c fleetctl/run/follow.h \
	fleetctl/run/like.c fleetctl/run/like.h \
	fleetctl/run/machines.c fleetctl/run/machines.h \
	fleetctl/run/model.c fleetctl/run/model.h \
	fleetctl/run/output.c fleetctl/run/output.h \
	fleetctl/run/pipe.c fleetctl/run/pipe.h \
	fleetctl/run/pipe_stream.c fleetctl/run/pipe_stream.h \
	fleetctl/run/streams.c fleetctl/run/streams.h \
	fleetctl/run/unit.c fleetctl/run/unit.h \
	fleetctl/setup/addresses.c fleetctl/setup/addresses.h \
	fleetctl/setup/changes.c \
	fleetctl/setup/dialed.c fleetctl/setup/dialed.h \
	fleetctl/setup/host_plan.h \
	fleetctl/setup/package.c fleetctl/setup/package.h \
	fleetctl/setup/plan.c fleetctl/setup/plan.h \
	fleetctl/setup/run.c fleetctl/setup/run.h \
	fleetctl/setup/session.c fleetctl/setup/session.h \
	fleetctl/setup/setup.c \
	fleetctl/setup/survey.c fleetctl/setup/survey.h \
	fleetctl/setup/verdict.c \
	fleetctl/streams/exec.c fleetctl/streams/exec.h \
	fleetctl/streams/port_forward.c \
	fleetctl/streams/stream.c fleetctl/streams/stream.h \
	fleetctl/verbs/apply.c \
	fleetctl/verbs/backup.c \
	fleetctl/verbs/cat.c \
	fleetctl/verbs/clean.c fleetctl/verbs/clean.h \
	fleetctl/verbs/client-cert.c \
	fleetctl/verbs/convert.c \
	fleetctl/verbs/diff.c \
	fleetctl/verbs/explain.c \
	fleetctl/verbs/fd-forward.c \
	fleetctl/verbs/help.c \
	fleetctl/verbs/history.c \
	fleetctl/verbs/import.c \
	fleetctl/verbs/is-active.c \
	fleetctl/verbs/is-system-running.c \
	fleetctl/verbs/join.c \
	fleetctl/verbs/join-token.c \
	fleetctl/verbs/journal.c \
	fleetctl/verbs/leave.c \
	fleetctl/verbs/list-machines.c \
	fleetctl/verbs/list-runs.c \
	fleetctl/verbs/list-services.c \
	fleetctl/verbs/list-timers.c \
	fleetctl/verbs/list-units.c \
	fleetctl/verbs/machines.c \
	fleetctl/verbs/members.c fleetctl/verbs/members.h \
	fleetctl/verbs/move.c \
	fleetctl/verbs/move_state.c fleetctl/verbs/move_state.h \
	fleetctl/verbs/order.c \
	fleetctl/verbs/rebalance.c \
	fleetctl/verbs/rebalance_hint.c fleetctl/verbs/rebalance_hint.h \
	fleetctl/verbs/resolve.c \
	fleetctl/verbs/release.c \
	fleetctl/verbs/restart.c \
	fleetctl/verbs/rollout.c fleetctl/verbs/rollout.h \
	fleetctl/verbs/rotate-authority.c \
	fleetctl/verbs/restore.c \
	fleetctl/verbs/run.c \
	fleetctl/verbs/scale.c \
	fleetctl/verbs/settings.c \
	fleetctl/verbs/show.c \
	fleetctl/verbs/ssh.c \
	fleetctl/verbs/status.c \
	fleetctl/verbs/stop.c \
	fleetctl/verbs/submit.c \
	fleetctl/verbs/top.c \
	fleetctl/verbs/top_table.c fleetctl/verbs/top_table.h \
	fleetctl/verbs/verify.c \
	fleetctl/verbs/version.c \
	fleetctl/wait/board.c fleetctl/wait/board.h \
	fleetctl/wait/delivery.c fleetctl/wait/delivery.h \
	fleetctl/wait/failed_run.c fleetctl/wait/failed_run.h \
	fleetctl/wait/failure_log.c fleetctl/wait/failure_log.h \
	fleetctl/wait/goals.c fleetctl/wait/goals.h \
	fleetctl/wait/interrupt.c fleetctl/wait/interrupt.h \
	fleetctl/wait/outside.c fleetctl/wait/outside.h \
	fleetctl/wait/remaining.c fleetctl/wait/remaining.h \
	fleetctl/wait/results.c fleetctl/wait/results.h \
	fleetctl/wait/retry.c fleetctl/wait/retry.h \
	fleetctl/wait/rollout.c fleetctl/wait/rollout.h \
	fleetctl/wait/rollout_words.c fleetctl/wait/rollout_words.h \
	fleetctl/wait/rows.c fleetctl/wait/rows.h \
	fleetctl/wait/start_watch.c fleetctl/wait/start_watch.h \
	fleetctl/wait/unit_outcome.c fleetctl/wait/unit_outcome.h \
	fleetctl/wait/unit_report.c fleetctl/wait/unit_report.h \
	fleetctl/wait/unit_warnings.c fleetctl/wait/unit_warnings.h \
	fleetctl/wait/url_comparison.c fleetctl/wait/url_comparison.h \
	fleetctl/wait/url_probe.c fleetctl/wait/url_probe.h \
	fleetctl/wait/url_verdict.c fleetctl/wait/url_verdict.h \
	fleetctl/wait/wait.c fleetctl/wait/wait.h

# The dashboard's page, as C arrays. The directories are prerequisites, too, because a removed file changes only them.
DASHBOARD_PAGE = $(srcdir)/fleetctl/dashboard/page
DASHBOARD_FILES = $(sort $(foreach type,css html js svg,$(wildcard $(DASHBOARD_PAGE)/*.$(type) $(DASHBOARD_PAGE)/*/*.$(type))))
nodist_fleetctl_libfleetctl_a_SOURCES = fleetctl/dashboard/files.c
fleetctl/dashboard/files.c: fleetctl/dashboard/embed.sh $(DASHBOARD_FILES) $(wildcard $(DASHBOARD_PAGE) $(DASHBOARD_PAGE)/*/)
	$(AM_V_GEN)$(MKDIR_P) $(@D) && $(SHELL) $(srcdir)/fleetctl/dashboard/embed.sh $(DASHBOARD_PAGE) $(DASHBOARD_FILES) >$@.new && mv $@.new $@
CLEANFILES += fleetctl/dashboard/files.c
EXTRA_DIST += fleetctl/dashboard/embed.sh $(DASHBOARD_FILES) fleetctl/dashboard/page/types.d.ts

# The add-ons, in the same way. publish is an example, too.
ADDONS = $(sort $(patsubst %/MANIFEST,%,$(wildcard $(srcdir)/addons/*/MANIFEST)))
nodist_fleetctl_libfleetctl_a_SOURCES += fleetctl/addons/files.c
fleetctl/addons/files.c: fleetctl/addons/embed.sh $(srcdir)/addons $(foreach addon,$(ADDONS),$(addon) $(wildcard $(addon)/* $(addon)/*/*))
	$(AM_V_GEN)$(MKDIR_P) $(@D) && $(SHELL) $(srcdir)/fleetctl/addons/embed.sh $(ADDONS) >$@.new && mv $@.new $@
nodist_fleetctl_libfleetctl_a_SOURCES += fleetctl/addons/install_script.c
fleetctl/addons/install_script.c: fleetctl/addons/install-programs.sh
	$(call EMBED_TEXT,addon_install_script)
EMBED_TEXT = $(AM_V_GEN)$(MKDIR_P) $(@D) && { echo 'const char $(1)[] = {' && \
		od -An -v -tu1 $< | sed 's/[0-9][0-9]*/&,/g' && echo '0};'; } >$@.new && mv $@.new $@
CLEANFILES += fleetctl/addons/files.c fleetctl/addons/install_script.c
EXTRA_DIST += fleetctl/addons/embed.sh fleetctl/addons/install-programs.sh addons examples/publish/MANIFEST

nodist_fleetctl_libfleetctl_a_SOURCES += fleetctl/setup/script.c
fleetctl/setup/script.c: fleetctl/setup/host.sh
	$(call EMBED_TEXT,setup_script)
CLEANFILES += fleetctl/setup/script.c
EXTRA_DIST += fleetctl/setup/host.sh

FLEETCTL_LIBS = fleetctl/libfleetctl.a dns/client/libdnsclient.a protocol/libprotocol.a units/libunits.a pki/libpki.a base/libbase.a \
	$(GNUTLS_LIBS) $(NETTLE_LIBS) $(CURL_LIBS) $(YAML_LIBS) $(JANSSON_LIBS) $(MICROHTTPD_LIBS) $(ZSTD_LIBS) -lresolv -lpthread

bin_PROGRAMS += fleetctl/fleetctl
fleetctl_fleetctl_SOURCES = fleetctl/main.c
fleetctl_fleetctl_LDADD = $(FLEETCTL_LIBS)
