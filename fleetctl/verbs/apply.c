/* SPDX-License-Identifier: Apache-2.0 */
/* apply: makes units as their files say. The server compares; only what differs is changed. */
#include <config.h>

#include <stdio.h>

#include "base/cleanup.h"
#include "fleetctl/addons/install.h"
#include "fleetctl/changes/apply_outcome.h"
#include "fleetctl/changes/apply_report.h"
#include "fleetctl/changes/apply_request.h"
#include "fleetctl/client/ssh.h"
#include "fleetctl/compose/credentials.h"
#include "fleetctl/compose/source.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/terminal.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/goals.h"
#include "fleetctl/wait/remaining.h"
#include "fleetctl/wait/results.h"

/* Prints the command that applies the plan, and fails if the units have changed since. */
static void print_command(const struct ctl *ctl, const struct strlist *args, json_int_t version)
{
    _cleanup_(strlist_done) struct strlist words = {0};
    _cleanup_(strbuf_done) struct strbuf line = {0};
    bool needs_dashes = false;

    ctl_options_repeat(&ctl->options, &words);
    for (size_t i = 0; i < args->count; i++)
        needs_dashes |= args->items[i][0] == '-';
    if (needs_dashes)
        strlist_add(&words, "--");
    for (size_t i = 0; i < args->count; i++)
        strlist_add(&words, args->items[i]);
    for (size_t i = 0; i < words.count; i++) {
        _cleanup_(freep) char *quoted = ssh_quote(words.items[i]);

        strbuf_addf(&line, " %s", quoted);
    }
    print_line("To apply exactly this plan: fleetctl apply --if-unchanged=%" JSON_INTEGER_FORMAT "%s",
               version, line.text);
}

/* Takes the jobs from 'started' that were removed before a repeated request got its response. */
static int report_removed(const struct ctl *ctl, const struct apply_files *files, const json_t *replies,
                          struct strlist *started)
{
    int code = CTL_EXIT_DONE;

    JSON_FOREACH (unit, replies) {
        const char *name = ctl_api_text(unit, "name");

        if (json_object_get(unit, "generation") != NULL || !apply_outcome_is_repeated_job(files, unit))
            continue;
        print_error("Unit %s was stored, but has been removed since: its result is unknown", name);
        results_note(ctl, name, RESULT_UNKNOWN, "removed since it was stored");
        strlist_remove(started, name);
        code = CTL_EXIT_UNKNOWN;
    }
    return code;
}

static int follow(struct ctl *ctl, const struct apply_request *request)
{
    const struct apply_files *files = &request->files;
    const json_t *replies = request->change.replies;
    _cleanup_(goals_done) struct goals goals = {0};
    int code;

    goals_init(&goals, ctl, ROLLOUT_KIND_UPDATE);
    goals.urls_must_serve = request->compose != NULL;
    code = apply_outcome_sort(&goals, files, replies);
    apply_outcome_add_file_goals(&goals, files, replies);
    if (!ctl->options.no_block)
        code = rollout_worse_status(code, report_removed(ctl, files, replies, &goals.units[GOAL_STARTED]));
    return goals_wait(&goals, code);
}

/* Reads the files, and sends the request. Returns CTL_EXIT_DONE if the cluster has accepted it. */
static int send_files(struct ctl *ctl, const struct strlist *args, struct apply_request *request)
{
    const bool dry_run = ctl->options.dry_run;
    struct err err = {0};
    json_int_t level = 0;
    int r, code = apply_request_read(request, ctl, args);

    if (code == CTL_EXIT_DONE)
        code = apply_request_build(request, BUILDS_ALL);
    if (code != CTL_EXIT_DONE)
        return code;
    /* Scripts of earlier versions must keep working, and --as is newer than they are. */
    request->is_strict = !ctl->options.force && request->files.directories.count > 0 &&
                         (ctl->options.as != NULL || request->compose != NULL || terminal_has_person());
    r = apply_request_read_level(ctl, &level, &err);
    if (r == 0)
        r = apply_request_prepare(request, ctl, level, &err);
    if (r == 0 && ctl->options.install) {
        r = apply_request_check_for_install(request, ctl, &err);
        r = remaining_are_down(ctl) ? 0 : r; /* They are started below. */
    }
    if (r == 0 && ctl->options.install && !dry_run)
        code = addon_install_files(ctl, &request->files);
    if (code != CTL_EXIT_DONE)
        return code;
    if (r == 0)
        r = apply_request_send(request, ctl, dry_run, &err);
    if (r < 0 && !dry_run && remaining_are_down(ctl)) {
        code = remaining_start(ctl, &request->change);
        if (code != CTL_EXIT_DONE)
            return code;
        r = apply_request_send(request, ctl, dry_run, &err);
    }
    return r < 0 ? ctl_fail(&err, r, "Error applying units") : CTL_EXIT_DONE;
}

int verb_apply(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(apply_request_done) struct apply_request request = {0};
    bool is_accepted;
    int code;

    apply_report_begin(ctl);
    code = send_files(ctl, args, &request);
    apply_files_close(&request.files);
    is_accepted = code == CTL_EXIT_DONE;
    if (is_accepted && ctl->options.dry_run) {
        if (request.compose != NULL)
            compose_print_credentials(request.compose);
        code = apply_outcome_print_plan(ctl, &request);
        print_command(ctl, args, request.change.version);
    } else if (is_accepted) {
        code = follow(ctl, &request);
        if (code == CTL_EXIT_DONE && ctl->options.install)
            code = addon_open_ports(ctl, &request.files);
        if (request.compose != NULL && code == CTL_EXIT_DONE)
            compose_credentials_tidy(request.compose);
    }
    apply_report_end(ctl, is_accepted ? &request.change : NULL, code);
    return code;
}
