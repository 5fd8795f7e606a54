/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/quadlet/networks.h"

#include "base/alloc.h"
#include "base/name_set.h"
#include "fleetctl/quadlet/neighbours.h"
#include "units/name.h"
#include "units/requirements.h"

/* A container or pod. */
struct member {
    const struct apply_file *file;
    struct requirements *requirements; /* Of a template: those of its first instance. */
    struct strlist services;           /* The names that it announces. */
    char *anchor;                      /* See neighbours_anchor(). */
};

static bool needs(const struct member *client, const struct member *server)
{
    for (size_t i = 0; i < server->services.count; i++)
        if (strlist_has(&client->requirements->service.known, server->services.items[i]))
            return true;
    return false;
}

static bool are_tied(const struct member *a, const struct member *b)
{
    return (a->anchor != NULL && b->anchor != NULL && streq(a->anchor, b->anchor)) || needs(a, b) ||
           needs(b, a);
}

/* Warns unless a chain of ties leads from members[first] to all others in the network. */
static void check_shared(const struct apply_files *files, struct peer_graph *graph,
                         const struct member *members, size_t count, size_t first, const char *network)
{
    _cleanup_(freep) size_t *queue = xcalloc(count, sizeof *queue);
    _cleanup_(freep) bool *is_apart = xcalloc(count, sizeof *is_apart);

    queue[0] = first;
    for (size_t i = 0; i < count; i++)
        is_apart[i] = i != first && strlist_has(&members[i].requirements->quadlet->networks, network);
    for (size_t next = 0, queued = 1; next < queued; next++)
        for (size_t i = 0; i < count; i++)
            if (is_apart[i] && are_tied(&members[queue[next]], &members[i])) {
                is_apart[i] = false;
                queue[queued++] = i;
            }
    for (size_t i = 0; i < count; i++)
        if (is_apart[i] && members[i].anchor != NULL &&
            peer_graph_advise(graph, members[i].file->name, members[first].file->name)) {
            apply_source_warn(
                files->source, members[i].file->local,
                "it shares %s with %s, but each machine has its own: add `MachineOf=%s`" FOR_UNIT_FILES(
                    " to [X-Fleet]") ", or use `Announce=` and `Needs=`",
                network, apply_source_title(files->source, members[first].file->local),
                members[first].file->name);
            return;
        }
}

/* Warns of an isolated network. Returns whether a published port can lead into the network. */
static bool check_options(const struct apply_files *files, const struct local_file *unit, const char *network)
{
    const char *text = json_string_value(json_object_get(unit->tree.texts, network));
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    _cleanup_(strlist_done) struct strlist arguments = {0};
    _cleanup_(freep) char *internal = NULL;

    if (text == NULL || unit_file_parse(text, strlen(text), &file, NULL) < 0)
        return !streq(network, "none");
    if (strstr(text, "isolate=true") != NULL || strstr(text, "isolate=strict") != NULL)
        apply_source_warn(files->source, unit,
                          "%s has isolate=, so service addresses fail between it and other networks of one "
                          "machine: remove that option",
                          network);
    internal = quadlet_last(file, "Network", "Internal");
    xfleet_split_words(unit_file_last(file, "Network", "PodmanArgs"), &arguments);
    return !xfleet_is_true(internal) && !strlist_has(&arguments, "--internal");
}

static void check_discovery(const struct apply_files *files, const struct member *member)
{
    const struct service_rules *service = &member->requirements->service;
    const struct strlist *networks = &member->requirements->quadlet->networks;
    bool is_open = networks->count == 0;

    if (!service->announces && service->known.count == 0)
        return;
    for (size_t i = 0; i < networks->count; i++)
        is_open = check_options(files, member->file->local, networks->items[i]) || is_open;
    if (!is_open)
        apply_source_warn(files->source, member->file->local,
                          "%s, because Network=%s is internal: add a network without Internal=true",
                          service->announces ? "clients cannot reach the port of Announce="
                                             : "it cannot reach the services of Needs=",
                          networks->items[0]);
}

void networks_warn(const struct apply_files *files, struct peer_graph *graph)
{
    _cleanup_(freep) struct member *members = xcalloc(files->count, sizeof *members);
    _cleanup_(name_set_done) struct name_set checked = {0};
    size_t count = 0;

    for (size_t i = 0; i < files->count; i++) {
        const struct apply_file *file = &files->items[i];
        _cleanup_(freep) char *name = unit_name_instance(file->name, "1");
        _cleanup_(requirements_freep) struct requirements *r = requirements_new(file->local->file, name);
        struct member *member = &members[count];

        if (r->quadlet == NULL)
            continue;
        *member = (struct member){
            .file = file, .requirements = TAKE_PTR(r), .anchor = neighbours_anchor(files, file)};
        service_add_names(&member->requirements->service, name, &member->services);
        check_discovery(files, member);
        count++;
    }
    for (size_t i = 0; i < count; i++) {
        const struct strlist *networks = &members[i].requirements->quadlet->networks;

        for (size_t j = 0; j < networks->count && members[i].anchor != NULL; j++)
            if (quadlet_kind_of(networks->items[j]) == QUADLET_NETWORK &&
                name_set_add(&checked, networks->items[j]))
                check_shared(files, graph, members, count, i, networks->items[j]);
    }
    for (size_t i = 0; i < count; i++) {
        requirements_free(members[i].requirements);
        strlist_done(&members[i].services);
        free(members[i].anchor);
    }
}
