/* SPDX-License-Identifier: Apache-2.0 */
/* list-rollouts and history. */
#include <config.h>

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/changes/unit_questions.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/releases/record.h"
#include "fleetctl/verbs.h"
#include "units/name.h"

static char *cell_digest(struct ctl *ctl, const json_t *entity)
{
    const char *digest = ctl_api_text(entity, "imageDigest");

    return xasprintf("%.*s", ctl->options.full ? INT_MAX : (int)strlen("sha256:") + 12, digest);
}

static char *cell_resolved_by(struct ctl *ctl, const json_t *entity)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    JSON_FOREACH (machine_id, json_object_get(entity, "imageResolvedBy"))
        strlist_add(&names, ctl_known_hostname(ctl, json_string_value(machine_id) ?: ""));
    return strlist_join(&names, ",");
}

/* Why a rollout has ended, or what it waits for. */
static char *cell_reason(struct ctl *ctl, const json_t *entity)
{
    const char *waits = ctl_api_text(entity, "waitsFor");

    return xstrdup(waits[0] != '\0' ? waits : ctl_api_text(entity, "reason"));
}

/* The reason for a move ends with the user who asked for it. It names root as record_cell_user() does. */
static char *cell_event_reason(struct ctl *ctl, const json_t *entity)
{
    static const char root[] = "(uid 0 on ";
    const char *reason = ctl_api_text(entity, "reason"), *user = strrchr(reason, '(');

    if (!isatty(STDOUT_FILENO) || user == NULL || !str_has_prefix(user, root))
        return xstrdup(reason);
    return xasprintf("%.*s(root on %s", (int)(user - reason), reason, user + strlen(root));
}

static char *cell_progress(struct ctl *ctl, const json_t *entity)
{
    _cleanup_(freep) char *healthy = listing_number(entity, "healthyInstances"),
                          *all = listing_number(entity, "instances");

    return all[0] != '\0' ? xasprintf("%s/%s", healthy, all) : xstrdup("");
}

static const struct listing_field rollout_fields[] = {
    {"unit", CELL_TEXT, .key = "name"},       {"revision", CELL_NUMBER, .key = "revision"},
    {"state", CELL_TEXT, .key = "state"},     {"progress", .compute = cell_progress},
    {"changed", CELL_TIME, .key = "changed"}, {"reason", .compute = cell_reason},
    {"user", .compute = record_cell_user},    {"message", CELL_TEXT, .key = "message"},
    {"labels", .kind = CELL_LABELS},
};

const struct listing rollouts_listing = {
    LISTING_FIELDS(rollout_fields),
    .default_fields = "unit,revision,state,progress,changed,reason",
    .terminal_fields = "unit,revision,state,progress,changed?,reason",
    .resource = "rollouts",
    .key = "rollouts",
    .subject = "rollouts",
    .selects = listing_selects_unit,
};

static const struct listing_field history_fields[] = {
    {"revision", CELL_NUMBER, .key = "revision"}, {"state", CELL_TEXT, .key = "state"},
    {"created", CELL_TIME, .key = "created"},     {"user", .compute = record_cell_user},
    {"message", CELL_TEXT, .key = "message"},     {"reason", .compute = cell_reason},
    {"hash", CELL_HASH, .key = "hash"},           {"digest", .compute = cell_digest},
    {"resolved-by", .compute = cell_resolved_by}, {"release", CELL_TEXT, .key = "release"},
    {"releaser", CELL_TEXT, .key = "releaser"},   {"login", CELL_TEXT, .key = "login"},
    {"commit", .compute = record_cell_commit},    {"release-number", CELL_NUMBER, .key = "releaseNumber"},
};

const struct listing revisions_listing = {
    LISTING_FIELDS(history_fields),
    .default_fields = "revision,state,created,user,message,reason",
};

static bool any_has(const json_t *revisions, const char *key)
{
    JSON_FOREACH (revision, revisions)
        if (ctl_api_text(revision, key)[0] != '\0')
            return true;
    return false;
}

/* Only a unit with a released tag has those columns, which no older script knows. What clients have stated
 * comes behind all older columns, except on a terminal. */
