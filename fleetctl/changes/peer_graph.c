/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/peer_graph.h"

#include <errno.h>

#include "units/cycle.h"
#include "units/name.h"
#include "units/requirements.h"

struct peer_graph peer_graph_of(const struct apply_files *files)
{
    struct peer_graph graph = {0};

    for (const struct apply_file *file = files->items; file < files->items + files->count; file++) {
        _cleanup_(requirements_freep) struct requirements *r =
            requirements_new(file->local->file, file->name);
        struct strlist *earlier = name_map_get(&graph.peers, file->name);

        if (earlier != NULL) /* "verify" takes files of one name that are never applied together. */
            strlist_done(earlier);
        else
            strlist_copy(NAME_MAP_ENSURE(&graph.peers, file->name, struct strlist), &r->machine_of);
    }
    return graph;
}

void peer_graph_done(struct peer_graph *graph)
{
    NAME_MAP_FOREACH (struct strlist, peers, &graph->peers)
        strlist_done(peers);
    name_map_done(&graph->peers, NULL);
}

static const struct strlist *peers_of(const char *name, void *peers)
{
    return name_map_get(peers, name);
}

int peer_graph_check(struct peer_graph *graph, struct err *err)
{
    NAME_MAP_FOREACH (struct strlist, peers, &graph->peers)
        if (!unit_name_is_template(name_map_name(peers)) &&
            cycle_check("MachineOf", name_map_name(peers), peers_of, &graph->peers, err) < 0)
            return -EINVAL;
    return 0;
}

bool peer_graph_advise(struct peer_graph *graph, const char *unit, const char *peer)
{
    struct strlist *peers = NAME_MAP_ENSURE(&graph->peers, unit, struct strlist);

    strlist_add(peers, peer);
    if (cycle_check("MachineOf", unit, peers_of, &graph->peers, NULL) == 0)
        return true;
    strlist_remove(peers, peer);
    return false;
}
