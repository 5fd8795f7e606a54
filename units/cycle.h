/* SPDX-License-Identifier: Apache-2.0 */
/* Finds cycles among units or services that wait for each other. Pure. */
#pragma once

#include "base/err.h"
#include "base/str.h"

/* The names that 'name' waits for; NULL: it does not exist. */
typedef const struct strlist *cycle_peers(const char *name, void *data);

/* -EINVAL if 'name' leads into a cycle. The error names the cycle and 'option'. */
int cycle_check(const char *option, const char *name, cycle_peers *peers, void *data, struct err *err);
