/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/waiting.h"

#include <stdlib.h>
#include <string.h>
#include <utlist.h>

#include "base/alloc.h"

/* ---- the order of placing ---- */

struct order_key {
    const struct planner *planner;
    int group;
    uint32_t unit; /* NONE: before all units of the group. */
};

static struct order_key key_of(const struct planner *p, uint32_t id)
{
    return (struct order_key){p, planner_group(p, id), id};
}

static int compare_order(const void *data, union ordered_item item)
{
    const struct order_key *key = data;
    const struct cluster_unit *units = key->planner->cluster.units;
    const int group = planner_group(key->planner, item.number);

    if (key->group != group)
        return key->group - group;
    if (key->unit == NONE)
        return -1;
    return group == GROUP_JOBS ? queue_compare(units[key->unit].facts, units[item.number].facts)
                               : strcmp(units[key->unit].facts->name, units[item.number].facts->name);
}

static void set_add(const struct planner *p, struct ordered *set, uint32_t id)
{
    const struct order_key key = key_of(p, id);

    ordered_add(set, compare_order, &key, (union ordered_item){.number = id});
}

static void set_remove(const struct planner *p, struct ordered *set, uint32_t id)
{
    const struct order_key key = key_of(p, id);

    ordered_remove(set, compare_order, &key);
}

static uint32_t next_unit(struct ordered_cursor *at)
{
    union ordered_item item;

    return ordered_next(at, &item) ? item.number : NONE;
}

uint32_t waiting_first(const struct planner *p, int group)
{
    struct ordered_cursor at =
        ordered_seek(&p->waiting.candidates, compare_order, &(struct order_key){p, group, NONE});

    return next_unit(&at);
}

uint32_t waiting_next(const struct planner *p, uint32_t id)
{
    const struct order_key key = key_of(p, id);
    struct ordered_cursor at = ordered_seek(&p->waiting.candidates, compare_order, &key);
    const uint32_t next = next_unit(&at);

    return next == id ? next_unit(&at) : next;
}

size_t waiting_position(const struct planner *p, uint32_t job)
{
    const struct order_key key = key_of(p, job);

    return ordered_rank(ordered_seek(&p->queue.jobs, compare_order, &key)) + 1;
}

/* ---- candidates ---- */

static uint32_t first_parked(const struct unit_class *class)
{
    struct ordered_cursor at = ordered_begin(&class->parked);

    return next_unit(&at);
}

static void leave_set(struct planner *p, uint32_t id)
{
    struct place *place = &p->places[id];

    if (place->wait == WAIT_CANDIDATE)
        set_remove(p, &p->waiting.candidates, id);
    else if (place->wait == WAIT_PARKED)
        set_remove(p, &place->class->parked, id);
    p->waiting.replacer_count -= place->is_replacer;
    place->is_replacer = false;
}

static void set_awake(struct planner *p, struct unit_class *class)
{
    if (class->asleep)
        DL_DELETE(p->waiting.sleepers[class->events], class);
    class->asleep = false;
}

static void set_candidate(struct planner *p, uint32_t id)
{
    struct place *place = &p->places[id];

    leave_set(p, id);
    set_add(p, &p->waiting.candidates, id);
    place->wait = WAIT_CANDIDATE;
    place->is_replacer = p->cluster.units[id].ties->replaces.count > 0;
    p->waiting.replacer_count += place->is_replacer;
}

/* Wakes the units that go where this one is, and those that go where these are. Each is alone in its class.
 */
static void wake_dependents(struct planner *p, uint32_t id)
{
    _cleanup_(id_list_done) struct id_list woken = {0};

    for (size_t done = 0; id != NONE; id = done < woken.count ? woken.items[done++] : NONE) {
        const struct id_list *lists[] = {&p->cluster.units[id].ties->followers,
                                         &p->cluster.units[id].ties->timers};

        for (size_t i = 0; i < ARRAY_SIZE(lists); i++)
            for (size_t j = 0; j < lists[i]->count; j++) {
                const uint32_t other = lists[i]->items[j];

                if (p->places[other].class == NULL || !p->places[other].class->asleep)
                    continue;
                set_awake(p, p->places[other].class);
                set_candidate(p, other);
                id_list_add(&woken, other);
            }
    }
}

/* A dependent unit takes part again, too: it may bring this one forward in the order of placing. */
static void add_candidate(struct planner *p, uint32_t id)
{
    set_candidate(p, id);
    wake_dependents(p, id);
}

