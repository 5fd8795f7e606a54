/* SPDX-License-Identifier: Apache-2.0 */
/* A YAML document as a tree, with its aliases and merge keys resolved. Looking up a key marks it as used, so
 * the keys that no code has converted can be named afterwards. */
#pragma once

#include "fleetctl/convert/project.h"

#define FLATTEN "convert the output of \"docker compose config\" instead"

enum node_kind { NODE_NULL, NODE_SCALAR, NODE_LIST, NODE_MAP };

struct node {
    enum node_kind kind;
    const char *key;             /* An item of a list has the list's key. */
    const char *text;            /* Of a scalar. */
    const char *given, *lacking; /* Its variables that are no secrets, with and without a value; each behind a
                                    blank, or NULL. */
    const char *variable;        /* The first one in the text as it was written; NULL: it has none. */
    struct position at;
    bool is_plain; /* A scalar without quotes or a tag, which may be a number or boolean. */
    bool replaces; /* It has the tag !override or !reset, and inherits nothing. */
    bool is_used;
    struct node *first, *last, *next;
};

/* The project owns all nodes. After an error, the tree is incomplete. */
struct node *node_load(struct project *p, const char *path);
struct node *node_parse(struct project *p, const char *name, const char *text, size_t size);

/* Appends a copy of 'child' to a list or map. */
void node_add_copy(struct project *p, struct node *parent, const struct node *child);

/* All further functions accept NULL as a node. */
void node_clear(struct node *node);
void node_sort(struct node *node); /* Sorts the keys of all maps in the tree. Equal keys keep their order. */
struct node *node_child(const struct node *map, const char *key);

/* Follows keys with dots between them. NULL: a key is missing, or has no value. */
struct node *node_get(struct project *p, struct node *map, const char *path);

/* A node of another kind is an error. node_text() then returns "", as for NULL. */
bool node_expect(struct project *p, const struct node *node, enum node_kind kind);
const char *node_text(struct project *p, const struct node *node);
const char *node_get_text(struct project *p, struct node *map, const char *path);
bool node_is_true(struct project *p, const struct node *node);

/* Declares 'item', and visits and marks the children of a list or map. A scalar is its own only item. */
struct node *node_step(struct node *parent, struct node *previous);
/* NOLINTNEXTLINE(bugprone-macro-parentheses): the argument is a declarator. */
#define NODE_FOREACH(item, parent) for (struct node *item = NULL; (item = node_step(parent, item)) != NULL;)

/* Returns the name of an item "NAME: VALUE" or "- NAME=VALUE". '*ret_value' is NULL if it has no value. */
const char *node_pair(struct project *p, const struct node *parent, const struct node *item,
                      const char **ret_value);
