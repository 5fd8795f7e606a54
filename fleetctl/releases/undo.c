/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/releases/undo.h"

#include <errno.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/output/output.h"
#include "fleetctl/releases/record.h"
#include "fleetctl/releases/statement.h"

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
    json_t *response = NULL;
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
            print_error("A second rollback would go further back. See first: fleetctl list-releases %s",
                        undo->arg);
        return r == -ENOENT ? CTL_EXIT_NO_UNIT : CTL_EXIT_FAILED;
    }
    json_decref(undo->response);
    undo->response = response;
    return CTL_EXIT_DONE;
}

int undo_plan(struct undo *undo, struct ctl *ctl)
{
    _cleanup_(json_decrefp) json_t *body = json_pack("{s:b}", "dryRun", true);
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

int undo_send(struct undo *undo, struct ctl *ctl)
{
    _cleanup_(json_decrefp) json_t *body =
        json_pack("{s:I, s:o}", "ifNewest", ctl_api_number(undo->response, "newest"), "source",
                  statement_new_restoring(find_release(undo, "returnsTo")));
    const int code = post(undo, ctl, body);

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
    _cleanup_(freep) char *release = describe(undo, ctl, undoes_one ? "undoes" : "returnsTo");

    if (undoes_one)
        print_line("%s: %s %s", undo->arg, undo->is_sent ? "undoing" : "would undo", release);
    else
        print_line("%s: %s to %s", undo->arg, undo->is_sent ? "returning" : "would return", release);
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
    fflush(stdout);
    JSON_FOREACH (warning, json_object_get(response, "warnings"))
        if (json_is_string(warning))
            print_warning("%s", json_string_value(warning));
}
