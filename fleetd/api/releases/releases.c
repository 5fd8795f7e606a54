/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/releases/releases.h"

#include <errno.h>

#include "base/alloc.h"
#include "fleetd/api/authorize.h"
#include "fleetd/api/releases/memory.h"
#include "fleetd/api/releases/scope.h"
#include "fleetd/api/routes.h"
#include "fleetd/api/units/batch.h"
#include "protocol/api_reasons.h"
#include "protocol/limits.h"
#include "raftstore/registry/applications.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/replicas.h"
#include "units/quadlet/release.h"

int api_release_find(const struct api_request *request, const char *name, const char *tag,
                     const struct registry_unit **ret, struct err *err)
{
    const struct registry_unit *unit = registry_unit(api_registry(request), name),
                               *template = registry_replica_template(api_registry(request), name);

    if (api_check_seen(request, name, err) < 0)
        return -ENOENT;
    if (unit == NULL)
        return err_set(err, -ENOENT, "unit %.256s does not exist", name);
    if (template != NULL)
        return err_set(err, -EINVAL, "unit %s is a replica: release its template %s", name, template->name);
    /* An older version may have stored the option in any unit. */
    if ((api_wanted_requirements(unit)->released_by.count == 0 && !api_is_marked(unit)) ||
        !quadlet_has_tag(api_wanted_requirements(unit)->quadlet))
        return err_set(
            err, -EINVAL,
            "unit %s is no container with ReleasedBy=: add ReleasedBy=NAME to [X-Fleet], and apply it", name);
    if (tag[0] != '\0' && release_check_tag(tag, err) < 0)
        return -EINVAL;
    *ret = unit;
    return 0;
}

/* The caller owns the text. */
static char *text_without_release(const struct registry_content *content)
{
    _cleanup_(unit_file_freep) struct unit_file *file = registry_content_parse(content);

    quadlet_set_digest(file, "");
    return unit_file_serialize(file, NULL);
}

static bool have_same_file(const struct registry_content *a, const struct registry_content *b)
{
    _cleanup_(freep) char *first = text_without_release(a), *second = text_without_release(b);

    return streq(first, second);
}

/* A new revision has the newest unit file, and would take it to all instances in spite of the pause. */
static int check_pause(const struct api_request *request, const struct registry_unit *unit, struct err *err)
{
    const struct registry_revision *rollout = registry_rollout(unit);

    if (!api_is_releaser(request) || rollout == NULL || rollout->state != ROLLOUT_PAUSED ||
        rollout_is_paused_by_fault(rollout) ||
        have_same_file(rollout->content, (registry_revision_before(unit) ?: unit->revisions)->content))
        return 0;
    return err_set(
        err, -EBUSY,
        "unit %s: the rollout of a changed unit file is paused; an operator must resume it or roll it "
        "back first",
        unit->name);
}

/* ---- POST /releases ---- */

struct release {
    struct api_request *request;
    json_t *body;
    const char *tag, *message; /* Borrowed from 'body', like 'units'. */
    const json_t *units;
    bool dry_run;
    struct release_ticket ticket;
    struct name_set surveyed; /* The IDs of the applications whose units are in 'triggered'. */
    struct strlist triggered;
    bool lacks_pull;
    char *first_tag; /* The tag that the first unit gets; NULL: unknown. */
};

static void release_done(struct release *release)
{
    json_decref(release->body);
    free(release->first_tag);
    name_set_done(&release->surveyed);
    strlist_done(&release->triggered);
}

/* The desired state that "apply" of the unit's directory would send. But a release starts no unloaded unit.
 */
