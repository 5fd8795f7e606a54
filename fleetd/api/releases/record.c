/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/releases/record.h"

#include <errno.h>
#include <inttypes.h>

#include "base/alloc.h"
#include "fleetd/api/releases/scope.h"
#include "fleetd/api/restore_points/points.h"
#include "fleetd/api/routes.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/releases/verdict.h"
#include "units/name.h"

static int check_level(const struct registry *registry, struct err *err)
{
    if (registry_level(registry) >= FEATURE_LEVEL_RELEASE_RECORD)
        return 0;
    return err_set(err, -EPROTO,
                   "releases are recorded when all hosts of the cluster run fleet %s or newer (fleetctl "
                   "list-machines says which do not)",
                   level_row(FEATURE_LEVEL_RELEASE_RECORD)->version);
}

int api_record_find(const struct api_request *request, const char *id, const struct release_list **ret,
                    struct err *err)
{
    const struct registry *registry = api_registry(request);
    const struct registry_unit *unit;

    if (check_level(registry, err) < 0)
        return -EPROTO;
    REGISTRY_FOREACH (unit, registry, INDEX_SET, id)
        if (api_sees(request, unit->name)) {
            *ret = registry_releases(registry, id);
            return 0;
        }
    return err_set(err, -ENOENT, "no application has this ID");
}

char *api_record_application_name(const struct registry *registry, const struct registry_release *release)
{
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(release->set, id);
    return xstrdup(application_name(registry_application_directory(registry, id) ?: id));
}

void api_record_describe_revision(json_t *json, const struct registry *registry,
                                  const struct registry_unit *unit, const struct registry_revision *revision)
{
    const struct registry_release *release = registry_release_of(registry, unit, revision);

    if (release == NULL)
        return;
    http_json_set_count(json, "releaseNumber", release->number);
    http_json_set_text(json, "login", release->login);
    http_json_set_text(json, "commit", release->commit);
    http_json_set_if_true(json, "dirty", release->dirty);
}

/* ---- GET /releases ---- */

/* A unit that has left the application may name a releaser that has never had a right to it here. */
static bool sees_entry(const struct api_request *request, const struct registry_release *release,
                       const char *name)
{
    const struct registry_unit *unit = registry_unit(api_registry(request), name);

    if (!api_is_releaser(request))
        return true;
    return unit != NULL && unit->set == release->set && api_sees(request, name);
}

static bool sees_release(const struct api_request *request, const struct registry_release *release)
{
    NAME_MAP_FOREACH (struct release_unit, entry, &release->units)
        if (sees_entry(request, release, name_map_name(entry)))
            return true;
    return false;
}

static const char *change_word(const struct release_unit *entry)
{
    if (entry->revision == 0)
        return "removed";
    return entry->previous == 0 ? "added" : "changed";
}

static json_t *units_json(const struct api_request *request, const struct registry_release *release)
{
    json_t *units = json_array();

    NAME_MAP_FOREACH (struct release_unit, entry, &release->units) {
        json_t *unit;

        if (!sees_entry(request, release, name_map_name(entry)))
            continue;
        unit = json_object();
        http_json_set_text_or_empty(unit, "name", name_map_name(entry));
        http_json_set_text_or_empty(unit, "change", change_word(entry));
        http_json_set_count(unit, "revision", entry->revision);
        http_json_set_count(unit, "previousRevision", entry->previous);
        json_array_append_new(units, unit);
    }
    return units;
}

/* A rollout's reason begins with the instance that it is about, if there is one. The caller owns the text. */
static char *reason_with_unit(const struct release_outcome *outcome)
{
    _cleanup_(freep) char *first = xstrndup(outcome->reason, strcspn(outcome->reason, ":")),
                          *template = unit_name_check(first, NULL) == 0 ? unit_name_template(first) : NULL;

    if (streq(first, outcome->unit) || streq(template ?: "", outcome->unit))
        return xstrdup(outcome->reason);
    return xasprintf("%s: %s", outcome->unit, outcome->reason);
}

static void set_verdict(json_t *json, const struct api_request *request,
                        const struct registry_release *release)
{
    const struct release_outcome outcome = release_judge(api_registry(request), release);
    const bool has_reason = outcome.reason[0] != '\0' && sees_entry(request, release, outcome.unit);
    _cleanup_(freep) char *reason = has_reason ? reason_with_unit(&outcome) : NULL;

    http_json_set_text_or_empty(json, "verdict", release_verdict_to_string(outcome.verdict));
    http_json_set_text_or_empty(json, "reason", reason ?: "");
}

