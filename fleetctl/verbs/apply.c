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
#include "fleetctl/output/output.h"
#include "fleetctl/output/terminal.h"
#include "fleetctl/releases/statement.h"
#include "fleetctl/sources.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/goals.h"
#include "fleetctl/wait/remaining.h"
#include "fleetctl/wait/results.h"

struct apply {
    struct ctl *ctl;
    const struct strlist *args;
    struct apply_request request;
    bool is_accepted; /* The cluster has accepted the request, or its dry run. */
};

/* Returns an enum ctl_exit. It has printed why if that is not CTL_EXIT_DONE, which ends the command. */
typedef int stage_fn(struct apply *apply);

static int fail(const struct err *err, int r)
{
    return ctl_fail(err, r, "Error applying units");
}

/* ---- read, state, build and compare: these change nothing in the cluster ---- */

static int stage_read(struct apply *apply)
{
    const enum source_use use = apply->ctl->options.dry_run ? SOURCE_COMPARE : SOURCE_APPLY;
    struct apply_source *source = sources_open(apply->ctl, apply->args, use);

    source->wants_new_notes = !apply->ctl->options.dry_run;
    return apply_request_read(&apply->request, source, apply->args);
}

/* Before the build, during which the user may go on editing. The files of "add --now" come from fleetctl and
 * from the command line, so no commit has them. */
static int stage_state(struct apply *apply)
{
    if (!apply->ctl->options.dry_run)
        json_object_set_new(apply->request.change.more, "source",
                            apply->ctl->options.now ? statement_new_restoring(NULL)
                                                    : statement_new(apply->args));
    return CTL_EXIT_DONE;
}

static int stage_build(struct apply *apply)
{
    return apply_request_build(&apply->request, BUILDS_ALL);
}

/* Scripts of earlier versions must keep working, and --as is newer than they are. */
static bool is_strict(const struct apply *apply)
{
    const struct ctl_options *options = &apply->ctl->options;

    if (options->force || apply->request.files.directories.count == 0)
        return false;
    return options->as != NULL || apply->request.source->type->is_strict || terminal_has_person();
}

static int stage_compare(struct apply *apply)
{
    struct err err = {0};
    json_int_t level = 0;
    int r = apply_request_read_level(apply->ctl, &level, &err);

    apply->request.is_strict = is_strict(apply);
    if (r == 0)
        r = apply_request_compare(&apply->request, apply->ctl, level, &err);
    return r < 0 ? fail(&err, r) : CTL_EXIT_DONE;
}

/* ---- send ---- */

static int install_programs(struct apply *apply)
{
    struct ctl *ctl = apply->ctl;
    struct err err = {0};
    const int r = apply_request_check_for_install(&apply->request, ctl, &err);

    if (!remaining_are_down(ctl) && r < 0) /* Otherwise stage_send() starts them. */
        return fail(&err, r);
    return ctl->options.dry_run ? CTL_EXIT_DONE : addon_install_files(ctl, &apply->request.files);
}

static int stage_send(struct apply *apply)
{
    struct ctl *ctl = apply->ctl;
    const bool dry_run = ctl->options.dry_run;
    struct err err = {0};
    int r, code = ctl->options.install ? install_programs(apply) : CTL_EXIT_DONE;

    if (code != CTL_EXIT_DONE)
        return code;
    r = apply_request_send(&apply->request, ctl, dry_run, &err);
    if (r < 0 && !dry_run && remaining_are_down(ctl)) {
        code = remaining_start(ctl, &apply->request.change);
        if (code != CTL_EXIT_DONE)
            return code;
        r = apply_request_send(&apply->request, ctl, dry_run, &err);
    }
    if (r < 0)
        return fail(&err, r);
    apply_files_close(&apply->request.files);
    apply->is_accepted = true;
    return CTL_EXIT_DONE;
}

/* ---- wait ---- */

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

static const char *find_place(void *data, const char *unit)
{
    struct apply_source *source = data;

    return source->type->cite(source, unit, NULL, NULL);
}

static int follow(struct ctl *ctl, const struct apply_request *request)
{
    const struct apply_files *files = &request->files;
    const json_t *replies = request->change.replies;
    _cleanup_(goals_done) struct goals goals = {0};
    int code;

    goals_init(&goals, ctl, ROLLOUT_KIND_UPDATE);
    goals.urls_must_serve = request->source->type->is_strict;
    goals.opens_ports = ctl->options.install;
    goals.places = (struct unit_places){.find = find_place, .data = request->source};
    code = apply_outcome_sort(&goals, files, replies);
    apply_outcome_add_file_goals(&goals, files, replies);
    if (!ctl->options.no_block)
        code = rollout_worse_status(code, report_removed(ctl, files, replies, &goals.units[GOAL_STARTED]));
    code = goals_wait(&goals, code);
    if (code != CTL_EXIT_DONE || !goals.opens_ports)
        return code;
    code = addon_open_ports(ctl, files);
    if (code == CTL_EXIT_DONE)
        outside_look(&goals.outside);
    return code;
}

static int print_plan(struct apply *apply)
{
    struct apply_source *source = apply->request.source;
    int code;

    source->type->print_plan(source);
    code = apply_outcome_print_plan(apply->ctl, &apply->request);
    print_command(apply->ctl, apply->args, apply->request.change.version);
    return code;
}

/* A dry run has nothing to wait for, and prints what it would wait for. */
static int stage_wait(struct apply *apply)
{
    struct apply_source *source = apply->request.source;
    struct ctl *ctl = apply->ctl;
    int code;

    if (ctl->options.dry_run)
        return print_plan(apply);
    code = follow(ctl, &apply->request);
    if (code == CTL_EXIT_DONE)
        source->type->tidy(source);
    return code;
}

/* ---- the command ---- */

int verb_apply(struct ctl *ctl, const struct strlist *args)
{
    static stage_fn *const stages[] = {stage_read,    stage_state, stage_build,
                                       stage_compare, stage_send,  stage_wait};
    struct apply apply = {.ctl = ctl, .args = args};
    int code = CTL_EXIT_DONE;

    apply_report_begin(ctl);
    ctl_api_expect_lasting(ctl->api, "level"); /* Several checks read it, and it never falls. */
    for (size_t i = 0; i < ARRAY_SIZE(stages) && code == CTL_EXIT_DONE; i++)
        code = stages[i](&apply);
    apply_report_end(ctl, apply.is_accepted ? &apply.request.change : NULL, apply.request.source->notes,
                     code);
    apply_request_done(&apply.request);
    return code;
}
