/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/surplus.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/name_map.h"
#include "raftstore/registry/replicas.h"

struct value {    /* Of the key, as a zone. */
    size_t count; /* The replicas on its machines. */
};

/* The value of the replica's machine; "": it has none. NULL: the replica has no machine. */
static const char *value_of(const struct registry *registry, const char *replica, const char *key)
{
    const struct registry_unit *unit = registry_unit(registry, replica);
    const struct registry_machine *machine = unit != NULL ? registry_machine(registry, unit->target) : NULL;

    if (machine == NULL)
        return NULL;
    for (size_t i = 0; i < machine->label_count; i++)
        if (streq(machine->labels[i].key, key))
            return machine->labels[i].value;
    return streq(key, "hostname") ? machine->hostname : "";
}

/* The next replica to go, of those that are left. 'places' has the value of each; NULL: it has no machine. */
static size_t next_surplus(struct value *const *places, const bool *gone, size_t count)
{
    size_t best = count;

    for (size_t i = count; i-- > 0;) {
        if (gone[i])
            continue;
        if (places[i] == NULL)
            return i;
        if (best == count || places[i]->count > places[best]->count)
            best = i;
    }
    assert(best < count);
    return best;
}

static void find_by_spread(const struct registry *registry, const struct registry_unit *template,
                           const char *key, size_t count, uint32_t *numbers)
{
    const struct registry_replicas *replicas = &template->replicas;
    _cleanup_(freep) struct value **places = xcalloc(replicas->number_count, sizeof *places);
    _cleanup_(freep) bool *gone = xcalloc(replicas->number_count, sizeof *gone);
    struct name_map values = {0};

    for (size_t i = 0; i < replicas->number_count; i++) {
        _cleanup_(freep) char *name = registry_replica_name(template->name, replicas->numbers[i]);
        const char *text = value_of(registry, name, key);

        places[i] = text != NULL ? NAME_MAP_ENSURE(&values, text, struct value) : NULL;
        if (places[i] != NULL)
            places[i]->count++;
    }
    for (size_t i = 0; i < count; i++) {
        const size_t chosen = next_surplus(places, gone, replicas->number_count);

        numbers[i] = replicas->numbers[chosen];
        gone[chosen] = true;
        if (places[chosen] != NULL)
            places[chosen]->count--;
    }
    name_map_done(&values, NULL);
}

void registry_find_surplus(const struct registry *registry, const struct registry_unit *template,
                           size_t count, uint32_t *numbers)
{
    const struct registry_replicas *replicas = &template->replicas;
    const struct strlist *keys = &template->requirements->placement.spread_by;

    assert(count <= replicas->number_count);
    if (keys->count > 0 && registry_level(registry) >= FEATURE_LEVEL_PLACEMENT) {
        find_by_spread(registry, template, keys->items[0], count, numbers);
        return;
    }
    for (size_t i = 0; i < count; i++)
        numbers[i] = replicas->numbers[replicas->number_count - 1 - i];
}
