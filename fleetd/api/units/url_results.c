/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/units/url_results.h"

#include "base/cleanup.h"
#include "raftstore/registry/sites.h"

const char *url_responding_hash(const struct registry_unit *unit)
{
    const struct registry_revision *rollout = registry_rollout(unit);

    return rollout == NULL || rollout->state == ROLLOUT_DONE ? unit->content->hash : "";
}

bool url_is_recorded(const struct registry *registry, const struct registry_unit *unit,
                     const struct published_url *url)
{
    _cleanup_(freep) char *text = published_url_text(url);

    return registry_site(registry, unit, url) != NULL &&
           (strlist_has(&registry_extras(unit)->served_urls, text) ||
            !streq(url_responding_hash(unit), registry_wanted_content(unit)->hash));
}

/* A proxy's own errors have the meanings of RFC 9110, section 15.6. */
const char *url_proxy_cause(unsigned status)
{
    switch (status) {
    case 502: return "the instance fails, closes the connection, or speaks TLS or only HTTP/2";
    case 503: return "no instance accepts connections, or the instance refuses the request";
    case 504: return "the instance does not respond in time";
    default: return "the instance fails";
    }
}
