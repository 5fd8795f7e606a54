/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/ranking.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "constraints/room.h"
#include "constraints/spread.h"

/* Each takes 28 bytes for a machine. */
#define RANKINGS_MAX 256u

struct ranking_entry {
    uint32_t unmet, share, load; /* Items of the score. */
    uint32_t group;
    uint32_t position; /* In the group's heap; NONE: the machine is not in it. */
    bool matches;      /* It has the metadata. */
    bool allowed;      /* And it takes new units. */
};

/* The domains by which machines are grouped. */
struct grouping {
    const struct domain *domains[3 * SPREAD_KEYS_MAX];
    size_t count;
};

/* ---- heaps ---- */

static bool is_before(const struct planner *p, const struct ranking *ranking, uint32_t a, uint32_t b)
{
    const struct ranking_entry *x = &ranking->entries[a], *y = &ranking->entries[b];

    if (x->unmet != y->unmet)
        return x->unmet < y->unmet;
    if (x->share != y->share)
        return x->share < y->share;
    return x->load != y->load ? x->load < y->load : p->cluster.ranks[a] < p->cluster.ranks[b];
}

static void put(struct ranking *ranking, struct ranking_group *group, uint32_t position, uint32_t machine)
{
    group->heap[position] = machine;
    ranking->entries[machine].position = position;
}

/* Puts the machine where it belongs, beginning at a position that is free. */
static void sift(const struct planner *p, struct ranking *ranking, uint32_t machine, uint32_t position)
{
    struct ranking_group *group = &ranking->groups[ranking->entries[machine].group];

    for (; position > 0 && is_before(p, ranking, machine, group->heap[(position - 1) / 2]);
         position = (position - 1) / 2)
        put(ranking, group, position, group->heap[(position - 1) / 2]);
    for (uint32_t child; (child = 2 * position + 1) < group->count; position = child) {
        if (child + 1 < group->count && is_before(p, ranking, group->heap[child + 1], group->heap[child]))
            child++;
        if (!is_before(p, ranking, group->heap[child], machine))
            break;
        put(ranking, group, position, group->heap[child]);
    }
    put(ranking, group, position, machine);
}

static void update_machine(const struct planner *p, struct ranking *ranking, uint32_t id, uint32_t machine)
{
    const struct plan_machine *facts = p->cluster.machines[machine];
    struct ranking_entry *entry = &ranking->entries[machine];
    struct ranking_group *group = &ranking->groups[entry->group];
    const uint32_t position = entry->position;

    ranking->allowed_count -= entry->allowed;
    entry->allowed = entry->matches && facts->available && !facts->lost;
    ranking->allowed_count += entry->allowed;
    if (entry->allowed && room_fit(p, id, machine) == FIT_YES) {
        entry->share = room_score(p, id, machine);
        entry->load = (uint32_t)planner_load(p, machine);
        sift(p, ranking, machine, position != NONE ? position : group->count++);
    } else if (position != NONE) {
        entry->position = NONE;
        if (position < --group->count)
            sift(p, ranking, group->heap[group->count], position);
    }
}

/* ---- new rankings ---- */

static void find_grouping(const struct spread *s, struct grouping *ret)
{
    ret->count = 0;
    for (size_t i = 0; i < s->spread_count; i++)
        ret->domains[ret->count++] = s->spread[i].domain;
    for (size_t i = 0; i < s->gather_count; i++)
        ret->domains[ret->count++] = s->gather[i].domain;
    for (size_t i = 0; i < s->limit_count; i++)
        if (s->limits[i].domain != s->machines)
            ret->domains[ret->count++] = s->limits[i].domain;
}

static int compare_values(const void *a, const void *b, void *data)
{
    const struct grouping *grouping = data;

    for (size_t i = 0; i < grouping->count; i++) {
        const uint32_t *values = grouping->domains[i]->value_of;
        const uint32_t x = values[*(const uint32_t *)a], y = values[*(const uint32_t *)b];

        if (x != y)
            return x < y ? -1 : 1;
    }
    return 0;
}

static struct ranking *ranking_new(struct planner *p, uint32_t id, struct grouping *grouping)
{
    const struct cluster *c = &p->cluster;
    const struct requirements *r = c->units[id].facts->requirements;
    struct ranking *ranking = NEW0(struct ranking);
    size_t capacity = 0;

