/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/directory/starts_graph.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "units/instances.h"
#include "units/name.h"

/* ---- the graph ---- */

static int compare_node(const void *name, const void *node)
{
    return strcmp(name, ((const struct start_node *)node)->unit->name);
}

static int compare_aliases(const void *a, const void *b)
{
    return strcmp(((const struct start_alias *)a)->name, ((const struct start_alias *)b)->name);
}

struct start_node *starts_find(const struct starts *starts, const char *name)
{
    struct start_node *node =
        bsearch(name, starts->nodes, starts->count, sizeof *starts->nodes, compare_node);
    const struct start_alias key = {.name = (char *)name}, *alias;

    if (node != NULL || starts->alias_count == 0)
        return node;
    alias = bsearch(&key, starts->aliases, starts->alias_count, sizeof key, compare_aliases);
    return alias != NULL ? alias->node : NULL;
}

static void read_aliases(struct starts *starts)
{
    for (size_t i = 0; i < starts->count; i++) {
        _cleanup_(strlist_done) struct strlist names = {0};
        struct start_node *node = &starts->nodes[i];

        instances_find_aliases(node->unit->file, node->unit->name, &names);
        GROW(starts->aliases, starts->alias_capacity, starts->alias_count + names.count);
        for (size_t j = 0; j < names.count; j++)
            starts->aliases[starts->alias_count++] = (struct start_alias){xstrdup(names.items[j]), node};
    }
    if (starts->alias_count > 1)
        qsort(starts->aliases, starts->alias_count, sizeof *starts->aliases, compare_aliases);
}

/* systemd knows aliases, but the scheduler does not. */
static void resolve_peers(const struct starts *starts, struct unit_file *file)
{
    for (size_t i = 0; i < file->count; i++) {
        struct unit_option *option = &file->options[i];
        const struct start_node *peer =
            streq(option->section, XFLEET_SECTION) && streq(option->name, "MachineOf")
                ? starts_find(starts, option->value)
                : NULL;

        if (peer == NULL)
            continue;
        free(option->value);
        option->value = xstrdup(peer->unit->name);
    }
}

bool start_node_is_sent_along(const struct start_node *node)
{
    return unit_name_is_template(node->unit->name) && !node->requirements->has_replicas;
}

/* The node that stands for the unit that 'by' names. A template with replicas stands only for the instance
 * that another template names with "%i". */
static struct start_node *find_named(const struct starts *starts, const struct start_node *by,
                                     const char *name)
{
    struct start_node *node = starts_find(starts, name);
    _cleanup_(freep) char *template = node == NULL ? unit_name_template(name) : NULL;

    if (template != NULL)
        node = starts_find(starts, template);
    if (node == NULL || !unit_name_is_template(node->unit->name) || start_node_is_sent_along(node))
        return node;
    return template == NULL && unit_name_is_template(by->unit->name) ? node : NULL;
}

static void add_edge(struct start_node *from, struct start_node *to, enum start_kind kind)
{
    struct start_edge *edge;

    if (to == NULL || to == from)
        return;
    edge = NEW0(struct start_edge);
    *edge =
        (struct start_edge){.from = from, .to = to, .kind = kind, .next_out = from->out, .next_in = to->in};
    from->out = to->in = edge;
    to->is_triggered = to->is_triggered || kind == START_TIMER || kind == START_PATH;
}

static void read_dependency(struct starts *starts, struct start_node *node, const struct unit_option *option)
{
    static const char *const handlers[] = {"OnFailure", "OnSuccess"},
                             *const pulls[] = {"Wants", "Requires", "BindsTo", "Upholds"},
                             *const reverse[] = {"WantedBy", "RequiredBy", "UpheldBy"};
    const bool is_unit = streq(option->section, "Unit"),
               is_handler = is_unit && STR_INDEX(handlers, option->name) >= 0,
               is_reverse = streq(option->section, "Install") && STR_INDEX(reverse, option->name) >= 0;
    _cleanup_(strlist_done) struct strlist names = {0};

    if (is_handler || is_reverse || (is_unit && STR_INDEX(pulls, option->name) >= 0))
        instances_split_names(node->unit->name, option->value, &names);
    for (size_t i = 0; i < names.count; i++) {
        struct start_node *other = find_named(starts, node, names.items[i]);

        if (!is_reverse)
            add_edge(node, other, is_handler ? START_HANDLER : START_PULL);
        else if (other != NULL)
            add_edge(other, node, START_PULL);
        else
            node->is_enabled = true;
    }
}

static void read_edges(struct starts *starts, struct start_node *node)
{
    const struct starts_unit *unit = node->unit;
    _cleanup_(freep) char *activated = instances_activated(unit->file, unit->name);

    if (activated != NULL)
        add_edge(node, find_named(starts, node, activated),
                 str_has_suffix(unit->name, ".timer")  ? START_TIMER
                 : str_has_suffix(unit->name, ".path") ? START_PATH
                                                       : START_SOCKET);
    for (size_t i = 0; i < unit->file->count; i++)
        read_dependency(starts, node, &unit->file->options[i]);
    for (size_t i = 0; i < node->requirements->machine_of.count; i++) {
        struct start_node *peer = starts_find(starts, node->requirements->machine_of.items[i]);

        if (peer != NULL)
            peer->has_followers = true;
    }
}