static const char *state_for(struct release *release, const struct registry_unit *unit)
{
    const struct registry *registry = api_registry(release->request);
    char id[REGISTRY_SET_KEY_SIZE];

    if (registry_wanted_state(unit) == UNIT_STATE_INACTIVE && unit->runs.finished == RUN_NONE)
        return "";
    registry_application_of(registry, unit->name, id);
    if (id[0] != '\0' && name_set_add(&release->surveyed, id))
        registry_application_add_triggered(registry, id, &release->triggered);
    return unit_state_to_string(unit->timer != NULL || strlist_has(&release->triggered, unit->name)
                                    ? UNIT_STATE_LOADED
                                    : UNIT_STATE_LAUNCHED);
}

/* The machines that fit one unit have no say for another one, unless they are trusted. */
static const struct release_pull *find_pull(const struct release *release, const struct registry_unit *unit,
                                            const char *pulled_for, const char *digest)
{
    _cleanup_(freep) char *image = release_image(api_wanted_requirements(unit)->quadlet, release->tag);
    const struct release_pull *pull = api_sees(release->request, pulled_for)
                                          ? release_find_pull(release->request, pulled_for, image, digest)
                                          : NULL;

    return pull != NULL && (streq(pulled_for, unit->name) ||
                            registry_trusts_machine(api_registry(release->request), pull->resolvers[0]))
               ? pull
               : NULL;
}

static json_t *released_options(const struct registry_unit *unit, const char *wanted_tag,
                                const struct release_pull *pull)
{
    _cleanup_(unit_file_freep) struct unit_file *file = registry_content_parse(registry_wanted_content(unit));
    _cleanup_(freep) char *tag = release_tag(api_wanted_requirements(unit)->quadlet, wanted_tag);

    release_set(file, pull->digest, tag, "");
    for (size_t i = 0; i < RELEASE_RESOLVERS_MAX && pull->resolvers[i][0] != '\0'; i++)
        unit_file_add(file, QUADLET_SECTION, QUADLET_RESOLVER_OPTION, pull->resolvers[i]);
    return api_change_write_options(file);
}

/* Appends the item of POST /units. That of a repeated request is not checked again, and needs only the name.
 */
static int add_item(struct release *release, const json_t *wish, json_t *items, struct err *err)
{
    const char *name, *digest, *pulled_for;
    const struct http_json_member members[] = {
        {"name", .text = &name},
        {"digest", .text = &digest},
        {"pulledFor", .text = &pulled_for},
    };
    const struct registry_unit *unit;
    const struct release_pull *pull;
    json_t *item;
    int r = http_json_read(wish, members, ARRAY_SIZE(members), err);

    if (r >= 0)
        r = api_release_find(release->request, name, release->tag, &unit, err);
    if (r < 0)
        return r;
    item = json_pack("{s:s, s:b}", "name", unit->name, "apply", true);
    json_array_append_new(items, item);
    if (api_earlier(release->request) != NULL)
        return 0;
    if (release_check_order(release->request, unit, release->ticket, err) < 0)
        return err_prefix(err, -ESTALE, "unit %s", name);
    if (check_pause(release->request, unit, err) < 0)
        return -EBUSY;
    pull = find_pull(release, unit, pulled_for[0] != '\0' ? pulled_for : name, digest);
    release->lacks_pull = pull == NULL;
    if (pull == NULL)
        return err_set(err, -ESTALE,
                       "unit %s: this leader has not resolved the tag to that digest: pull again", name);
    if (release->first_tag == NULL)
        release->first_tag = release_tag(api_wanted_requirements(unit)->quadlet, release->tag);
    http_json_set_text(item, "desiredState", state_for(release, unit));
    json_object_set_new(item, "options", released_options(unit, release->tag, pull));
    return 0;
}

static int read_body(struct release *release, const Fleet__ApiRequest *message, struct err *err)
{
    const char *ticket;
    const struct http_json_member members[] = {
        {"units", .array = &release->units},   {"tag", .text = &release->tag},
        {"ticket", .text = &ticket},           {"message", .text = &release->message},
        {"dryRun", .flag = &release->dry_run},
    };
    int r = api_read_body(message, members, ARRAY_SIZE(members), &release->body, err);

    if (r >= 0)
        r = api_check_list(release->units, "units", CHANGES_PER_COMMAND_MAX, err);
    return r < 0 ? r : release_ticket_read(release->request, ticket, &release->ticket, err);
}

