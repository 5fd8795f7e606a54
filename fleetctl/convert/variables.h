/* SPDX-License-Identifier: Apache-2.0 */
/* Interpolation and environment files, as the Compose specification defines them. */
#pragma once

#include "fleetctl/convert/node.h"

struct variable {
    const char *value;
    struct position at;
    const char *inputs; /* The variables in its text, separated by spaces; NULL: there is none. */
    bool is_private;    /* A service has it from an env_file. */
};

void variable_set(struct name_map *variables, const char *name, const char *value, struct position at);

/* From the environment, or else from .env. NULL: it is not set. */
const char *variable_get(struct project *p, const char *name);

/* The same without placeholders. */
const char *variable_reveal(struct project *p, const char *name);

/* For a direct conversion: the value, or a placeholder if it is secret or NULL. */
const char *variable_hide(struct project *p, const char *name, const char *value, bool is_default);

/* Replaces the variables in all values of the tree. */
void variables_expand(struct project *p, struct node *node);

/* Adds the variables of an environment file. 'is_raw': quotes and "$" are text. False: it was not read. */
bool variables_read(struct project *p, const char *path, bool is_raw, struct name_map *variables);

/* The 'inputs' of a variable whose value is the text of this expanded node. */
const char *variables_used_by(struct project *p, const struct node *node);
