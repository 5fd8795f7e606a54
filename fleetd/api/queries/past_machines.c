/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/queries/past_machines.h"

#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/limits.h"
#include "units/name.h"

/* 'first' is where the unit's entries begin. */
static struct past_machine *get_entry(struct past_machines *past, size_t first, char *unit,
                                      const char *machine_id)
{
    struct past_machine *entry;

    for (size_t i = first; i < past->count; i++)
        if (streq(past->items[i].machine_id, machine_id))
            return &past->items[i];
    GROW(past->items, past->capacity, past->count + 1);
    entry = &past->items[past->count++];
    *entry = (struct past_machine){.is_guess = true};
    entry->unit = unit;
    snprintf(entry->machine_id, sizeof entry->machine_id, "%s", machine_id);
    return entry;
}

static void add_known(struct past_machine *entry, uint64_t left_wall_ms)
{
    entry->is_guess = false;
    entry->left_wall_ms = left_wall_ms;
}

/* Whether the registry may have forgotten events, or has not always recorded them. */
static bool has_gap(const struct registry *registry, const struct registry_unit *unit)
{
    const struct registry_unit *owner = registry_history_owner(registry, unit);

    return registry_events_are_full(registry) || owner->revision_count == 0 ||
           owner->revisions[0].wall_ms == 0;
}

static bool ends_placement(enum registry_event_kind kind)
{
    return kind == EVENT_PLACED || kind == EVENT_UNPLACED || kind == EVENT_UNLOADED ||
           kind == EVENT_DESTROYED;
}

bool past_machines_knows(const struct registry *registry, const char *unit)
{
    for (const struct registry_event *event = registry_events_without_gaps(registry); event != NULL;
         event = event->next)
        if (ends_placement(event->kind) && streq(event->unit, unit))
            return true;
    return false;
}

static bool stands_for_replicas(const struct registry *registry, const char *name)
{
    const struct registry_unit *stored = registry_unit(registry, name);

    if (!unit_name_is_template(name))
        return false;
    return stored != NULL ? stored->replicas.file > 0 || stored->replicas.scaled
                          : past_machines_knows(registry, name);
}

void past_machines_add_removed_replicas(const struct registry *registry, struct strlist *units)
{
    _cleanup_(strlist_done) struct strlist templates = {0};

    for (size_t i = 0; i < units->count; i++)
        if (stands_for_replicas(registry, units->items[i]))
            strlist_add(&templates, units->items[i]);
    for (const struct registry_event *event = registry_events_without_gaps(registry);
         event != NULL && templates.count > 0 && units->count < API_UNITS_ASKED_MAX; event = event->next) {
        _cleanup_(freep) char *template = unit_name_template(event->unit);

        if (event->kind == EVENT_PLACED && template != NULL && strlist_has(&templates, template) &&
            registry_unit(registry, event->unit) == NULL && !strlist_has(units, event->unit))
            strlist_add(units, event->unit);
    }
    for (size_t i = 0; i < templates.count && units->count > 1; i++)
        strlist_remove(units, templates.items[i]);
}

void past_machines_add(struct past_machines *past, const struct registry *registry, char *unit,
                       uint64_t since_wall_ms)
{
    const struct registry_unit *stored = registry_unit(registry, unit);
    const size_t first = past->count;
    const char *machine_id = NULL; /* Where the unit was before the present event; NULL: unknown. */
    bool is_unknown = false;
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);

    if (unit_name_is_template(unit))
        return;
    for (const struct registry_event *event = registry_events_without_gaps(registry); event != NULL;
         event = event->next) {
        if (!ends_placement(event->kind) || !streq(event->unit, unit))
            continue;
        if (event->wall_ms >= since_wall_ms && machine_id == NULL)
            is_unknown = stored != NULL ? has_gap(registry, stored) : event->kind != EVENT_PLACED;
        else if (event->wall_ms >= since_wall_ms && machine_id[0] != '\0')
            add_known(get_entry(past, first, unit, machine_id), event->wall_ms);
        machine_id = event->machine_id;
    }
    /* A replica leaves its machine without an event of its own when its template is unloaded or
     * scaled down. */
    if (machine_id != NULL && machine_id[0] != '\0' && (stored == NULL || !streq(machine_id, stored->target)))
        add_known(get_entry(past, first, unit, machine_id), 0);
    /* A global unit has no placements. */
    is_unknown = is_unknown || (stored != NULL && stored->requirements->global && machine_id != NULL);
    for (size_t i = 0; i < count && is_unknown && count <= API_HOSTS_ASKED_MAX; i++)
        get_entry(past, first, unit, machines[i]->id);
}