static json_t *release_json(const struct api_request *request, const struct registry_release *release)
{
    const struct release_list *list;
    static const char *const kinds[RELEASE_KIND_COUNT] = {
        [RELEASE_APPLY] = "apply",
        [RELEASE_IMAGE] = "release",
        [RELEASE_ROLLBACK] = "rollback",
        [RELEASE_UNDO] = "rollback",
    };
    _cleanup_(freep) char *name = api_record_application_name(api_registry(request), release);
    const struct registry_release *undo;
    json_t *json = json_object();
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(release->set, id);
    list = registry_releases(api_registry(request), id);
    undo = release_undone_by(api_registry(request), list, release);
    http_json_set_text_or_empty(json, "application", id);
    http_json_set_text_or_empty(json, "applicationName", name);
    http_json_set_count(json, "number", release->number);
    http_json_set_text_or_empty(json, "kind", kinds[release->kind]);
    http_json_set_count(json, "created", release->wall_ms);
    http_json_set_text_or_empty(json, "user", release->user);
    http_json_set_text_or_empty(json, "login", release->login);
    http_json_set_text_or_empty(json, "commit", release->commit);
    json_object_set_new(json, "dirty", json_boolean(release->dirty));
    http_json_set_text_or_empty(json, "message", release->message);
    http_json_set_text_or_empty(json, "tag", release->tag);
    set_verdict(json, request, release);
    if (undo != NULL)
        http_json_set_count(json, "undoneBy", undo->number);
    if (release->kind == RELEASE_UNDO)
        http_json_set_count(
            json, "returnsTo",
            release_restored_by(api_registry(request), list, release->undoes, release->returns_to));
    http_json_set_nonzero(json, "undoes", release->undoes);
    api_point_describe_release(json, request, release);
    json_object_set_new(json, "units", units_json(request, release));
    return json;
}

/* A rollback of the application stands for the release to which it returns. NULL: there is none. */
static const struct registry_release *last_good(const struct registry *registry,
                                                const struct release_list *list)
{
    const struct registry_release *release = release_in_effect(list, release_list_newest(list)->number);

    while (release != NULL && release_judge(registry, release).verdict != VERDICT_DONE)
        release = release_in_effect(list, release->number - 1);
    return release;
}

void api_record_describe_application(json_t *json, const struct api_request *request, const char *id)
{
    const struct release_list *list = registry_releases(api_registry(request), id);
    const struct registry_release *newest, *good;

    if (list == NULL)
        return;
    newest = release_list_newest(list);
    good = last_good(api_registry(request), list);
    if (sees_release(request, newest))
        json_object_set_new(json, "release", release_json(request, newest));
    if (good != NULL && good != newest && sees_release(request, good))
        json_object_set_new(json, "lastGoodRelease", release_json(request, good));
}

struct listed {
    const struct registry_release *release;
    uint64_t order; /* The greatest ID of this release and the earlier ones of its application. */
};

struct listing {
    struct listed *items;
    size_t count, capacity;
};

static void listing_done(struct listing *listing)
{
    free(listing->items);
}

static void add_releases(const struct api_request *request, const struct release_list *list, bool only_newest,
                         struct listing *listing)
{
    const size_t first = listing->count;
    uint64_t order = 0;

    for (size_t i = 0; list != NULL && i < list->count; i++) {
        if (list->items[i].id > order)
            order = list->items[i].id;
        if (!sees_release(request, &list->items[i]))
            continue;
        if (only_newest)
            listing->count = first;
        GROW(listing->items, listing->capacity, listing->count + 1);
        listing->items[listing->count++] = (struct listed){&list->items[i], order};
    }
}

/* The order of page_key(). */
static int compare_listed(const void *first, const void *second)
{
    const struct listed *a = first, *b = second;

    if (a->order != b->order)
        return a->order > b->order ? -1 : 1;
    if (a->release->set != b->release->set)
        return a->release->set < b->release->set ? -1 : 1;
    return (a->release->number < b->release->number) - (a->release->number > b->release->number);
}

static char *page_key(const struct listed *listed)
{
    return xasprintf("%016" PRIx64 "%016" PRIx64 "%08x", ~listed->order, listed->release->set,
                     ~listed->release->number);
}

int api_releases_list(struct api_request *request, struct err *err)
{
    const char *id = api_query(request, "application");
    const bool only_newest = streq(api_query(request, "newest"), "yes");
    _cleanup_(listing_done) struct listing listing = {0};
    const struct release_list *own = NULL;
    struct api_page page;
    int r = id[0] != '\0' ? api_record_find(request, id, &own, err) : check_level(api_registry(request), err);

    if (r >= 0)
        r = api_request_page(request, &page, err);
    if (r < 0)
        return r;
    if (id[0] != '\0') {
        add_releases(request, own, only_newest, &listing);
    } else {
        NAME_MAP_FOREACH (struct release_list, list, registry_all_releases(api_registry(request)))
            add_releases(request, list, only_newest, &listing);
    }
    if (listing.count > 1)
        qsort(listing.items, listing.count, sizeof *listing.items, compare_listed);
    for (size_t i = 0; i < listing.count && !page.full; i++) {
        _cleanup_(freep) char *key = page_key(&listing.items[i]);

        if (api_page_wants(&page, key))
            api_page_add(&page, release_json(request, listing.items[i].release));
    }
    return api_answer_json(request, api_page_end(&page, "releases"));
}
