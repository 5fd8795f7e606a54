/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/output/listing.h"

#include <assert.h>
#include <ctype.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/applications/arguments.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/labels.h"
#include "fleetctl/output/amount.h"
#include "fleetctl/output/table_fit.h"
#include "fleetctl/output/terminal.h"

#define HASH_SHORT 7

/* ---- cells ---- */

char *listing_legend(struct ctl *ctl, const char *machine_id)
{
    if (machine_id[0] == '\0')
        return xstrdup("");
    return ctl_legend(ctl, machine_id, ctl_api_text(ctl_machine(ctl, machine_id), "primaryIP"));
}

char *listing_moment(const json_t *entity, const char *key)
{
    json_int_t ms = ctl_api_number(entity, key);
    time_t seconds = (time_t)(ms / 1000);
    struct tm tm;
    char text[64];

    if (ms <= 0 || localtime_r(&seconds, &tm) == NULL ||
        strftime(text, sizeof text, "%Y-%m-%d %H:%M:%S", &tm) == 0)
        return xstrdup("");
    return xstrdup(text);
}

char *listing_number(const json_t *entity, const char *key)
{
    const json_t *number = json_object_get(entity, key);

    return json_is_integer(number) ? xasprintf("%" JSON_INTEGER_FORMAT, json_integer_value(number))
                                   : xstrdup("");
}

char *listing_hash(const struct ctl *ctl, const char *hash)
{
    return xstrndup(hash, ctl->options.full ? strlen(hash) : strnlen(hash, HASH_SHORT));
}

static char *labels_cell(const json_t *entity)
{
    _cleanup_(json_decrefp) json_t *labels = cluster_units_labels(entity);
    _cleanup_(strlist_done) struct strlist words = {0};
    const char *key;
    json_t *value;

    json_object_foreach (labels, key, value)
        strlist_take(&words, xasprintf("%s=%s", key, ctl_api_text(labels, key)));
    strlist_sort(&words);
    return strlist_join(&words, ",");
}

static char *make_cell(struct ctl *ctl, const struct listing_field *field, const json_t *entity)
{
    const char *key = field->key;

    if (field->compute != NULL)
        return field->compute(ctl, entity);
    switch (field->kind) {
    case CELL_TEXT: break;
    case CELL_NUMBER: return listing_number(entity, key);
    case CELL_TIME: return listing_moment(entity, key);
    case CELL_BYTES: return amount_bytes_cell(entity, key);
    case CELL_CPUS: return amount_cpus_cell(entity, key);
    case CELL_HASH: return listing_hash(ctl, ctl_api_text(entity, key));
    case CELL_LABELS: return labels_cell(entity);
    case CELL_MACHINE: return listing_legend(ctl, ctl_api_text(entity, key));
    case CELL_HOSTNAME: return xstrdup(ctl_known_hostname(ctl, ctl_api_text(entity, key)));
    }
    return xstrdup(ctl_api_text(entity, key));
}

static json_t *make_json(struct ctl *ctl, const struct listing *l, const json_t *entity)
{
    json_t *json;

    if (l->to_json != NULL)
        return l->to_json(ctl, entity);
    json = json_deep_copy(entity);
    for (const struct listing_field *field = l->fields; field < l->fields + l->field_count; field++)
        if (field->kind == CELL_LABELS) /* The API leaves out an empty object. */
            json_object_set_new(json, field->name, cluster_units_labels(entity));
        else if (field->kind == CELL_HOSTNAME)
            json_object_set_new(json, field->name,
                                json_string(ctl_known_hostname(ctl, ctl_api_text(entity, field->key))));
    return json;
}

/* ---- fields ---- */

static const struct listing_field *find_field(const struct listing *l, const char *name, size_t size)
{
    for (size_t i = 0; i < l->field_count; i++)
        if (strlen(l->fields[i].name) == size && memcmp(l->fields[i].name, name, size) == 0)
            return &l->fields[i];
    return NULL;
}

static const char *chosen(const struct ctl *ctl, const struct listing *l)
{
    if (ctl->options.fields != NULL)
        return ctl->options.fields;
    return l->terminal_fields != NULL && isatty(STDOUT_FILENO) ? l->terminal_fields : l->default_fields;
}

static bool is_optional(const struct listing *l, const char *name, size_t size)
{
    return l->terminal_fields != NULL && size > 0 && name[size - 1] == '?';
}

