/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by all list verbs: the columns that --fields chooses, their table, and the same as JSON. */
#pragma once

#include <jansson.h>
#include <stddef.h>

#include "fleetctl/ctl.h"
#include "fleetctl/output/output.h"

/* Returns the cell for 'entity', an item of the API's list. The caller owns it. "" is shown as "-". */
typedef char *listing_cell(struct ctl *ctl, const json_t *entity);

struct listing_field {
    const char *name;
    listing_cell *cell;
};

struct listing {
    const struct listing_field *fields;
    size_t field_count;
    const char *default_fields;
    json_t *(*to_json)(struct ctl *ctl,
                       const json_t *entity); /* Returns a new object; its keys never change. */
    /* The default on a terminal; NULL: the same as elsewhere. Fields that end in "?" are omitted if the
     * table would be too wide, the last one first. */
    const char *terminal_fields;
};

/* Checks --fields before anything is read. Returns CTL_EXIT_DONE, or prints an error. */
int listing_check(const struct ctl *ctl, const struct listing *l);

/* Prints the array 'entities' according to the options. Returns an enum ctl_exit. */
int listing_print(struct ctl *ctl, const struct listing *l, const json_t *entities);

/* The same for a long list, whose items need not be kept. */
struct listing_rows {
    const struct listing *listing;
    struct listing_field *columns;
    struct table table;
    json_t *array; /* NULL: the output is text. */
};

void listing_rows_init(struct listing_rows *rows, const struct ctl *ctl, const struct listing *l);
void listing_rows_add(struct listing_rows *rows, struct ctl *ctl, const json_t *entity);
void listing_rows_print(struct listing_rows *rows, const struct ctl *ctl);
void listing_rows_done(struct listing_rows *rows);

/* Prints a table: on a terminal so that it fits, unless --full is given. */
void listing_print_table(const struct ctl *ctl, const struct table *t);

/* Whether the list has this column. */
bool listing_shows(const struct ctl *ctl, const struct listing *l, const char *name);

/* Prints a JSON value in the form of --output, and a newline. */
void listing_print_json(const struct ctl *ctl, const json_t *value);

/* For cells: ctl_legend(), with the address from GET /machines. "" without an id. */
char *listing_legend(struct ctl *ctl, const char *machine_id);

/* For cells: the host name of the machine at "machineID", or "". */
char *listing_hostname(struct ctl *ctl, const json_t *entity);

/* Adds that as "hostname" to the object, and returns it. */
json_t *listing_add_hostname(struct ctl *ctl, json_t *object);

/* For cells: the number at 'key', or "". */
char *listing_number(const json_t *entity, const char *key);

/* For cells: "app=web,tier=front". */
char *listing_labels(struct ctl *ctl, const json_t *entity);

/* For cells: the time at 'key' (milliseconds since 1970) in the local time zone, as in systemctl; or "". */
char *listing_moment(const json_t *entity, const char *key);

/* Defines a cell with the text at 'key'. */
#define LISTING_TEXT_CELL(name, key)                         \
    static char *name(struct ctl *ctl, const json_t *entity) \
    {                                                        \
        return xstrdup(ctl_api_text(entity, key));           \
    }
