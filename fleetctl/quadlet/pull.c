/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/quadlet/pull.h"

#include <errno.h>

#include "base/times.h"
#include "fleetctl/changes/cluster_units.h"
#include "fleetctl/output/output.h"
#include "units/requirements.h"

/* Each request waits for a moment. The next one names the machine, which goes on with the same pull. */
static int resolve(struct ctl *ctl, const struct apply_file *file, const struct requirements *requirements,
                   json_t *replies, struct err *err)
{
    const char *image = requirements->quadlet->image, *unit = file->name;
    const uint64_t end_ms = now_ms() + prepare_timeout_ms(&requirements->prepare);
    _cleanup_(json_decrefp) json_t *body =
        json_pack("{s:s, s:s, s:o}", "image", image, "unit", unit, "options",
                  cluster_units_write_options(file->local->file));

    for (bool is_first = true; now_ms() < end_ms; is_first = false) {
        _cleanup_(json_decrefp) json_t *reply = NULL;
        const int r = ctl_api_call(ctl->api, "POST", "pull", body, 0, &reply, err);

        if (r == -ENOENT)
            return err_set(err, -EPROTO, "--pull requires fleet 2.10.0 or newer on all machines");
        if (r < 0)
            return err_prefix(err, r == -EEXIST ? -EINVAL : r, "image %s of unit %s", image, unit);
        if (ctl_api_text(reply, "warning")[0] != '\0')
            print_warning("image %s of unit %s: %s", image, unit, ctl_api_text(reply, "warning"));
        if (quadlet_digest_is_valid(ctl_api_text(reply, "digest")) ||
            ctl_api_text(reply, "warning")[0] != '\0')
            return json_object_set(replies, image, reply);
        if (!ctl_api_flag(reply, "pending"))
            return err_set(err, -EPROTO, "image %s of unit %s: the response has no digest", image, unit);
        if (is_first)
            print_error("Pulling %s ...", image);
        json_object_set(body, "machineID", json_object_get(reply, "machineID"));
    }
    return err_set(err, -EINVAL, "image %s of unit %s: the pull takes longer than PrepareTimeoutSec=", image,
                   unit);
}

/* The machines that fit one unit have no say for another one, unless they are trusted. */
static bool serves_all_units(const json_t *reply)
{
    return json_object_get(reply, "digest") != NULL && !json_is_false(json_object_get(reply, "trusted"));
}

static void set_digest(struct unit_file *file, const json_t *reply)
{
    quadlet_set_digest(file, ctl_api_text(reply, "digest"));
    JSON_FOREACH (machine_id, json_object_get(reply, "resolvedBy"))
        if (json_is_string(machine_id))
            unit_file_add(file, QUADLET_SECTION, QUADLET_RESOLVER_OPTION, json_string_value(machine_id));
}

int pull_images(struct apply_files *files, struct ctl *ctl, struct err *err)
{
    _cleanup_(json_decrefp) json_t *replies = json_object(); /* By image. */

    for (size_t i = 0; i < files->count; i++) {
        struct apply_file *file = &files->items[i];
        _cleanup_(requirements_freep) struct requirements *r =
            requirements_new(file->local->file, file->name);
        const char *image = quadlet_has_tag(r->quadlet) ? r->quadlet->image : NULL;

        if (image == NULL) {
            if (r->quadlet != NULL && (r->quadlet->image_kind == QUADLET_IMAGE_VARYING ||
                                       r->quadlet->image_kind == QUADLET_IMAGE_LOCAL))
                print_warning("%s: --pull has no effect: the cluster keeps no digest for %s", file->name,
                              r->quadlet->image);
            continue;
        }
        if (!serves_all_units(json_object_get(replies, image))) {
            const int code = resolve(ctl, file, r, replies, err);

            if (code < 0)
                return code;
        }
        set_digest(file->local->file, json_object_get(replies, image));
    }
    return 0;
}
