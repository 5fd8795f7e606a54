/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/bridges.h"

#include "base/alloc.h"
#include "base/directory.h"
#include "fleetd/agent/containers/disk.h"
#include "fleetd/agent/containers/notes.h"
#include "fleetd/agent/ports/private_step.h"
#include "protocol/private_ports.h"

#define FORMAT "bridge {{if eq .Driver \"bridge\"}}{{.NetworkInterface}}{{end}}"

/* A network of Podman may use a bridge of the host, which leads to other hosts, too. */
static bool has_only_containers(const char *bridge)
{
    _cleanup_(freep) char *directory = xasprintf("/sys/class/net/%s/brif", bridge);
    _cleanup_(closedirp) DIR *dir = opendir(directory);

    DIRECTORY_FOREACH (entry, dir)
        if (!str_has_prefix(entry->d_name, "veth"))
            return false;
    return true;
}

enum prepare_result container_find_bridges(struct preparation *p, struct container_state *state)
{
    if (!state->has_bridges && strstr(state->service, " --net") != NULL) {
        _cleanup_(unit_file_freep) struct unit_file *service = podman_service_new(&state->options);
        enum prepare_result result;

        podman_add_command(service, &state->options, "network ls", FORMAT, NULL);
        result = container_run(p, state, service, "listing the networks", "list the networks");
        if (result != PREPARE_DONE)
            return result;
        podman_output_values(state->output, "bridge", &state->bridges);
        strlist_sort(&state->bridges);
    }
    state->has_bridges = true;
    for (size_t i = 0; i < state->bridges.count; i++) {
        const char *name = state->bridges.items[i];
        _cleanup_(freep) char *token = container_note(PORTS_BRIDGE, name);

        if (name[0] != '\0' && !str_has_prefix(name, PODMAN_BRIDGES) && has_only_containers(name))
            private_step_use(p, token);
    }
    return PREPARE_DONE;
}
