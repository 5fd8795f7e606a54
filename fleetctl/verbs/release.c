/* SPDX-License-Identifier: Apache-2.0 */
/* release: rolls out another tag of stored containers. It pulls, sends POST /releases, and waits like
 * "apply". */
#include <config.h>

#include <errno.h>
#include <stdio.h>

#include "base/alloc.h"
#include "fleetctl/changes/apply_outcome.h"
#include "fleetctl/changes/apply_report.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/output/output.h"
#include "fleetctl/quadlet/pull.h"
#include "fleetctl/releases/statement.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/url_probe.h"
#include "protocol/api_reasons.h"
#include "units/quadlet/release.h"
#include "units/requirements.h"

#define ATTEMPTS_MAX 3u /* Each new leader needs the pulls again. */

struct release {
    struct ctl *ctl;
    struct cluster_units stored;
    struct strlist names;
    json_t *statement;
    json_t *resolved;             /* The file of --resolved: responses of POST /pull, by image; or NULL. */
    json_t *ticket;               /* Of the first pull. */
    struct apply_request request; /* Without files. */
};

static void release_done(struct release *release)
{
    cluster_units_done(&release->stored);
    strlist_done(&release->names);
    json_decref(release->statement);
    json_decref(release->resolved);
    json_decref(release->ticket);
    apply_request_done(&release->request);
}

static const json_t *stored_unit(const struct release *release, const char *name)
{
    return json_object_get(release->stored.units, name);
}

/* ---- the units ---- */

/* A pattern or an application means its containers with ReleasedBy=. The marked ones often are other people's
 * images, so it means those only if it has no others, and not with --tag. Returns an enum ctl_exit. */
static int add_units(struct release *release, const char *arg)
{
    const bool is_choice = cluster_units_is_choice(release->ctl, arg);
    _cleanup_(strlist_done) struct strlist found = {0}, released = {0}, marked = {0};
    _cleanup_(freep) char *text = cluster_units_choice_text(release->ctl, arg);
    const struct strlist *chosen;
    struct err err = {0};
    int r = cluster_units_resolve(&release->stored, arg, &found, &err);

    for (size_t i = 0; i < found.count && r == 0; i++) {
        const json_t *unit = NULL;

        r = cluster_units_get(&release->stored, found.items[i], &unit, &err);
        if (r == 0 && unit == NULL) {
            cluster_units_say_missing(release->ctl, found.items[i]);
            return CTL_EXIT_NO_UNIT;
        }
        if (is_choice && json_object_get(unit, "replicaOf") != NULL)
            continue;
        if (json_object_get(unit, "releaseImage") != NULL)
            strlist_add(&released, found.items[i]);
        else if (ctl_api_flag(unit, "autoUpdate") && json_object_get(unit, "taggedImage") != NULL)
            strlist_add(&marked, found.items[i]);
    }
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving units");
    chosen = released.count > 0 || (is_choice && release->ctl->options.tag != NULL) ? &released : &marked;
    for (size_t i = 0; i < chosen->count; i++)
        if (!strlist_has(&release->names, chosen->items[i]))
            strlist_add(&release->names, chosen->items[i]);
    if (chosen->count > 0)
        return CTL_EXIT_DONE;
    if (marked.count > 0)
        return ctl_error("Nothing to release: %s has no container with ReleasedBy=; to give a container with "
                         "AutoUpdate= another tag, name it, such as %s",
                         text, marked.items[0]);
    return ctl_error("Nothing to release: %s %s no container with ReleasedBy=; add an option such as "
                     "ReleasedBy=ci to its [X-Fleet] or x-fleet, and apply it",
                     text, is_choice ? "has" : "is");
}

/* ---- the request ---- */

/* The caller owns the name. */
static char *image_of(const struct release *release, const json_t *unit)
{
    /* An older fleetd sends only the first member. */
    const char *last = json_string_value(json_object_get(unit, "releaseImage"))
                           ?: ctl_api_text(unit, "taggedImage"),
               *tag = release->ctl->options.tag;
    _cleanup_(freep) char *repository = quadlet_repository(last);

    return tag != NULL ? xasprintf("%s:%s", repository, tag) : xstrdup(last);
}

/* Adds the unit with its digest to 'items'. 'pulls' has the earlier responses, by image. */
static int pull_unit(struct release *release, const char *name, json_t *pulls, json_t *items, struct err *err)
{
    const json_t *unit = stored_unit(release, name);
    _cleanup_(requirements_freep) struct requirements *requirements = cluster_units_requirements(unit, NULL);
    _cleanup_(freep) char *image = image_of(release, unit);
    _cleanup_(json_decrefp) json_t *body =
        json_pack("{s:b, s:s, s:s*}", "release", true, "unit", name, "tag", release->ctl->options.tag);
    const char *wanted = ctl_api_text(json_object_get(release->resolved, image), "digest");
    json_t *reply = json_object_get(pulls, image);

    if (release->resolved != NULL && !quadlet_digest_is_valid(wanted))
        return err_set(err, -EINVAL, "%s has no digest for the image %s of unit %s",
                       release->ctl->options.file, image, name);
    if (!pull_serves_all_units(reply) && !streq(ctl_api_text(reply, "unit"), name)) {
        const int r =
            pull_resolve(release->ctl, body, image, prepare_timeout_ms(&requirements->prepare), &reply, err);

        if (r < 0)
            return r;
        if (release->resolved != NULL && !streq(wanted, ctl_api_text(reply, "digest"))) {
            json_decref(reply);
            return err_set(err, -EINVAL, "the tag of %s no longer names %s, so nothing was changed", image,
                           wanted);
        }
        if (!streq(ctl_api_text(json_object_get(pulls, image), "digest"), ctl_api_text(reply, "digest")))
            print_line("Image %s is %s", image, ctl_api_text(reply, "digest"));
        fflush(stdout);
        json_object_set_new(reply, "unit", json_string(name));
        json_object_set_new(pulls, image, reply);
    }
    if (release->ticket == NULL)
        release->ticket = json_incref(json_object_get(reply, "ticket"));
    json_array_append_new(items,
                          json_pack("{s:s, s:s, s:s}", "name", name, "digest", ctl_api_text(reply, "digest"),
                                    "pulledFor", ctl_api_text(reply, "unit")));
    return 0;
}

