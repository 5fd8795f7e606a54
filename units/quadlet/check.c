/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/quadlet/check.h"

#include <ctype.h>
#include <errno.h>

#include "base/alloc.h"
#include "units/name.h"
#include "units/requirements.h"

#define REFERENCE_MAX        512u
#define REFERENCE_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-:/@[]"

int quadlet_check_reference(const char *image, struct err *err)
{
    if ((isalnum((unsigned char)image[0]) || image[0] == '[') && strlen(image) <= REFERENCE_MAX &&
        image[strspn(image, REFERENCE_CHARACTERS)] == '\0')
        return 0;
    return err_set(err, -EINVAL,
                   "\"%.200s\" is not the name of an image, such as docker.io/library/nginx:1.27", image);
}

int quadlet_check_lines(const struct unit_file *file, struct err *err)
{
    for (size_t i = 0; i < file->count; i++) {
        const struct unit_option *option = &file->options[i];

        /* To systemd, two backslashes are one character. To the generator, they continue the line. */
        if (str_has_suffix(option->value, "\\") || str_has_suffix(option->value, "\\\n"))
            return err_set(err, -EINVAL,
                           "the value of %s= ends in a backslash, so Podman would join the next line to it; "
                           "remove the backslash",
                           option->name);
    }
    return 0;
}

static bool names_instance(const char *text)
{
    return unit_name_text_varies(text) || strstr(text, "%I") != NULL;
}

static int check_names(const char *name, const struct unit_file *file, const struct quadlet *quadlet,
                       struct err *err)
{
    const char *option = quadlet->kind == QUADLET_POD ? "PodName" : "ContainerName",
               *own = unit_file_last(file, quadlet_section(quadlet->kind), option);
    _cleanup_(freep) char *service = quadlet_service_name(quadlet->file_name, file);

    if (strchr(quadlet->file_name, '/') != NULL || !streq(service, name))
        return err_set(err, -EINVAL, "%.256s becomes the unit %.256s, not %s: name the file %s",
                       quadlet->file_name, service, name, quadlet_stored_name(file));
    if (unit_name_is_template(quadlet_stored_name(file)) && own[0] != '\0' && !names_instance(own))
        return err_set(err, -EINVAL,
                       "%s=%.100s is the same for all instances, so each would remove the others on its "
                       "machine; write %s=%.100s-%%i, or remove the line",
                       option, own, option, own);
    return 0;
}

/* The name would win over the one that keeps instances and surge copies apart. */
static int check_name_argument(const struct unit_file *file, const struct requirements *r, bool has_instance,
                               struct err *err)
{
    _cleanup_(strlist_done) struct strlist words = {0};

    quadlet_list(file, "Container", "PodmanArgs", &words);
    for (size_t i = 0; i < words.count; i++) {
        const char *word = words.items[i];
        const char *name = "";

        if (str_has_prefix(word, "--name="))
            name = word + strlen("--name=");
        else if (i > 0 && streq(words.items[i - 1], "--name"))
            name = word;
        if (name[0] != '\0' && (r->update.start_first || (has_instance && !names_instance(name))))
            return err_set(err, -EINVAL,
                           "with --name in PodmanArgs=, two copies of the container would remove each other; "
                           "write ContainerName=%.100s%s instead",
                           name, has_instance && !names_instance(name) ? "-%i" : "");
    }
    return 0;
}

static int check_image(const struct unit_file *file, const struct quadlet *quadlet, struct err *err)
{
    const char *refusal = quadlet_refusal(quadlet_kind_of(quadlet->image));

    if (quadlet->kind == QUADLET_POD)
        return 0;
    if (quadlet->image_kind == QUADLET_IMAGE_NONE && unit_file_last(file, "Container", "Rootfs")[0] == '\0')
        return err_set(err, -EINVAL, "a container needs Image= in its section [Container]");
    if (refusal != NULL && strpbrk(quadlet->image, ":/") == NULL)
        return err_set(err, -EINVAL, "Image=%s: %s", quadlet->image, refusal);
    if (quadlet_pulls(quadlet) && quadlet->image_kind != QUADLET_IMAGE_VARYING &&
        quadlet_check_reference(quadlet->image, err) < 0)
        return err_prefix(err, -EINVAL, "Image=");
    return 0;
}

static int check_mounts(const struct quadlet *quadlet, struct err *err)
{
    for (size_t i = 0; i < quadlet->mount_count; i++) {
        const struct quadlet_mount *mount = &quadlet->mounts[i];

        if (mount->is_writable && (mount->source[0] == '.' || str_has_prefix(mount->source, "%Y")))
            return err_set(
                err, -EINVAL,
                "the container may write to %s, but files that are sent with a unit are read-only; "
                "mount it with the option ro, or use a named volume for data (Volume=NAME:%s)",
                mount->source, mount->target);
    }
    return 0;
}

