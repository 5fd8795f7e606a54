/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/files/proxy_snippets.h"

#include <fnmatch.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/xfleet.h"

#define DIRECTORY "conf.d/"
#define BACKEND   DIRECTORY "backend-"
#define SUFFIX    ".cfg"

/* Returns false if the cluster cannot tell. */
static bool is_unpublished(struct ctl *ctl, const char *service, json_t **services)
{
    if (*services == NULL &&
        (ctl->api == NULL || ctl_read_all(ctl, "services", "services", true, services, NULL) < 0))
        return false;
    return json_array_size(json_object_get(ctl_api_find(*services, "name", service), "urls")) == 0;
}

void proxy_snippets_check(struct ctl *ctl, struct local_file *unit)
{
    _cleanup_(json_decrefp) json_t *services = NULL;

    if (unit_file_get(unit->file, XFLEET_SECTION, "ProxyRules") == NULL ||
        manifest_find(&unit->tree.manifest, "bin/configure") == NULL)
        return;
    for (size_t i = 0; i < unit->tree.manifest.count; i++) {
        const char *path = unit->tree.manifest.entries[i].path;
        _cleanup_(freep) char *service = NULL;

        if (!str_has_prefix(path, DIRECTORY) || streq(path, DIRECTORY "global" SUFFIX) ||
            streq(path, DIRECTORY "frontend" SUFFIX) ||
            fnmatch(DIRECTORY "tcp-[0-9]*" SUFFIX, path, FNM_PATHNAME) == 0)
            continue;
        if (fnmatch(BACKEND "*" SUFFIX, path, FNM_PATHNAME) != 0) {
            unit_warnings_add(
                &unit->notes, 0, xasprintf("%s is not used", path),
                xstrdup("the proxy reads only global.cfg, frontend.cfg, backend-SERVICE.cfg and tcp-PORT.cfg "
                        "there: rename or remove it"));
            continue;
        }
        service = xstrndup(path + strlen(BACKEND), strlen(path) - strlen(BACKEND SUFFIX));
        if (is_unpublished(ctl, service, &services))
            unit_warnings_add(
                &unit->notes, 0,
                xasprintf("%s is not used until a service named %s is published", path, service),
                xstrdup("compare the name with fleetctl list-services"));
    }
}
