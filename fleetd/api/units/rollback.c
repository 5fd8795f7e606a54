/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/units/rollback.h"

#include "base/alloc.h"
#include "base/name_set.h"
#include "fleetd/api/releases/record.h"
#include "fleetd/api/releases/scope.h"
#include "fleetd/api/unit_turns.h"
#include "fleetd/api/units/rules.h"
#include "fleetd/scheduler/checks/checks.h"
#include "raftstore/registry/releases/advice.h"
#include "raftstore/registry/releases/undo.h"
#include "raftstore/registry/replicas.h"

char *api_rollout_reason(const struct api_request *request, const char *action, const char *message)
{
    _cleanup_(freep) char *user = api_describe_user(request);
    const bool is_root = request->caller.kind == ACCESS_LOCAL && request->caller.uid == 0;

    return xasprintf("%s by %s%s%s%s", action, is_root ? "root" : "", is_root ? user + strlen("uid 0") : user,
                     message[0] != '\0' ? ": " : "", message);
}

bool api_rollback_take_turn(struct api_request *request, const Fleet__ApiRequest *message,
                            const struct strlist *units)
{
    _cleanup_(strlist_done) struct strlist turns = {0};

    strlist_add(&turns, API_LARGE_TURN);
    for (size_t i = 0; i < units->count; i++) {
        strlist_add(&turns, units->items[i]);
        api_add_rollback_turns(api_registry(request), units->items[i], &turns);
    }
    return api_request_take_turn(request, message, &turns);
}

int api_rollback_check(const struct api_request *request, const Fleet__ChangeRollouts *steps, unsigned flags,
                       struct strlist *warnings, struct err *err)
{
    const struct registry *registry = api_registry(request);
    _cleanup_(changes_done) struct unit_changes changes;
    size_t replicas = 0;
    int r;

    changes_init(&changes, WAY_ROLLBACK, registry, api_scheduler(request), steps->n_changes);
    changes.wall_ms = api_wall_ms(request->api);
    changes.is_forced = (flags & ROLLBACK_FORCED) != 0 && !api_is_releaser(request);
    changes.returns_data = (flags & ROLLBACK_WITH_DATA) != 0;
    changes_add_rollbacks(&changes, steps);
    r = changes_check(&changes, err);
    if (r < 0)
        return r;
    /* A revision that came without steps goes back without them, and so does that of a stopped template. */
    for (size_t i = 0; i < steps->n_changes; i++) {
        const struct registry_unit *unit = registry_unit(registry, steps->changes[i]->unit);

        if (registry_newest_revision(unit)->at_once || registry_wanted_state(unit) != UNIT_STATE_LAUNCHED)
            replicas += unit->replicas.number_count;
    }
    r = api_check_load(registry, api_scheduler(request), replicas, err);
    CHANGES_FOREACH (change, &changes)
        for (size_t i = 0; i < change->warnings.count && r >= 0; i++)
            strlist_take(warnings, xasprintf("unit %s: %s", change->name, change->warnings.items[i]));
    return r;
}

json_t *api_rollback_json(const char *name, unsigned from, unsigned to)
{
    json_t *json = json_object();

    http_json_set_text_or_empty(json, "name", name);
    http_json_set_count(json, "fromRevision", from);
    http_json_set_count(json, "toRevision", to);
    return json;
}

/* ---- the rest of a release ---- */

/* Whether --release= with the number before it would undo more of this release, and no other one. */
static bool can_undo_rest(const struct registry *registry, const struct registry_release *release,
                          const struct strlist *rest)
{
    const struct release_list *list;
    char id[REGISTRY_SET_KEY_SIZE];

    registry_set_key(release->set, id);
    list = registry_releases(registry, id);
    if (release != release_list_newest(list) || release == list->items || undo_is_refused(registry, release))
        return false;
    for (size_t i = 0; i < rest->count; i++)
        if (undo_unit_of(registry, release, name_map_get(&release->units, rest->items[i])).fate ==
            UNDO_GOES_BACK)
            return true;
    return false;
}

static void describe_rest(const struct registry *registry, const struct registry_release *release,
                          const struct strlist *rest, json_t *items, struct strlist *warnings)
{
    _cleanup_(freep) char *application = api_record_application_name(registry, release),
                          *argument = release_application_argument(registry, release),
                          *names = strlist_join(rest, ", ");
    struct strbuf text = {0};

    for (size_t i = 0; i < rest->count; i++) {
        json_t *item = json_object();

        http_json_set_text_or_empty(item, "name", rest->items[i]);
        http_json_set_text_or_empty(item, "applicationName", application);
        http_json_set_count(item, "releaseNumber", release->number);
        json_array_append_new(items, item);
    }
    strbuf_addf(&text, "the rest of release %u of %s stays: %s", release->number, application, names);
    if (can_undo_rest(registry, release, rest))
        strbuf_addf(&text, "; to undo all of it: fleetctl rollback %s --release=%u", argument,
                    release->number - 1);
    strlist_take(warnings, strbuf_take(&text));
}

json_t *api_rollback_rest(const struct api_request *request, const Fleet__ChangeRollouts *steps,
                          struct strlist *warnings)
{
    const struct registry *registry = api_registry(request);
    _cleanup_(name_set_done) struct name_set named = {0}, covered = {0};
    json_t *items = json_array();

    for (size_t i = 0; i < steps->n_changes; i++)
        name_set_add(&named, steps->changes[i]->unit);
    NAME_SET_FOREACH (entry, &named) {
        _cleanup_(strlist_done) struct strlist others = {0}, rest = {0};
        const struct registry_release *release;

        if (name_set_has(&covered, entry->name))
            continue;
        release = registry_release_rest(registry, registry_unit(registry, entry->name), SIZE_MAX, &others);
        for (size_t i = 0; i < others.count; i++) {
            name_set_add(&covered, others.items[i]);
            if (!name_set_has(&named, others.items[i]) && api_sees(request, others.items[i]))
                strlist_add(&rest, others.items[i]);
        }
        if (rest.count > 0)
            describe_rest(registry, release, &rest, items, warnings);
    }
    return items;
}
