/* SPDX-License-Identifier: Apache-2.0 */
/* list-units, from the machines' reports, and list-unit-files, from the stored units. */
#include <config.h>

#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/name_set.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/labels.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs.h"
#include "fleetctl/wait/unit_report.h"

#define STATE_LOST "machine-lost"

/* Whether --state, --failed and --all select an item by one of its states. */
static bool has_state(const struct ctl *ctl, const json_t *entity)
{
    static const char *const keys[] = {"systemdLoadState", "systemdActiveState", "systemdSubState",
                                       "desiredState"};
    _cleanup_(strlist_done) struct strlist wanted = {0};

    if (ctl->options.state == NULL && !ctl->options.failed)
        return true;
    if (ctl->options.state != NULL)
        strlist_add_split(&wanted, ctl->options.state, ',');
    if (ctl->options.failed) {
        if (unit_report_has_failed(entity) || unit_report_is_failed_job(entity))
            return true;
        strlist_add(&wanted, "failed");
    }
    for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
        if (strlist_has(&wanted, ctl_api_text(entity, keys[i])))
            return true;
    /* A global unit has no such state. */
    return wanted.count == 0 ||
           (strlist_has(&wanted, ctl_api_text(entity, "currentState")) && !cluster_units_is_global(entity));
}

/* Prints the silent machines, whose reports in the list are outdated. */
static void say_silent(struct ctl *ctl, const struct name_set *machine_ids)
{
    NAME_SET_FOREACH (id, machine_ids) {
        const json_t *machine = id->name[0] != '\0' ? ctl_machine(ctl, id->name) : NULL;
        const char *state = ctl_api_text(machine, "state");

        if (streq(state, "missing") || streq(state, "hung") || streq(state, "stopped"))
            print_warning("%s is %s: its units are shown as last reported", ctl_api_text(machine, "hostname"),
                          state);
    }
}

/* Scripts expect no row for a unit on a lost machine, unless they ask for that state. */
static bool is_left_out(const struct ctl *ctl, const json_t *entity)
{
    return streq(ctl_api_text(entity, "systemdSubState"), STATE_LOST) &&
           (ctl->options.state == NULL || strstr(ctl->options.state, STATE_LOST) == NULL) &&
           (!isatty(STDOUT_FILENO) || ctl->options.output != OUTPUT_TEXT);
}

static void say_left_out(const json_t *left_out)
{
    const size_t count = json_array_size(left_out);
    _cleanup_(freep) char *more = count > 1 ? xasprintf(" and %zu more", count - 1) : xstrdup("");

    if (count > 0)
        print_warning("left out, because the machine is lost: %s%s (fleetctl list-units --state=" STATE_LOST
                      ")",
                      ctl_api_text(json_array_get(left_out, 0), "name"), more);
}

/* The rows so far. They are made page by page: all items together would need several times the memory. */
struct gathered {
    struct ctl *ctl;
    const struct strlist *args;
    struct listing_rows rows;
    struct name_set machine_ids; /* Of the rows. */
    json_t *left_out;
};

static void gathered_done(struct gathered *gathered)
{
    listing_rows_done(&gathered->rows);
    name_set_done(&gathered->machine_ids);
    json_decref(gathered->left_out);
}

static void gather(const json_t *items, bool is_first, void *data)
{
    struct gathered *gathered = data;

    if (is_first) {
        gathered_done(gathered);
        listing_rows_init(&gathered->rows, gathered->ctl, gathered->rows.listing);
        gathered->left_out = json_array();
    }
    JSON_FOREACH (entity, items) {
        if (!listing_selects_unit(gathered->ctl, gathered->args, entity) || !has_state(gathered->ctl, entity))
            continue;
        if (is_left_out(gathered->ctl, entity)) {
            json_array_append(gathered->left_out, entity);
            continue;
        }
        listing_rows_add(&gathered->rows, gathered->ctl, entity);
        name_set_add(&gathered->machine_ids, ctl_api_text(entity, "machineID"));
    }
}

