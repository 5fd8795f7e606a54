/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/leader/joining/host_names.h"

#include <string.h>
#include <strings.h>

#include "base/alloc.h"
#include "base/str.h"

#define ID_SUFFIX_SIZE 8
#define LABEL_SIZE_MAX 63 /* RFC 1035, 2.3.4. */

/* MachineID= also takes the start of an id. Shorter names, such as "db1", are usual host names. */
#define ID_PREFIX_MIN 8u

static bool same_first_label(const char *a, const char *b)
{
    const size_t size = strcspn(a, ".");

    return size == strcspn(b, ".") && strncasecmp(a, b, size) == 0;
}

/* Whether 'name' would lead to 'other' today. 'known' asks for it; NULL: a new machine does. Names that
 * differ only in their domain are allowed, unless NAME.machine would change hands: it leads to the machine
 * that joined first. */
static bool names_other(const char *name, const struct registry_machine *known,
                        const struct registry_machine *other)
{
    if (strcasecmp(name, other->hostname) == 0 ||
        (strlen(name) >= ID_PREFIX_MIN && str_has_prefix(other->id, name)))
        return true;
    return known != NULL && known->joined_wall_ms <= other->joined_wall_ms &&
           same_first_label(name, other->hostname) && !same_first_label(name, known->hostname);
}

/* A machine of a restored cluster that has not joined may be replaced by a new host with its name. */
static const struct registry_machine *find_owner(const struct registry *registry,
                                                 const Fleet__RegisterMachine *machine,
                                                 const struct registry_machine *known)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count);

    if (machine->hostname[0] == '\0' || (known != NULL && streq(known->hostname, machine->hostname)))
        return NULL;
    for (size_t i = 0; i < count; i++)
        if (machines[i] != known && !machines[i]->awaited &&
            names_other(machine->hostname, known, machines[i]))
            return machines[i];
    return NULL;
}

char *host_name_grant(const struct registry *registry, const Fleet__RegisterMachine *machine,
                      const struct registry_machine **ret_owner)
{
    const struct registry_machine *known = registry_machine(registry, machine->machine_id);
    const size_t size = strcspn(machine->hostname, "."), room = LABEL_SIZE_MAX - 1 - ID_SUFFIX_SIZE;

    if (known != NULL && !known->registered)
        known = NULL;
    *ret_owner = find_owner(registry, machine, known);
    if (*ret_owner == NULL)
        return xstrdup(machine->hostname);
    if (known != NULL)
        return xstrdup(known->hostname);
    return xasprintf("%.*s-%.*s", (int)(size < room ? size : room), machine->hostname, ID_SUFFIX_SIZE,
                     machine->machine_id);
}

char *host_name_refusal(const Fleet__RegisterMachine *machine, const char *granted,
                        const struct registry_machine *owner)
{
    return xasprintf(
        "Machine %s is listed as \"%s\", because its host name \"%s\" names machine %s. Rename the "
        "host and restart its fleetd, or remove that machine",
        machine->machine_id, granted, machine->hostname, owner->id);
}