static void free_class(struct planner *p, struct unit_class *class)
{
    set_awake(p, class);
    HASH_DEL(p->waiting.classes, class);
    ordered_done(&class->parked);
    free(class->reason);
    free(class->key);
    free(class);
}

void waiting_add(struct planner *p, uint32_t id)
{
    const struct cluster_unit *unit = &p->cluster.units[id];

    p->waiting.count++;
    p->places[id].wait = WAIT_APART;
    if (unit->job && !unit->external)
        set_add(p, &p->queue.jobs, id);
    if (!unit->external && !queue_is_held(p, id))
        add_candidate(p, id);
}

void waiting_remove(struct planner *p, uint32_t id)
{
    struct place *place = &p->places[id];
    struct unit_class *class = place->class;

    if (place->wait == WAIT_NONE)
        return;
    p->waiting.count--;
    if (p->cluster.units[id].job)
        set_remove(p, &p->queue.jobs, id);
    leave_set(p, id);
    place->wait = WAIT_NONE;
    place->class = NULL;
    if (class != NULL && --class->member_count == 0)
        free_class(p, class);
    else if (class != NULL && !class->asleep && class->parked.count > 0)
        add_candidate(p, first_parked(class));
}

void waiting_renew(struct planner *p, uint32_t id)
{
    if (p->places[id].wait == WAIT_NONE)
        return;
    waiting_remove(p, id);
    waiting_add(p, id);
}

static void unpark_all(struct planner *p)
{
    for (const struct unit_class *class = p->waiting.classes; class != NULL; class = class->hh.next)
        while (class->parked.count > 0)
            set_candidate(p, first_parked(class));
}

void waiting_renew_all(struct planner *p)
{
    unpark_all(p);
    for (struct ordered_cursor at = ordered_begin(&p->waiting.candidates); p->waiting.classes != NULL;) {
        struct unit_class *class = TAKE_PTR(p->places[next_unit(&at)].class);

        if (class != NULL && --class->member_count == 0)
            free_class(p, class);
    }
}

void waiting_expect_evictions(struct planner *p)
{
    if (p->waiting.replacer_count > 0)
        unpark_all(p);
}

void waiting_done(struct planner *p)
{
    while (p->waiting.classes != NULL)
        free_class(p, p->waiting.classes);
    ordered_done(&p->waiting.candidates);
    ordered_done(&p->queue.jobs);
    free(p->waiting.departed.items);
}

/* ---- events ---- */

/* The events for which the unit may have to wait. Its own departure causes the same for others. */
static unsigned events_of(const struct cluster_unit *unit)
{
    const size_t patterns = unit->ties->conflicts.count + unit->ties->conflicted_by.count +
                            unit->ties->replaces.count + unit->ties->replaced_by.count;

    return (unit->reserves || unit->job ? WAKE_ROOM : 0) |
           (patterns > 0 || unit->port_bits != 0 ? WAKE_RIVALS : 0);
}

static unsigned instance_events(const struct cluster_unit *unit)
{
    return unit->template != NULL && unit->template->watched ? WAKE_INSTANCES : 0;
}

void waiting_confirm_departure(struct planner *p, uint32_t id)
{
    if (p->places[id].left != NONE)
        p->waiting.events |= events_of(&p->cluster.units[id]) | instance_events(&p->cluster.units[id]);
    p->places[id].left = NONE;
}

void waiting_note_departure(struct planner *p, uint32_t id)
{
    struct place *place = &p->places[id];

    if (place->left != place->machine)
        waiting_confirm_departure(p, id);
    if (place->left == NONE)
        id_list_add(&p->waiting.departed, id);
    place->left = place->machine;
}

void waiting_note_arrival(struct planner *p, uint32_t id)
{
    if (p->places[id].left != p->places[id].machine)
        p->waiting.events |= instance_events(&p->cluster.units[id]); /* GatherBy= follows the majority. */
    wake_dependents(p, id);
}

static void wake_class(struct planner *p, struct unit_class *class)
{
    set_awake(p, class);
    if (class->parked.count > 0)
        add_candidate(p, first_parked(class));
}

