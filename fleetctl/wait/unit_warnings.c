/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/unit_warnings.h"

#include <sys/param.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/wait/interrupt.h"
#include "fleetctl/wait/retry.h"
#include "fleetctl/wait/wait.h"

#define PROBES_MS  6000u
#define COPIES_MAX 5u /* With warnings, for one file. */

static void print_states(struct ctl *ctl, const char *name, const char *place, const json_t *states)
{
    size_t count = 0;

    JSON_FOREACH (state, states)
        if (json_object_get(state, "warning") != NULL && ++count <= COPIES_MAX)
            print_warning(
                "%s%sunit %s on %s: %s", place ?: "", place != NULL ? ": " : "", ctl_api_text(state, "name"),
                ctl_known_hostname(ctl, ctl_api_text(state, "machineID")), ctl_api_text(state, "warning"));
    if (count > COPIES_MAX)
        print_warning("%zu more copies of %s have warnings (fleetctl status %s)", count - COPIES_MAX, name,
                      name);
}

/* The caller owns it. */
static char *path_of(const char *name)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(name);

    return xasprintf("state?unitName=%s&warnings=yes", escaped);
}

void unit_warnings_expect(struct ctl *ctl, const struct strlist *units)
{
    for (size_t i = 0; i < units->count; i++) {
        _cleanup_(freep) char *path = path_of(units->items[i]);

        ctl_api_expect(ctl->api, "GET", path, NULL);
    }
}

static int print_unit(struct ctl *ctl, const char *name, const struct unit_places *places,
                      uint64_t deadline_ms)
{
    const char *place = places->find != NULL ? places->find(places->data, name) : NULL;
    _cleanup_(freep) char *path = path_of(name);
    int r = 0;

    for (uint64_t ms = 20; r == 0; ms += ms / 4) {
        _cleanup_(json_decrefp) json_t *states = NULL;

        r = ctl_read_all(ctl, path, "states", false, &states, &(struct err){0});
        if (ctl_api_find(states, "probe", "pending") == NULL || now_ms() >= deadline_ms) {
            print_states(ctl, name, place, states);
            break;
        }
        r = pause_ms(ms);
    }
    return r;
}

void unit_warnings_print(struct ctl *ctl, const struct strlist *units, const struct unit_places *places)
{
    const uint64_t deadline_ms = MIN(now_ms() + PROBES_MS, wait_deadline_ms(ctl, PROBES_MS));
    struct interrupt interrupt;

    fflush(stdout);
    interrupt_begin(&interrupt, ctl->api);
    for (size_t i = 0; i < units->count; i++)
        if (print_unit(ctl, units->items[i], places, deadline_ms) < 0)
            break;
    interrupt_end(&interrupt, ctl->api);
}
