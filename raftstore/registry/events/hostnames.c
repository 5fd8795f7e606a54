/* SPDX-License-Identifier: Apache-2.0 */
/* The host names in events. An event stores one only when its machine gets another name. */
#include <config.h>

#include "raftstore/registry/events/events.h"
#include "raftstore/registry/machine_names.h"
#include "raftstore/registry/state.h"

const char *registry_event_hostname(const struct registry *registry, const struct registry_event *event)
{
    return event->former_hostname[0] != '\0' ? event->former_hostname
                                             : registry_hostname(registry, event->machine_id);
}

void registry_events_keep_hostname(struct registry *registry, const char *machine_id, const char *new_name)
{
    const char *name = registry_hostname(registry, machine_id);

    if (registry->level < FEATURE_LEVEL_IDENTITY || name[0] == '\0' || streq(name, new_name))
        return;
    for (size_t i = 0; i < EVENT_RING_COUNT; i++)
        for (struct registry_event *event = registry->event_rings[i].events; event != NULL;
             event = event->next)
            if (event->former_hostname[0] == '\0' && streq(event->machine_id, machine_id))
                registry_set_string(&event->former_hostname, name);
}
