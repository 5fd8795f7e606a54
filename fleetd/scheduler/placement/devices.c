/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/placement/devices.h"

#include "raftstore/registry/index.h"
#include "units/quadlet/devices.h"

#define GONE_NAMED_MAX 5u

const char *devices_checked_by(const struct registry_machine *machine)
{
    for (size_t i = 0; i < machine->configured_label_count; i++)
        if (streq(machine->configured_labels[i].key, DEVICES_CHECKED_KEY))
            return machine->configured_labels[i].value;
    return "";
}

/* NULL: no unit on the machine has the device. */
static const char *user_of(const struct registry *registry, const char *device, const char *machine_id)
{
    const struct registry_unit *unit;

    REGISTRY_FOREACH (unit, registry, INDEX_DEVICES, device)
        if (unit->desired == UNIT_STATE_LAUNCHED &&
            (unit->requirements->global || streq(unit->target, machine_id)))
            return unit->name;
    return NULL;
}

char *devices_describe_gone(const struct registry *registry, const struct registry_machine *machine)
{
    struct strbuf text = {0};
    size_t count = 0;

    for (size_t i = 0; i < machine->label_count && count < GONE_NAMED_MAX; i++) {
        const struct registry_label *label = &machine->labels[i];
        const char *device, *unit;

        if (!str_has_prefix(label->key, DEVICE_KEY_PREFIX) || !streq(label->value, DEVICE_GONE))
            continue;
        device = label->key + strlen(DEVICE_KEY_PREFIX);
        unit = user_of(registry, device, machine->id);
        if (unit != NULL)
            strbuf_addf(&text, "%s%s is gone, and %s cannot start there again without it",
                        count++ > 0 ? "; " : "", device, unit);
    }
    return count > 0 ? strbuf_take(&text) : NULL;
}
