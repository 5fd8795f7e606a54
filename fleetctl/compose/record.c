/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/record.h"

#include "base/str.h"

bool record_has(const struct unit_file *unit, const char *name, const char *value)
{
    if (unit != NULL)
        UNIT_OPTION_FOREACH (option, unit, XFLEET_SECTION, name)
            if (value == NULL || streq(option->value, value))
                return true;
    return false;
}

void record_remove(struct unit_file *unit)
{
    unit_file_remove(unit, XFLEET_SECTION, RECORD_CHECKSUM);
    unit_file_remove(unit, XFLEET_SECTION, RECORD_GIVEN);
    unit_file_remove(unit, XFLEET_SECTION, RECORD_IMPLIED);
    unit_file_remove(unit, XFLEET_SECTION, RECORD_MERGED);
    unit_file_remove(unit, XFLEET_SECTION, RECORD_SECRET);
}
