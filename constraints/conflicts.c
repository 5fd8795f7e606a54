/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/conflicts.h"

bool conflicts_between(const struct plan_unit *a, const struct plan_unit *b)
{
    return !streq(a->name, b->name) && (requirements_glob_any(&a->requirements->conflicts, b->name) ||
                                        requirements_glob_any(&b->requirements->conflicts, a->name));
}

bool conflicts_with_copy(const struct plan_unit *a, const struct plan_unit *b, const struct plan_copy *copy)
{
    return conflicts_between(a, &(struct plan_unit){.name = b->name, .requirements = copy->requirements});
}

bool conflicts_replaces(const struct plan_unit *a, const struct plan_unit *b)
{
    return !streq(a->name, b->name) && requirements_glob_any(&a->requirements->replaces, b->name) &&
           !requirements_glob_any(&b->requirements->replaces, a->name);
}
