/* SPDX-License-Identifier: Apache-2.0 */
/* Finds machines by id, by the beginning of an id, or by host name. */
#pragma once

#include <jansson.h>

#include "base/err.h"
#include "fleetctl/ctl.h"

/* Finds the machine that 'word' names in a list from GET /machines. A whole id or a host name wins over
 * the beginning of another id. *ret is borrowed. Fails with a text: -ENOENT, there is none; -EEXIST, there
 * are several. */
int machine_find(const json_t *machines, const char *word, const json_t **ret, struct err *err);

/* Adds the ids of the machines that 'args' name to the array 'ids'. All must exist: a typing error must
 * not change half of the machines. Returns an enum ctl_exit. */
int machine_read_ids(struct ctl *ctl, const struct strlist *args, json_t *ids);

/* Prints "Machine NAME WHAT" for each id in the array. */
void machine_print_each(struct ctl *ctl, const json_t *ids, const char *what);
