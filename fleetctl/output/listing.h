/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by all list verbs: the columns that --fields chooses, their table, and the same as JSON. */
#pragma once

#include <jansson.h>
#include <stddef.h>

#include "fleetctl/ctl.h"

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
};

/* Checks --fields before anything is read. Returns CTL_EXIT_DONE, or prints an error. */
int listing_check(const struct ctl *ctl, const struct listing *l);

/* Prints the array 'entities' according to the options. Returns an enum ctl_exit. */
int listing_print(struct ctl *ctl, const struct listing *l, const json_t *entities);

/* Prints a JSON value in the form of --output, and a newline. */
void listing_print_json(const struct ctl *ctl, const json_t *value);

/* For cells: the machine's legend (§1.6.1), with the address from GET /machines. "" without an id. */
char *listing_legend(struct ctl *ctl, const char *machine_id);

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
