/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "raftstore/registry/machine_names.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/state.h"

const char *registry_hostname(const struct registry *registry, const char *machine_id)
{
    const struct registry_machine *machine = registry_machine(registry, machine_id);
    const struct registry_removed *removed;

    if (machine != NULL && machine->registered)
        return machine->hostname;
    removed = registry_removed(registry, machine_id);
    return removed != NULL ? removed->hostname : "";
}

const char *registry_machine_name(const struct registry *registry, const char *machine_id)
{
    const char *hostname = registry_hostname(registry, machine_id);

    return hostname[0] != '\0' ? hostname : machine_id;
}

const char *registry_machine_argument(const struct registry *registry, const char *machine_id)
{
    const struct registry_machine *machine = registry_machine(registry, machine_id);
    const size_t *count =
        machine != NULL ? name_map_get(&registry->hostname_counts, machine->hostname) : NULL;

    return count != NULL && *count == 1 ? machine->hostname : machine_id;
}

/* If a machine's id has joined again, its record stays under its server id. */
static bool is_record_of_server(const struct registry_removed *removed)
{
    _cleanup_(freep) char *server_id = xasprintf("%016" PRIx64, removed->server_id);

    return streq(removed->machine_id, server_id);
}

static int compare_removed(const void *a, const void *b)
{
    const struct registry_removed *const *x = a, *const *y = b;

    return strcmp((*x)->machine_id, (*y)->machine_id);
}

const struct registry_removed **registry_removed_machines(const struct registry *registry, size_t *ret_count)
{
    const struct registry_removed **all = xcalloc(HASH_COUNT(registry->removed), sizeof *all);
    size_t count = 0;

    for (const struct registry_removed *removed = registry->removed; removed != NULL;
         removed = removed->hh.next)
        if (!is_record_of_server(removed))
            all[count++] = removed;
    if (count > 1)
        qsort(all, count, sizeof *all, compare_removed);
    *ret_count = count;
    return all;
}
