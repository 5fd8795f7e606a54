/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/quadlet/pull.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/times.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/output/output.h"
#include "units/quadlet/release.h"
#include "units/requirements.h"

/* Each request waits for a moment. The next one names the machine, which goes on with the same pull. */
int pull_resolve(struct ctl *ctl, json_t *body, const char *image, uint64_t limit_ms, json_t **ret,
                 struct err *err)
{
    const char *unit = ctl_api_text(body, "unit");
    _cleanup_(freep) char *subject =
        xasprintf("image %s%s%s", image, unit[0] != '\0' ? " of unit " : "", unit);
    const uint64_t begin_ms = now_ms();
    _cleanup_(json_decrefp) json_t *ticket = NULL;

    for (bool is_first = true; now_ms() - begin_ms < limit_ms; is_first = false) {
        _cleanup_(json_decrefp) json_t *reply = NULL;
        const int r = ctl_api_call(ctl->api, "POST", "pull", body, 0, &reply, err);

        if (r == -ENOENT && !ctl_api_flag(body, "release"))
            return err_set(err, -EPROTO, "--pull requires fleet 2.10.0 or newer on all machines");
        if (r < 0)
            return err_prefix(err, r == -EEXIST ? -EINVAL : r, "%s", subject);
        if (is_first)
            ticket = json_incref(json_object_get(reply, "ticket"));
        if (ctl_api_text(reply, "warning")[0] != '\0')
            print_warning("%s: %s", subject, ctl_api_text(reply, "warning"));
        if (quadlet_digest_is_valid(ctl_api_text(reply, "digest")) ||
            ctl_api_text(reply, "warning")[0] != '\0') {
            json_object_set(reply, "ticket", ticket);
            *ret = TAKE_PTR(reply);
            return 0;
        }
        if (!ctl_api_flag(reply, "pending"))
            return err_set(err, -EPROTO, "%s: the response has no digest", subject);
        if (is_first)
            print_error("Pulling %s ...", image);
        json_object_set(body, "machineID", json_object_get(reply, "machineID"));
    }
    return err_set(err, -EINVAL, "%s: the pull takes longer than PrepareTimeoutSec=", subject);
}

bool pull_serves_all_units(const json_t *reply)
{
    return json_object_get(reply, "digest") != NULL && !json_is_false(json_object_get(reply, "trusted"));
}

static void set_digest(struct unit_file *file, const json_t *reply, const char *tag)
{
    release_set(file, ctl_api_text(reply, "digest"), tag, "");
    JSON_FOREACH (machine_id, json_object_get(reply, "resolvedBy"))
        if (json_is_string(machine_id))
            unit_file_add(file, QUADLET_SECTION, QUADLET_RESOLVER_OPTION, json_string_value(machine_id));
}

/* The tag of the unit's last release, if its Image= stays; otherwise "". The caller owns *ret. A new unit
 * gets its application's release from the leader. */
static int read_release(struct ctl *ctl, const char *unit, const char *image, char **ret, struct err *err)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(unit),
                          *path = xasprintf("history/%s?revision=0", escaped);
    _cleanup_(json_decrefp) json_t *newest = NULL;
    const int r = ctl_api_call(ctl->api, "GET", path, NULL, 0, &newest, err);

    if (r < 0 && r != -ENOENT)
        return r;
    *ret = xstrdup(streq(ctl_api_text(newest, "image"), image) ? ctl_api_text(newest, "release") : "");
    return 0;
}

/* NULL: FirstImage= is absent, or is about another Image=. */
static const char *first_digest(const struct local_file *local)
{
    _cleanup_(freep) char *image = quadlet_last(local->file, "Container", "Image"),
                          *prefix = xasprintf("%s@", image);

    return str_has_prefix(local->first_image ?: "", prefix) ? local->first_image + strlen(prefix) : NULL;
}

/* Returns 1 if the unit has run on its data before it was destroyed. The job of an import is in no
 * application. */
