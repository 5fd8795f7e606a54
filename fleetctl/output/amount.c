/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/output/amount.h"

#include "base/alloc.h"
#include "base/cleanup.h"

char *amount_bytes(json_int_t bytes)
{
    static const char *const units[] = {"B", "K", "M", "G", "T"};
    double value = (double)bytes;
    size_t i = 0;

    while (value >= 1024 && i + 1 < ARRAY_SIZE(units)) {
        value /= 1024;
        i++;
    }
    return i == 0 ? xasprintf("%.0f%s", value, units[i]) : xasprintf("%.1f%s", value, units[i]);
}

char *amount_bytes_cell(const json_t *entity, const char *key)
{
    const json_t *number = json_object_get(entity, key);

    return json_is_integer(number) ? amount_bytes(json_integer_value(number)) : xstrdup("");
}

char *amount_cpus_cell(const json_t *entity, const char *key)
{
    const json_t *number = json_object_get(entity, key);

    return json_is_integer(number) ? xasprintf("%g", (double)json_integer_value(number) / 100) : xstrdup("");
}

void amount_copy(const json_t *from, json_t *to, const char *key)
{
    const json_t *number = json_object_get(from, key);

    json_object_set_new(to, key,
                        json_is_integer(number) ? json_integer(json_integer_value(number)) : json_null());
}
