/* SPDX-License-Identifier: Apache-2.0 */
/* The rules for Conflicts= and Replaces=: which two units may not be on one machine. Internal to
 * constraints/. */
#pragma once

#include "constraints/cluster.h"

/* Whether two units must not be on the same machine, by the Conflicts of either. */
bool conflicts_between(const struct plan_unit *a, const struct plan_unit *b);

/* The same for 'a' and a copy of 'b', which has the options of its own revision. */
bool conflicts_with_copy(const struct plan_unit *a, const struct plan_unit *b, const struct plan_copy *copy);

/* Whether 'a' replaces 'b', and 'b' does not replace 'a'. Longer circles are not found here. */
bool conflicts_replaces(const struct plan_unit *a, const struct plan_unit *b);
