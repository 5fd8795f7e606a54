/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/verbs/top_table.h"

#include <stdlib.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/utf8.h"
#include "fleetctl/applications/arguments.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/client/api.h"
#include "fleetctl/output/amount.h"
#include "fleetctl/output/output.h"

#define COLUMNS_MAX 12

/* ---- rows ---- */

static const char *const machine_numbers[] = {
    "memory", "otherMemory",    "reservedMemory",     "usedMemory", "cpuPercent", "otherCpuPercent",
    "tasks",  "usedCpuPercent", "reservedCpuPercent", "diskSize",   "diskFree"};
static const char *const unit_numbers[] = {
    "reservedMemory", "usedMemory", "peakMemory", "reservedCpuPercent", "usedCpuPercent",
    "cpuUsec",        "tasks",      "dataSize",   "restorePointSize"};

static json_t *new_row(const json_t *machine, const json_t *from, const char *const *numbers, size_t count)
{
    json_t *row = json_object();

    json_object_set_new(row, "machine", json_string(ctl_api_text(machine, "machineID")));
    json_object_set_new(row, "hostname", json_string(ctl_api_text(machine, "hostname")));
    for (size_t i = 0; i < count; i++)
        amount_copy(from, row, numbers[i]);
    return row;
}

static json_t *machine_row(const json_t *machine)
{
    const char *error = ctl_api_text(machine, "error");
    json_t *row = new_row(machine, machine, machine_numbers, ARRAY_SIZE(machine_numbers));

    json_object_set_new(row, "diskPath", json_incref(json_object_get(machine, "diskPath")) ?: json_null());
    json_object_set_new(row, "error", error[0] != '\0' ? json_string(error) : json_null());
    return row;
}

static void add_units(const struct ctl *ctl, const json_t *machine, const struct strlist *patterns,
                      json_t *units)
{
    JSON_FOREACH (unit, json_object_get(machine, "units")) {
        const char *name = ctl_api_text(unit, "name");
        json_t *row;

        if (!cluster_units_matches(patterns, name) && !applications_have(ctl, name))
            continue;
        row = new_row(machine, unit, unit_numbers, ARRAY_SIZE(unit_numbers));
        json_object_set_new(row, "unit", json_string(name));
        json_array_append_new(units, row);
    }
}

/* ---- order ---- */

struct sorted {
    json_t *row;
    struct top_order order;
};

static int compare_numbers(const json_t *a, const json_t *b, const char *key)
{
    const json_int_t x = ctl_api_number(a, key), y = ctl_api_number(b, key);

    return (x < y) - (x > y);
}

static int compare_names(const json_t *a, const json_t *b)
{
    static const char *const keys[] = {"unit", "hostname", "machine"};
    int r = 0;

    for (size_t i = 0; i < ARRAY_SIZE(keys) && r == 0; i++)
        r = strcmp(ctl_api_text(a, keys[i]), ctl_api_text(b, keys[i]));
    return r;
}

static int compare(const void *x, const void *y)
{
    static const char *const keys[] = {
        [TOP_CPU] = "usedCpuPercent", [TOP_MEMORY] = "usedMemory", [TOP_TIME] = "cpuUsec"};
    const struct sorted *a = x, *b = y;
    int r = a->order.key != TOP_NAME ? compare_numbers(a->row, b->row, keys[a->order.key]) : 0;

    if (r == 0)
        r = compare_names(a->row, b->row);
    return a->order.reverse ? -r : r;
}

/* Takes over 'rows'. */
static json_t *sort(json_t *rows, struct top_order order)
{
    const size_t count = json_array_size(rows);
    _cleanup_(freep) struct sorted *items = xcalloc(count, sizeof *items);
    json_t *result = json_array();

    for (size_t i = 0; i < count; i++)
        items[i] = (struct sorted){json_array_get(rows, i), order};
    if (count > 1)
        qsort(items, count, sizeof *items, compare);
    for (size_t i = 0; i < count; i++)
        json_array_append(result, items[i].row);
    json_decref(rows);
    return result;
}

json_t *top_rows(const struct ctl *ctl, const json_t *machines, const struct strlist *patterns,
                 struct top_order order)
{
    json_t *rows = json_object(), *all = json_array(), *units = json_array();

    JSON_FOREACH (machine, machines) {
        json_array_append_new(all, machine_row(machine));
        add_units(ctl, machine, patterns, units);
    }
    json_object_set_new(rows, "machines", sort(all, order));
    json_object_set_new(rows, "units", sort(units, order));
    return rows;
}

/* ---- text ---- */

enum kind {
    TEXT,
    BYTES,
    CPUS,   /* Percent of one CPU, as a number of CPUs. */
    NUMBER, /* Or percent. */
    TIME,
};

