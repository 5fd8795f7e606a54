/* SPDX-License-Identifier: Apache-2.0 */
/* Plans the cluster as it will be when the rollouts of a request have ended, to refuse content for which the
 * running instances would find no machines. */
#include <config.h>

#include "fleetd/api/units/batch.h"

#include <errno.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/credentials.h"
#include "fleetd/scheduler/status.h"
#include "units/instances.h"
#include "units/name.h"

struct trial {
    struct scheduler_trial *changes;
    size_t count, capacity;
};

static void trial_done(struct trial *trial)
{
    for (size_t i = 0; i < trial->count; i++)
        requirements_free(trial->changes[i].requirements);
    free(trial->changes);
}

/* The first 'kept' instances get the content of 'file', and the others are removed. */
static void add_instances(struct trial *trial, const struct registry *registry,
                          const struct registry_unit *unit, const struct unit_file *file, size_t kept)
{
    const struct registry_unit *instance;
    const struct requirements *shared = NULL;

    for (size_t i = 0; (instance = registry_rollout_instance(registry, unit, i)) != NULL; i++) {
        struct requirements *r = NULL;

        if (i < kept)
            r = shared != NULL ? requirements_ref(shared) : requirements_new(file, instance->name);
        if (i == 0 && r != NULL && instances_are_alike(file, instance->name))
            shared = r;
        GROW(trial->changes, trial->capacity, trial->count + 1);
        trial->changes[trial->count++] = (struct scheduler_trial){.unit = instance, .requirements = r};
    }
}

/* Whether the item gives a unit that stays launched a new file without a rollout, as "start --replace" does.
 */
static bool replaces(const struct item *item)
{
    return !item->apply && item->before != NULL && item->requirements != NULL &&
           !item->requirements->job.run_once && !streq(item->before->content->hash, item->text.hash) &&
           (item->desired == FLEET__DESIRED_STATE__DESIRED_LAUNCHED ||
            item->desired == FLEET__DESIRED_STATE__DESIRED_UNCHANGED);
}

static void add_item(struct trial *trial, const struct batch *batch, const struct item *item)
{
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;

    if (item->destroy)
        add_instances(trial, batch->registry, item->before, NULL, 0);
    else if ((replaces(item) ||
              (item->apply && item->action == APPLY_CHANGE && !item->requirements->job.run_once)) &&
             unit_file_parse(item->text.text, item->text.size, &file, NULL) >= 0)
        add_instances(trial, batch->registry, item->before, file,
                      unit_name_is_template(item->name) ? apply_replicas(item->before, item->requirements)
                                                        : 1);
}

/* The first instance stands for all. */
static void warn_if_in_place(const struct batch *batch, struct item *item,
                             const struct scheduler_trial *first)
{
    _cleanup_(freep) char *why = NULL;

    if (first->requirements != NULL && first->requirements->update.start_first &&
        first->unit->desired == UNIT_STATE_LAUNCHED && first->unit->target[0] != '\0' &&
        !registry_in_handover(first->unit) &&
        scheduler_revision_restarts(batch->scheduler, batch->registry, first->unit, item->text.text,
                                    item->text.size))
        why = scheduler_in_place_reason(batch->scheduler, first->unit, first->requirements);
    if (why != NULL)
        strlist_take(&item->warnings,
                     xasprintf("%s stops first and is updated in place, because %s; UpdateOrder=start-first "
                               "needs another machine for it, or DynamicPort=yes",
                               first->unit->name, why));
}

int batch_check_places(const struct batch *batch, struct err *err)
{
    _cleanup_(trial_done) struct trial trial = {0};
    _cleanup_(freep) char *why = NULL;

    for (size_t i = 0; i < batch->count; i++) {
        struct item *item = &batch->items[i];
        const size_t first = trial.count;

        if (replaces(item) &&
            apply_check_machines(batch->registry, item->before, item->text.text, item->text.size, err) < 0)
            return err_prefix(err, -EINVAL, "unit %s", item->name);
        add_item(&trial, batch, item);
        for (size_t j = first; j < trial.count; j++)
            trial.changes[j].at_once = !item->apply;
        if (trial.count > first && item->apply)
            warn_if_in_place(batch, item, &trial.changes[first]);
    }
    for (size_t i = 0; i < batch->pruned.count; i++)
        add_instances(&trial, batch->registry, registry_unit(batch->registry, batch->pruned.items[i]), NULL,
                      0);
    why = scheduler_try_changes(batch->scheduler, trial.changes, trial.count);
    return why != NULL ? err_set(err, -EINVAL, "%s; correct the file, or free up capacity first", why) : 0;
}
