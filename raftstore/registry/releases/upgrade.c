/* SPDX-License-Identifier: Apache-2.0 */
/* Forms releases of the revisions from before the record: one for each request.
 *
 * The revisions of a request have the same time and user. They also have the same 'since', unless a rollout
 * has begun again. */
#include <config.h>

#include "raftstore/registry/releases/store.h"
#include "raftstore/registry/state.h"

struct item {
    const struct registry_unit *unit;
    struct registry_revision *revision;
};

/* Consecutive items. The first one has the earliest 'since'. */
struct request_items {
    const struct item *items;
    size_t count;
};

static int compare_numbers(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

static int compare_origins(const struct registry_revision *a, const struct registry_revision *b)
{
    return compare_numbers(a->wall_ms, b->wall_ms) ?: strcmp(a->user, b->user);
}

/* The order is total, because every host must get the same record. */
static int compare_items(const void *first, const void *second)
{
    const struct item *a = first, *b = second;
    int order = compare_origins(a->revision, b->revision);

    if (order == 0)
        order = compare_numbers(a->revision->since, b->revision->since);
    if (order == 0)
        order = strcmp(a->unit->name, b->unit->name);
    return order ?: compare_numbers(a->revision->number, b->revision->number);
}

static int compare_requests(const void *first, const void *second)
{
    const struct request_items *a = first, *b = second;

    return compare_numbers(a->items->revision->since, b->items->revision->since)
               ?: compare_items(a->items, b->items);
}

static bool is_of_release(const struct registry_unit *unit, const struct registry_revision *revision)
{
    if (revision->since == 0 || revision_is_automatic_rollback(revision))
        return false;
    if (revision == unit->revisions)
        return revision->restart == 0;
    return revision[-1].content != revision->content;
}

static bool has_unit(const struct request_items *request, const struct registry_unit *unit)
{
    for (size_t i = 0; i < request->count; i++)
        if (request->items[i].unit == unit)
            return true;
    return false;
}

static bool belongs_to(const struct request_items *request, const struct item *item)
{
    const struct registry_revision *first = request->items->revision;

    if (compare_origins(first, item->revision) != 0)
        return false;
    return first->since == item->revision->since ||
           (rollout_has_begun_again(item->revision) && !has_unit(request, item->unit));
}

/* If all its rollouts have begun again, only the leader's clock tells when the request was made. */
static bool was_made_before(const struct request_items *request, const struct request_items *other)
{
    if (!rollout_has_begun_again(request->items->revision) ||
        request->items->revision->wall_ms >= other->items->revision->wall_ms)
        return false;
    for (size_t i = 0; i < request->count; i++)
        if (has_unit(other, request->items[i].unit))
            return false;
    return true;
}

static void sort_requests(struct request_items *requests, size_t count)
{
    qsort(requests, count, sizeof *requests, compare_requests);
    for (size_t i = 1; i < count; i++)
        for (size_t at = i; at > 0 && was_made_before(&requests[at], &requests[at - 1]); at--) {
            const struct request_items later = requests[at - 1];

            requests[at - 1] = requests[at];
            requests[at] = later;
        }
}

/* The tag that the revision's own user has released with it; NULL: there is none. The caller owns it. */
static char *released_tag(const struct item *item)
{
    const struct registry_revision *revision = item->revision;
    const struct quadlet *quadlet;
    _cleanup_(freep) char *digest = NULL;

    if (revision == item->unit->revisions || strstr(revision->content->text, QUADLET_RELEASER_OPTION) == NULL)
        return NULL;
    quadlet = registry_requirements(item->unit, revision[-1].content)->quadlet;
    digest = xstrdup(quadlet != NULL ? quadlet->digest : "");
    quadlet = registry_requirements(item->unit, revision->content)->quadlet;
    if (quadlet == NULL || streq(quadlet->digest, digest) || !streq(quadlet->releaser, revision->user))
        return NULL;
    return xstrdup(quadlet->release);
}

static void add_release(struct registry *registry, const struct request_items *request)
{
    const struct registry_revision *first = request->items->revision;
    _cleanup_(freep) char *tag = first->back ? NULL : released_tag(request->items);
    Fleet__ReleaseNote note = FLEET__RELEASE_NOTE__INIT;
    struct registry_release *release;

    if (first->back)
        note.kind = FLEET__RELEASE_KIND__RELEASE_KIND_ROLLBACK;
    if (tag != NULL) {
        note.kind = FLEET__RELEASE_KIND__RELEASE_KIND_RELEASE;
        note.tag = tag;
    }
    release = releases_append(registry, request->items->unit->set, first->user, first->message, &note);
    release->id = first->since;
    release->wall_ms = first->wall_ms;
    for (const struct item *item = request->items; item < request->items + request->count; item++) {
        *NAME_MAP_ENSURE(&release->units, item->unit->name, struct release_unit) =
            (struct release_unit){item->revision->number, release_previous(item->unit, item->revision)};
        item->revision->release_id = release->id;
    }
    release_seal(release);
}

/* The caller owns the array. */
static struct item *list_items(const struct registry *registry, const char *id, size_t *ret_count)
{
    const struct registry_unit *unit;
    struct item *items = NULL;
    size_t count = 0, capacity = 0;

    REGISTRY_FOREACH (unit, registry, INDEX_SET, id)
        for (size_t i = 0; i < unit->revision_count; i++)
            if (is_of_release(unit, &unit->revisions[i])) {
                GROW(items, capacity, count + 1);
                items[count++] = (struct item){unit, &unit->revisions[i]};
            }
    *ret_count = count;
    return items;
}

static void form_releases(struct registry *registry, const char *id)
{
    size_t item_count, count = 0;
    _cleanup_(freep) struct item *items = list_items(registry, id, &item_count);
    _cleanup_(freep) struct request_items *requests = xcalloc(item_count, sizeof *requests);

    if (item_count == 0)
        return;
    qsort(items, item_count, sizeof *items, compare_items);
    for (size_t i = 0; i < item_count; i++) {
        if (count == 0 || !belongs_to(&requests[count - 1], &items[i]))
            requests[count++].items = &items[i];
        requests[count - 1].count++;
    }
    sort_requests(requests, count);
    for (size_t i = 0; i < count; i++)
        add_release(registry, &requests[i]);
    releases_trim(registry, id);
}

/* Earlier versions have not noted why a rollout was replaced, and have never gone back to such a revision. */
static void mark_faults(const struct registry_unit *unit)
{
    for (size_t i = 0; i < unit->revision_count; i++) {
        struct registry_revision *revision = &unit->revisions[i];

        revision->ended_by_fault =
            !revision->healthy && (revision->state == ROLLOUT_REPLACED ||
                                   (revision->state == ROLLOUT_DONE && revision->failed.count > 0));
    }
}

void registry_releases_begin(struct registry *registry)
{
    _cleanup_(strlist_done) struct strlist ids = {0};

    for (const struct registry_unit *unit = registry->units; unit != NULL; unit = unit->hh.next)
        mark_faults(unit);
    registry_index_add_keys(registry, INDEX_SET, &ids);
    strlist_sort(&ids);
    for (size_t i = 0; i < ids.count; i++)
        form_releases(registry, ids.items[i]);
}