/* Prints the items at 'path' that the arguments and options choose. */
static int list(struct ctl *ctl, const struct listing *l, const struct strlist *args, const char *path,
                const char *key)
{
    _cleanup_(gathered_done) struct gathered gathered = {.ctl = ctl, .args = args, .rows.listing = l};
    struct err err = {0};
    int r = listing_check(ctl, l);

    if (r != CTL_EXIT_DONE)
        return r;
    r = ctl_read_pages(ctl, path, key, true, gather, &gathered, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error retrieving list of units from repository");
    listing_rows_print(&gathered.rows, ctl);
    if (streq(key, "states") && ctl->machines != NULL) /* The list has read the machines already. */
        say_silent(ctl, &gathered.machine_ids);
    say_left_out(gathered.left_out);
    return CTL_EXIT_DONE;
}

/* ---- list-units ---- */

static char *cell_revision(struct ctl *ctl, const json_t *entity)
{
    const json_int_t revision = ctl_api_number(entity, "revision");

    return revision > 0 ? xasprintf("%" JSON_INTEGER_FORMAT, revision) : xstrdup("");
}

static char *cell_restarts(struct ctl *ctl, const json_t *entity)
{
    return xasprintf("%" JSON_INTEGER_FORMAT, ctl_api_number(entity, "restarts"));
}

static json_t *state_to_json(struct ctl *ctl, const json_t *entity)
{
    const json_t *machine = ctl_machine(ctl, ctl_api_text(entity, "machineID"));
    json_t *json =
        json_pack("{s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:o}", "unit",
                  ctl_api_text(entity, "name"), "load", ctl_api_text(entity, "systemdLoadState"), "active",
                  ctl_api_text(entity, "systemdActiveState"), "sub", ctl_api_text(entity, "systemdSubState"),
                  "machine", ctl_api_text(entity, "machineID"), "ip", ctl_api_text(machine, "primaryIP"),
                  "hostname", ctl_api_text(machine, "hostname"), "hash", ctl_api_text(entity, "hash"),
                  "result", ctl_api_text(entity, "result"), "error", ctl_api_text(entity, "error"), "labels",
                  cluster_units_labels(entity));

    json_object_set_new(json, "revision", json_integer(ctl_api_number(entity, "revision")));
    json_object_set_new(json, "copy", json_string(ctl_api_text(entity, "copy")));
    json_object_set_new(json, "restarts", json_integer(ctl_api_number(entity, "restarts")));
    return json;
}

static const struct listing_field state_fields[] = {
    {"unit", CELL_TEXT, .key = "name"},
    {"load", CELL_TEXT, .key = "systemdLoadState"},
    {"active", CELL_TEXT, .key = "systemdActiveState"},
    {"sub", CELL_TEXT, .key = "systemdSubState"},
    {"machine", CELL_MACHINE, .key = "machineID"},
    {"hash", CELL_HASH, .key = "hash"},
    {"result", CELL_TEXT, .key = "result"},
    {"error", CELL_TEXT, .key = "error"},
    {"labels", .kind = CELL_LABELS},
    {"revision", .compute = cell_revision},
    {"copy", CELL_TEXT, .key = "copy"},
    {"hostname", CELL_HOSTNAME, .key = "machineID"},
    {"restarts", .compute = cell_restarts},
};

const struct listing units_listing = {
    LISTING_FIELDS(state_fields),
    .default_fields = "unit,machine,active,sub",
    .to_json = state_to_json,
};

/* Asks only for the members that the default columns and the options need. In a large cluster, the others
 * would take most of the time. Versions before 2.10.0 ignore the parameter. */
static char *states_path(const struct ctl *ctl)
{
    const struct ctl_options *o = &ctl->options;
    _cleanup_(freep) char *path = labels_path(ctl, "state?lost=yes");

    if (o->output != OUTPUT_TEXT || o->fields != NULL)
        return TAKE_PTR(path);
    return xasprintf("%s&fields=name,machineID,systemdActiveState,systemdSubState%s", path,
                     o->state != NULL || o->failed || o->labels.count > 0 ? ",systemdLoadState,result,labels"
                                                                          : "");
}

int verb_list_units(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(freep) char *path = states_path(ctl);

    return list(ctl, &units_listing, args, path, "states");
}

/* ---- list-unit-files ---- */

static char *cell_file_hash(struct ctl *ctl, const json_t *entity)
{
    char hash[UNIT_HASH_SIZE];

    cluster_units_hash(entity, hash);
    return listing_hash(ctl, hash);
}

static char *cell_state(struct ctl *ctl, const json_t *entity)
{
    return xstrdup(cluster_units_is_global(entity) ? "" : ctl_api_text(entity, "currentState"));
}

static char *cell_target(struct ctl *ctl, const json_t *entity)
{
    if (json_object_get(entity, "replicas") != NULL)
        return xasprintf("%" JSON_INTEGER_FORMAT " replicas", ctl_api_number(entity, "replicas"));
    return cluster_units_is_global(entity) ? xstrdup("global")
                                           : listing_legend(ctl, ctl_api_text(entity, "machineID"));
}

static char *cell_global(struct ctl *ctl, const json_t *entity)
{
    return xstrdup(cluster_units_is_global(entity) ? "true" : "false");
}

static char *cell_desc(struct ctl *ctl, const json_t *entity)
{
    _cleanup_(unit_file_freep) struct unit_file *file = cluster_units_options(entity);
    const char *text = unit_file_get(file, "Unit", "Description");

    return xstrdup(text != NULL ? text : "");
}

static json_t *file_to_json(struct ctl *ctl, const json_t *entity)
{
    const json_t *machine = ctl_machine(ctl, ctl_api_text(entity, "machineID"));
    _cleanup_(freep) char *desc = cell_desc(ctl, entity);
    char hash[UNIT_HASH_SIZE];

    cluster_units_hash(entity, hash);
    return json_pack("{s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:b, s:s, s:I, s:s, s:s, s:o}", "unit",
                     ctl_api_text(entity, "name"), "hash", hash, "dstate",
                     ctl_api_text(entity, "desiredState"), "state", ctl_api_text(entity, "currentState"),
                     "target", ctl_api_text(entity, "machineID"), "ip", ctl_api_text(machine, "primaryIP"),
                     "hostname", ctl_api_text(machine, "hostname"), "global", cluster_units_is_global(entity),
                     "desc", desc, "generation", ctl_api_number(entity, "generation"), "result",
                     ctl_api_text(entity, "result"), "reason", ctl_api_text(entity, "reason"), "labels",
                     cluster_units_labels(entity));
}

static const struct listing_field file_fields[] = {
    {"unit", CELL_TEXT, .key = "name"},
    {"hash", .compute = cell_file_hash},
    {"dstate", CELL_TEXT, .key = "desiredState", .remark = "the desired state"},
    {"state", .compute = cell_state},
    {"target", .compute = cell_target},
    {"tmachine", .compute = cell_target, .is_unlisted = true},
    {"global", .compute = cell_global},
    {"desc", .compute = cell_desc},
    {"result", CELL_TEXT, .key = "result"}, /* How a job has ended. */
    {"reason", CELL_TEXT, .key = "reason"},
    {"labels", .kind = CELL_LABELS},
    {"hostname", CELL_HOSTNAME, .key = "machineID"},
};

const struct listing unit_files_listing = {
    LISTING_FIELDS(file_fields),
    .default_fields = "unit,hash,dstate,state,target",
    .terminal_fields = "unit,hash?,dstate,state,target",
    .to_json = file_to_json,
};

int verb_list_unit_files(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(freep) char *path = labels_path(ctl, "units");

    if (ctl->options.fields != NULL && strstr(ctl->options.fields, "tmachine") != NULL)
        print_warning("The \"tmachine\" field is deprecated. Use \"target\" instead");
    return list(ctl, &unit_files_listing, args, path, "units");
}
