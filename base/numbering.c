/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/numbering.h"

uint32_t numbering_intern(struct numbering *numbering, const char *text)
{
    uint32_t *number = NAME_MAP_ENSURE(&numbering->numbers, text, uint32_t);

    if (*number == 0)
        *number = ++numbering->count;
    return *number;
}

void numbering_done(struct numbering *numbering)
{
    name_map_done(&numbering->numbers, NULL);
    numbering->count = 0;
}
