/* SPDX-License-Identifier: Apache-2.0 */
/* list-releases. */
#include <config.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/releases/record.h"
#include "fleetctl/restore_points/words.h"
#include "fleetctl/verbs.h"

static char *cell_units(struct ctl *ctl, const json_t *release)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    JSON_FOREACH (unit, json_object_get(release, "units")) {
        const char *change = ctl_api_text(unit, "change"), *mark = "";

        if (streq(change, "added"))
            mark = "+";
        else if (streq(change, "removed"))
            mark = "-";
        strlist_take(&names, xasprintf("%s%s", mark, ctl_api_text(unit, "name")));
    }
    return strlist_join(&names, ",");
}

static void add_number(struct strlist *parts, const json_t *release, const char *key, const char *words)
{
    if (json_is_integer(json_object_get(release, key)))
        strlist_take(parts, xasprintf("%s %" JSON_INTEGER_FORMAT, words, ctl_api_number(release, key)));
}

/* What the release was, and whether it is still in effect: "tag v4; undone by 8". */
static char *cell_change(struct ctl *ctl, const json_t *release)
{
    const char *tag = ctl_api_text(release, "tag");
    _cleanup_(strlist_done) struct strlist parts = {0};

    if (json_is_integer(json_object_get(release, "returnsTo")))
        add_number(&parts, release, "returnsTo", "back to");
    else if (tag[0] != '\0')
        strlist_take(&parts, xasprintf("tag %s", tag));
    else
        strlist_add(&parts, ctl_api_text(release, "kind"));
    if (point_words_brief(json_object_get(release, "restorePoint")) != NULL)
        strlist_add(&parts, point_words_brief(json_object_get(release, "restorePoint")));
    add_number(&parts, release, "undoneBy", "undone by");
    return strlist_join(&parts, "; ");
}

/* The API leaves out the members that do not apply. */
static json_t *release_json(struct ctl *ctl, const json_t *release)
{
    static const char *const optional[] = {"undoneBy", "undoes", "returnsTo", "restorePoint"};
    json_t *json = json_deep_copy(release);

    for (size_t i = 0; i < ARRAY_SIZE(optional); i++)
        if (json_object_get(json, optional[i]) == NULL)
            json_object_set_new(json, optional[i], json_null());
    return json;
}

static const struct listing_field fields[] = {
    {"application", CELL_TEXT, .key = "applicationName"},
    {"release", CELL_NUMBER, .key = "number"},
    {"created", CELL_TIME, .key = "created"},
    {"verdict", CELL_TEXT, .key = "verdict"},
    {"change", .compute = cell_change},
    {"user", .compute = record_cell_user},
    {"login", CELL_TEXT, .key = "login"},
    {"commit", .compute = record_cell_commit},
    {"units", .compute = cell_units},
    {"message", CELL_TEXT, .key = "message"},
    {"kind", CELL_TEXT, .key = "kind"},
    {"tag", CELL_TEXT, .key = "tag"},
    {"reason", CELL_TEXT, .key = "reason"},
    {"id", CELL_TEXT, .key = "application"},
};

const struct listing releases_listing = {
    LISTING_FIELDS(fields),
    .default_fields = "application,release,created,verdict,change,user,login,commit,units,message",
    .terminal_fields = "application,release,created?,verdict,change,login,commit,user?,message?,units",
    .to_json = release_json,
};

int verb_list_releases(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *releases = NULL;
    _cleanup_(freep) char *name = NULL;
    const char *id = NULL;
    struct err err = {0};
    bool exists = false;
    int r, code = listing_check(ctl, &releases_listing);

    if (code != CTL_EXIT_DONE)
        return code;
    r = record_exists(ctl, &exists, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving releases");
    if (!exists)
        return ctl_error("list-releases " RECORD_TOO_OLD "; until then, see fleetctl history");
    if (args->count > 0) { /* It can only be an application, so its slash may be missing. */
        name = xasprintf("%s%s", args->items[0], application_is_argument(args->items[0]) ? "" : "/");
        code = applications_resolve(ctl, &(struct strlist){.items = &name, .count = 1}, APPLICATION_READ);
        if (code != CTL_EXIT_DONE)
            return code;
        id = ctl_api_text(json_object_get(ctl->applications, name), "id");
    }
    r = record_read(ctl, id, &releases, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving releases");
    return listing_print(ctl, &releases_listing, releases);
}