/* Returns the next field of the comma-separated list at *p, and moves *p behind it; NULL at the end. */
static const struct listing_field *next_field(const struct listing *l, const char **p)
{
    const size_t size = strcspn(*p, ",");
    const struct listing_field *field = find_field(l, *p, size - is_optional(l, *p, size));

    *p += size;
    if (**p == ',')
        (*p)++;
    return field;
}

static void refuse_field(const struct listing *l, const char *name, size_t size)
{
    _cleanup_(strbuf_done) struct strbuf names = {0};

    for (size_t i = 0; i < l->field_count; i++)
        strbuf_addf(&names, "%s%s", i > 0 ? ", " : "", l->fields[i].name);
    print_error("Invalid key in output format: \"%.*s\" (valid keys: %s)", (int)size, name, names.text);
}

int listing_check(const struct ctl *ctl, const struct listing *l)
{
    const char *p = chosen(ctl, l);

    if (*p == '\0')
        return ctl_usage("Must define output format");
    if (str_has_suffix(p, ",")) {
        refuse_field(l, "", 0);
        return CTL_EXIT_USAGE;
    }
    while (*p != '\0') {
        const char *name = p;
        const size_t size = strcspn(p, ",");

        if (next_field(l, &p) != NULL && (ctl->options.fields == NULL || !is_optional(l, name, size)))
            continue;
        refuse_field(l, name, size);
        return CTL_EXIT_USAGE;
    }
    return CTL_EXIT_DONE;
}

char *listing_describe(const struct listing *l)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    struct strbuf text = {0};
    size_t default_count;

    strlist_add_split(&names, l->default_fields, ',');
    default_count = names.count;
    if (l->help_order != NULL)
        strlist_add_split(&names, l->help_order, ',');
    for (size_t i = 0; i < l->field_count; i++)
        if (!l->fields[i].is_unlisted && !strlist_has(&names, l->fields[i].name))
            strlist_add(&names, l->fields[i].name);
    for (size_t i = 0; i < names.count; i++) {
        const struct listing_field *field = find_field(l, names.items[i], strlen(names.items[i]));

        assert(field != NULL);
        strbuf_addf(&text, "%s%s", i > 0 ? ", " : "", field->name);
        if (field->remark != NULL)
            strbuf_addf(&text, " (%s)", field->remark);
        if (i + 1 == default_count)
            strbuf_add(&text, " (the default)");
    }
    return strbuf_take(&text);
}

/* ---- printing ---- */

static void add_header(struct table *t, const char *name)
{
    _cleanup_(freep) char *header = xstrdup(name);

    for (char *p = header; *p != '\0'; p++)
        *p = (char)toupper((unsigned char)*p);
    table_add(t, header);
}

bool listing_shows(const struct ctl *ctl, const struct listing *l, const char *name)
{
    const struct listing_field *field;

    for (const char *p = chosen(ctl, l); *p != '\0' && (field = next_field(l, &p)) != NULL;)
        if (streq(field->name, name))
            return true;
    return false;
}

/* The width that a table must fit into; SIZE_MAX: any. */
static size_t terminal_width(const struct ctl *ctl)
{
    return ctl->options.full ? SIZE_MAX : terminal_output_width();
}

static void print_fitted(const struct ctl *ctl, const struct table *t, const char *omitted)
{
    bool cut = false;
    _cleanup_(freep) char *text =
        isatty(STDOUT_FILENO) ? table_fit(t, terminal_width(ctl), &cut) : table_render(t);

    fputs(text, stdout);
    if (omitted[0] != '\0')
        print_error("Omitted to fit the terminal: %s (--full shows everything)", omitted);
    else if (cut)
        print_error("Shortened to fit the terminal (--full shows everything)");
}

void listing_print_table(const struct ctl *ctl, const struct table *t)
{
    print_fitted(ctl, t, "");
}

static void remove_column(struct table *t, size_t column)
{
    size_t count = 0;

    for (size_t i = 0; i < t->cells.count; i++)
        if (i % t->column_count == column)
            free(t->cells.items[i]);
        else
            t->cells.items[count++] = t->cells.items[i];
    t->cells.count = count;
    t->column_count--;
}

/* Removes optional columns until the table fits. Returns their names. The caller owns the text. */
static char *omit_columns(const struct ctl *ctl, const struct listing *l, struct table *t)
{
    _cleanup_(strlist_done) struct strlist names = {0}, omitted = {0};

    strlist_add_split(&names, chosen(ctl, l), ',');
    for (size_t i = names.count; i-- > 0;) {
        const size_t size = strlen(names.items[i]);

        if (!is_optional(l, names.items[i], size) || table_fit_width(t) <= terminal_width(ctl))
            continue;
        strlist_take(&omitted, xstrndup(names.items[i], size - 1));
        remove_column(t, i);
    }
    return strlist_join(&omitted, ", ");
}

