/* SPDX-License-Identifier: Apache-2.0 */
/* list-machines. */
#include <config.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/output/amount.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs.h"

/* ---- cells ---- */

static char *cell_machine(struct ctl *ctl, const json_t *entity)
{
    return ctl_id_legend(ctl, ctl_api_text(entity, "id"), "");
}

static const char *availability_of(const json_t *entity)
{
    const char *word = ctl_api_text(entity, "availability");

    return word[0] != '\0' ? word : "active"; /* The API leaves out the usual value. */
}

static char *cell_availability(struct ctl *ctl, const json_t *entity)
{
    return xstrdup(availability_of(entity));
}

static char *cell_metadata(struct ctl *ctl, const json_t *entity)
{
    json_t *metadata = json_object_get(entity, "metadata"), *value;
    struct strlist keys = {0};
    struct strbuf b = {0};
    const char *key;

    json_object_foreach (metadata, key, value)
        strlist_add(&keys, key);
    strlist_sort(&keys);
    for (size_t i = 0; i < keys.count; i++)
        strbuf_addf(&b, "%s%s=%s", i > 0 ? "," : "", keys.items[i], ctl_api_text(metadata, keys.items[i]));
    strlist_done(&keys);
    return strbuf_take(&b);
}

static json_t *machine_to_json(struct ctl *ctl, const json_t *entity)
{
    static const char *const amounts[] = {"memory", "otherMemory", "cpuPercent", "otherCpuPercent"};
    const json_t *metadata = json_object_get(entity, "metadata");
    json_t *json;

    json = json_pack("{s:s, s:s, s:s, s:s, s:s, s:s, s:s, s:I, s:I, s:o}", "availability",
                     availability_of(entity), "machine", ctl_api_text(entity, "id"), "ip",
                     ctl_api_text(entity, "primaryIP"), "hostname", ctl_api_text(entity, "hostname"), "state",
                     ctl_api_text(entity, "state"), "address", ctl_api_text(entity, "address"), "version",
                     ctl_api_text(entity, "version"), "level", ctl_api_number(entity, "featureLevel"),
                     "units", ctl_api_number(entity, "units"), "metadata",
                     json_is_object(metadata) ? json_deep_copy(metadata) : json_object());
    for (size_t i = 0; i < ARRAY_SIZE(amounts); i++)
        amount_copy(entity, json, amounts[i]);
    return json;
}

static const struct listing_field machine_fields[] = {
    {"machine", .compute = cell_machine},           {"ip", CELL_TEXT, .key = "primaryIP"},
    {"metadata", .compute = cell_metadata},         {"hostname", CELL_TEXT, .key = "hostname"},
    {"state", CELL_TEXT, .key = "state"},           {"address", CELL_TEXT, .key = "address"},
    {"units", CELL_NUMBER, .key = "units"},         {"version", CELL_TEXT, .key = "version"},
    {"availability", .compute = cell_availability}, {"level", CELL_NUMBER, .key = "featureLevel"},
    {"memory", CELL_BYTES, .key = "memory"},        {"othermemory", CELL_BYTES, .key = "otherMemory"},
    {"cpus", CELL_CPUS, .key = "cpuPercent"},       {"othercpus", CELL_CPUS, .key = "otherCpuPercent"},
};

const struct listing machines_listing = {
    LISTING_FIELDS(machine_fields),
    .default_fields = "machine,ip,metadata",
    .terminal_fields = "hostname,machine?,ip,state,availability,metadata",
    .to_json = machine_to_json,
    .help_order = "hostname,state,availability",
};

/* Prints the machines that only the mass-failure brake keeps from being lost. Every reader of the list
 * should know. */
static void say_missing(const json_t *list)
{
    size_t missing = 0;

    JSON_FOREACH (machine, list)
        missing += streq(ctl_api_text(machine, "state"), "missing");
    if (missing > 0)
        print_warning(
            "%zu of %zu machines became unreachable together: their units are not rescheduled until "
            "enough of them return, or you mark them as lost (fleetctl confirm-lost MACHINE...)",
            missing, json_array_size(list));
}

/* Prints the hung machines. They are in the list, but their units are not supervised. */
static void say_hung(const json_t *list)
{
    JSON_FOREACH (machine, list)
        if (streq(ctl_api_text(machine, "state"), "hung"))
            print_error("fleetd does not respond on %s, but the host is up: its units keep running, and are "
                        "not rescheduled unless the host goes down (run there: systemctl status fleetd)",
                        ctl_api_text(machine, "hostname"));
}

static json_int_t level_of(const json_t *machine)
{
    return ctl_api_number(machine, "featureLevel");
}

/* During an upgrade: prints which hosts the new features wait for. */
static void say_waiting(struct ctl *ctl, const json_t *list)
{
    _cleanup_(json_decrefp) json_t *level = NULL;
    _cleanup_(strbuf_done) struct strbuf behind = {0};
    json_int_t newest = 0;
    struct err err = {0};
    size_t count = 0;

    JSON_FOREACH (machine, list)
        newest = level_of(machine) > newest ? level_of(machine) : newest;
    JSON_FOREACH (machine, list)
        if (level_of(machine) < newest)
            strbuf_addf(&behind, "%s%s (%s)", count++ > 0 ? ", " : "", ctl_api_text(machine, "hostname"),
                        ctl_api_text(machine, "version"));
    if (count == 0 || ctl_read(ctl, "level", &level, &err) < 0) /* The leader may have the old version. */
        return;
    JSON_FOREACH (row, json_object_get(level, "waits"))
        print_error("The features of fleet %s are unavailable until %s %s upgraded: %s",
                    ctl_api_text(row, "version"), behind.text, count == 1 ? "is" : "are",
                    ctl_api_text(row, "features"));
}

/* Removes lost machines from the list, and prints a message about them instead. Scripts take every line
 * for a live machine, as in the first fleet (§1.8). With the field "state", or as JSON, the list has all
 * machines. */
static void take_out_lost(struct ctl *ctl, json_t *list)
{
    if (ctl->options.output != OUTPUT_TEXT || listing_shows(ctl, &machines_listing, "state"))
        return;
    for (size_t i = json_array_size(list); i-- > 0;) {
        const json_t *machine = json_array_get(list, i);
        _cleanup_(freep) char *legend = ctl_id_legend(ctl, ctl_api_text(machine, "id"), "");

        if (!streq(ctl_api_text(machine, "state"), "lost") &&
            !streq(ctl_api_text(machine, "state"), "missing"))
            continue;
        print_error(
            "Machine %s (%s) is %s and not listed; --fields=machine,hostname,state lists all machines",
            legend, ctl_api_text(machine, "hostname"), ctl_api_text(machine, "state"));
        json_array_remove(list, i);
    }
}

int verb_list_machines(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *list = NULL;
    struct err err = {0};
    int r = listing_check(ctl, &machines_listing);

    if (r != CTL_EXIT_DONE)
        return r;
    if (args->count > 0)
        print_warning("list-machines ignores its arguments, and lists all machines");
    r = ctl_read_all(ctl, "machines?lost=yes", "machines", true, &list, &err);
    if (r == -ENOLINK)
        return ctl_fail(&err, r, NULL);
    if (r < 0)
        return ctl_error("Error retrieving list of active machines from fleet API (%s)", err_text(&err, r));
    say_missing(list);
    say_hung(list);
    say_waiting(ctl, list);
    take_out_lost(ctl, list);
    return listing_print(ctl, &machines_listing, list);
}
