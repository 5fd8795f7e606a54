/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/privacy.h"

#include "units/quadlet/quadlet.h"

/* A change of the cluster's setting must shut out neither the administrators nor the visitors. */
static bool is_public_by_default(const struct announced_port *port)
{
    return port->port == 443 || (!port->udp && (port->port == 22 || port->port == 80));
}

enum port_closing privacy_of_port(const struct requirements *r, const struct announced_port *port)
{
    if (r->service.privacy == PRIVACY_NO)
        return PORT_STAYS_OPEN;
    if (r->quadlet != NULL && !strlist_has(&r->quadlet->networks, "host"))
        return port->is_private ? PORT_CLOSES_PUBLISHED : PORT_STAYS_OPEN;
    if (r->service.privacy == PRIVACY_YES)
        return PORT_CLOSES_ALWAYS;
    return r->service.dynamic || !is_public_by_default(port) ? PORT_CLOSES_PLAIN : PORT_STAYS_OPEN;
}

bool privacy_closes(const struct requirements *r, const struct announced_port *port, bool closes_published,
                    bool closes_plain)
{
    switch (privacy_of_port(r, port)) {
    case PORT_CLOSES_ALWAYS: return true;
    case PORT_CLOSES_PLAIN: return closes_plain;
    case PORT_CLOSES_PUBLISHED: return closes_published;
    default: return false;
    }
}
