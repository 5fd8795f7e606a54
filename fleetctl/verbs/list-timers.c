/* SPDX-License-Identifier: Apache-2.0 */
/* list-timers: as "systemctl list-timers", for the whole cluster. */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetctl/applications/arguments.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/timestamp.h"
#include "fleetctl/verbs.h"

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

static bool selects_timer(const struct ctl *ctl, const struct strlist *args, const json_t *entity)
{
    return (cluster_units_matches(args, ctl_api_text(entity, "name")) ||
            applications_have(ctl, ctl_api_text(entity, "name")) ||
            cluster_units_matches(args, ctl_api_text(entity, "activates"))) &&
           cluster_units_has_labels(ctl, entity);
}

static const struct listing_field fields[] = {
    {"unit", CELL_TEXT, .key = "name"},
    {"next", CELL_TIME, .key = "next"},
    {"left", .compute = cell_left},
    {"last", CELL_TIME, .key = "last"},
    {"passed", .compute = cell_passed},
    {"machine", CELL_MACHINE, .key = "machineID"},
    {"activates", CELL_TEXT, .key = "activates"},
    {"result", CELL_TEXT, .key = "result"},
    {"reason", CELL_TEXT, .key = "reason"},
    {"labels", .kind = CELL_LABELS},
    {"hostname", CELL_HOSTNAME, .key = "machineID"},
};

const struct listing timers_listing = {
    LISTING_FIELDS(fields),
    .default_fields = "unit,next,left,last,passed,machine,activates,result,reason",
    .terminal_fields = "unit,next?,left,last?,passed,machine,activates?,result,reason",
    .resource = "timers",
    .key = "timers",
    .subject = "timers",
    .selects = selects_timer,
};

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
    _cleanup_(json_decrefp) json_t *timers = NULL, *sorted = json_array();
    const int code = listing_read(ctl, &timers_listing, args, &timers);
    const size_t count = json_array_size(timers);
    _cleanup_(freep) json_t **items = xcalloc(count, sizeof(json_t *));

    if (code != CTL_EXIT_DONE)
        return code;
    for (size_t i = 0; i < count; i++)
        items[i] = json_array_get(timers, i);
    if (count > 1)
        qsort(items, count, sizeof(json_t *), compare_timers);
    for (size_t i = 0; i < count; i++)
        json_array_append(sorted, items[i]);
    return listing_print(ctl, &timers_listing, sorted);
}
