/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a unit on the machines of the units that start it. */
#include <config.h>

#include <stdlib.h>

#include "base/alloc.h"
#include "units/check.h"
#include "units/directory/starts_graph.h"
#include "units/name.h"

#define CHAIN_MAX 64 /* Of MachineOf=. A cycle ends there, and the cluster refuses it. */

/* ---- where units are ---- */

/* What decides the node's machine: the MachineID= or the name of the unit at the end of its MachineOf=. */
static const char *anchor_of(const struct starts *starts, const struct start_node *node)
{
    for (size_t i = 0; i < CHAIN_MAX && node->requirements->machine_of.count > 0; i++) {
        const char *peer = node->requirements->machine_of.items[0];

        node = starts_find(starts, peer);
        if (node == NULL)
            return peer;
    }
    return node->requirements->has_machine_id ? node->requirements->machine_id : node->unit->name;
}

static bool are_together(const struct starts *starts, const struct start_node *a, const struct start_node *b)
{
    return streq(anchor_of(starts, a), anchor_of(starts, b)) ||
           strlist_has(&a->requirements->machine_of, b->unit->name) ||
           strlist_has(&b->requirements->machine_of, a->unit->name);
}

/* Whether its file leaves the choice of its machine to the cluster. */
static bool is_free(const struct start_node *node)
{
    const struct requirements *r = node->requirements;

    return !r->has_machine_id && r->machine_of.count == 0 && !r->global && r->placement.scheduler == NULL;
}

static bool fits_everywhere(const struct start_node *node)
{
    return node->requirements->restrictions == NULL && node->requirements->reservation.memory_option == NULL;
}

static bool is_activation(const struct start_edge *edge)
{
    return edge->kind == START_TIMER || edge->kind == START_PATH || edge->kind == START_SOCKET;
}

/* Whether the edge's units are yet to be brought together. The scheduler places a timer with its unit if the
 * timer is free; a global timer has a warning of its own (job_warnings.h). */
static bool is_open(const struct starts *starts, const struct start_edge *edge)
{
    const struct start_node *from = edge->from, *to = edge->to;

    if (to->requirements->global || start_node_is_sent_along(to) || (edge->kind == START_PULL && !to->waits))
        return false;
    if (edge->kind == START_TIMER && from->requirements->global)
        return false;
    if (edge->kind == START_TIMER && is_free(from) && !from->has_followers &&
        streq(from->requirements->timer_starts, to->unit->name))
        return false;
    return !are_together(starts, from, to);
}

/* Whether MachineOf= cannot follow the starter: it is on several machines, or leaves its machine when it has
 * succeeded, or would lose start-first updates or its place beside its service by a co-located unit. */
static bool cannot_be_followed(const struct start_edge *edge)
{
    const struct start_node *from = edge->from;
    const struct requirements *r = from->requirements;

    if (unit_name_is_template(from->unit->name) &&
        (!r->has_replicas || !unit_name_is_template(edge->to->unit->name)))
        return true;
    return r->global || r->update.start_first || (r->job.run_once && !from->waits) ||
           (r->timer_starts != NULL && edge->kind != START_TIMER);
}

/* The first edge because of which the node must be on every machine, or NULL. */
static const struct start_edge *find_scattered(const struct starts *starts, const struct start_node *node)
{
    const struct start_node *first = NULL;

    for (const struct start_edge *edge = node->in; edge != NULL; edge = edge->next_in) {
        if (!is_open(starts, edge))
            continue;
        if (cannot_be_followed(edge) ||
            (!is_activation(edge) && first != NULL && !are_together(starts, first, edge->from)))
            return edge;
        if (first == NULL && !is_activation(edge))
            first = edge->from;
    }
    return NULL;
}

/* ---- changing files ---- */

