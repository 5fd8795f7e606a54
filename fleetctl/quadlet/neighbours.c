/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/quadlet/neighbours.h"

#include "base/alloc.h"
#include "units/instances.h"
#include "units/name.h"
#include "units/requirements.h"

#define CHAIN_MAX 64 /* Of MachineOf=. */

/* The file of a unit or of its template, or NULL. */
static const struct apply_file *find_file(const struct apply_files *files, const char *name)
{
    _cleanup_(freep) char *template = unit_name_template(name);

    return apply_files_find(files, name) ?: template != NULL ? apply_files_find(files, template) : NULL;
}

char *neighbours_anchor(const struct apply_files *files, const struct apply_file *file)
{
    for (size_t i = 0; i < CHAIN_MAX; i++) {
        _cleanup_(requirements_freep) struct requirements *r =
            requirements_new(file->local->file, file->name);
        const char *peer = r->machine_of.count > 0 ? r->machine_of.items[0] : NULL;

        if (r->global)
            return NULL;
        if (peer == NULL)
            return xstrdup(r->has_machine_id ? r->machine_id : file->name);
        if (find_file(files, peer) == NULL)
            return xstrdup(peer);
        file = find_file(files, peer);
    }
    return xstrdup(file->name);
}

/* Whether 'a' may be apart from 'b', and should name it in MachineOf=. Records that advice. */
static bool advise_tie(const struct apply_files *files, struct peer_graph *graph, const struct apply_file *a,
                       const struct apply_file *b)
{
    _cleanup_(freep) char *x = neighbours_anchor(files, a), *y = neighbours_anchor(files, b);

    return x != NULL && y != NULL && !streq(x, y) && peer_graph_advise(graph, a->name, b->name);
}

/* 'firsts' has the first user of each thing, and null for the things that were reported. */
static void check_shared(const struct apply_files *files, struct peer_graph *graph,
                         const struct apply_file *file, const char *thing, json_t *firsts)
{
    const json_t *first = json_object_get(firsts, thing);
    const struct apply_file *other =
        json_is_string(first) ? apply_files_find(files, json_string_value(first)) : NULL;

    if (first == NULL)
        json_object_set_new_nocheck(firsts, thing, json_string(file->name));
    if (other == NULL || !advise_tie(files, graph, file, other))
        return;
    apply_source_warn(files->source, file->local,
                      "it shares %s with %s, but each machine has its own: add `MachineOf=%s`" FOR_UNIT_FILES(
                          " to [X-Fleet]"),
                      thing, apply_source_title(files->source, other->local), other->name);
    json_object_set_new_nocheck(firsts, thing, json_null());
}

/* 'owners' has the first file with each ContainerName=. */
static void check_name(const struct apply_files *files, const struct apply_file *file, json_t *owners)
{
    _cleanup_(freep) char *written = quadlet_last(file->local->file, "Container", "ContainerName"),
                          *name = unit_name_is_template(file->name)
                                      ? unit_name_expand_template(file->name, written)
                                      : unit_name_expand(file->name, written);
    const char *owner = json_string_value(json_object_get(owners, name));

    if (owner != NULL)
        apply_source_warn(files->source, file->local,
                          "it has the same ContainerName= as %s, so on one machine only one of them can run: "
                          "choose another name, or remove the line",
                          owner);
    else if (name[0] != '\0')
        json_object_set_new_nocheck(owners, name,
                                    json_string_nocheck(apply_source_title(files->source, file->local)));
}

/* Whether the cluster brings the unit to the other's machine: it is its timer, or a template without
 * replicas. */
static bool is_placed_by(const struct apply_file *file, const struct apply_file *other)
{
    _cleanup_(freep) char *activated = instances_activated(file->local->file, file->name);

    return (activated != NULL && streq(activated, other->name)) ||
           (unit_name_is_template(file->name) && !local_file_has_replicas(file->local));
}

