/* SPDX-License-Identifier: Apache-2.0 */
/* A service's env_file. A direct conversion keeps its values out of the unit, in a private file
 * (protocol/variables_file.h). It takes the values that this computer lacks from the stored unit's file. */
#pragma once

#include "fleetctl/convert/draft.h"
#include "fleetctl/convert/variables.h"

/* Fills the service's 'environment' from its files. */
void env_files_read(struct draft *d);

/* Whether an entry of the key "environment" takes its value from a variable of those files. */
bool env_files_supply(const struct draft *d, const struct node *item, const char *name, const char *text);

/* Restores the cluster's value of each private variable that is empty, unset, or built from a restored
 * variable. A remark names these variables. */
void env_files_fill_gaps(struct draft *d);

/* Whether the stored unit has a private value for the variable. */
bool env_files_have_stored(const struct draft *d, const char *name);

/* Whether the stored unit has the service's variable from another file. It must then be renewed: a computer
 * that lacks the new file would not find its values. */
bool env_files_have_moved(const struct draft *d, const char *name);

/* Whether the value is the cluster's. No password is searched in it, because the result would show a guess.
 */
bool env_files_have_restored(const struct draft *d, const struct variable *variable);

/* Records a variable's value, or the outline of its credential. False: the unit must have the value. */
bool env_files_add(struct draft *d, const struct variable *variable, enum variables_kind kind,
                   const char *text);

/* Makes the private file of all that was recorded. */
void env_files_write(struct draft *d);

/* Appends the names of the service's private variables that are no credentials, are not empty, and have the
 * same value in 'original', a stored unit. It may make a request. */
void env_files_list_shared(struct draft *d, const struct unit_file *original, struct strlist *ret);
