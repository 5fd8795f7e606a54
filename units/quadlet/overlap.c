/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/quadlet/overlap.h"

#include "units/quadlet/quadlet.h"

static bool is_several(const struct service_form *form)
{
    return form->count > 1 || form->rules->global;
}

static bool has_host_port(const struct requirements *r)
{
    return r->quadlet != NULL && (r->quadlet->port_count > 0 || strlist_has(&r->quadlet->networks, "host"));
}

/* Replicas on one machine write their volumes at once anyway. */
static bool allows_writers(const struct service_form *form)
{
    const struct requirements *r = form->rules;

    if (r->state.is_concurrent || r->state.sticky == STICKY_NO)
        return true;
    return form->count > 1 && (r->has_machine_id || r->machine_of.count > 0);
}

const char *overlap_find_obstacle(const struct service_form *old, const struct service_form *new)
{
    if (old->count == 0 || new->count == 0)
        return NULL;
    if (!is_several(old) && !is_several(new) && !new->rules->update.start_first)
        return "the service has only one container";
    if (has_host_port(old->rules) && has_host_port(new->rules))
        return "the service has ports of its host";
    if (service_shares_port(&old->rules->service, &new->rules->service))
        return "the service has ports of its host";
    if (!state_overlaps(&old->rules->state.written, &new->rules->state.written))
        return NULL;
    return allows_writers(old) || allows_writers(new) ? NULL : "both would write the same volume";
}
