/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/machines/port_query.h"

#include "base/cleanup.h"
#include "protocol/limits.h"
#include "protocol/port_check.h"
#include "raftstore/registry/feature_level.h"

const struct registry_machine *port_query_source(const struct registry *registry,
                                                 const struct scheduler *scheduler, uint64_t leader_id,
                                                 const struct registry_machine *target, uint64_t turn)
{
    size_t count;
    const struct registry_machine *const *machines = registry_machines(registry, &count), *found = NULL;

    for (size_t i = 0; i < count; i++) {
        const struct registry_machine *machine = machines[(turn + i) % count];

        if (machine != target && machine->registered && machine->level >= FEATURE_LEVEL_PORT_CHECKS &&
            (found == NULL || machine->server_id == leader_id) &&
            scheduler_machine_state(scheduler, machine->id) == MACHINE_READY)
            found = machine;
    }
    return found;
}

Fleet__HostRequest port_query(const struct strlist *addresses)
{
    Fleet__HostRequest query = FLEET__HOST_REQUEST__INIT;

    query.question = FLEET__HOST_QUESTION__HOST_QUESTION_CONNECT;
    query.addresses = addresses->items;
    query.n_addresses = addresses->count;
    return query;
}

json_t *port_query_parse(const Fleet__HostReply *reply)
{
    return reply != NULL ? json_loadb((const char *)reply->json.data, reply->json.len, 0, NULL) : NULL;
}

const char *port_query_result(const json_t *answer, size_t index)
{
    static const char *const words[] = {PORT_OPEN, PORT_REFUSED, PORT_TIMED_OUT, PORT_UNREACHABLE};
    const char *word = json_string_value(json_array_get(json_object_get(answer, "results"), index));
    const int found = word != NULL ? STR_INDEX(words, word) : -1;

    return found >= 0 ? words[found] : PORT_UNKNOWN;
}
