/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/short_name.h"

#include <string.h>

#include "base/alloc.h"
#include "base/str.h"

char *unit_short_name(const char *unit, const char *application)
{
    const size_t prefix_size = strlen(application);
    size_t size;

    if (prefix_size > 0 && str_has_prefix(unit, application) && unit[prefix_size] == '-' &&
        strchr("@.", unit[prefix_size + 1]) == NULL)
        unit += prefix_size + 1;
    size = strlen(unit);
    if (str_has_suffix(unit, "@.service"))
        size -= strlen("@.service");
    else if (str_has_suffix(unit, ".service"))
        size -= strlen(".service");
    return xstrndup(unit, size);
}

char *unit_service_name(const char *unit, const char *application)
{
    char *name = unit_short_name(unit, application), *type = strrchr(name, '.');

    if (type != NULL && !str_has_suffix(unit, ".service"))
        *type = '\0';
    name[strcspn(name, "@")] = '\0';
    return name;
}