/* Returns false, and changes nothing, if the file cannot have the line. */
static bool add_line(struct start_node *node, const char *option, const char *value)
{
    struct starts_unit *unit = node->unit;

    unit_file_add(unit->file, XFLEET_SECTION, option, value);
    if (unit_check(unit->name, unit->file, NULL) < 0) {
        unit_option_done(&unit->file->options[--unit->file->count]);
        return false;
    }
    unit->added = xasprintf("%s=%s", option, value);
    requirements_free(node->requirements);
    node->requirements = requirements_new(unit->file, unit->name);
    return true;
}

/* The value of MachineOf= that names the node; for a template, its instance of the same number. */
static char *peer_name(const struct start_node *node)
{
    return unit_name_instance(node->unit->name, "%i");
}

static bool follow(struct start_node *node, struct start_node *leader)
{
    _cleanup_(freep) char *peer = peer_name(leader);

    if (!is_free(node) || !add_line(node, "MachineOf", peer))
        return false;
    leader->has_followers = true;
    return true;
}

static bool has_followed(const struct start_node *node, const struct start_node *leader)
{
    _cleanup_(freep) char *peer = peer_name(leader);

    UNIT_OPTION_FOREACH (option, node->unit->stored, NULL, "MachineOf")
        if (streq(option->value, peer))
            return true;
    return false;
}

/* Whether the cluster has both units without a tie, and the started one may be running. That is how older
 * versions have applied them. */
static bool run_apart(const struct start_edge *edge)
{
    const struct start_node *from = edge->from, *to = edge->to;

    return from->unit->stored != NULL && to->unit->is_launched && !start_node_is_command(to) &&
           !has_followed(to, from) && !has_followed(from, to);
}

/* A unit that is launched may be running, so only a socket may draw it to another machine. A timer, path or
 * socket runs anywhere, so it follows a unit that does not. */
static bool bring_together(const struct start_edge *edge)
{
    if (run_apart(edge))
        return false;
    if (!is_activation(edge))
        return edge->to->waits && follow(edge->to, edge->from);
    if (!fits_everywhere(edge->to) && follow(edge->from, edge->to))
        return true;
    return follow(edge->to, edge->from) || follow(edge->from, edge->to);
}

/* Only for a command: a service or target that was launched earlier would run on every machine. */
static bool make_global(struct start_node *node)
{
    return node->waits && start_node_is_command(node) && is_free(node) && !node->has_followers &&
           add_line(node, "Global", "yes");
}

static void set_problem(const struct start_edge *edge, const char *line)
{
    struct starts_unit *unit = edge->to->unit;

    if (unit->problem == NULL)
        unit->problem =
            xasprintf("%s starts it, but the two may be on different machines: place it with %s in "
                      "[" XFLEET_SECTION "]",
                      edge->from->unit->name, line);
}

static void place(const struct starts *starts, struct start_node *node, bool may_add)
{
    const struct start_edge *scattered = find_scattered(starts, node);

    if (scattered != NULL) {
        if (!may_add || !make_global(node))
            set_problem(scattered, "Global=yes");
        return;
    }
    for (const struct start_edge *edge = node->in; edge != NULL; edge = edge->next_in)
        if (is_open(starts, edge) && !(may_add && bring_together(edge))) {
            _cleanup_(freep) char *peer = peer_name(edge->from), *line = xasprintf("MachineOf=%s", peer);

            set_problem(edge, line);
        }
}

void starts_find_open(const struct starts *starts, struct strlist *names)
{
    for (size_t i = 0; i < starts->count; i++)
        for (const struct start_edge *edge = starts->nodes[i].in; edge != NULL; edge = edge->next_in)
            if (!start_node_is_command(edge->to) && is_open(starts, edge)) {
                strlist_add(names, edge->from->unit->name);
                strlist_add(names, edge->to->unit->name);
            }
}

void starts_place(struct starts *starts, bool may_add)
{
    for (size_t i = 0; i < starts->queued; i++)
        place(starts, starts->queue[i], may_add);
}