void listing_print_json(const struct ctl *ctl, const json_t *value)
{
    print_json(value, ctl->options.output == OUTPUT_JSON_PRETTY ? JSON_INDENT(2) : JSON_COMPACT);
}

void listing_rows_init(struct listing_rows *rows, const struct ctl *ctl, const struct listing *l)
{
    const struct listing_field *field;

    *rows = (struct listing_rows){.listing = l};
    if (ctl->options.output != OUTPUT_TEXT) {
        rows->array = json_array();
        return;
    }
    rows->table.is_for_programs = ctl->options.no_legend && !isatty(STDOUT_FILENO);
    for (const char *p = chosen(ctl, l); *p != '\0' && (field = next_field(l, &p)) != NULL;) {
        rows->columns = xrealloc(rows->columns, (rows->table.column_count + 1) * sizeof *rows->columns);
        rows->columns[rows->table.column_count++] = *field;
        if (!ctl->options.no_legend)
            add_header(&rows->table, field->name);
    }
}

void listing_rows_add(struct listing_rows *rows, struct ctl *ctl, const json_t *entity)
{
    if (rows->array != NULL)
        json_array_append_new(rows->array, make_json(ctl, rows->listing, entity));
    for (size_t i = 0; i < rows->table.column_count; i++) {
        _cleanup_(freep) char *cell = make_cell(ctl, &rows->columns[i], entity);

        table_add(&rows->table, cell[0] != '\0' ? cell : "-");
    }
}

void listing_rows_print(struct listing_rows *rows, const struct ctl *ctl)
{
    _cleanup_(freep) char *omitted = NULL;

    if (rows->array != NULL) {
        listing_print_json(ctl, rows->array);
        return;
    }
    omitted = omit_columns(ctl, rows->listing, &rows->table);
    print_fitted(ctl, &rows->table, omitted);
}

void listing_rows_done(struct listing_rows *rows)
{
    table_done(&rows->table);
    free(rows->columns);
    json_decref(rows->array);
}

int listing_print(struct ctl *ctl, const struct listing *l, const json_t *entities)
{
    struct listing_rows rows;

    listing_rows_init(&rows, ctl, l);
    JSON_FOREACH (entity, entities)
        listing_rows_add(&rows, ctl, entity);
    listing_rows_print(&rows, ctl);
    listing_rows_done(&rows);
    return CTL_EXIT_DONE;
}

/* ---- reading ---- */

static int fail_to_read(const struct listing *l, int r, struct err *err)
{
    if (r == -ENOENT && l->too_old != NULL)
        err_set(err, r, "%s", l->too_old);
    return ctl_fail(err, r, "Error retrieving %s", l->subject);
}

bool listing_selects_unit(const struct ctl *ctl, const struct strlist *args, const json_t *entity)
{
    const char *name = ctl_api_text(entity, "name");

    return (cluster_units_matches(args, name) || applications_have(ctl, name)) &&
           cluster_units_has_labels(ctl, entity);
}

int listing_read(struct ctl *ctl, const struct listing *l, const struct strlist *args, json_t **ret)
{
    _cleanup_(freep) char *path = labels_path(ctl, l->resource);
    _cleanup_(json_decrefp) json_t *all = NULL;
    struct err err = {0};
    int r = listing_check(ctl, l);

    if (r != CTL_EXIT_DONE)
        return r;
    r = ctl_read_all(ctl, path, l->key, !l->needs_leader, &all, &err);
    if (r < 0)
        return fail_to_read(l, r, &err);
    *ret = json_array();
    JSON_FOREACH (entity, all)
        if (l->selects == NULL || l->selects(ctl, args, entity))
            json_array_append(*ret, entity);
    return CTL_EXIT_DONE;
}

int listing_show(struct ctl *ctl, const struct listing *l, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *entities = NULL;
    const int code = listing_read(ctl, l, args, &entities);

    return code == CTL_EXIT_DONE ? listing_print(ctl, l, entities) : code;
}

int listing_show_response(struct ctl *ctl, const struct listing *l, json_t **ret)
{
    struct err err = {0};
    int r = listing_check(ctl, l);

    if (r != CTL_EXIT_DONE)
        return r;
    r = ctl_read(ctl, l->resource, ret, &err);
    return r < 0 ? fail_to_read(l, r, &err) : listing_print(ctl, l, json_object_get(*ret, l->key));
}