static void probe_present_urls(const struct release *release)
{
    if (url_probe_before(release->ctl, &release->names))
        return;
    for (size_t i = 0; i < release->names.count; i++)
        url_probe_before_change(release->ctl, release->names.items[i]);
}

/* 'known' has pulls that need not be repeated, or is NULL. */
static int send_release(struct release *release, json_t *known, struct err *err)
{
    const struct ctl_options *o = &release->ctl->options;
    struct change_request *change = &release->request.change;
    _cleanup_(json_decrefp) json_t *pulls = json_copy(known) ?: json_object(), *items = json_array(),
                                   *body = NULL, *reply = NULL;
    int r = 0;

    for (size_t i = 0; i < release->names.count && r == 0; i++)
        r = pull_unit(release, release->names.items[i], pulls, items, err);
    if (r < 0)
        return r;
    probe_present_urls(release);
    body = json_pack("{s:O, s:O*, s:s*, s:s*, s:b}", "units", items, "ticket", release->ticket, "tag", o->tag,
                     "message", o->message, "dryRun", o->dry_run);
    json_object_set(body, "source", release->statement);
    r = ctl_api_call(release->ctl->api, "POST", "releases", body, 0, &reply, err);
    if (r < 0)
        return r;
    if (json_array_size(json_object_get(reply, "units")) != release->names.count)
        return err_set(err, -EBADMSG, "fleetd's response does not name all units");
    change->replies = json_incref(json_object_get(reply, "units"));
    change->version = ctl_api_number(reply, "version");
    JSON_FOREACH (unit, change->replies)
        JSON_FOREACH (warning, json_object_get(unit, "warnings"))
            print_warning("unit %s: %s", ctl_api_text(unit, "name"), json_string_value(warning) ?: "");
    return 0;
}

/* Returns CTL_EXIT_DONE if the cluster has accepted the release. */
static int begin(struct release *release, const struct strlist *args)
{
    struct ctl *ctl = release->ctl;
    struct err err = {0};
    int code = CTL_EXIT_DONE, r;

    /* An unset variable of a CI job must not release the last tag instead. */
    if (ctl->options.tag != NULL && release_check_tag(ctl->options.tag, &err) < 0)
        return ctl_usage("fleetctl release: --tag: %s", err.text);
    if (ctl->options.file != NULL) {
        release->resolved = json_load_file(ctl->options.file, 0, NULL);
        if (!json_is_object(release->resolved))
            return ctl_usage("fleetctl release: --resolved: %s is no readable file with a JSON object",
                             ctl->options.file);
    }
    cluster_units_init(&release->stored, ctl, 0, NULL);
    for (size_t i = 0; i < args->count && code == CTL_EXIT_DONE; i++)
        code = add_units(release, args->items[i]);
    if (code != CTL_EXIT_DONE)
        return code;
    release->statement = statement_new(&(struct strlist){.items = (char *[]){(char *)"."}, .count = 1});
    r = send_release(release, release->resolved, &err);
    for (unsigned i = 1; i < ATTEMPTS_MAX && r < 0 && streq(ctl_api_reason(ctl->api), API_REASON_NOT_PULLED);
         i++)
        r = send_release(release, NULL, &err);
    return r < 0 ? ctl_fail(&err, r, "Error releasing") : CTL_EXIT_DONE;
}

/* ---- the wait ---- */

/* The response to a repeated request has no action, and a job that the release has started may have ended. */
static void mark_repeated_jobs(const struct release *release)
{
    JSON_FOREACH (reply, release->request.change.replies) {
        const json_t *unit = stored_unit(release, ctl_api_text(reply, "name"));

        if (json_object_get(reply, "action") == NULL &&
            streq(ctl_api_text(reply, "desiredState"), "inactive") && cluster_units_is_job(unit) &&
            (ctl_api_text(unit, "result")[0] != '\0' ||
             streq(ctl_api_text(unit, "desiredState"), "launched")))
            json_object_set_new((json_t *)reply, "desiredState", json_string("launched"));
    }
}

static int follow(struct release *release)
{
    _cleanup_(goals_done) struct goals goals = {0};
    int code;

    goals_init(&goals, release->ctl, ROLLOUT_KIND_UPDATE);
    mark_repeated_jobs(release);
    code = apply_outcome_sort(&goals, &release->request.files, release->request.change.replies);
    JSON_FOREACH (unit, release->request.change.replies) {
        const char *name = ctl_api_text(unit, "name");

        if (streq(ctl_api_text(unit, "desiredState"), "loaded"))
            goals_add(&goals, GOAL_PREPARED, name);
        goals_add(&goals, GOAL_PROBED, name);
        goals_add(&goals, GOAL_PUBLISHED, name);
    }
    return goals_wait(&goals, code);
}

int verb_release(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(release_done) struct release release = {.ctl = ctl, .request.is_whole = true};
    bool is_accepted;
    int code;

    apply_report_begin(ctl);
    code = begin(&release, args);
    is_accepted = code == CTL_EXIT_DONE;
    if (is_accepted)
        code = ctl->options.dry_run ? apply_outcome_print_plan(ctl, &release.request) : follow(&release);
    apply_report_end(ctl, is_accepted ? &release.request.change : NULL, NULL, code);
    return code;
}
