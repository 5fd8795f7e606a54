/* SPDX-License-Identifier: Apache-2.0 */
/* list-runs: the runs of jobs, and of services that timers start. */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/labels.h"
#include "fleetctl/output/amount.h"
#include "fleetctl/output/job_run.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/quadlet/stored_names.h"
#include "fleetctl/verbs.h"
#include "units/name.h"

LISTING_TEXT_CELL(cell_unit, "name")
LISTING_TEXT_CELL(cell_result, "result")
LISTING_TEXT_CELL(cell_invocation, "invocationID")

static char *cell_run(struct ctl *ctl, const json_t *entity)
{
    return listing_number(entity, "run");
}

static char *cell_planned(struct ctl *ctl, const json_t *entity)
{
    return listing_moment(entity, "planned");
}

static char *cell_begin(struct ctl *ctl, const json_t *entity)
{
    return listing_moment(entity, "begin");
}

static char *cell_end(struct ctl *ctl, const json_t *entity)
{
    return listing_moment(entity, "end");
}

static char *cell_duration(struct ctl *ctl, const json_t *entity)
{
    return job_run_duration(entity);
}

static char *cell_machine(struct ctl *ctl, const json_t *entity)
{
    return listing_legend(ctl, ctl_api_text(entity, "machineID"));
}

static char *cell_reason(struct ctl *ctl, const json_t *entity)
{
    return job_run_reason(entity);
}

static char *cell_exit(struct ctl *ctl, const json_t *entity)
{
    return listing_number(entity, "exitStatus");
}

static char *cell_cpu(struct ctl *ctl, const json_t *entity)
{
    const json_t *usec = json_object_get(entity, "cpuUsec");

    return json_is_integer(usec) ? xasprintf("%.3fs", (double)json_integer_value(usec) / 1e6) : xstrdup("");
}

static char *cell_memory(struct ctl *ctl, const json_t *entity)
{
    return amount_bytes_cell(entity, "peakMemory");
}

static char *cell_hash(struct ctl *ctl, const json_t *entity)
{
    return xasprintf("%.*s", ctl->options.full ? 40 : 7, ctl_api_text(entity, "hash"));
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
    {"run", cell_run},
    {"planned", cell_planned},
    {"begin", cell_begin},
    {"end", cell_end},
    {"duration", cell_duration},
    {"machine", cell_machine},
    {"result", cell_result},
    {"reason", cell_reason},
    {"exit", cell_exit},
    {"cpu", cell_cpu},
    {"memory", cell_memory},
    {"invocation", cell_invocation},
    {"hash", cell_hash},
    {"labels", listing_labels},
    {"hostname", listing_hostname},
};

static const struct listing runs = {fields, ARRAY_SIZE(fields),
                                    "unit,run,planned,begin,duration,machine,result,reason", to_json,
                                    "unit,run,planned?,begin,duration?,machine,result,reason"};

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

/* Returns the runs that the arguments and labels choose, in the order of the list. */
static json_t *choose(const struct ctl *ctl, const struct strlist *args, const json_t *all)
{
    _cleanup_(freep) struct row *rows = xcalloc(json_array_size(all), sizeof *rows);
    json_t *chosen = json_array(), *run;
    size_t i, count = 0;

    json_array_foreach (all, i, run)
        if (cluster_units_matches(args, ctl_api_text(run, "name")) && cluster_units_has_labels(ctl, run)) {
            rows[count] = make_row(run, count);
            count++;
        }
    if (count > 1)
        qsort(rows, count, sizeof *rows, compare_rows);
    for (i = 0; i < count; i++)
        json_array_append(chosen, rows[i].run);
    return chosen;
}

/* The runs of a single unit are few, so the server need not send all. */
static char *make_path(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(freep) char *path = labels_path(ctl, "runs"), *name = NULL, *escaped = NULL;

    if (args->count != 1 || cluster_units_is_pattern(args->items[0]))
        return TAKE_PTR(path);
    name = stored_names_unit(ctl, args->items[0]);
    if (unit_name_is_template(name))
        return TAKE_PTR(path);
    escaped = ctl_api_escape(name);
    return xasprintf("%s%cunitName=%s", path, strchr(path, '?') != NULL ? '&' : '?', escaped);
}

int verb_list_runs(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *all = NULL, *chosen = NULL;
    _cleanup_(freep) char *path = make_path(ctl, args);
    struct err err = {0};
    int r = listing_check(ctl, &runs);

    if (r != CTL_EXIT_DONE)
        return r;
    r = ctl_read_all(ctl, path, "runs", true, &all, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving job runs");
    chosen = choose(ctl, args, all);
    return listing_print(ctl, &runs, chosen);
}
