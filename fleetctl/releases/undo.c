/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/releases/undo.h"

#include <errno.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/terminal.h"
#include "fleetctl/output/timestamp.h"
#include "fleetctl/releases/record.h"
#include "fleetctl/releases/statement.h"
#include "fleetctl/verbs/move_state.h"

void undo_done(struct undo *undo)
{
    json_decref(undo->releases);
    json_decref(undo->response);
}

/* The release whose number is this member of the response; NULL: the record lacks it. */
static const json_t *find_release(const struct undo *undo, const char *key)
{
    JSON_FOREACH (release, undo->releases)
        if (ctl_api_number(release, "number") == ctl_api_number(undo->response, key))
            return release;
    return NULL;
}

static int post(struct undo *undo, struct ctl *ctl, json_t *body)
{
    const struct ctl_options *o = &ctl->options;
    _cleanup_(json_decrefp) json_t *response = NULL;
    struct err err = {0};
    int r;

    json_object_set(body, "application", json_object_get(undo->application, "id"));
    if (o->release > 0)
        json_object_set_new(body, "release", json_integer(o->release));
    if (o->force)
        json_object_set_new(body, "force", json_true());
    if (o->message != NULL)
        json_object_set_new(body, "message", json_string(o->message));
    r = ctl_api_call(ctl->api, "POST", "rollbacks", body, 0, &response, &err);
    if (r < 0) {
        ctl_fail(&err, r, "Error: rollback %s", undo->arg);
        if (ctl_api_is_unanswered(r) && !ctl_api_flag(body, "dryRun"))
            print_error("A second rollback would go further back. See first: fleetctl %s %s",
                        undo_has_point(undo) ? "status" : "list-releases", undo->arg);
        return r == -ENOENT ? CTL_EXIT_NO_UNIT : CTL_EXIT_FAILED;
    }
    if (!undo_has_point(undo)) {
        json_decref(undo->response);
        undo->response = TAKE_PTR(response);
    }
    return CTL_EXIT_DONE;
}

int undo_plan(struct undo *undo, struct ctl *ctl)
{
    _cleanup_(json_decrefp) json_t *body =
        json_pack("{s:b, s:o*}", "dryRun", true, "withState", ctl->options.with_state ? json_true() : NULL);
    struct err err = {0};
    const int code = post(undo, ctl, body);
    int r;

    if (code != CTL_EXIT_DONE)
        return code;
    r = record_read(ctl, ctl_api_text(undo->application, "id"), &undo->releases, &err);
    return r < 0 ? ctl_fail(&err, r, "Error retrieving the releases of %s", undo->arg) : CTL_EXIT_DONE;
}

bool undo_has_work(const struct undo *undo)
{
    return streq(ctl_api_text(undo->response, "result"), "rolled-back");
}

bool undo_has_point(const struct undo *undo)
{
    return json_object_get(undo->response, "restorePoint") != NULL;
}

int undo_confirm(struct undo *undo, struct ctl *ctl)
{
    if (json_object_get(undo->response, "discardsSince") == NULL || !terminal_has_person())
        return CTL_EXIT_DONE;
    undo_print(undo, ctl);
    undo->is_confirmed = terminal_confirm("Discard these writes?");
    return undo->is_confirmed ? CTL_EXIT_DONE : ctl_error("Nothing was rolled back.");
}

/* The update may have gone on since the plan, so a person's command discards only what the person has seen.
 */
static void name_point(const struct undo *undo, const struct ctl *ctl, json_t *body)
{
    json_object_set(body, "restorePoint",
                    json_object_get(json_object_get(undo->response, "restorePoint"), "id"));
    if (ctl->options.with_state && (undo->is_confirmed || !terminal_has_person()))
        json_object_set_new(body, "withState", json_true());
}

int undo_send(struct undo *undo, struct ctl *ctl)
{
    _cleanup_(json_decrefp) json_t *body =
        json_pack("{s:I, s:o}", "ifNewest", ctl_api_number(undo->response, "newest"), "source",
                  statement_new_restoring(find_release(undo, "returnsTo")));
    int code;

    if (undo_has_point(undo))
        name_point(undo, ctl, body);
    code = post(undo, ctl, body);
    undo->is_sent = code == CTL_EXIT_DONE;
    return code;
}

/* ---- for people ---- */

static void add_fact(struct strlist *facts, const char *words, const char *text)
{
    if (text[0] != '\0')
        strlist_take(facts, xasprintf("%s%s", words, text));
}