static void check_required(const struct apply_files *files, struct peer_graph *graph,
                           const struct apply_file *file)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    const struct unit_file *text = file->local->file;

    for (size_t i = 0; i < text->count; i++)
        if (streq(text->options[i].section, "Unit") &&
            (streq(text->options[i].name, "Requires") || streq(text->options[i].name, "BindsTo")))
            xfleet_split_words(text->options[i].value, &names);
    for (size_t i = 0; i < names.count; i++) {
        const struct apply_file *other = apply_files_find(files, names.items[i]);
        _cleanup_(requirements_freep) struct requirements *r =
            other != NULL ? requirements_new(other->local->file, other->name) : NULL;

        if (other != NULL && !r->job.run_once && !is_placed_by(file, other) && !is_placed_by(other, file) &&
            advise_tie(files, graph, file, other))
            apply_source_warn(
                files->source, file->local,
                "it requires %s, and does not start on a machine without it: add "
                "`MachineOf=%s`" FOR_UNIT_FILES(" to [X-Fleet]") ", or use `Announce=` and `Needs=` instead",
                other->name, other->name);
    }
}

/* systemd passes a stop, restart or reload on only to the units of its own host. */
static void check_group(const struct apply_files *files, struct peer_graph *graph,
                        const struct apply_file *file, const struct unit_option *option)
{
    static const char *const ties[] = {"PartOf", "PropagatesReloadTo", "PropagatesStopTo",
                                       "ReloadPropagatedFrom", "StopPropagatedFrom"};
    _cleanup_(strlist_done) struct strlist names = {0};

    if (streq(option->section, "Unit") && STR_INDEX(ties, option->name) >= 0)
        instances_split_names(file->name, option->value, &names);
    for (size_t i = 0; i < names.count; i++) {
        const struct apply_file *other = find_file(files, names.items[i]);

        if (other != NULL && !is_placed_by(file, other) && !is_placed_by(other, file) &&
            advise_tie(files, graph, file, other))
            apply_source_warn(files->source, file->local,
                              "%s=%s has no effect while the two are on different machines: add "
                              "`MachineOf=%s`" FOR_UNIT_FILES(" to [X-Fleet]"),
                              option->name, names.items[i], names.items[i]);
    }
}

/* systemd makes such instances of a service's template itself. It cannot do that with a Quadlet file. */
static void check_instances(const struct apply_files *files, const struct apply_file *file)
{
    _cleanup_(strlist_done) struct strlist instances = {0};

    instances_find(file->local->file, file->name, &instances);
    for (size_t i = 0; i < instances.count; i++) {
        _cleanup_(freep) char *name = instances_template(instances.items[i]);
        const struct apply_file *template = apply_files_find(files, name);

        if (template != NULL && quadlet_stored_name(template->local->file) != NULL &&
            !local_file_has_replicas(template->local) && apply_files_find(files, instances.items[i]) == NULL)
            apply_source_warn(files->source, file->local,
                              "systemd cannot make %s from %s: add that instance as a link to the template",
                              instances.items[i], apply_source_title(files->source, template->local));
    }
}

void neighbours_warn(const struct apply_files *files, struct peer_graph *graph)
{
    _cleanup_(json_decrefp) json_t *firsts = json_object(), *owners = json_object();

    for (size_t i = 0; i < files->count; i++) {
        const struct apply_file *file = &files->items[i];
        _cleanup_(quadlet_freep) struct quadlet *quadlet = quadlet_new(file->local->file, file->name);

        check_instances(files, file);
        for (size_t j = 0; j < file->local->file->count; j++)
            check_group(files, graph, file, &file->local->file->options[j]);
        check_required(files, graph, file);
        if (quadlet == NULL)
            continue;
        for (size_t j = 0; j < quadlet->mount_count; j++) {
            _cleanup_(freep) char *thing =
                quadlet->mounts[j].is_volume ? xasprintf("the volume %s", quadlet->mounts[j].source) : NULL;

            if (thing != NULL)
                check_shared(files, graph, file, thing, firsts);
        }
        check_name(files, file, owners);
    }
}
