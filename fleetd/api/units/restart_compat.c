/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/units/restart_compat.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/str.h"

#define SHOWN_MS 1000u /* All clients of the first fleet see it; they look every 250 ms. */
/* Long enough for a slow client. A client that does not wait asks later, for another command. */
#define LINGER_MS 10000u

void api_restart_note_stop(struct api *api, const struct registry_unit *unit)
{
    struct api_restart *restart = &api->restarts[api->next_restart++ % API_RESTARTS_MAX];

    free(restart->unit);
    restart->unit = xstrdup(unit->name);
    restart->generation = unit->generation;
    restart->since_ms = api_now_ms(api);
}

bool api_restart_shows_launched(struct api *api, const struct registry_unit *unit)
{
    const uint64_t now = api_now_ms(api);

    for (size_t i = 0; i < API_RESTARTS_MAX; i++) {
        struct api_restart *restart = &api->restarts[i];
        bool same = restart->generation == unit->generation; /* If not, the unit was changed since. */

        if (restart->unit == NULL || !streq(restart->unit, unit->name))
            continue;
        if (same && now - restart->since_ms < SHOWN_MS)
            return true;
        free(restart->unit);
        restart->unit = NULL;
        if (same && now - restart->since_ms < LINGER_MS)
            return true;
    }
    return false;
}

void api_restart_free(struct api *api)
{
    for (size_t i = 0; i < API_RESTARTS_MAX; i++)
        free(api->restarts[i].unit);
}
