/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/quadlet/names.h"

#include <assert.h>

#include "base/alloc.h"
#include "base/str.h"
#include "units/name.h"

static const struct {
    const char *suffix, *section;
    const char *infix; /* Between the file's name and ".service". */
    const char *refusal;
} kinds[] = {
    [QUADLET_CONTAINER] = {".container", "Container", "", NULL},
    [QUADLET_POD] = {".pod", "Pod", "-pod", NULL},
    [QUADLET_NETWORK] = {".network", "Network", "-network", NULL},
    [QUADLET_VOLUME] = {".volume", "Volume", "-volume", NULL},
    [QUADLET_KUBE] = {".kube", "Kube", "",
                      "fleet does not run .kube files, because their containers are outside of the unit's "
                      "limits; write a .pod file and .container files"},
    [QUADLET_BUILD] = {".build", "Build", "-build",
                       "fleet does not run .build files on the cluster; fleetctl apply builds one if Image= "
                       "of a container names it"},
    [QUADLET_IMAGE] = {".image", "Image", "-image",
                       "fleet does not run .image files, because it pulls images itself; name the image in "
                       "Image= of the container"},
    [QUADLET_ARTIFACT] = {".artifact", "Artifact", "-artifact",
                          "fleet does not run .artifact files; ship the files by Volume=./DIRECTORY:PATH:ro"},
};

enum quadlet_kind quadlet_kind_of(const char *name)
{
    for (size_t kind = QUADLET_CONTAINER; kind < ARRAY_SIZE(kinds); kind++)
        if (str_has_suffix(name, kinds[kind].suffix))
            return (enum quadlet_kind)kind;
    return QUADLET_NONE;
}

const char *quadlet_suffix(enum quadlet_kind kind)
{
    assert(kind != QUADLET_NONE);
    return kinds[kind].suffix;
}

const char *quadlet_section(enum quadlet_kind kind)
{
    assert(kind != QUADLET_NONE);
    return kinds[kind].section;
}

const char *quadlet_refusal(enum quadlet_kind kind)
{
    return kinds[kind].refusal;
}

char *quadlet_service_name(const char *file_name, const struct unit_file *file)
{
    const enum quadlet_kind kind = quadlet_kind_of(file_name);
    const char *own = file != NULL ? unit_file_last(file, quadlet_section(kind), "ServiceName") : "";
    struct unit_name_parts parts;
    int instance_size;

    unit_name_split(file_name, &parts);
    instance_size = (int)(parts.name_size - parts.prefix_size); /* With the "@". */
    if (own[0] == '\0')
        return xasprintf("%.*s%s%.*s.service", (int)parts.prefix_size, file_name, kinds[kind].infix,
                         instance_size, file_name + parts.prefix_size);
    if (!parts.has_at)
        return xasprintf("%s.service", own);
    return xasprintf("%.*s%.*s.service", (int)strcspn(own, "@"), own, instance_size,
                     file_name + parts.prefix_size);
}

const char *quadlet_stored_name(const struct unit_file *file)
{
    return unit_file_get(file, QUADLET_SECTION, QUADLET_FILE_OPTION);
}
