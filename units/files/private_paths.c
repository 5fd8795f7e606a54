/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/files/private_paths.h"

#include "base/str.h"
#include "units/files/images.h"

#define HEX_DIGITS "0123456789abcdef"

/* Only "ID-FINGERPRINT" counts, because a unit may have a directory of pictures with the same name. */
static size_t image_directory_size(const char *path)
{
    const char *id, *fingerprint;

    if (!str_has_prefix(path, IMAGES_DIRECTORY))
        return 0;
    id = path + strlen(IMAGES_DIRECTORY);
    if (strspn(id, HEX_DIGITS) != SHORT_ID_SIZE || id[SHORT_ID_SIZE] != '-')
        return 0;
    fingerprint = id + SHORT_ID_SIZE + 1;
    if (strspn(fingerprint, HEX_DIGITS) != IMAGE_FINGERPRINT_SIZE ||
        fingerprint[IMAGE_FINGERPRINT_SIZE] != '/')
        return 0;
    return (size_t)(fingerprint - path) + IMAGE_FINGERPRINT_SIZE;
}

bool private_path_has_variables(const char *path)
{
    return str_has_prefix(path, VARIABLES_DIRECTORY "/");
}

size_t private_directory_size(const char *path)
{
    return private_path_has_variables(path) ? strlen(VARIABLES_DIRECTORY) : image_directory_size(path);
}

const char *private_variables_path(const struct unit_file *unit)
{
    if (unit == NULL)
        return NULL;
    UNIT_OPTION_FOREACH (option, unit, "Container", "EnvironmentFile")
        if (str_has_prefix(option->value, "./" VARIABLES_DIRECTORY "/") &&
            strchr(option->value + strlen("./" VARIABLES_DIRECTORY "/"), '/') == NULL)
            return option->value + strlen("./");
    return NULL;
}
