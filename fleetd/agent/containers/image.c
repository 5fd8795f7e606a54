/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/image.h"

#include "base/alloc.h"
#include "fleetd/agent/containers/commands.h"
#include "units/files/manifest.h"
#include "units/text.h"

/* 'text' may begin with "sha256:", and has a blank or its end after the id. */
static bool read_id(const char *text, char ret[static IMAGE_ID_SIZE])
{
    const char *start = text + (str_has_prefix(text, "sha256:") ? strlen("sha256:") : 0);
    _cleanup_(freep) char *id = xstrndup(start, strcspn(start, " "));

    if (!file_hash_is_valid(id))
        return false;
    memcpy(ret, id, IMAGE_ID_SIZE);
    return true;
}

/* Escapes stay as they are. */
static void read_quoted(const char *output, const char *key, struct strlist *ret)
{
    _cleanup_(strlist_done) struct strlist values = {0};

    podman_output_values(output, key, &values);
    for (size_t i = 0; i < values.count; i++) {
        const char *value = values.items[i];
        const size_t size = strlen(value);

        strlist_take(ret, size >= 2 && value[0] == '"' ? xstrndup(value + 1, size - 2) : xstrdup(value));
    }
}

bool image_read(const char *output, struct image *ret)
{
    _cleanup_(strlist_done) struct strlist ids = {0}, layers = {0}, digests = {0}, architectures = {0},
                                           check = {0};

    podman_output_values(output, "image", &ids);
    if (ids.count == 0 || !read_id(ids.items[0], ret->id))
        return false;
    podman_output_values(output, "layer", &layers);
    if (layers.count > 0 && layers.items[0][0] == '/')
        ret->layer = xstrdup(layers.items[0]);
    podman_output_values(output, "digest", &digests);
    for (size_t i = 0; i < digests.count; i++) {
        const char *at = strrchr(digests.items[i], '@'), *digest = at != NULL ? at + 1 : digests.items[i];

        if (quadlet_digest_is_valid(digest) && !strlist_has(&ret->digests, digest))
            strlist_add(&ret->digests, digest);
    }
    read_quoted(output, "arch", &architectures);
    if (architectures.count > 0 && architectures.items[0][0] != '\0')
        ret->architecture = xstrdup(architectures.items[0]);
    podman_output_values(output, "tag", &ret->tags);
    read_quoted(output, "volume", &ret->volumes);
    read_quoted(output, "port", &ret->ports);
    read_quoted(output, "check", &check);
    ret->has_check = check.count > 0 && !streq(check.items[0], "NONE");
    return true;
}

void image_copy(struct image *to, const struct image *from)
{
    image_done(to);
    memcpy(to->id, from->id, sizeof to->id);
    to->layer = xstrdup(from->layer);
    to->architecture = xstrdup(from->architecture);
    strlist_copy(&to->digests, &from->digests);
    strlist_copy(&to->tags, &from->tags);
    strlist_copy(&to->volumes, &from->volumes);
    strlist_copy(&to->ports, &from->ports);
    to->has_check = from->has_check;
}

void image_done(struct image *image)
{
    free(image->layer);
    free(image->architecture);
    strlist_done(&image->digests);
    strlist_done(&image->tags);
    strlist_done(&image->volumes);
    strlist_done(&image->ports);
    *image = (struct image){0};
}

bool image_read_pulled(const char *output, char ret[static IMAGE_ID_SIZE])
{
    _cleanup_(strlist_done) struct strlist lines = {0};

    strlist_add_split(&lines, output, '\n');
    return lines.count > 0 && read_id(lines.items[lines.count - 1], ret);
}

/* ---- listings ---- */

/* Returns the tag of a line; "": it has none; NULL: the line is invalid. */
static const char *read_listed(const char *line, char ret_id[static IMAGE_ID_SIZE])
{
    const char *blank = strchr(line, ' ');

    if (blank == NULL || !read_id(line, ret_id))
        return NULL;
    return str_has_suffix(blank, ":<none>") ? "" : blank + 1;
}

bool image_is_listed(const char *listing, const char *id, struct strlist *ret_tags)
{
    _cleanup_(strlist_done) struct strlist lines = {0};
    bool found = false;

    podman_output_values(listing, "listed", &lines);
    for (size_t i = 0; i < lines.count; i++) {
        char listed[IMAGE_ID_SIZE];
        const char *tag = read_listed(lines.items[i], listed);

        if (tag == NULL || !streq(listed, id))
            continue;
        found = true;
        if (tag[0] != '\0' && ret_tags != NULL)
            strlist_add(ret_tags, tag);
    }
    return found;
}

bool image_find_tag(const char *listing, const char *tag, char ret[static IMAGE_ID_SIZE])
{
    _cleanup_(strlist_done) struct strlist lines = {0};

    podman_output_values(listing, "listed", &lines);
    for (size_t i = 0; i < lines.count; i++) {
        const char *listed = read_listed(lines.items[i], ret);

        if (listed != NULL && streq(listed, tag))
            return true;
    }
    return false;
}

/* ---- volumes ---- */

static size_t size_without_slashes(const char *path)
{
    size_t size = strcspn(path, ":");

    while (size > 0 && path[size - 1] == '/')
        size--;
    return size;
}

/* A mount above the path does not help: Podman mounts an anonymous volume on top of it. */
static bool is_same_path(const char *a, const char *b)
{
    return size_without_slashes(a) == size_without_slashes(b) && strncmp(a, b, size_without_slashes(a)) == 0;
}

void image_uncovered_volumes(const struct image *image, const struct quadlet *quadlet,
                             const struct unit_file *file, struct strlist *ret)
{
    _cleanup_(strlist_done) struct strlist targets = {0};

    quadlet_list(file, "Container", "Tmpfs", &targets);
    for (size_t i = 0; i < quadlet->mount_count; i++)
        strlist_add(&targets, quadlet->mounts[i].target);
    for (size_t i = 0; i < image->volumes.count; i++) {
        bool is_covered = false;

        for (size_t j = 0; j < targets.count && !is_covered; j++)
            is_covered = is_same_path(image->volumes.items[i], targets.items[j]);
        if (!is_covered)
            strlist_add(ret, image->volumes.items[i]);
    }
}

/* ---- ports ---- */

void image_unannounced_udp_ports(const struct image *image, const struct service_rules *rules,
                                 struct strlist *ret)
{
    for (size_t i = 0; i < image->ports.count && rules->all_ports; i++) {
        const char *text = image->ports.items[i], *slash = strchrnul(text, '/');
        unsigned port;

        /* Without leading zeros, each port has one spelling. */
        if (streq(slash, "/udp") && text[0] != '0' && text_number(text, slash, UINT16_MAX, &port) &&
            !service_names_port(rules, port, true))
            strlist_take(ret, xasprintf("%u", port));
    }
}