static int has_left_data(struct ctl *ctl, const char *unit, struct err *err)
{
    _cleanup_(json_decrefp) json_t *reply = NULL;
    const int r = ctl_api_query(ctl->api, "homes?unit=", unit, &reply, err);

    return r < 0 ? r : ctl_api_flag(json_array_get(json_object_get(reply, "homes"), 0), "leftByApplication");
}

int pull_set_first_digests(struct apply_files *files, struct ctl *ctl, bool trusts_data, struct err *err)
{
    _cleanup_(cluster_units_done) struct cluster_units stored = {0};
    int r = cluster_units_init(&stored, ctl, 0, err);

    for (size_t i = 0; i < files->count && r == 0; i++) {
        struct local_file *local = files->items[i].local;
        const char *digest = first_digest(local);
        const json_t *unit;

        if (digest == NULL)
            continue;
        if (!quadlet_digest_is_valid(digest))
            return err_set(err, -EINVAL, "%s: " FIRST_IMAGE_OPTION "= must end in @sha256: and 64 hex digits",
                           local->path);
        r = cluster_units_get(&stored, files->items[i].name, &unit, err);
        /* Docker may have got another image since an earlier "import --prepare". */
        if (r < 0 || (unit != NULL && !ctl->options.prepare))
            continue;
        r = trusts_data ? 0 : has_left_data(ctl, files->items[i].name, err);
        if (r < 0)
            return r;
        if (r > 0)
            return err_set(err, -EINVAL,
                           "%s: " FIRST_IMAGE_OPTION
                           "= may be older than the data: remove that line to get the image of Image=, or "
                           "use \"fleetctl import --apply\" if the image has had no update since the move",
                           local->path);
        quadlet_set_digest(local->file, digest);
        if (!ctl->options.prepare)
            print_error("Unit %s gets the image of " FIRST_IMAGE_OPTION
                        "=: if its data is from a newer version, remove that line, and apply with --pull",
                        files->items[i].name);
    }
    return r;
}

/* 'replies' has the earlier responses, by image. */
static int pull_image(struct ctl *ctl, struct apply_file *file, const struct requirements *requirements,
                      json_t *replies, struct err *err)
{
    _cleanup_(freep) char *tag = NULL, *image = NULL;
    _cleanup_(json_decrefp) json_t *body = NULL;
    const char *first = first_digest(file->local);
    json_t *reply;
    int r = read_release(ctl, file->name, requirements->quadlet->image, &tag, err);

    if (r < 0)
        return r;
    image = release_image(requirements->quadlet, tag);
    reply = json_object_get(replies, image);
    if (!pull_serves_all_units(reply)) {
        body = json_pack("{s:s, s:s, s:o}", "image", image, "unit", file->name, "options",
                         cluster_units_write_options(file->local->file));
        r = pull_resolve(ctl, body, image, prepare_timeout_ms(&requirements->prepare), &reply, err);
        if (r < 0)
            return r;
        json_object_set_new(replies, image, reply);
    }
    if (first != NULL && !streq(first, ctl_api_text(reply, "digest")))
        print_warning("%s: remove " FIRST_IMAGE_OPTION "= after this update, because it names the old image",
                      file->local->path);
    set_digest(file->local->file, reply, tag[0] != '\0' ? tag : requirements->quadlet->release);
    return 0;
}

int pull_images(struct apply_files *files, struct ctl *ctl, struct err *err)
{
    _cleanup_(json_decrefp) json_t *replies = json_object();
    int code = 0;

    for (size_t i = 0; i < files->count && code == 0; i++) {
        struct apply_file *file = &files->items[i];
        _cleanup_(requirements_freep) struct requirements *r =
            requirements_new(file->local->file, file->name);

        if (quadlet_has_tag(r->quadlet))
            code = pull_image(ctl, file, r, replies, err);
        else if (r->quadlet != NULL && (r->quadlet->image_kind == QUADLET_IMAGE_VARYING ||
                                        r->quadlet->image_kind == QUADLET_IMAGE_LOCAL))
            print_warning("%s: --pull has no effect: the cluster keeps no digest for %s",
                          apply_source_cite(files->source, file->name), r->quadlet->image);
    }
    return code;
}
