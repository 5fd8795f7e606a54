/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/quadlet/devices.h"

#include <fnmatch.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/quadlet/flags.h"

#define GPU_CLASS "nvidia.com/gpu" /* Podman's translation of --gpus. */

bool device_name_is_path(const char *name)
{
    return name[0] == '/';
}

bool device_name_is_valid(const char *name)
{
    for (const unsigned char *c = (const unsigned char *)name; *c != '\0'; c++)
        if (*c <= ' ' || *c > '~' || strchr("$%\\\"'", *c) != NULL)
            return false;
    if (strlen(name) > DEVICE_NAME_MAX)
        return false;
    return device_name_is_path(name) || fnmatch("[a-zA-Z]*/?*=?*", name, 0) == 0;
}

static void add_name(struct strlist *names, const char *name)
{
    if (device_name_is_valid(name) && !strlist_has(names, name))
        strlist_add(names, name);
}

/* A path may be followed by the container's path and the rights. A CDI name may have a colon of its own. */
void devices_add_value(struct strlist *names, const char *value)
{
    _cleanup_(freep) char *name =
        xstrndup(value, device_name_is_path(value) ? strcspn(value, ":") : strlen(value));

    add_name(names, name);
}

void devices_add_gpus(struct strlist *names, const char *value)
{
    _cleanup_(strlist_done) struct strlist gpus = {0};

    strlist_add_split(&gpus, value, ',');
    for (size_t i = 0; i < gpus.count; i++) {
        _cleanup_(freep) char *name = xasprintf(GPU_CLASS "=%s", gpus.items[i]);

        add_name(names, name);
    }
}

bool devices_may_be_in(const char *text, size_t size)
{
    static const char *const words[] = {"AddDevice", "--device", "--gpus"};

    for (size_t i = 0; i < ARRAY_SIZE(words); i++)
        if (memmem(text, size, words[i], strlen(words[i])) != NULL)
            return true;
    return false;
}

bool devices_service_has(const struct unit_file *service, const char *unit, const char *name)
{
    _cleanup_(strlist_done) struct strlist flags = {0}, values = {0}, gpus = {0}, names = {0};

    quadlet_generated_flags(service, unit, &flags);
    quadlet_flag_values(&flags, "device", &values);
    quadlet_flag_values(&flags, "gpus", &gpus);
    for (size_t i = 0; i < values.count; i++)
        devices_add_value(&names, values.items[i]);
    for (size_t i = 0; i < gpus.count; i++)
        devices_add_gpus(&names, gpus.items[i]);
    return strlist_has(&names, name);
}

bool devices_have_path(const struct strlist *names)
{
    for (size_t i = 0; i < names->count; i++)
        if (device_name_is_path(names->items[i]))
            return true;
    return false;
}

void devices_digest(const struct strlist *names, char ret[DEVICES_DIGEST_SIZE])
{
    _cleanup_(freep) char *text = strlist_join(names, "\n");
    char hash[UNIT_HASH_SIZE] = "";

    if (names->count > 0)
        unit_hash(text, strlen(text), hash);
    snprintf(ret, DEVICES_DIGEST_SIZE, "%.*s", DEVICES_DIGEST_SIZE - 1, hash);
}
