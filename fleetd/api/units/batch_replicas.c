/* SPDX-License-Identifier: Apache-2.0 */
/* The replicas that a template has after a request, and whether its unit file is valid for each of them. */
#include <config.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/api/units/batch.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/replicas.h"
#include "units/check.h"
#include "units/instances.h"
#include "units/name.h"

const struct requirements *batch_requirements(const struct item *item)
{
    if (item->requirements != NULL)
        return item->requirements;
    return item->before != NULL ? item->before->requirements : NULL;
}

size_t batch_replica_count(const struct item *item)
{
    if (item->replicas != UINT64_MAX)
        return item->replicas;
    return batch_requirements(item) != NULL ? apply_replicas(item->before, batch_requirements(item)) : 0;
}

size_t batch_replicas_wanted(const struct item *item)
{
    const bool is_started =
        item->desired == FLEET__DESIRED_STATE__DESIRED_UNCHANGED
            ? item->before != NULL && item->before->replicas.desired != UNIT_STATE_INACTIVE
            : item->desired != FLEET__DESIRED_STATE__DESIRED_INACTIVE;

    return is_started && !item->destroy && unit_name_is_template(item->name) ? batch_replica_count(item) : 0;
}

/* The numbers are chosen as in the registry: the lowest ones that no unit has. */
void batch_add_replicas(const struct batch *batch, const struct item *item, struct strlist *ret)
{
    const size_t wanted = batch_replica_count(item);
    const size_t kept = item->before != NULL ? item->before->replicas.number_count : 0;

    for (size_t i = 0; i < kept && i < wanted; i++)
        strlist_take(ret, registry_replica_name(item->name, item->before->replicas.numbers[i]));
    for (uint32_t number = 1; ret->count < wanted; number++) {
        _cleanup_(freep) char *name = registry_replica_name(item->name, number);
        const struct item *own;

        HASH_FIND_STR(batch->by_name, name, own);
        if (own == NULL && registry_unit(batch->registry, name) == NULL)
            strlist_take(ret, TAKE_PTR(name));
    }
}

/* Without a new file only new replicas count, so that a template with invalid ones can be scaled down. */
int batch_check_instances(const struct batch *batch, const struct item *item, struct err *err)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(strlist_done) struct strlist names = {0};
    const bool has_text = item->text.text != NULL;
    int r = 0;

    if (item->destroy || !batch_requirements(item)->service.announces ||
        (!has_text && item->replicas == UINT64_MAX &&
         item->desired <= FLEET__DESIRED_STATE__DESIRED_INACTIVE))
        return 0;
    if (unit_name_is_template(item->name))
        batch_add_replicas(batch, item, &names);
    else if (item->created && unit_name_is_instance(item->name))
        strlist_add(&names, item->name);
    if (has_text)
        r = unit_file_parse(item->text.text, item->text.size, &file, err);
    else
        file = registry_content_parse(item->before->content);
    for (size_t i = 0; i < names.count && r == 0; i++)
        if (has_text || registry_unit(batch->registry, names.items[i]) == NULL) {
            r = unit_check_instance(names.items[i], file, err);
            if (instances_are_alike(file, names.items[i]))
                break;
        }
    return r;
}
