/* SPDX-License-Identifier: Apache-2.0 */
/* list-timers: as "systemctl list-timers", for the whole cluster. */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/labels.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/timestamp.h"
#include "fleetctl/verbs.h"

LISTING_TEXT_CELL(cell_unit, "name")
LISTING_TEXT_CELL(cell_activates, "activates")
LISTING_TEXT_CELL(cell_result, "result")
LISTING_TEXT_CELL(cell_reason, "reason")

static char *cell_next(struct ctl *ctl, const json_t *entity)
{
    return listing_moment(entity, "next");
}

static char *cell_last(struct ctl *ctl, const json_t *entity)
{
    return listing_moment(entity, "last");
}

/* The time between two moments in milliseconds; "" if one is unknown. If they are in the wrong order, the
 * machine has another clock than this one. */
static char *span(json_int_t from, json_int_t to)
{
    if (from <= 0 || to <= 0)
        return xstrdup("");
    return moment_span(to > from ? (uint64_t)(to - from) / 1000 : 0);
}

static char *cell_left(struct ctl *ctl, const json_t *entity)
{
    return span((json_int_t)wall_ms(), ctl_api_number(entity, "next"));
}

static char *cell_passed(struct ctl *ctl, const json_t *entity)
{
    return span(ctl_api_number(entity, "last"), (json_int_t)wall_ms());
}

static char *cell_machine(struct ctl *ctl, const json_t *entity)
{
    return listing_legend(ctl, ctl_api_text(entity, "machineID"));
}

/* The API's object has the keys of this list already, but leaves out an empty object. */
static json_t *to_json(struct ctl *ctl, const json_t *entity)
{
    json_t *json = json_deep_copy(entity);

    json_object_set_new(json, "labels", cluster_units_labels(entity));
    return listing_add_hostname(ctl, json);
}

static const struct listing_field fields[] = {
    {"unit", cell_unit},
    {"next", cell_next},
    {"left", cell_left},
    {"last", cell_last},
    {"passed", cell_passed},
    {"machine", cell_machine},
    {"activates", cell_activates},
    {"result", cell_result},
    {"reason", cell_reason},
    {"labels", listing_labels},
    {"hostname", listing_hostname},
};

static const struct listing timers = {fields, ARRAY_SIZE(fields),
                                      "unit,next,left,last,passed,machine,activates,result,reason", to_json,
                                      "unit,next?,left,last?,passed,machine,activates?,result,reason"};

/* The next one first, as systemctl has them, and those without a next time last. */
static int compare_timers(const void *a, const void *b)
{
    json_t *const *x = a, *const *y = b;
    const json_int_t next_x = ctl_api_number(*x, "next"), next_y = ctl_api_number(*y, "next");
    int r;

    if (next_x != next_y)
        return next_y == 0 || (next_x != 0 && next_x < next_y) ? -1 : 1;
    r = strcmp(ctl_api_text(*x, "name"), ctl_api_text(*y, "name"));
    return r != 0 ? r : strcmp(ctl_api_text(*x, "machineID"), ctl_api_text(*y, "machineID"));
}

int verb_list_timers(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *all = NULL, *chosen = json_array();
    _cleanup_(freep) char *path = labels_path(ctl, "timers");
    _cleanup_(freep) json_t **sorted = NULL;
    struct err err = {0};
    size_t i, count = 0;
    json_t *timer;
    int r = listing_check(ctl, &timers);

    if (r != CTL_EXIT_DONE)
        return r;
    r = ctl_read_all(ctl, path, "timers", true, &all, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving timers");
    sorted = xcalloc(json_array_size(all), sizeof *sorted);
    json_array_foreach (all, i, timer)
        if ((cluster_units_matches(args, ctl_api_text(timer, "name")) ||
             cluster_units_matches(args, ctl_api_text(timer, "activates"))) &&
            cluster_units_has_labels(ctl, timer))
            sorted[count++] = timer;
    if (count > 1)
        qsort(sorted, count, sizeof *sorted, compare_timers);
    for (i = 0; i < count; i++)
        json_array_append(chosen, sorted[i]);
    return listing_print(ctl, &timers, chosen);
}