static const struct column {
    const char *title, *key;
    enum kind kind;
} machine_columns[] =
    {
        {"MACHINE", "hostname", TEXT},
        {"MEMORY", "memory", BYTES},
        {"OTHERS", "otherMemory", BYTES},
        {"RESERVED", "reservedMemory", BYTES},
        {"USED", "usedMemory", BYTES},
        {"CPUS", "cpuPercent", CPUS},
        {"RCPU", "reservedCpuPercent", NUMBER},
        {"%CPU", "usedCpuPercent", NUMBER},
        {"TASKS", "tasks", NUMBER},
        {"DISK", "diskSize", BYTES},
        {"FREE", "diskFree", BYTES},
},
  unit_columns[] = {
      {"UNIT", "unit", TEXT},
      {"MACHINE", "hostname", TEXT},
      {"RESERVED", "reservedMemory", BYTES},
      {"USED", "usedMemory", BYTES},
      {"PEAK", "peakMemory", BYTES},
      {"RCPU", "reservedCpuPercent", NUMBER},
      {"%CPU", "usedCpuPercent", NUMBER},
      {"TIME", "cpuUsec", TIME},
      {"TASKS", "tasks", NUMBER},
      {"DATA", "dataSize", BYTES},
      {"POINT", "restorePointSize", BYTES},
};

/* Minutes, seconds and hundredths, as in top(1). */
static char *time_text(json_int_t usec)
{
    const json_int_t hundredths = usec / 10000;

    return xasprintf("%lld:%02lld.%02lld", (long long)(hundredths / 6000), (long long)(hundredths / 100 % 60),
                     (long long)(hundredths % 100));
}

static char *cell(const struct column *column, const json_t *row)
{
    const json_t *value = json_object_get(row, column->key);
    const json_int_t number = json_integer_value(value);

    if (column->kind == TEXT && ctl_api_text(row, column->key)[0] != '\0')
        return utf8_plain(ctl_api_text(row, column->key), SIZE_MAX);
    if (!json_is_integer(value))
        return xstrdup("-");
    switch (column->kind) {
    case BYTES: return amount_bytes(number);
    case CPUS: return xasprintf("%g", (double)number / 100);
    case TIME: return time_text(number);
    default: return xasprintf("%lld", (long long)number);
    }
}

/* Fills up to 'width' characters: before numbers, and behind texts. */
static void add_cell(struct strbuf *b, const struct column *column, const char *text, size_t width)
{
    const size_t size = text_width(text), blanks = width > size ? width - size : 0;

    if (column->kind == TEXT)
        strbuf_addf(b, "%s%*s  ", text, (int)blanks, "");
    else
        strbuf_addf(b, "%*s%s  ", (int)blanks, "", text);
}

static void end_line(struct strbuf *b)
{
    while (b->size > 0 && b->text[b->size - 1] == ' ')
        b->text[--b->size] = '\0';
    strbuf_add(b, "\n");
}

static void add_table(struct strbuf *b, const struct column *columns, size_t column_count, const json_t *rows,
                      bool legend, size_t shown)
{
    size_t widths[COLUMNS_MAX];
    struct strlist cells = {0};

    for (size_t c = 0; c < column_count; c++)
        widths[c] = legend ? strlen(columns[c].title) : 0;
    for (size_t i = 0; i < shown; i++)
        for (size_t c = 0; c < column_count; c++) {
            char *text = cell(&columns[c], json_array_get(rows, i));
            const size_t size = text_width(text);

            widths[c] = size > widths[c] ? size : widths[c];
            strlist_take(&cells, text);
        }
    for (size_t c = 0; c < column_count && legend; c++)
        add_cell(b, &columns[c], columns[c].title, widths[c]);
    if (legend)
        end_line(b);
    for (size_t i = 0; i < shown; i++) {
        const char *error = ctl_api_text(json_array_get(rows, i), "error");
        _cleanup_(freep) char *plain = utf8_plain(error, SIZE_MAX);

        for (size_t c = 0; c < column_count; c++)
            add_cell(b, &columns[c], cells.items[i * column_count + c], widths[c]);
        strbuf_add(b, plain);
        end_line(b);
    }
    strlist_done(&cells);
}

/* The last columns are about disks. They are left out if no row has the key, as with older hosts. */
static size_t count_columns(size_t count, size_t of_disks, const json_t *rows, const char *key)
{
    JSON_FOREACH (row, rows)
        if (json_is_integer(json_object_get(row, key)))
            return count;
    return count - of_disks;
}

char *top_text(const json_t *rows, bool legend, size_t lines)
{
    const json_t *machines = json_object_get(rows, "machines"), *units = json_object_get(rows, "units");
    size_t machine_count = json_array_size(machines), unit_count = json_array_size(units);
    /* Two headers, an empty line between the tables, and a line for what is left out of each. */
    const size_t room = lines > 5 ? lines - 5 : 2;
    struct strbuf b = {0};

    if (lines > 0) {
        /* Machines may take a third, and what the units leave. */
        const size_t third = room / 3 > 0 ? room / 3 : 1, left = unit_count < room ? room - unit_count : 0;

        machine_count = MIN(machine_count, third > left ? third : left);
        unit_count = MIN(unit_count, room - machine_count);
    }
    add_table(&b, machine_columns, count_columns(ARRAY_SIZE(machine_columns), 2, machines, "diskSize"),
              machines, legend, machine_count);
    if (machine_count < json_array_size(machines))
        strbuf_addf(&b, "... and %zu more machines\n", json_array_size(machines) - machine_count);
    strbuf_add(&b, "\n");
    add_table(&b, unit_columns,
              count_columns(count_columns(ARRAY_SIZE(unit_columns), 1, units, "restorePointSize"), 1, units,
                            "dataSize"),
              units, legend, unit_count);
    if (unit_count < json_array_size(units))
        strbuf_addf(&b, "... and %zu more units\n", json_array_size(units) - unit_count);
    return strbuf_take(&b);
}
