/* SPDX-License-Identifier: Apache-2.0 */
/* list-runs: the runs of jobs, and of services that timers start. */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/output/job_run.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/quadlet/stored_names.h"
#include "fleetctl/verbs.h"
#include "units/name.h"

static char *cell_duration(struct ctl *ctl, const json_t *entity)
{
    return job_run_duration(entity);
}

static char *cell_reason(struct ctl *ctl, const json_t *entity)
{
    return job_run_reason(entity);
}

static char *cell_cpu(struct ctl *ctl, const json_t *entity)
{
    const json_t *usec = json_object_get(entity, "cpuUsec");

    return json_is_integer(usec) ? xasprintf("%.3fs", (double)json_integer_value(usec) / 1e6) : xstrdup("");
}

static const struct listing_field fields[] = {
    {"unit", CELL_TEXT, .key = "name"},
    {"run", CELL_NUMBER, .key = "run"},
    {"planned", CELL_TIME, .key = "planned"},
    {"begin", CELL_TIME, .key = "begin"},
    {"end", CELL_TIME, .key = "end"},
    {"duration", .compute = cell_duration},
    {"machine", CELL_MACHINE, .key = "machineID"},
    {"result", CELL_TEXT, .key = "result"},
    {"reason", .compute = cell_reason},
    {"exit", CELL_NUMBER, .key = "exitStatus"},
    {"cpu", .compute = cell_cpu},
    {"memory", CELL_BYTES, .key = "peakMemory"},
    {"invocation", CELL_TEXT, .key = "invocationID"},
    {"hash", CELL_HASH, .key = "hash"},
    {"labels", .kind = CELL_LABELS},
    {"hostname", CELL_HOSTNAME, .key = "machineID"},
};

const struct listing runs_listing = {
    LISTING_FIELDS(fields),
    .default_fields = "unit,run,planned,begin,duration,machine,result,reason",
    .terminal_fields = "unit,run,planned?,begin,duration?,machine,result,reason",
    .resource = "runs",
    .key = "runs",
    .subject = "job runs",
    .selects = listing_selects_unit,
};

struct row {
    json_t *run;
    json_int_t place, at; /* Its place in the queue, or 0; and when it has begun, or ended without a begin. */
    size_t order;
};

/* The latest run is the last one, as in journals. Then come the jobs that wait. */
static int compare_rows(const void *a, const void *b)
{
    const struct row *x = a, *y = b;

    if (x->place != y->place)
        return x->place < y->place ? -1 : 1;
    if (x->at != y->at)
        return x->at < y->at ? -1 : 1;
    return x->order < y->order ? -1 : 1;
}

static struct row make_row(json_t *run, size_t order)
{
    const char *result = ctl_api_text(run, "result");
    const json_int_t begin = ctl_api_number(run, "begin"), end = ctl_api_number(run, "end");

    return (struct row){
        .run = run,
        .place = ctl_api_number(run, "place"),
        .at = begin > 0                                              ? begin
              : end > 0                                              ? end
              : streq(result, "waiting") || streq(result, "running") ? INT64_MAX
                                                                     : 0,
        .order = order,
    };
}

/* Returns a new array, in the order of the list. */
static json_t *sort(const json_t *runs)
{
    const size_t count = json_array_size(runs);
    _cleanup_(freep) struct row *rows = xcalloc(count, sizeof *rows);
    json_t *sorted = json_array();

    for (size_t i = 0; i < count; i++)
        rows[i] = make_row(json_array_get(runs, i), i);
    if (count > 1)
        qsort(rows, count, sizeof *rows, compare_rows);
    for (size_t i = 0; i < count; i++)
        json_array_append(sorted, rows[i].run);
    return sorted;
}

/* The runs of a single unit are few, so the server need not send all. */
static char *make_path(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(freep) char *name = NULL, *escaped = NULL;

    if (args->count != 1 || cluster_units_is_pattern(args->items[0]))
        return xstrdup(runs_listing.resource);
    name = stored_names_unit(ctl, args->items[0]);
    if (unit_name_is_template(name))
        return xstrdup(runs_listing.resource);
    escaped = ctl_api_escape(name);
    return xasprintf("%s?unitName=%s", runs_listing.resource, escaped);
}

int verb_list_runs(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *runs = NULL, *sorted = NULL;
    _cleanup_(freep) char *path = make_path(ctl, args);
    struct listing listing = runs_listing;
    int code;

    listing.resource = path;
    code = listing_read(ctl, &listing, args, &runs);
    sorted = sort(runs);
    return code == CTL_EXIT_DONE ? listing_print(ctl, &listing, sorted) : code;
}