/* "release 7 (by ann, commit 1a2b3c4, tag v4)". The caller owns it. */
static char *describe(const struct undo *undo, struct ctl *ctl, const char *key)
{
    const json_t *release = find_release(undo, key);
    const char *login = ctl_api_text(release, "login");
    _cleanup_(freep) char *commit = record_cell_commit(ctl, release), *user = record_cell_user(ctl, release),
                          *text = NULL;
    _cleanup_(strlist_done) struct strlist facts = {0};

    add_fact(&facts, "by ", login[0] != '\0' ? login : user);
    add_fact(&facts, "commit ", commit);
    add_fact(&facts, "tag ", ctl_api_text(release, "tag"));
    text = strlist_join(&facts, ", ");
    if (facts.count == 0)
        return xasprintf("release %" JSON_INTEGER_FORMAT, ctl_api_number(undo->response, key));
    return xasprintf("release %" JSON_INTEGER_FORMAT " (%s)", ctl_api_number(undo->response, key), text);
}

static void print_heading(const struct undo *undo, struct ctl *ctl)
{
    const bool undoes_one = json_object_get(undo->response, "undoes") != NULL;
    const char *with_data = undo_has_point(undo) ? ", with its data" : "";
    _cleanup_(freep) char *release = describe(undo, ctl, undoes_one ? "undoes" : "returnsTo");

    if (ctl_api_flag(undo->response, "aborts"))
        print_line("%s: %s %s", undo->arg, undo->is_sent ? "aborting" : "would abort", release);
    else if (undoes_one)
        print_line("%s: %s %s%s", undo->arg, undo->is_sent ? "undoing" : "would undo", release, with_data);
    else
        print_line("%s: %s to %s%s", undo->arg, undo->is_sent ? "returning" : "would return", release,
                   with_data);
    if (undoes_one &&
        ctl_api_number(undo->response, "returnsTo") + 1 < ctl_api_number(undo->response, "undoes")) {
        _cleanup_(freep) char *earlier = describe(undo, ctl, "returnsTo");

        print_line("  back to %s, because those in between were rolled back", earlier);
    }
    if (!undoes_one && undo_has_point(undo))
        print_line("  releases %" JSON_INTEGER_FORMAT " to %" JSON_INTEGER_FORMAT " are undone",
                   ctl_api_number(undo->response, "returnsTo") + 1, ctl_api_number(undo->response, "newest"));
}

static void print_loss(const struct undo *undo)
{
    const json_t *point = json_object_get(undo->response, "restorePoint");
    const uint64_t since_ms = ctl_api_count(undo->response, "discardsSince"), now = wall_ms();
    _cleanup_(freep) char *since = wall_format(since_ms),
                          *span = moment_span(now > since_ms ? (now - since_ms) / 1000 : 0);

    if (point == NULL || ctl_api_flag(undo->response, "aborts"))
        return;
    JSON_FOREACH (part, json_object_get(point, "parts")) {
        _cleanup_(freep) char *data = move_directories_text(part);

        print_line("  %s on %s %s back", data[0] != '\0' ? data : "the data", ctl_api_text(part, "hostname"),
                   json_array_size(json_object_get(part, "directories")) > 1 ? "go" : "goes");
    }
    if (since_ms > 0)
        print_line("  all units stop, and all writes since %s (%s ago) are discarded; the present data is "
                   "kept aside",
                   since, span);
}

void undo_print(const struct undo *undo, struct ctl *ctl)
{
    const json_t *response = undo->response;

    if (undo_has_work(undo))
        print_heading(undo, ctl);
    else
        print_warning("%s is not changed: %s", undo->arg, ctl_api_text(response, "reason"));
    JSON_FOREACH (unit, json_object_get(response, "units"))
        print_line("  %s goes back from revision %" JSON_INTEGER_FORMAT " to %" JSON_INTEGER_FORMAT,
                   ctl_api_text(unit, "name"), ctl_api_number(unit, "fromRevision"),
                   ctl_api_number(unit, "toRevision"));
    JSON_FOREACH (unit, json_object_get(response, "left"))
        print_line("  %s", ctl_api_text(unit, "text"));
    print_loss(undo);
    fflush(stdout);
    JSON_FOREACH (warning, json_object_get(response, "warnings"))
        if (json_is_string(warning))
            print_warning("%s", json_string_value(warning));
}
