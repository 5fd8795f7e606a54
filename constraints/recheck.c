/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/recheck.h"

#include "units/options.h"

/* Percentages decide on a very large machine, and bytes on one without memory. */
#define HUGE_MEMORY (UINT64_C(1) << 48)

static bool reserves_more(const struct reservation *before, const struct reservation *after)
{
    return after->cpu > before->cpu || reservation_memory(after, 0) > reservation_memory(before, 0) ||
           reservation_memory(after, HUGE_MEMORY) > reservation_memory(before, HUGE_MEMORY);
}

struct plan_recheck plan_recheck_for(const struct requirements *before, const struct requirements *after)
{
    struct plan_recheck recheck = {
        .room = reserves_more(&before->reservation, &after->reservation),
        .devices = !strlist_has_all(quadlet_devices(before->quadlet), quadlet_devices(after->quadlet)),
    };

    for (unsigned i = 0; i < XFLEET_OPTION_COUNT && !recheck.rules; i++) {
        const struct xfleet_row *row = xfleet_row((enum xfleet_option)i);

        recheck.rules = row->is_stricter != NULL && row->is_stricter(before, after);
    }
    for (size_t i = 0; i < service_taken_count(&after->service); i++)
        if (!service_announces(&before->service, service_taken(&after->service, i)))
            recheck.ports_before = before;
    return recheck;
}