/* ---- who waits for an event ---- */

/* Whether the file says that the unit is to run all the time. */
static bool is_long_running(const struct start_node *node)
{
    const struct requirements *r = node->requirements;

    return !r->job.ends && (node->is_enabled || r->service.announces || r->has_replicas || r->update.is_set);
}

bool start_node_is_command(const struct start_node *node)
{
    const char *remains = unit_file_get(node->unit->file, "Service", "RemainAfterExit");

    return node->requirements->job.ends && !node->requirements->job.run_once &&
           (remains == NULL || xfleet_is_false(remains));
}

/* Whether the edge makes its end wait for an event, unless a launched unit pulls that in. A service that
 * waits must not take the services along that it needs, such as the database of a backup. */
static bool defers(const struct start_edge *edge)
{
    if (edge->to->is_triggered || edge->to->unit->is_implicit)
        return true;
    if (is_long_running(edge->to))
        return false;
    return edge->kind != START_PULL ||
           (edge->from->waits &&
            (str_has_suffix(edge->from->unit->name, ".target") || start_node_is_command(edge->to)));
}

static void enqueue(struct starts *starts, struct start_node *node)
{
    node->is_queued = true;
    starts->queue[starts->queued++] = node;
}

static void empty_queue(struct starts *starts)
{
    while (starts->queued > 0)
        starts->queue[--starts->queued]->is_queued = false;
}

static void mark_deferred(struct starts *starts, const struct start_node *node)
{
    for (const struct start_edge *edge = node->out; edge != NULL; edge = edge->next_out)
        if (!edge->to->waits && defers(edge)) {
            edge->to->waits = true;
            enqueue(starts, edge->to);
        }
}

static void find_waiting(struct starts *starts)
{
    for (size_t i = 0; i < starts->count; i++)
        mark_deferred(starts, &starts->nodes[i]);
    for (size_t i = 0; i < starts->queued; i++)
        mark_deferred(starts, starts->queue[i]);
    empty_queue(starts);
}

/* Queues the units to be launched, which includes those that they pull in. */
static void queue_launched(struct starts *starts)
{
    for (size_t i = 0; i < starts->count; i++)
        if (!starts->nodes[i].waits)
            enqueue(starts, &starts->nodes[i]);
    for (size_t i = 0; i < starts->queued; i++)
        for (const struct start_edge *edge = starts->queue[i]->out; edge != NULL; edge = edge->next_out)
            if (edge->kind == START_PULL && edge->to->waits && !edge->to->is_triggered &&
                !edge->to->unit->is_implicit) {
                edge->to->waits = false;
                enqueue(starts, edge->to);
            }
}

/* Units that are started only by each other would never run, so they are launched. */
static void queue_waiting(struct starts *starts)
{
    for (size_t i = 0; i < starts->queued; i++)
        for (const struct start_edge *edge = starts->queue[i]->out; edge != NULL; edge = edge->next_out) {
            if (edge->to->is_queued ||
                (edge->to->is_triggered && edge->kind != START_TIMER && edge->kind != START_PATH))
                continue;
            edge->to->unit->starter = edge->from->unit->name;
            enqueue(starts, edge->to);
        }
    for (size_t i = 0; i < starts->count; i++)
        if (!starts->nodes[i].is_queued) {
            starts->nodes[i].waits = false;
            enqueue(starts, &starts->nodes[i]);
        }
}

struct starts *starts_new(struct starts_unit *const *units, size_t count)
{
    struct starts *starts = NEW0(struct starts);

    starts->count = count;
    starts->nodes = xcalloc(count, sizeof *starts->nodes);
    starts->queue = xcalloc(count, sizeof(struct start_node *));
    for (size_t i = 0; i < count; i++)
        starts->nodes[i].unit = units[i];
    read_aliases(starts);
    for (size_t i = 0; i < count; i++) {
        resolve_peers(starts, units[i]->file);
        starts->nodes[i].requirements = requirements_new(units[i]->file, units[i]->name);
    }
    for (size_t i = 0; i < count; i++)
        read_edges(starts, &starts->nodes[i]);
    find_waiting(starts);
    queue_launched(starts);
    queue_waiting(starts);
    return starts;
}

void starts_free(struct starts *starts)
{
    if (starts == NULL)
        return;
    for (size_t i = 0; i < starts->count; i++) {
        for (struct start_edge *edge = starts->nodes[i].out, *next; edge != NULL; edge = next) {
            next = edge->next_out;
            free(edge);
        }
        requirements_free(starts->nodes[i].requirements);
    }
    for (size_t i = 0; i < starts->alias_count; i++)
        free(starts->aliases[i].name);
    free(starts->aliases);
    free(starts->nodes);
    free(starts->queue);
    free(starts);
}