static int read_release(struct batch *batch, struct api_request *request, const Fleet__ApiRequest *message,
                        struct err *err)
{
    _cleanup_(release_done) struct release release = {.request = request};
    _cleanup_(http_json_decrefp) json_t *items = json_array();
    /* The certificate may have been revoked while the request has waited. */
    int r = api_admit(request, PKI_ROLE_RELEASER, err);

    if (r >= 0)
        r = read_body(&release, message, err);
    for (size_t i = 0; i < json_array_size(release.units) && r >= 0; i++)
        r = add_item(&release, json_array_get(release.units, i), items, err);
    if (release.lacks_pull) {
        api_answer_reason(request, 409, API_REASON_NOT_PULLED, "", err->text);
        return 1;
    }
    if (r < 0)
        return r;
    batch->is_release = true;
    r = batch_read_json(batch,
                        json_pack("{s:O, s:s, s:b, s:O*, s:s}", "units", items, "message", release.message,
                                  "dryRun", release.dry_run, "source", http_json_get(release.body, "source"),
                                  "tag", release.first_tag ?: ""),
                        err);
    batch->note.kind = FLEET__RELEASE_KIND__RELEASE_KIND_RELEASE;
    batch->note.tag = (char *)json_string_value(json_object_get(batch->body, "tag"));
    for (size_t i = 0; i < batch->count && r >= 0 && !release.dry_run && api_earlier(request) == NULL; i++)
        release_note_order(request, batch->items[i].name, release.ticket);
    return r;
}

int api_releases_post(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    return batch_decide(request, message, read_release, err);
}

/* ---- rollbacks ---- */

/* A revision after 'target' with which another user has changed the unit file; NULL: there is none. */
static const struct registry_revision *find_foreign(const struct api_request *request,
                                                    const struct registry_unit *unit,
                                                    const struct registry_revision *target)
{
    _cleanup_(freep) char *user = api_describe_user(request);

    if (registry_level(api_registry(request)) < FEATURE_LEVEL_RELEASE_RECORD)
        return NULL;
    for (const struct registry_revision *later = registry_newest_revision(unit); later > target; later--)
        if (later->content != later[-1].content && !revision_is_automatic_rollback(later) &&
            !streq(later->user, user))
            return later;
    return NULL;
}

int api_release_check_rollback(const struct api_request *request, Fleet__RolloutChange *step, struct err *err)
{
    const struct registry_unit *unit = registry_unit(api_registry(request), step->unit);
    const struct registry_revision *target = registry_rollback_target(unit, step->back_to), *foreign;

    if (!api_is_releaser(request))
        return 0;
    if (api_admit(request, PKI_ROLE_RELEASER, err) < 0)
        return -EACCES;
    if (api_check_seen(request, unit->name, err) < 0)
        return -ENOENT;
    if (target == NULL)
        return err_set(err, -EINVAL, "unit %s has no such earlier revision", unit->name);
    if (!have_same_file(registry_wanted_content(unit), target->content))
        return err_set(err, -EACCES,
                       "unit %s: revision %u has another unit file, which only an operator may bring back; "
                       "to run its image, release its tag",
                       unit->name, target->number);
    /* A rollback has no canary step. */
    if (!target->healthy && api_wanted_requirements(unit)->update.canary > 0)
        return err_set(err, -EACCES,
                       "unit %s: revision %u has never been healthy on all instances, and a rollback skips "
                       "UpdateCanary=; to run its image, release its tag",
                       unit->name, target->number);
    foreign = find_foreign(request, unit, target);
    if (foreign != NULL)
        return err_set(err, -EACCES,
                       "unit %s: revision %u is another user's, which only an operator may undo", unit->name,
                       foreign->number);
    step->back_to = target->number;
    return check_pause(request, unit, err);
}