    ranking->packs_jobs = c->units[id].job && c->units[id].reserves;
    ranking->entries = xcalloc(c->machine_count, sizeof *ranking->entries);
    ranking->heaps = xcalloc(c->machine_count, sizeof *ranking->heaps);
    for (uint32_t m = 0; m < c->machine_count; m++)
        ranking->heaps[m] = m;
    if (grouping->count > 0)
        qsort_r(ranking->heaps, c->machine_count, sizeof *ranking->heaps, compare_values, grouping);
    for (size_t i = 0; i < c->machine_count; i++) {
        const uint32_t m = ranking->heaps[i];

        if (i == 0 || compare_values(&ranking->heaps[i - 1], &m, grouping) != 0) {
            GROW(ranking->groups, capacity, ranking->group_count + 1);
            ranking->groups[ranking->group_count++] = (struct ranking_group){.heap = &ranking->heaps[i]};
        }
        ranking->entries[m] = (struct ranking_entry){
            .unmet = spread_unmet(p, m),
            .group = (uint32_t)ranking->group_count - 1,
            .position = NONE,
            .matches = fit_has_metadata(c->machines[m], r),
        };
    }
    return ranking;
}

static void ranking_free(struct planner *p, struct ranking *ranking)
{
    HASH_DEL(p->rankings, ranking);
    free(ranking->groups);
    free(ranking->entries);
    free(ranking->heaps);
    free(ranking->key);
    free(ranking);
}

void rankings_forget(struct planner *p)
{
    while (p->rankings != NULL)
        ranking_free(p, p->rankings);
}

void rankings_forget_packing(struct planner *p)
{
    struct ranking *ranking, *next;

    HASH_ITER (hh, p->rankings, ranking, next)
        if (ranking->packs_jobs)
            ranking_free(p, ranking);
}

/* ---- the ranking of a unit ---- */

static void add_text(struct strbuf *key, const char *text)
{
    strbuf_add_bytes(key, text, strlen(text) + 1);
}

static void add_texts(struct strbuf *key, const struct strlist *texts)
{
    strbuf_add_bytes(key, &texts->count, sizeof texts->count);
    for (size_t i = 0; i < texts->count; i++)
        add_text(key, texts->items[i]);
}

static void make_key(const struct cluster_unit *unit, const struct grouping *grouping, struct strbuf *key)
{
    const struct requirements *r = unit->facts->requirements;
    const struct memory_amount *memory = r->reservation.memory;
    const uint64_t numbers[] = {2u * unit->job + unit->reserves,
                                memory[0].bytes,
                                memory[0].permyriad,
                                memory[1].bytes,
                                memory[1].permyriad,
                                r->reservation.cpu,
                                r->metadata_count,
                                r->placement.preferred.count};

    strbuf_add_bytes(key, numbers, sizeof numbers);
    add_text(key, r->quadlet != NULL ? r->quadlet->podman.version : "");
    add_texts(key, quadlet_devices(r->quadlet));
    strbuf_add(key, quadlet_may_create_devices(r->quadlet) ? "c" : "-");
    for (size_t i = 0; i < r->metadata_count; i++) {
        add_text(key, r->metadata[i].key);
        add_texts(key, &r->metadata[i].values);
        add_texts(key, &r->metadata[i].patterns);
        add_texts(key, &r->metadata[i].excluded);
    }
    for (size_t i = 0; i < r->placement.preferred.count; i++) {
        add_text(key, r->placement.preferred.items[i].key);
        add_text(key, r->placement.preferred.items[i].value);
    }
    for (size_t i = 0; i < grouping->count; i++)
        add_text(key, grouping->domains[i]->key);
}

const struct ranking *ranking_get(struct planner *p, uint32_t id)
{
    _cleanup_(strbuf_done) struct strbuf key = {0};
    struct grouping grouping;
    struct ranking *ranking;
    uint64_t behind = UINT64_MAX;

    find_grouping(&p->spread, &grouping);
    make_key(&p->cluster.units[id], &grouping, &key);
    HASH_FIND(hh, p->rankings, key.text, key.size, ranking);
    if (ranking != NULL) {
        behind = p->touched_count - ranking->seen;
        HASH_DEL(p->rankings, ranking);
    } else {
        if (HASH_COUNT(p->rankings) >= RANKINGS_MAX)
            ranking_free(p, p->rankings);
        ranking = ranking_new(p, id, &grouping);
        ranking->key = xmemdup(key.text, key.size);
    }
    HASH_ADD_KEYPTR(hh, p->rankings, ranking->key, key.size, ranking);
    if (behind > TOUCHED_MAX || behind > p->cluster.machine_count) {
        behind = p->cluster.machine_count;
        for (uint32_t m = 0; m < behind; m++)
            update_machine(p, ranking, id, m);
    } else {
        for (uint64_t i = ranking->seen; i < p->touched_count; i++)
            update_machine(p, ranking, id, p->touched[i % TOUCHED_MAX]);
    }
    ranking->seen = p->touched_count;
    p->work += behind / 4;
    return ranking;
}
