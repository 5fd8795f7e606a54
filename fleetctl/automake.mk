# The client. All but main() is a library, so that tests can reach it.
noinst_LIBRARIES += fleetctl/libfleetctl.a
fleetctl_libfleetctl_a_SOURCES = \
	fleetctl/amount.c fleetctl/amount.h \
	fleetctl/api.c fleetctl/api.h \
	fleetctl/apply_files.c fleetctl/apply_files.h \
	fleetctl/certificates.c fleetctl/certificates.h \
	fleetctl/change.c fleetctl/change.h \
	fleetctl/cluster_units.c fleetctl/cluster_units.h \
	fleetctl/ctl.c fleetctl/ctl.h \
	fleetctl/endpoint.c fleetctl/endpoint.h \
	fleetctl/fits_on_no_machine.c fleetctl/fits_on_no_machine.h \
	fleetctl/interrupt.c fleetctl/interrupt.h \
	fleetctl/job_run.c fleetctl/job_run.h \
	fleetctl/journal_line.c fleetctl/journal_line.h \
	fleetctl/labels.c fleetctl/labels.h \
	fleetctl/listing.c fleetctl/listing.h \
	fleetctl/local_files.c fleetctl/local_files.h \
	fleetctl/machine.c fleetctl/machine.h \
	fleetctl/members.h \
	fleetctl/moment.c fleetctl/moment.h \
	fleetctl/name_source.c fleetctl/name_source.h \
	fleetctl/options.c fleetctl/options.h \
	fleetctl/unit_outcome.c fleetctl/unit_outcome.h \
	fleetctl/output.c fleetctl/output.h \
	fleetctl/overview.c fleetctl/overview.h \
	fleetctl/rollout_wait.c fleetctl/rollout_wait.h \
	fleetctl/run_check.c fleetctl/run_check.h \
	fleetctl/run_follow.c fleetctl/run_follow.h \
	fleetctl/run_output.c fleetctl/run_output.h \
	fleetctl/run_unit.c fleetctl/run_unit.h \
	fleetctl/ssh.c fleetctl/ssh.h \
	fleetctl/terminal.c fleetctl/terminal.h \
	fleetctl/top_table.c fleetctl/top_table.h \
	fleetctl/triggers.c fleetctl/triggers.h \
	fleetctl/tunnel.c fleetctl/tunnel.h \
	fleetctl/rebalance_hint.c fleetctl/rebalance_hint.h \
	fleetctl/unit_plan.c fleetctl/unit_plan.h \
	fleetctl/unit_questions.c fleetctl/unit_questions.h \
	fleetctl/unit_report.c fleetctl/unit_report.h \
	fleetctl/unit_sections.c fleetctl/unit_sections.h \
	fleetctl/verb-apply.c \
	fleetctl/verb-backup.c \
	fleetctl/verb-cat.c \
	fleetctl/verb-client-cert.c \
	fleetctl/verb-diff.c \
	fleetctl/verb-explain.c \
	fleetctl/verb-fd-forward.c \
	fleetctl/verb-help.c \
	fleetctl/verb-is-active.c \
	fleetctl/verb-join-token.c \
	fleetctl/verb-join.c \
	fleetctl/verb-journal.c \
	fleetctl/verb-leave.c \
	fleetctl/verb-list-machines.c \
	fleetctl/verb-list-runs.c \
	fleetctl/verb-list-timers.c \
	fleetctl/verb-list-services.c \
	fleetctl/verb-list-units.c \
	fleetctl/verb-machines.c \
	fleetctl/verb-members.c \
	fleetctl/verb-order.c \
	fleetctl/verb-rebalance.c \
	fleetctl/verb-resolve.c \
	fleetctl/verb-restart.c \
	fleetctl/verb-history.c \
	fleetctl/verb-rollout.c \
	fleetctl/verb-rotate-authority.c \
	fleetctl/verb-run.c \
	fleetctl/verb-scale.c \
	fleetctl/verb-settings.c \
	fleetctl/verb-show.c \
	fleetctl/verb-ssh.c \
	fleetctl/verb-status.c \
	fleetctl/verb-stop.c \
	fleetctl/verb-submit.c \
	fleetctl/verb-top.c \
	fleetctl/verb-verify.c \
	fleetctl/verb-version.c \
	fleetctl/verbs.c fleetctl/verbs.h \
	fleetctl/wait.c fleetctl/wait.h

FLEETCTL_LIBS = fleetctl/libfleetctl.a dns/client/libdnsclient.a protocol/libprotocol.a units/libunits.a pki/libpki.a base/libbase.a \
	$(GNUTLS_LIBS) $(NETTLE_LIBS) $(CURL_LIBS) $(JANSSON_LIBS) -lresolv

bin_PROGRAMS += fleetctl/fleetctl
fleetctl_fleetctl_SOURCES = fleetctl/main.c
fleetctl_fleetctl_LDADD = $(FLEETCTL_LIBS)
