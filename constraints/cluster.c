/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/cluster.h"

#include <assert.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/str.h"

void id_list_add(struct id_list *list, uint32_t id)
{
    GROW(list->items, list->capacity, list->count + 1);
    list->items[list->count++] = id;
}

static void pattern_list_add(struct pattern_list *list, struct pattern *pattern)
{
    GROW(list->items, list->capacity, list->count + 1);
    list->items[list->count++] = pattern;
}

/* --- Looking up --- */

/* The first unit whose name is not less than the first 'size' bytes of 'text'. */
static size_t first_unit_from(const struct cluster *c, const char *text, size_t size)
{
    size_t low = 0, high = c->unit_count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (strncmp(c->units[middle].facts->name, text, size) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

uint32_t cluster_find_unit(const struct cluster *c, const char *name)
{
    size_t i = first_unit_from(c, name, strlen(name) + 1);

    return i < c->unit_count && streq(c->units[i].facts->name, name) ? (uint32_t)i : NONE;
}

const char *cluster_machine_name(const struct cluster *c, uint32_t machine)
{
    return c->machines[machine]->hostname != NULL ? c->machines[machine]->hostname : c->machines[machine]->id;
}

static size_t first_machine_from(const struct cluster *c, const char *text)
{
    size_t low = 0, high = c->machine_count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;

        if (strcmp(c->machines[middle]->id, text) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

uint32_t cluster_find_machine(const struct cluster *c, const char *id)
{
    size_t i = first_machine_from(c, id);

    return i < c->machine_count && streq(c->machines[i]->id, id) ? (uint32_t)i : NONE;
}

uint32_t cluster_find_home(const struct cluster *c, uint32_t unit)
{
    const char *home = c->units[unit].facts->home;

    return home != NULL ? cluster_find_machine(c, home) : NONE;
}

/* --- Patterns --- */

static void match_pattern(struct cluster *c, struct pattern *p)
{
    size_t prefix_size = strcspn(p->text, "*?[\\");
    uint32_t unit;

    if (p->text[prefix_size] == '\0') {
        unit = cluster_find_unit(c, p->text);
        if (unit != NONE && c->units[unit].active)
            id_list_add(&p->matched, unit);
        return;
    }
    for (size_t i = first_unit_from(c, p->text, prefix_size); i < c->unit_count; i++) {
        const char *name = c->units[i].facts->name;

        if (strncmp(name, p->text, prefix_size) != 0)
            break;
        if (c->units[i].active && requirements_glob(p->text, name))
            id_list_add(&p->matched, (uint32_t)i);
    }
}

/* Adds the patterns of unit 'id' to the table, each text once. */
static struct pattern_list intern(struct cluster *c, struct pattern **table, const struct strlist *texts,
                                  uint32_t id)
{
    struct pattern_list list = {0};

    for (size_t i = 0; i < texts->count; i++) {
        struct pattern *p;

        HASH_FIND_STR(*table, texts->items[i], p);
        if (p == NULL) {
            p = NEW0(struct pattern);
            p->text = texts->items[i];
            p->index = (uint32_t)HASH_COUNT(*table);
            HASH_ADD_KEYPTR(hh, *table, p->text, strlen(p->text), p);
            match_pattern(c, p);
        }
        if (p->owners.count > 0 && p->owners.items[p->owners.count - 1] == id)
            continue; /* The unit names the pattern twice. */
        id_list_add(&p->owners, id);
        pattern_list_add(&list, p);
    }
    return list;
}

static void index_patterns(struct cluster *c)
{
    struct pattern *p, *next;

    for (uint32_t i = 0; i < c->unit_count; i++) {
        struct cluster_unit *unit = &c->units[i];

        if (!unit->active)
            continue;
        unit->conflicts = intern(c, &c->conflicts, &unit->facts->requirements->conflicts, i);
        if (!unit->global)
            unit->replaces = intern(c, &c->replaces, &unit->facts->requirements->replaces, i);
    }
    HASH_ITER (hh, c->conflicts, p, next) /* In the order of insertion. */
        for (size_t i = 0; i < p->matched.count; i++)
            pattern_list_add(&c->units[p->matched.items[i]].conflicted_by, p);
    HASH_ITER (hh, c->replaces, p, next) {
        size_t kept = 0;

        for (size_t i = 0; i < p->matched.count; i++) {
            if (c->units[p->matched.items[i]].global)
                continue;
            pattern_list_add(&c->units[p->matched.items[i]].replaced_by, p);
            p->matched.items[kept++] = p->matched.items[i];
        }
        p->matched.count = kept;
    }
}

/* --- Circles of Replaces ---
 * A unit drives away the units that it replaces, and those take their followers along. If that leads back to
 * the first unit, there would be no end to it, so Replaces does not count within such a circle. The circles
 * are the strongly connected components of a graph with the edges unit -> pattern in its Replaces -> matched
 * unit, and unit -> follower. They are found by Tarjan's algorithm, with an explicit stack. Components are
 * numbered as they are completed, so a unit that replaces another one has a greater number. */

struct node {
    uint32_t number, low; /* 0: not visited. */
    uint32_t component;   /* NONE: the component is not completed. */
    uint32_t next;        /* The next edge to follow. */
};

struct tarjan {
    const struct cluster *c;
    struct pattern **patterns;
    struct node *nodes; /* Units, then patterns. */
    struct id_list path, open;
    uint32_t seen, components;
};

static uint32_t edge(const struct tarjan *t, uint32_t node, uint32_t i)
{
    if (node < t->c->unit_count) {
        const struct cluster_unit *unit = &t->c->units[node];

        if (i < unit->replaces.count)
            return (uint32_t)t->c->unit_count + unit->replaces.items[i]->index;
        i -= (uint32_t)unit->replaces.count;
        return i < unit->followers.count ? unit->followers.items[i] : NONE;
    } else {
        const struct id_list *list = &t->patterns[node - t->c->unit_count]->matched;

        return i < list->count ? list->items[i] : NONE;
    }
}

static void enter(struct tarjan *t, uint32_t node)
{
    t->nodes[node].number = t->nodes[node].low = ++t->seen;
    id_list_add(&t->path, node);
    id_list_add(&t->open, node);
}

static void leave(struct tarjan *t, uint32_t node)
{
    struct node *n = &t->nodes[node];
    uint32_t member;

    t->path.count--;
    if (t->path.count > 0) {
        struct node *parent = &t->nodes[t->path.items[t->path.count - 1]];

        parent->low = n->low < parent->low ? n->low : parent->low;
    }
    if (n->low != n->number)
        return;
    do {
        member = t->open.items[--t->open.count];
        t->nodes[member].component = t->components;
    } while (member != node);
    t->components++;
}

static void walk(struct tarjan *t, uint32_t start)
{
    enter(t, start);
    while (t->path.count > 0) {
        uint32_t node = t->path.items[t->path.count - 1], to = edge(t, node, t->nodes[node].next++);

        if (to == NONE)
            leave(t, node);
        else if (t->nodes[to].number == 0)
            enter(t, to);
        else if (t->nodes[to].component == NONE && t->nodes[to].number < t->nodes[node].low)
            t->nodes[node].low = t->nodes[to].number;
    }
}

static void find_circles(struct cluster *c)
{
    size_t pattern_count = HASH_COUNT(c->replaces), node_count = c->unit_count + pattern_count;
    struct tarjan t = {.c = c};
    struct pattern *p, *next;

    if (pattern_count == 0)
        return;
    t.patterns = xcalloc(pattern_count, sizeof(struct pattern *));
    t.nodes = xcalloc(node_count, sizeof *t.nodes);
    HASH_ITER (hh, c->replaces, p, next)
        t.patterns[p->index] = p;
    for (size_t i = 0; i < node_count; i++)
        t.nodes[i].component = NONE;
    for (uint32_t i = 0; i < c->unit_count; i++)
        if (t.nodes[i].number == 0)
            walk(&t, i);
    for (size_t i = 0; i < c->unit_count; i++)
        c->units[i].circle = t.nodes[i].component;
    free(t.patterns);
    free(t.nodes);
    free(t.path.items);
    free(t.open.items);
}

/* --- Timers and what they start ---
 * A timer goes where the unit is that it starts, as if it had that in its MachineOf. But nobody has asked for
 * this tie, so it gives way: a timer that does not fit there goes elsewhere, and one that has a MachineOf, or
 * is in one, has no such tie. */

static void find_services(struct cluster *c)
{
    for (uint32_t i = 0; i < c->unit_count; i++) {
        struct cluster_unit *timer = &c->units[i], *service;
        const char *name = timer->facts->requirements->timer_starts;
        uint32_t id;

        if (name == NULL)
            continue;
        id = cluster_find_unit(c, name);
        service = id != NONE ? &c->units[id] : NULL;
        if (service == NULL || !timer->active || timer->global || timer->external || !service->active ||
            service->global || timer->peers.count + timer->followers.count > 0 ||
            service->facts->requirements->timer_starts != NULL)
            continue;
        timer->service = id;
        id_list_add(&service->timers, i);
        id_list_add(&c->timers, i);
    }
}

/* --- Life --- */

static int compare_machines(const void *a, const void *b)
{
    return strcmp((*(const struct plan_machine *const *)a)->id, (*(const struct plan_machine *const *)b)->id);
}

static int compare_units(const void *a, const void *b)
{
    return strcmp(((const struct cluster_unit *)a)->facts->name,
                  ((const struct cluster_unit *)b)->facts->name);
}

static void read_placement(struct cluster_unit *unit)
{
    const struct requirements *r = unit->facts->requirements;

    unit->external = r->placement.scheduler != NULL;
    unit->reserves = r->reservation.memory_option != NULL || r->reservation.cpu > 0;
    unit->job = r->job.run_once && !r->global && unit->facts->desired == UNIT_STATE_LAUNCHED;
    unit->weighs =
        unit->job || unit->reserves || placement_relates(&r->placement) || r->placement.preferred.count > 0;
}

static void find_peers(struct cluster *c, const struct plan_facts *facts, uint32_t id)
{
    struct cluster_unit *unit = &c->units[id];
    const struct strlist *names = &unit->facts->requirements->machine_of;

    for (size_t i = 0; i < names->count; i++) {
        const uint32_t peer = cluster_find_unit(c, names->items[i]);

        if (peer != NONE
                ? c->units[peer].facts->has_ended
                : facts->destroyed_jobs != NULL && strlist_has(facts->destroyed_jobs, names->items[i]))
            continue;
        strlist_add(&unit->peer_names, names->items[i]);
        id_list_add(&unit->peers, peer);
        if (peer != NONE && unit->active && c->units[peer].active)
            id_list_add(&c->units[peer].followers, id);
    }
}

void cluster_init(struct cluster *c, const struct plan_facts *facts)
{
    assert(facts->unit_count < NONE / 2 && facts->machine_count < NONE);
    *c = (struct cluster){.machine_count = facts->machine_count, .unit_count = facts->unit_count};
    c->machines = xcalloc(c->machine_count, sizeof *c->machines);
    for (size_t i = 0; i < c->machine_count; i++)
        c->machines[i] = &facts->machines[i];
    qsort(c->machines, c->machine_count, sizeof *c->machines, compare_machines);
    for (size_t i = 1; i < c->machine_count; i++)
        assert(!streq(c->machines[i - 1]->id, c->machines[i]->id));

    c->units = xcalloc(c->unit_count, sizeof *c->units);
    for (size_t i = 0; i < c->unit_count; i++) {
        c->units[i].facts = &facts->units[i];
        c->units[i].active = facts->units[i].desired != UNIT_STATE_INACTIVE;
        c->units[i].global = facts->units[i].requirements->global;
        c->units[i].service = NONE;
        read_placement(&c->units[i]);
        c->any_job |= c->units[i].job;
    }
    qsort(c->units, c->unit_count, sizeof *c->units, compare_units);
    for (size_t i = 1; i < c->unit_count; i++)
        assert(!streq(c->units[i - 1].facts->name, c->units[i].facts->name));
    for (uint32_t i = 0; i < c->unit_count; i++)
        if (c->units[i].active && c->units[i].global) {
            c->units[i].global_index = (uint32_t)c->globals.count;
            id_list_add(&c->globals, i);
        }
    for (uint32_t i = 0; i < c->unit_count; i++)
        find_peers(c, facts, i);
    find_services(c);
    index_patterns(c);
    find_circles(c);
}

static void free_patterns(struct pattern **table)
{
    struct pattern *p, *next;

    HASH_ITER (hh, *table, p, next) {
        HASH_DEL(*table, p);
        free(p->owners.items);
        free(p->matched.items);
        free(p);
    }
}

void cluster_done(struct cluster *c)
{
    for (size_t i = 0; i < c->unit_count; i++) {
        strlist_done(&c->units[i].peer_names);
        free(c->units[i].peers.items);
        free(c->units[i].followers.items);
        free(c->units[i].timers.items);
        free(c->units[i].conflicts.items);
        free(c->units[i].conflicted_by.items);
        free(c->units[i].replaces.items);
        free(c->units[i].replaced_by.items);
    }
    free(c->units);
    free(c->machines);
    free(c->globals.items);
    free(c->timers.items);
    free_patterns(&c->conflicts);
    free_patterns(&c->replaces);
    *c = (struct cluster){0};
}