static int check_networks(const struct quadlet *quadlet, struct err *err)
{
    for (size_t i = 0; i < quadlet->networks.count; i++)
        if (quadlet_kind_of(quadlet->networks.items[i]) == QUADLET_CONTAINER)
            return err_set(err, -EINVAL,
                           "Network=%s: containers that share a network namespace must be placed and updated "
                           "together; put both into a pod (Pod=NAME.pod)",
                           quadlet->networks.items[i]);
    return 0;
}

static int check_companions(const struct quadlet *quadlet, bool has_instance, struct err *err)
{
    for (size_t i = 0; i < quadlet->companion_count; i++) {
        const struct quadlet_companion *companion = &quadlet->companions[i];

        if (strpbrk(companion->file, "/%$") != NULL)
            return err_set(err, -EINVAL,
                           "%s: write the plain name of a file beside the unit; only its instance may have a "
                           "specifier, as in NAME@%%i%s",
                           companion->file, quadlet_suffix(companion->kind));
        if (companion->instance != NULL && !has_instance && streq(companion->instance, "%i"))
            return err_set(err, -EINVAL, "%s is a template, so the unit that names it must be one, too",
                           companion->file);
    }
    return 0;
}

static int check_member(const struct unit_file *file, const struct requirements *r, bool has_instance,
                        struct err *err)
{
    const struct quadlet_companion *pod = quadlet_pod(r->quadlet);
    const char *written = unit_file_last(file, "Container", "Pod");

    if (pod == NULL && written[0] != '\0')
        return err_set(err, -EINVAL, "Pod=%.100s must name a .pod file beside the unit", written);
    if (r->update.start_first && (pod != NULL || r->quadlet->kind == QUADLET_POD))
        return err_set(err, -EINVAL, "a pod cannot have UpdateOrder=start-first: it is updated as a whole");
    if (pod == NULL)
        return 0;
    if (has_instance != (pod->instance != NULL) || (has_instance && !streq(pod->instance, "%i")))
        return err_set(
            err, -EINVAL,
            "Pod=%.100s: a pod and its containers are either all templates or none; in a template, "
            "write Pod=NAME@%%i.pod",
            written);
    if (unit_file_last(file, "Container", "PublishPort")[0] != '\0' || r->service.dynamic)
        return err_set(err, -EINVAL, "a container in a pod has the ports of the pod: move %s to %s",
                       r->service.dynamic ? "Announce= and DynamicPort=" : "PublishPort=", pod->file);
    if (r->machine_of.count == 0 && !r->global)
        return err_set(err, -EINVAL, "a container in a pod needs MachineOf= with the service of %s",
                       pod->file);
    return 0;
}

int quadlet_check(const char *name, const struct unit_file *file, struct err *err)
{
    const char *stored = quadlet_stored_name(file);
    const bool has_instance = stored != NULL && strchr(stored, '@') != NULL;
    _cleanup_(requirements_freep) struct requirements *open = NULL;
    _cleanup_(quadlet_freep) struct quadlet *own = NULL;
    int r;

    if (stored == NULL)
        return 0;
    own = quadlet_new(file, name);
    if (own == NULL)
        return err_set(err, -EINVAL,
                       "[" QUADLET_SECTION "] " QUADLET_FILE_OPTION "= must name a .container or .pod file");
    if (own->too_large)
        return err_set(err, -E2BIG, "an option of [%s] has more than %u values, or one that is too long",
                       quadlet_section(own->kind), QUADLET_VALUES_MAX);
    open = requirements_new(file, NULL);
    r = quadlet_check_lines(file, err);
    if (r == 0)
        r = check_names(name, file, own, err);
    if (r == 0)
        r = check_name_argument(file, open, has_instance, err);
    if (r == 0)
        r = check_image(file, own, err);
    if (r == 0)
        r = check_mounts(own, err);
    if (r == 0)
        r = check_networks(own, err);
    if (r == 0)
        r = check_companions(open->quadlet, has_instance, err);
    return r < 0 ? r : check_member(file, open, has_instance, err);
}

int quadlet_check_companions(const struct unit_file *file, const struct manifest *manifest, struct err *err)
{
    _cleanup_(quadlet_freep) struct quadlet *quadlet = quadlet_new(file, NULL);

    for (size_t i = 0; quadlet != NULL && i < quadlet->companion_count; i++)
        if (manifest_find(manifest, quadlet->companions[i].file) == NULL)
            return err_set(err, -EINVAL, "it names %s, which is not among its files",
                           quadlet->companions[i].file);
    return 0;
}