static int print_revisions(struct ctl *ctl, const json_t *revisions)
{
    const bool has_tag = any_has(revisions, "release"),
               has_statement = any_has(revisions, "login") || any_has(revisions, "commit");
    _cleanup_(freep) char *for_scripts = xasprintf("revision,state,created,user,%smessage,reason%s",
                                                   has_tag ? "release,digest," : "",
                                                   has_statement ? ",login,commit" : ""),
                          *for_people =
                              xasprintf("revision,state,created,user?,login,commit,%smessage,reason",
                                        has_tag ? "release,digest?," : "");
    struct listing listing = revisions_listing;

    listing.default_fields = for_scripts;
    if (has_statement)
        listing.terminal_fields = for_people;
    return listing_print(ctl, &listing, revisions);
}

static const struct listing_field event_fields[] = {
    {"at", CELL_TIME, .key = "at"},        {"unit", CELL_TEXT, .key = "name"},
    {"event", CELL_TEXT, .key = "event"},  {"machine", CELL_MACHINE, .key = "machineID"},
    {"user", .compute = record_cell_user}, {"reason", .compute = cell_event_reason},
};

static const struct listing events = {
    LISTING_FIELDS(event_fields),
    .default_fields = "at,unit,event,machine,user,reason",
    .terminal_fields = "at,unit,event,machine,user?,reason",
};

/* A replica has events, but its contents are those of its template. */
static void note_template(struct ctl *ctl, const char *name)
{
    _cleanup_(freep) char *template = unit_name_template(name);
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    _cleanup_(strlist_done) struct strlist replicas = {0};
    const json_t *unit = NULL;

    if (template == NULL || cluster_units_init(&stored, ctl, 1, NULL) < 0 ||
        cluster_units_get(&stored, template, &unit, NULL) < 0)
        return;
    cluster_units_add_replicas(unit, &replicas);
    if (strlist_has(&replicas, name))
        print_error("%s is a replica of %s; for its revisions, see: fleetctl history %s", name, template,
                    template);
}

static int print_history(struct ctl *ctl, const char *name, const json_t *history)
{
    const json_t *list = json_object_get(history, "revisions"),
                 *happened = json_object_get(history, "events");
    int code;

    if (list == NULL)
        note_template(ctl, name);
    code = print_revisions(ctl, list);
    if (code != CTL_EXIT_DONE || ctl->options.fields != NULL || happened == NULL)
        return code;
    putchar('\n');
    return listing_print(ctl, &events, happened);
}

static int show_history(struct ctl *ctl, const char *name, bool several, bool first)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(name), *path = xasprintf("history/%s", escaped);
    _cleanup_(json_decrefp) json_t *history = NULL;
    struct err err = {0};
    const int r = ctl_read(ctl, path, &history, &err);

    if (r == -ENOENT && unit_questions_has_path(ctl, r)) {
        const char *detail = ctl_api_detail(ctl->api);

        print_error("Unit %s not found%s%s", name, detail[0] != '\0' ? ": " : "", detail);
        return CTL_EXIT_NO_UNIT;
    }
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving the history of %s", name);
    if (ctl->options.output != OUTPUT_TEXT) {
        JSON_FOREACH (event, json_object_get(history, "events"))
            json_object_set_new(event, "hostname",
                                json_string(ctl_known_hostname(ctl, ctl_api_text(event, "machineID"))));
        listing_print_json(ctl, history);
        return CTL_EXIT_DONE;
    }
    if (several && !first)
        putchar('\n');
    if (several)
        print_line("%s:", name);
    return print_history(ctl, name, history);
}

/* A template's history has what happened to its replicas. So a pattern or label that matches both means the
 * template. */
static void leave_out_replicas(const struct cluster_units *stored, struct strlist *names)
{
    _cleanup_(strlist_done) struct strlist matched = {0};

    strlist_copy(&matched, names);
    for (size_t i = 0; i < matched.count; i++) {
        const json_t *unit = json_object_get(stored->units, matched.items[i]);

        if (strlist_has(&matched, ctl_api_text(unit, "replicaOf")))
            strlist_remove(names, matched.items[i]);
    }
}

int verb_history(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    _cleanup_(strlist_done) struct strlist names = {0};
    struct err err = {0};
    int r, worst = listing_check(ctl, &revisions_listing);

    if (worst != CTL_EXIT_DONE)
        return worst;
    r = cluster_units_init(&stored, ctl, 0, &err);
    if (r == 0)
        r = cluster_units_resolve_all(&stored, args, CLUSTER_UNITS_ALL, &names, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving units");
    leave_out_replicas(&stored, &names);
    for (size_t i = 0; i < names.count; i++) {
        const int code = show_history(ctl, names.items[i], names.count > 1, i == 0);

        worst = code > worst ? code : worst;
    }
    return worst;
}
