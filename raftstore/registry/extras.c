/* SPDX-License-Identifier: Apache-2.0 */
/* The fields that few units need (registry.h). */
#include <config.h>

#include "base/alloc.h"
#include "raftstore/registry/registry.h"

const struct registry_extras *registry_extras(const struct registry_unit *unit)
{
    static const struct registry_extras none;

    return unit->extras ?: &none;
}

struct registry_extras *registry_change_extras(struct registry_unit *unit)
{
    if (unit->extras == NULL)
        unit->extras = NEW0(struct registry_extras);
    return unit->extras;
}

void registry_extras_free(struct registry_extras *extras)
{
    if (extras == NULL)
        return;
    strlist_done(&extras->instances);
    strlist_done(&extras->served_urls);
    free(extras);
}
