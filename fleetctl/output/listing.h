/* SPDX-License-Identifier: Apache-2.0 */
/* Shared by all list verbs: the columns that --fields chooses, their table, and the same as JSON. */
#pragma once

#include <jansson.h>
#include <stddef.h>

#include "base/cleanup.h"
#include "fleetctl/ctl.h"
#include "fleetctl/output/output.h"

/* How a cell shows the member 'key' of an item of the API's list. An empty cell is printed as "-". */
enum cell_kind {
    CELL_TEXT,
    CELL_NUMBER,
    CELL_TIME, /* Milliseconds since 1970. */
    CELL_BYTES,
    CELL_CPUS,     /* Percent of one CPU, as a number of CPUs. */
    CELL_HASH,     /* Shortened without --full. */
    CELL_LABELS,   /* "app=web,tier=front"; needs no key. */
    CELL_MACHINE,  /* A machine ID, as listing_legend(). */
    CELL_HOSTNAME, /* A machine ID, as the host name. */
};

struct listing_field {
    const char *name;
    enum cell_kind kind;
    const char *key;
    /* Replaces 'kind' and 'key'. The caller owns the text. */
    char *(*compute)(struct ctl *ctl, const json_t *entity);
    const char *remark; /* The help has it in parentheses after the name. */
    bool is_unlisted;   /* The help leaves the field out. */
};

struct listing {
    const struct listing_field *fields;
    size_t field_count;
    const char *default_fields;
    /* The default on a terminal; NULL: the same as elsewhere. Fields that end in "?" are omitted if the
     * table would be too wide, the last one first. */
    const char *terminal_fields;
    const char *help_order; /* The help names these after the default fields, and before the other rows. */
    /* Returns a new object; its keys never change. NULL: a copy of the item, with the values of CELL_LABELS
     * and CELL_HOSTNAME. */
    json_t *(*to_json)(struct ctl *ctl, const json_t *entity);

    const char *resource, *key; /* The items are at 'key' in the response to GET 'resource'. */
    bool needs_leader;          /* This host's registry cannot answer instead. */
    const char *subject;        /* For "Error retrieving SUBJECT". */
    const char *too_old;        /* The error if fleetd lacks the resource; NULL: the general one. */
    /* Whether the verb's arguments and options select the item; NULL: they select all. */
    bool (*selects)(const struct ctl *ctl, const struct strlist *args, const json_t *entity);
};

#define LISTING_FIELDS(table) .fields = (table), .field_count = ARRAY_SIZE(table)

/* A whole list verb: checks --fields, reads the selected items, and prints them. Returns an enum ctl_exit. */
int listing_show(struct ctl *ctl, const struct listing *l, const struct strlist *args);

/* The same without printing. The caller owns the array. */
int listing_read(struct ctl *ctl, const struct listing *l, const struct strlist *args, json_t **ret);

/* Like listing_show() for a response without pages, which has more than the items. The caller owns it. */
int listing_show_response(struct ctl *ctl, const struct listing *l, json_t **ret);

/* For 'selects': whether the item has the name of one of the units in 'args', and the labels of --label. */
bool listing_selects_unit(const struct ctl *ctl, const struct strlist *args, const json_t *entity);

/* Returns "unit, state (the default), hash" for the help. The caller owns it. */
char *listing_describe(const struct listing *l);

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

/* For cells: the hash, shortened without --full. */
char *listing_hash(const struct ctl *ctl, const char *hash);

/* For cells: the number at 'key', or "". */
char *listing_number(const json_t *entity, const char *key);

/* For cells: the time at 'key' (milliseconds since 1970) in the local time zone, as in systemctl; or "". */
char *listing_moment(const json_t *entity, const char *key);
