/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/quadlet/quadlet.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "units/files/manifest.h"
#include "units/name.h"
#include "units/quadlet/devices.h"
#include "units/quadlet/flags.h"
#include "units/text.h"

struct reader {
    struct quadlet *quadlet;
    const struct unit_file *file;
    const char *name; /* Of the unit; may be NULL. */
};

static char *expand(const struct reader *rd, const char *value)
{
    if (rd->name == NULL)
        return xstrdup(value);
    return unit_name_is_template(rd->name) ? unit_name_expand_template(rd->name, value)
                                           : unit_name_expand(rd->name, value);
}

static void add_values(const struct reader *rd, const struct strlist *values, struct strlist *ret)
{
    for (size_t i = 0; i < values->count; i++) {
        if (i >= QUADLET_VALUES_MAX || unit_name_expanded_max(values->items[i]) > QUADLET_VALUE_MAX)
            rd->quadlet->too_large = true;
        else
            strlist_take(ret, expand(rd, values->items[i]));
    }
}

static void read_list(const struct reader *rd, const char *option, struct strlist *ret)
{
    _cleanup_(strlist_done) struct strlist values = {0};

    quadlet_list(rd->file, quadlet_section(rd->quadlet->kind), option, &values);
    add_values(rd, &values, ret);
}

static void read_flag(const struct reader *rd, const char *name, struct strlist *ret)
{
    _cleanup_(strlist_done) struct strlist flags = {0}, values = {0};

    quadlet_own_flags(rd->file, &flags);
    quadlet_flag_values(&flags, name, &values);
    add_values(rd, &values, ret);
}

/* The caller owns the value; "": there is none. */
static char *read_last(const struct reader *rd, const char *option)
{
    _cleanup_(strlist_done) struct strlist values = {0};

    read_list(rd, option, &values);
    return xstrdup(values.count > 0 ? values.items[values.count - 1] : "");
}

/* ---- the image ---- */

static enum quadlet_image_kind image_kind_of(const struct reader *rd, const char *image)
{
    static const char *const transports[] = {"oci-archive:", "docker-archive:", "oci:/", "dir:/",
                                             QUADLET_SENT_DIRECTORY};
    _cleanup_(freep) char *pull = read_last(rd, "Pull");
    const char *at = strchr(image, '@');

    if (image[0] == '\0')
        return QUADLET_IMAGE_NONE;
    for (size_t i = 0; i < ARRAY_SIZE(transports); i++)
        if (str_has_prefix(image, transports[i]))
            return QUADLET_IMAGE_ARCHIVE;
    if (streq(pull, "never") || str_has_prefix(image, "localhost/") ||
        str_has_prefix(image, "containers-storage:") || quadlet_digest_is_valid(image) ||
        file_hash_is_valid(image))
        return QUADLET_IMAGE_LOCAL;
    if (at != NULL && quadlet_digest_is_valid(at + 1))
        return QUADLET_IMAGE_DIGEST;
    return strpbrk(unit_file_last(rd->file, "Container", "Image"), "%$") != NULL ? QUADLET_IMAGE_VARYING
                                                                                 : QUADLET_IMAGE_TAG;
}

static char *read_with_digest(const struct reader *rd, const char *option)
{
    return rd->quadlet->digest[0] != '\0' ? quadlet_last(rd->file, QUADLET_SECTION, option) : xstrdup("");
}

static void read_image(const struct reader *rd)
{
    struct quadlet *quadlet = rd->quadlet;
    _cleanup_(freep) char *digest = quadlet_get_digest(rd->file);

    quadlet->image = quadlet->kind == QUADLET_CONTAINER ? read_last(rd, "Image") : xstrdup("");
    quadlet->image_kind = image_kind_of(rd, quadlet->image);
    if (quadlet_has_tag(quadlet) && quadlet_digest_is_valid(digest))
        memcpy(quadlet->digest, digest, sizeof quadlet->digest);
    quadlet->release = read_with_digest(rd, QUADLET_RELEASE_OPTION);
    quadlet->releaser = read_with_digest(rd, QUADLET_RELEASER_OPTION);
}

/* ---- other files ---- */

/* The instance of the unit; "%i" as long as it is unknown. The caller owns it. */
static char *own_instance(const struct reader *rd)
{
    return expand(rd, "%i");
}

/* Returns the companion if 'value' names a file of this kind, or else NULL. */
static const struct quadlet_companion *add_companion(const struct reader *rd, enum quadlet_kind kind,
                                                     const char *value)
{
    struct quadlet *quadlet = rd->quadlet;
    struct quadlet_companion companion = {.kind = kind};
    struct unit_name_parts parts;

    if (quadlet_kind_of(value) != kind)
        return NULL;
    unit_name_split(value, &parts);
    companion.file = unit_name_template(value) ?: xstrdup(value);
    if (parts.has_at)
        companion.instance =
            parts.instance_size > 0 ? xstrndup(parts.instance, parts.instance_size) : own_instance(rd);
    GROW(quadlet->companions, quadlet->companion_capacity, quadlet->companion_count + 1);
    quadlet->companions[quadlet->companion_count] = companion;
    return &quadlet->companions[quadlet->companion_count++];
}

