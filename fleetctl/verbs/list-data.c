/* SPDX-License-Identifier: Apache-2.0 */
/* list-data: the data of the sticky units. */
#include <config.h>

#include "base/alloc.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/verbs.h"

static void add_words(struct strlist *to, const json_t *words)
{
    JSON_FOREACH (word, words)
        strlist_add(to, json_string_value(word) ?: "");
}

static char *cell_data(struct ctl *ctl, const json_t *entity)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    add_words(&names, json_object_get(entity, "directories"));
    add_words(&names, json_object_get(entity, "paths"));
    if (ctl_api_flag(entity, "hasUnknown"))
        strlist_add(&names, "(unknown)");
    return strlist_join(&names, ",");
}

static char *cell_group(struct ctl *ctl, const json_t *entity)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    if (ctl_api_flag(entity, "destroyed"))
        return xstrdup("(destroyed)");
    add_words(&names, json_object_get(json_object_get(entity, "group"), "units"));
    strlist_remove(&names, ctl_api_text(entity, "name"));
    return strlist_join(&names, ",");
}

/* An application's data also names its destroyed units. */
static bool selects(const struct ctl *ctl, const struct strlist *args, const json_t *entity)
{
    const char *arg;
    json_t *application;

    json_object_foreach (ctl->applications, arg, application)
        if (ctl_api_flag(entity, "destroyed") &&
            ctl_api_find(json_object_get(application, "data"), "unit", ctl_api_text(entity, "name")) != NULL)
            return true;
    return listing_selects_unit(ctl, args, entity);
}

static const struct listing_field fields[] = {
    {"unit", CELL_TEXT, .key = "name"},
    {"application", CELL_TEXT, .key = "application"},
    {"home", CELL_TEXT, .key = "hostname"},
    {"data", .compute = cell_data},
    {"group", .compute = cell_group, .remark = "the units that are tied to it, or use its data"},
};

const struct listing data_listing = {
    LISTING_FIELDS(fields),
    .default_fields = "unit,application,home,data,group",
    .resource = "data?destroyed=yes",
    .key = "data",
    .needs_leader = true,
    .subject = "the data of units",
    .too_old = "the leader's fleetd is too old for this list; upgrade all hosts to 3.1.0 or newer",
    .selects = selects,
};

/* Destroyed units need --all, because scripts save and restore each unit of this list. */
int verb_list_data(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *all = NULL, *shown = json_array();
    int code = listing_read(ctl, &data_listing, args, &all);
    size_t hidden;

    JSON_FOREACH (entity, all)
        if (ctl->options.all || !ctl_api_flag(entity, "destroyed"))
            json_array_append(shown, entity);
    code = code ?: listing_print(ctl, &data_listing, shown);
    hidden = json_array_size(all) - json_array_size(shown);
    if (hidden > 0 && ctl->options.output == OUTPUT_TEXT)
        print_error("The data of %zu destroyed unit%s is kept; to list it: fleetctl list-data --all", hidden,
                    hidden == 1 ? "" : "s");
    return code;
}