void waiting_note_machine(struct planner *p, uint32_t machine)
{
    struct waiting *w = &p->waiting;

    w->events |= WAKE_MACHINES;
    /* Waking a class may wake others, so they are found first. */
    for (unsigned events = WAKE_OWN; events < WAKE_ALL && (w->events & WAKE_ALL) == 0; events++) {
        _cleanup_(id_list_done) struct id_list units = {0};

        for (const struct unit_class *class = w->sleepers[events]; class != NULL; class = class->next)
            if (class->machine == machine && class->parked.count > 0)
                id_list_add(&units, first_parked(class));
            else if (class->machine == machine)
                w->events |= WAKE_OWN;
        for (size_t i = 0; i < units.count; i++)
            wake_class(p, p->places[units.items[i]].class);
    }
}

void waiting_wake(struct planner *p)
{
    struct waiting *w = &p->waiting;

    while (w->departed.count > 0) {
        const uint32_t id = w->departed.items[--w->departed.count];

        if (p->places[id].left == p->places[id].machine)
            p->places[id].left = NONE;
        waiting_confirm_departure(p, id);
    }
    for (unsigned events = 0; events < WAKE_ALL && w->events != 0; events++)
        while (w->sleepers[events] != NULL && ((events | WAKE_ALL) & w->events) != 0)
            wake_class(p, w->sleepers[events]);
    w->events = 0;
}

/* ---- classes ---- */

static void add_number(struct strbuf *key, uint64_t number)
{
    strbuf_add_bytes(key, &number, sizeof number);
}

static void add_text(struct strbuf *key, const char *text)
{
    strbuf_add_bytes(key, text != NULL ? text : "", text != NULL ? strlen(text) + 1 : 1);
}

static void add_patterns(struct strbuf *key, const struct pattern_list *patterns)
{
    add_number(key, patterns->count);
    for (size_t i = 0; i < patterns->count; i++)
        add_number(key, patterns->items[i]->index);
}

/* Whether it matters for the unit where certain other units are, or where it was itself. */
static bool is_tied(const struct planner *p, uint32_t id)
{
    const struct cluster_unit *unit = &p->cluster.units[id];
    _cleanup_(id_list_done) struct id_list twins = {0};

    if (unit->ties->peers.count + unit->ties->followers.count + unit->ties->timers.count +
                unit->ties->replaces.count + unit->ties->replaced_by.count >
            0 ||
        unit->service != NONE || unit->facts->copy_count > 0 || p->places[id].origin != NONE)
        return true;
    if (unit->port_bits == 0)
        return false;
    cluster_find_twins(&p->cluster, id, &twins); /* They may share a port with it (ports.h). */
    return twins.count > 0 || unit->facts->has_ended;
}

/* The id of the machine that takes this unit although it is cordoned; NULL: there is none. */
static const char *cordoned_home(const struct planner *p, uint32_t id)
{
    const char *before = p->cluster.units[id].facts->lost_machine;
    const uint32_t machine = before != NULL ? cluster_find_machine(&p->cluster, before) : NONE;

    return machine != NONE && p->cluster.machines[machine]->cordoned ? before : NULL;
}

/* All that decides where the unit fits, and what the reason says if that is nowhere. */
static void make_key(const struct planner *p, uint32_t id, struct strbuf *key)
{
    const struct cluster_unit *unit = &p->cluster.units[id];
    const struct requirements *r = unit->facts->requirements;

    if (is_tied(p, id)) {
        add_number(key, id);
        return;
    }
    add_number(key, 2u * unit->job + r->job.run_once);
    for (size_t i = 0; i < ARRAY_SIZE(r->reservation.memory); i++) { /* systemd's options reserve, too. */
        add_number(key, r->reservation.memory[i].bytes);
        add_number(key, r->reservation.memory[i].permyriad);
    }
    add_text(key, r->reservation.memory_option);
    add_text(key, r->restrictions);
    add_number(key, r->quadlet != NULL);
    add_number(key, quadlet_may_create_devices(r->quadlet));
    add_number(key, quadlet_devices(r->quadlet)->count);
    for (size_t i = 0; i < quadlet_devices(r->quadlet)->count; i++)
        add_text(key, quadlet_devices(r->quadlet)->items[i]);
    add_patterns(key, &unit->ties->conflicts);
    add_patterns(key, &unit->ties->conflicted_by);
    add_number(key, service_taken_count(&r->service));
    for (size_t i = 0; i < service_taken_count(&r->service); i++)
        add_number(key, 2u * service_taken(&r->service, i)->port + service_taken(&r->service, i)->udp);
    add_text(key, unit->template != NULL && (placement_relates(&r->placement) || unit->facts->shares_ports)
                      ? unit->template->name
                      : NULL);
    add_text(key, cordoned_home(p, id));
    for (size_t i = 0; i < r->credentials.count; i++)
        add_text(key, r->credentials.items[i].name);
    add_text(key, unit->facts->bound_to);
}

