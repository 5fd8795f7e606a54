/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/builds/platform.h"

#include "base/alloc.h"
#include "base/architecture.h"
#include "units/requirements.h"

#define ARCH_KEY "arch"

char *platform_architecture(const char *platform)
{
    const char *start = platform + (str_has_prefix(platform, "linux/") ? strlen("linux/") : 0);
    _cleanup_(freep) char *name = xstrndup(start, strcspn(start, "/"));

    return xstrdup(architecture_name(name));
}

static bool fits(const struct requirements *r, const json_t *machine)
{
    const json_t *metadata = json_object_get(machine, "metadata");

    for (size_t i = 0; i < r->metadata_count; i++)
        if (!requirements_metadata_allows(&r->metadata[i],
                                          json_string_value(json_object_get(metadata, r->metadata[i].key))))
            return false;
    return json_object_get(metadata, QUADLET_MACHINE_KEY) != NULL &&
           (!r->has_machine_id || str_has_prefix(ctl_api_text(machine, "id"), r->machine_id) ||
            strcasecmp(ctl_api_text(machine, "hostname"), r->machine_id) == 0);
}

/* NULL: the unit asks for no architecture. */
static const struct requirements_metadata *find_rule(const struct requirements *r)
{
    for (size_t i = 0; i < r->metadata_count; i++)
        if (streq(r->metadata[i].key, ARCH_KEY) &&
            r->metadata[i].values.count + r->metadata[i].patterns.count > 0)
            return &r->metadata[i];
    return NULL;
}

/* MachineID= excludes MachineMetadata=, and a further value would widen the unit's own rule. */
static bool add_rule(struct unit_file *file, const struct requirements *r, const struct strlist *values)
{
    if (r->has_machine_id || find_rule(r) != NULL)
        return false;
    for (size_t i = 0; i < values->count; i++) {
        _cleanup_(freep) char *rule = xasprintf(ARCH_KEY "=%s", values->items[i]);

        unit_file_add(file, XFLEET_SECTION, "MachineMetadata", rule);
    }
    return true;
}

/* The stored unit's architecture, if a machine with it still fits; otherwise NULL. The caller owns it. */
static char *find_present(const json_t *machines, const struct requirements *r,
                          const struct unit_file *stored)
{
    _cleanup_(requirements_freep) struct requirements *before =
        stored != NULL ? requirements_new(stored, NULL) : NULL;
    const struct requirements_metadata *rule = before != NULL ? find_rule(before) : NULL;

    JSON_FOREACH (machine, machines) {
        const char *value = ctl_api_text(json_object_get(machine, "metadata"), ARCH_KEY);

        if (rule != NULL && strlist_has(&rule->values, value) && fits(r, machine))
            return xstrdup(architecture_name(value));
    }
    return NULL;
}

int platform_choose(const json_t *machines, const struct recipe *recipe, const struct unit_file *stored,
                    struct unit_file *file, const char *name, char **ret, struct err *err)
{
    _cleanup_(requirements_freep) struct requirements *r = requirements_new(file, name);
    _cleanup_(freep) char *chosen = recipe->platform != NULL ? platform_architecture(recipe->platform)
                                                             : find_present(machines, r, stored);
    const bool is_given = chosen != NULL;
    _cleanup_(strlist_done) struct strlist values = {0}; /* A host's fleet.conf may spell it "x86_64". */
    const char *other = NULL, *key = recipe->path != NULL ? "Arch=" : "platform: linux/";

    JSON_FOREACH (machine, machines) {
        const char *value = ctl_api_text(json_object_get(machine, "metadata"), ARCH_KEY);

        if (value[0] == '\0' || value[strspn(value, "abcdefghijklmnopqrstuvwxyz0123456789_")] != '\0' ||
            !fits(r, machine))
            continue;
        chosen = chosen ?: xstrdup(architecture_name(value));
        if (!streq(chosen, architecture_name(value)))
            other = architecture_name(value);
        else if (!strlist_has(&values, value))
            strlist_add(&values, value);
    }
    if (chosen == NULL)
        return err_set(err, -EINVAL,
                       "no machine with Podman fits it, so its architecture is unknown: see fleetctl "
                       "list-machines, or write \"%s%s\"",
                       key, architecture_of_host());
    if (other != NULL && !is_given)
        return err_set(err, -EINVAL,
                       "it fits machines with %s and with %s, and an image has one architecture: write "
                       "\"%s%s\", or \"%sarch=%s%s\"",
                       chosen, other, key, chosen,
                       recipe->path != NULL ? "MachineMetadata=" : "x-fleet: {MachineMetadata: ", chosen,
                       recipe->path != NULL ? "" : "}");
    if (other == NULL && values.count == 0)
        strlist_add(&values, chosen);
    strlist_sort(&values);
    if (values.count == 0 || (!add_rule(file, r, &values) && other != NULL))
        return err_set(
            err, -EINVAL,
            "the image is for %s, but it would run on a machine with %s: change \"%s%s\", or the placement",
            chosen, other, key, chosen);
    *ret = xstrdup(recipe->platform) ?: xasprintf("linux/%s", chosen);
    return 0;
}

void platform_keep(struct unit_file *file, const struct unit_file *source)
{
    _cleanup_(requirements_freep) struct requirements *r = requirements_new(file, NULL),
                                                      *before = requirements_new(source, NULL);
    const struct requirements_metadata *rule = find_rule(before);

    if (rule != NULL)
        add_rule(file, r, &rule->values);
}