/* The name of the volume that a .volume file creates. The caller owns it. */
static char *volume_of(const struct reader *rd, const struct quadlet_companion *companion)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    _cleanup_(freep) char *key = xasprintf("%s ", companion->file);
    const int stem = (int)(strlen(companion->file) - strlen(".volume")) - (companion->instance != NULL);
    _cleanup_(freep) char *service =
        xasprintf("%.*s-volume%s%s.service", stem, companion->file, companion->instance != NULL ? "@" : "",
                  companion->instance ?: "");

    quadlet_list(rd->file, QUADLET_SECTION, QUADLET_VOLUME_OPTION, &names);
    for (size_t i = 0; i < names.count; i++)
        if (str_has_prefix(names.items[i], key) &&
            unit_name_expanded_max(names.items[i]) <= QUADLET_VALUE_MAX)
            return unit_name_expand(service, names.items[i] + strlen(key));
    return xasprintf("systemd-%.*s%s%s", stem, companion->file, companion->instance != NULL ? "-" : "",
                     companion->instance ?: "");
}

static void read_mounts(const struct reader *rd, const char *option)
{
    _cleanup_(strlist_done) struct strlist values = {0};
    struct quadlet *quadlet = rd->quadlet;

    read_list(rd, option, &values);
    for (size_t i = 0; i < values.count; i++) {
        struct quadlet_mount mount = quadlet_mount_read(option, values.items[i]);
        const struct quadlet_companion *companion =
            mount.is_volume ? add_companion(rd, QUADLET_VOLUME, mount.source) : NULL;

        if (mount.is_volume)
            mount.volume = companion != NULL ? volume_of(rd, companion) : xstrdup(mount.source);
        GROW(quadlet->mounts, quadlet->mount_capacity, quadlet->mount_count + 1);
        quadlet->mounts[quadlet->mount_count++] = mount;
    }
}

/* Adds the files of the volumes that only PodmanArgs= mounts. */
static void read_volume_files(const struct reader *rd)
{
    _cleanup_(strlist_done) struct strlist files = {0};

    quadlet_list(rd->file, QUADLET_SECTION, QUADLET_VOLUME_OPTION, &files);
    for (size_t i = 0; i < files.count && i < QUADLET_VALUES_MAX; i++) {
        bool is_known = false;

        *strchrnul(files.items[i], ' ') = '\0';
        for (size_t j = 0; j < rd->quadlet->companion_count; j++)
            is_known = is_known || streq(rd->quadlet->companions[j].file, files.items[i]);
        if (!is_known)
            add_companion(rd, QUADLET_VOLUME, files.items[i]);
    }
}

static void read_secrets(const struct reader *rd)
{
    _cleanup_(strlist_done) struct strlist values = {0};

    read_list(rd, "Secret", &values);
    for (size_t i = 0; i < values.count; i++) {
        _cleanup_(freep) char *value = quadlet_secret_name_first(values.items[i]);

        strlist_take(&rd->quadlet->secrets, xstrndup(value, strcspn(value, ",")));
    }
}

/* A flag cannot name a .network file. */
static void read_networks(const struct reader *rd)
{
    struct strlist *networks = &rd->quadlet->networks;
    size_t option_count;

    read_list(rd, "Network", networks);
    option_count = networks->count;
    read_flag(rd, "network", networks);
    for (size_t i = 0; i < networks->count; i++) {
        *strchrnul(networks->items[i], ':') = '\0';
        if (i < option_count)
            add_companion(rd, QUADLET_NETWORK, networks->items[i]);
    }
}

static void read_ports(const struct reader *rd)
{
    _cleanup_(strlist_done) struct strlist values = {0}, flags = {0};
    struct quadlet *quadlet = rd->quadlet;

    read_list(rd, "PublishPort", &values);
    read_flag(rd, "publish", &flags);
    /* A flag with an address takes no port, so that units can share a port on different addresses. */
    for (size_t i = 0; i < flags.count; i++)
        if (strchr(flags.items[i], ':') == strrchr(flags.items[i], ':') ||
            str_has_prefix(flags.items[i], "0.0.0.0:"))
            strlist_add(&values, flags.items[i]);
    for (size_t i = 0; i < values.count; i++) {
        GROW(quadlet->ports, quadlet->port_capacity, quadlet->port_count + 1);
        quadlet->port_count += quadlet_port_read(values.items[i], &quadlet->ports[quadlet->port_count]);
    }
}

static void read_devices(const struct reader *rd)
{
    _cleanup_(strlist_done) struct strlist lines = {0}, values = {0}, gpus = {0};

    read_list(rd, "AddDevice", &lines);
    for (size_t i = 0; i < lines.count; i++)
        text_split_words(lines.items[i], false, &values);
    read_flag(rd, "device", &values);
    read_flag(rd, "gpus", &gpus);
    for (size_t i = 0; i < values.count; i++)
        devices_add_value(&rd->quadlet->devices, values.items[i]);
    for (size_t i = 0; i < gpus.count; i++)
        devices_add_gpus(&rd->quadlet->devices, gpus.items[i]);
    rd->quadlet->may_create_devices =
        rd->quadlet->devices.count > 0 && unit_file_last(rd->file, "Service", "ExecStartPre")[0] != '\0';
}

