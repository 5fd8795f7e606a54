/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/quadlet/release.h"

#include <errno.h>

#include "base/alloc.h"
#include "units/notation.h"
#include "units/requirements.h"
#include "units/text.h"

#define ALPHANUMERIC    "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define POLICY_LABEL    "io.containers.autoupdate="
#define CLIENTS_MAX     16
#define CLIENT_NAME_MAX 64u  /* As in a certificate. */
#define TAG_MAX         128u /* OCI Distribution Specification, "Pulling manifests". */

static bool is_client_name(const char *name)
{
    return strspn(name, ALPHANUMERIC) > 0 && name[strspn(name, ALPHANUMERIC "-_.@")] == '\0' &&
           strlen(name) <= CLIENT_NAME_MAX;
}

const char *release_parse_clients(struct requirements *r, const char *value)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    xfleet_split_words(value, &names);
    if (names.count == 0)
        strlist_done(&r->released_by);
    for (size_t i = 0; i < names.count; i++) {
        if (!is_client_name(names.items[i]))
            return "expected the names of client certificates (fleetctl client-cert)";
        if (r->released_by.count == CLIENTS_MAX)
            return "expected at most " TEXT_OF_VALUE(CLIENTS_MAX) " names";
        strlist_add(&r->released_by, names.items[i]);
    }
    return NULL;
}

/* As in Podman's generator, a label replaces an earlier one, and AutoUpdate= is the first. */
bool release_is_marked(const struct unit_file *file)
{
    _cleanup_(freep) char *option = quadlet_last(file, "Container", "AutoUpdate");
    _cleanup_(strlist_done) struct strlist labels = {0};
    const char *policy = option;

    UNIT_OPTION_FOREACH (label, file, "Container", "Label") {
        _cleanup_(freep) char *line = xfleet_join_lines(label->value);

        if (line[0] == '\0')
            strlist_done(&labels);
        text_split_words(line, false, &labels);
    }
    for (size_t i = 0; i < labels.count; i++)
        if (str_has_prefix(labels.items[i], POLICY_LABEL))
            policy = labels.items[i] + strlen(POLICY_LABEL);
    return streq(policy, "registry");
}

int release_check_tag(const char *tag, struct err *err)
{
    if (strspn(tag, ALPHANUMERIC "_") > 0 && tag[strspn(tag, ALPHANUMERIC "_.-")] == '\0' &&
        strlen(tag) <= TAG_MAX)
        return 0;
    return err_set(err, -EINVAL,
                   "\"%.200s\" is not a tag such as v1.2: a tag is the part of an image's name after the "
                   "colon, with at most %u letters, digits and \"_.-\"",
                   tag, TAG_MAX);
}

int release_check(const struct requirements *r, struct err *err)
{
    static const char *const obstacles[] = {
        [QUADLET_IMAGE_NONE] = "the unit has no Image=",
        [QUADLET_IMAGE_DIGEST] = "Image= has a digest",
        [QUADLET_IMAGE_VARYING] = "Image= has a specifier or variable",
        [QUADLET_IMAGE_LOCAL] = "the image is not pulled (localhost/, an id, or Pull=never)",
        [QUADLET_IMAGE_ARCHIVE] = "Image= names an archive",
    };
    const struct quadlet *quadlet = r->quadlet;

    if (quadlet_has_tag(quadlet))
        return quadlet->release[0] != '\0' ? release_check_tag(quadlet->release, err) : 0;
    if (r->released_by.count == 0)
        return 0;
    return notation_refuse(
        r->notation, err,
        "`ReleasedBy=` needs a tag to resolve, but %s; write `Image=REGISTRY/NAME:TAG`" FOR_UNIT_FILES(
            " in a .container file") ", or remove `ReleasedBy=`",
        obstacles[quadlet != NULL ? quadlet->image_kind : QUADLET_IMAGE_NONE]);
}

char *release_tag(const struct quadlet *quadlet, const char *tag)
{
    const char *colon = strchr(strrchr(quadlet->image, '/') ?: quadlet->image, ':');

    if (tag[0] != '\0')
        return xstrdup(tag);
    if (quadlet->release[0] != '\0')
        return xstrdup(quadlet->release);
    return xstrdup(colon != NULL ? colon + 1 : "latest");
}

char *release_image(const struct quadlet *quadlet, const char *tag)
{
    _cleanup_(freep) char *repository = quadlet_repository(quadlet->image),
                          *wanted = release_tag(quadlet, tag);

    if (tag[0] == '\0' && quadlet->release[0] == '\0')
        return xstrdup(quadlet->image);
    return xasprintf("%s:%s", repository, wanted);
}

void release_set(struct unit_file *file, const char *digest, const char *tag, const char *user)
{
    quadlet_set_digest(file, digest);
    if (digest[0] == '\0' || tag[0] == '\0')
        return;
    unit_file_add(file, QUADLET_SECTION, QUADLET_RELEASE_OPTION, tag);
    if (user[0] != '\0')
        unit_file_add(file, QUADLET_SECTION, QUADLET_RELEASER_OPTION, user);
}