/* Returns NULL if the class does not exist, unless it 'creates' it. */
static struct unit_class *join_class(struct planner *p, uint32_t id, bool creates)
{
    _cleanup_(strbuf_done) struct strbuf key = {0};
    struct unit_class *class = p->places[id].class;

    if (class != NULL || (p->waiting.classes == NULL && !creates))
        return class;
    p->work += 4;
    make_key(p, id, &key);
    HASH_FIND(hh, p->waiting.classes, key.text, key.size, class);
    if (class == NULL && creates) {
        class = NEW0(struct unit_class);
        class->key = xmemdup(key.text, key.size);
        HASH_ADD_KEYPTR(hh, p->waiting.classes, class->key, key.size, class);
    }
    if (class != NULL)
        class->member_count++;
    return p->places[id].class = class;
}

/* With GatherBy= a unit stays a candidate, because each placement of another instance may let it fit. So does
 * a unit that depends on a candidate. */
static bool stays_candidate(const struct planner *p, uint32_t id)
{
    const struct cluster_unit *unit = &p->cluster.units[id];

    for (size_t i = 0; i < unit->ties->peers.count; i++)
        if (unit->ties->peers.items[i] != NONE &&
            p->places[unit->ties->peers.items[i]].wait == WAIT_CANDIDATE)
            return true;
    return unit->facts->requirements->placement.gather_by.count > 0 ||
           (unit->service != NONE && p->places[unit->service].wait == WAIT_CANDIDATE);
}

static void park(struct planner *p, uint32_t id)
{
    if (p->places[id].wait == WAIT_PARKED || stays_candidate(p, id))
        return;
    leave_set(p, id);
    set_add(p, &p->places[id].class->parked, id);
    p->places[id].wait = WAIT_PARKED;
}

bool waiting_is_hopeless(struct planner *p, uint32_t id)
{
    const struct unit_class *class;

    waiting_wake(p);
    class = join_class(p, id, false);
    if (class == NULL || !class->asleep)
        return false;
    park(p, id);
    return true;
}

/* Which machines matter to a waiting unit when they take units again. */
static unsigned machine_events(const struct planner *p, uint32_t id, bool dormant,
                               const struct id_list *confines)
{
    const struct cluster_unit *unit = &p->cluster.units[id];

    /* The machine that is kept for an earlier job depends on all machines. */
    if (confines == NULL || confines->count > 1 || unit->service != NONE || p->places[id].origin != NONE ||
        cordoned_home(p, id) != NULL || unit->ties->timers.count + unit->facts->copy_count > 0 ||
        (unit->job && !dormant))
        return WAKE_MACHINES;
    return confines->count == 1 ? WAKE_OWN : 0;
}

void waiting_park(struct planner *p, uint32_t id, bool dormant, const struct id_list *confines)
{
    const struct cluster_unit *unit = &p->cluster.units[id];
    const struct placement_rules *rules = &unit->facts->requirements->placement;
    const bool counts_instances = unit->template != NULL && rules->limit_count + rules->gather_by.count > 0;
    struct unit_class *class;

    if (p->reference)
        return;
    class = join_class(p, id, true);
    class->dormant = dormant && unit->service == NONE && unit->ties->timers.count == 0 &&
                     p->places[id].origin == NONE && cordoned_home(p, id) == NULL;
    class->events = class->dormant ? 0
                                   : events_of(unit) | (counts_instances ? WAKE_INSTANCES : 0) |
                                         (placement_keeps_apart(rules) ? WAKE_RIVALS : 0) |
                                         (unit->job && unit->reserves ? WAKE_QUEUE : 0);
    class->events |= machine_events(p, id, dormant, confines);
    class->machine = confines != NULL && confines->count == 1 ? confines->items[0] : NONE;
    if (counts_instances)
        unit->template->watched = true;
    class->asleep = true;
    DL_APPEND(p->waiting.sleepers[class->events], class);
    park(p, id);
}

void waiting_find_examples(const struct planner *p, struct id_list *ret)
{
    id_list_add_set(ret, &p->waiting.candidates);
    for (const struct unit_class *class = p->waiting.classes; class != NULL; class = class->hh.next)
        if (class->parked.count > 0 &&
            (!class->dormant || p->cluster.units[first_parked(class)].ties->peers.count > 0))
            id_list_add(ret, first_parked(class));
}