static void read_members(struct reader *rd, const char *instance)
{
    _cleanup_(strlist_done) struct strlist names = {0};

    quadlet_list(rd->file, QUADLET_SECTION, QUADLET_MEMBER_OPTION, &names);
    for (size_t i = 0; i < names.count; i++)
        strlist_take(&rd->quadlet->members, unit_name_instance(names.items[i], instance));
}

struct quadlet *quadlet_new(const struct unit_file *file, const char *name)
{
    const char *stored = quadlet_stored_name(file);
    struct reader rd = {.file = file, .name = name};
    _cleanup_(freep) char *pod = NULL, *instance = NULL;

    if (stored == NULL || !quadlet_is_scheduled(quadlet_kind_of(stored)))
        return NULL;
    rd.quadlet = NEW0(struct quadlet);
    rd.quadlet->kind = quadlet_kind_of(stored);
    instance = unit_name_instance_of(name ?: "");
    rd.quadlet->file_name = unit_name_instance(stored, instance);
    read_image(&rd);
    if (rd.quadlet->kind == QUADLET_CONTAINER) {
        pod = read_last(&rd, "Pod");
        add_companion(&rd, QUADLET_POD, pod);
        read_secrets(&rd);
        read_mounts(&rd, "Mount");
    } else {
        read_members(&rd, instance);
    }
    read_mounts(&rd, "Volume");
    read_volume_files(&rd);
    read_ports(&rd);
    read_networks(&rd);
    read_devices(&rd);
    rd.quadlet->podman = quadlet_podman_need(rd.quadlet, file);
    return rd.quadlet;
}

void quadlet_free(struct quadlet *quadlet)
{
    if (quadlet == NULL)
        return;
    free(quadlet->file_name);
    free(quadlet->image);
    free(quadlet->release);
    free(quadlet->releaser);
    for (size_t i = 0; i < quadlet->companion_count; i++) {
        free(quadlet->companions[i].file);
        free(quadlet->companions[i].instance);
    }
    free(quadlet->companions);
    for (size_t i = 0; i < quadlet->mount_count; i++)
        quadlet_mount_done(&quadlet->mounts[i]);
    free(quadlet->mounts);
    free(quadlet->ports);
    strlist_done(&quadlet->members);
    strlist_done(&quadlet->secrets);
    strlist_done(&quadlet->networks);
    strlist_done(&quadlet->devices);
    free(quadlet);
}

char *quadlet_get_digest(const struct unit_file *file)
{
    _cleanup_(freep) char *image = quadlet_last(file, "Container", "Image"),
                          *resolved = quadlet_last(file, QUADLET_SECTION, QUADLET_TAG_OPTION);

    if (resolved[0] != '\0' && !streq(resolved, image))
        return xstrdup("");
    return quadlet_last(file, QUADLET_SECTION, QUADLET_DIGEST_OPTION);
}

void quadlet_set_digest(struct unit_file *file, const char *digest)
{
    _cleanup_(freep) char *image = quadlet_last(file, "Container", "Image");

    unit_file_remove(file, QUADLET_SECTION, QUADLET_RESOLVER_OPTION);
    unit_file_remove(file, QUADLET_SECTION, QUADLET_TAG_OPTION);
    unit_file_remove(file, QUADLET_SECTION, QUADLET_DIGEST_OPTION);
    unit_file_remove(file, QUADLET_SECTION, QUADLET_RELEASE_OPTION);
    unit_file_remove(file, QUADLET_SECTION, QUADLET_RELEASER_OPTION);
    if (digest[0] == '\0')
        return;
    unit_file_add(file, QUADLET_SECTION, QUADLET_TAG_OPTION, image);
    unit_file_add(file, QUADLET_SECTION, QUADLET_DIGEST_OPTION, digest);
}

const struct strlist *quadlet_devices(const struct quadlet *quadlet)
{
    static const struct strlist none;

    return quadlet != NULL ? &quadlet->devices : &none;
}

bool quadlet_may_create_devices(const struct quadlet *quadlet)
{
    return quadlet != NULL && quadlet->may_create_devices;
}

const struct quadlet_companion *quadlet_pod(const struct quadlet *quadlet)
{
    return quadlet->companion_count > 0 && quadlet->companions[0].kind == QUADLET_POD ? quadlet->companions
                                                                                      : NULL;
}

bool quadlet_has_tag(const struct quadlet *quadlet)
{
    return quadlet != NULL && quadlet->image_kind == QUADLET_IMAGE_TAG;
}

bool quadlet_pulls(const struct quadlet *quadlet)
{
    return quadlet_has_tag(quadlet) || (quadlet != NULL && (quadlet->image_kind == QUADLET_IMAGE_DIGEST ||
                                                            quadlet->image_kind == QUADLET_IMAGE_VARYING));
}
