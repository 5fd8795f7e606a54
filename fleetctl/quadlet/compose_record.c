/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/quadlet/compose_record.h"

#include "base/str.h"

bool record_has(const struct unit_file *unit, const char *name, const char *value)
{
    if (unit != NULL)
        UNIT_OPTION_FOREACH (option, unit, XFLEET_SECTION, name)
            if (value == NULL || streq(option->value, value))
                return true;
    return false;
}

void record_add(struct unit_file *unit, const char *name, const char *value)
{
    if (!record_has(unit, name, value))
        unit_file_add(unit, XFLEET_SECTION, name, value);
}

void record_copy(struct unit_file *unit, const char *name, const struct unit_file *from)
{
    if (from != NULL)
        UNIT_OPTION_FOREACH (option, from, XFLEET_SECTION, name)
            record_add(unit, name, option->value);
}

void record_remove(struct unit_file *unit)
{
    unit_file_remove(unit, XFLEET_SECTION, RECORD_CHECKSUM);
    unit_file_remove(unit, XFLEET_SECTION, RECORD_DATABASE);
    unit_file_remove(unit, XFLEET_SECTION, RECORD_DATA_PATH);
    unit_file_remove(unit, XFLEET_SECTION, RECORD_GIVEN);
    unit_file_remove(unit, XFLEET_SECTION, RECORD_IMPLIED);
    unit_file_remove(unit, XFLEET_SECTION, RECORD_MERGED);
    unit_file_remove(unit, XFLEET_SECTION, RECORD_NOTES);
    unit_file_remove(unit, XFLEET_SECTION, RECORD_PATH);
    unit_file_remove(unit, XFLEET_SECTION, RECORD_SCHEDULED);
    unit_file_remove(unit, XFLEET_SECTION, RECORD_SECRET);
}
