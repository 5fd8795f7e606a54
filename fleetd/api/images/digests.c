/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/images/digests.h"

#include "fleetd/http/json.h"
#include "raftstore/registry/images/digests.h"
#include "units/name.h"

/* The unit, or the template of a new instance; or NULL. */
static const struct registry_unit *find_predecessor(const struct registry *registry, const char *name)
{
    _cleanup_(freep) char *template = unit_name_template(name);
    const struct registry_unit *unit = registry_unit(registry, name);

    return unit == NULL && template != NULL ? registry_unit(registry, template) : unit;
}

void api_image_set_text(const struct registry *registry, const char *name, struct unit_file *file,
                        struct api_text *text)
{
    _cleanup_(quadlet_freep) struct quadlet *next = quadlet_new(file, name);
    const struct registry_unit *unit = quadlet_has_tag(next) ? find_predecessor(registry, name) : NULL;
    const struct registry_content *content = unit != NULL ? registry_wanted_content(unit) : NULL, *twin;
    const struct requirements *before = unit != NULL ? registry_requirements(unit, content) : NULL;
    const char *digest = before != NULL ? registry_digest_of(content, before) : "";

    if (digest[0] == '\0' || !streq(before->quadlet->image, next->image) ||
        (next->digest[0] != '\0' && !streq(next->digest, digest))) {
        if (quadlet_has_tag(next)) /* In the form that a second request gets below. */
            quadlet_set_digest(file, next->digest);
        api_text_set(text, file);
        return;
    }
    /* The line stays as it is, or a change of [X-Fleet] alone would restart the unit. */
    quadlet_set_digest(file, before->quadlet->digest);
    api_text_set(text, file);
    twin = registry_content_by_hash(registry, text->hash);
    if (before->quadlet->digest[0] == '\0' && twin != NULL && twin->digest[0] != '\0' &&
        !streq(twin->digest, digest)) {
        quadlet_set_digest(file, digest);
        api_text_set(text, file);
    }
    memcpy(text->digest, digest, sizeof text->digest);
}

void api_image_describe(json_t *json, const struct registry_unit *unit,
                        const struct registry_content *content)
{
    const struct requirements *requirements = registry_requirements(unit, content);

    if (requirements->quadlet == NULL)
        return;
    http_json_set_text(json, "quadletFile", requirements->quadlet->file_name);
    http_json_set_text(json, "image", requirements->quadlet->image);
    http_json_set_text(json, "imageDigest", registry_digest_of(content, requirements));
}
