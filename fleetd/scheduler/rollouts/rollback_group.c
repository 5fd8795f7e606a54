/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/rollouts/rollback_group.h"

#include "base/cleanup.h"

void rollback_group_done(struct rollback_group *group)
{
    strlist_done(&group->names);
    strlist_done(&group->left);
    strlist_done(&group->causes);
}

void rollback_group_leave(struct rollback_group *group, size_t index, const char *cause)
{
    strlist_add(&group->left, group->names.items[index]);
    strlist_add(&group->causes, cause);
    strlist_remove(&group->names, group->left.items[group->left.count - 1]);
}

void rollback_group_forget(struct rollback_group *group, const char *name)
{
    _cleanup_(strlist_done) struct strlist left = group->left, causes = group->causes;

    group->left = group->causes = (struct strlist){0};
    for (size_t i = 0; i < left.count; i++)
        if (!streq(left.items[i], name)) {
            strlist_add(&group->left, left.items[i]);
            strlist_add(&group->causes, causes.items[i]);
        }
}

int rollback_group_check(struct rollback_group *group,
                         int (*check)(void *data, const struct rollback_group *group, struct err *err),
                         void *data, struct err *err)
{
    struct err why = {0};

    if (group->names.count > group->required && check(data, group, &why) >= 0)
        return 0;
    while (group->names.count > group->required)
        rollback_group_leave(group, group->required, why.text);
    return check(data, group, err);
}
