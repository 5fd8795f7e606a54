/* SPDX-License-Identifier: Apache-2.0 */
/* What the dashboard reads of a browser's request, and of --listen and --origin. The input has a line each
 * for those two options, the headers Host and Origin, the method and the path; the body follows. On loopback,
 * no other host or origin is accepted. No request passes that leaves its route, or that stores a unit file.
 */
#include <config.h>

#include <assert.h>
#include <strings.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetctl/dashboard/routes.h"
#include "fleetctl/dashboard/site.h"
#include "tests/fuzz/fuzz.h"

enum line { LISTEN, OWN_ORIGIN, HOST, ORIGIN, METHOD, PATH, LINE_COUNT };

static bool is_loopback(const char *host)
{
    _cleanup_(freep) char *name =
        xstrndup(host, host[0] == '[' ? strcspn(host, "]") + 1 : strcspn(host, ":"));

    return strcasecmp(name, "localhost") == 0 || streq(name, "127.0.0.1") || streq(name, "[::1]");
}

static void check_site(char *const *lines)
{
    _cleanup_(dashboard_site_done) struct dashboard_site site = {0};

    if (dashboard_site_parse(lines[LISTEN], lines[OWN_ORIGIN][0] != '\0' ? lines[OWN_ORIGIN] : NULL, &site,
                             NULL) < 0)
        return;
    if (site.socket != NULL) {
        assert(dashboard_site_has_host(&site, site.host) &&
               dashboard_site_has_origin(&site, site.host, site.origin));
        return;
    }
    if (!dashboard_site_has_host(&site, lines[HOST]))
        return;
    assert(is_loopback(lines[HOST]));
    assert(!dashboard_site_has_origin(&site, lines[HOST], lines[ORIGIN]) ||
           is_loopback(lines[ORIGIN] + strlen("http://")));
}

static void check_route(const char *method, const char *path, const json_t *body)
{
    const enum dashboard_access access = dashboard_route(method, path, body);
    const json_t *unit;
    size_t i;

    if (access == DASHBOARD_REFUSED)
        return;
    assert(strchr(path, '/') == strrchr(path, '/') && !str_has_suffix(path, "/.."));
    assert(access == DASHBOARD_READS || streq(method, "POST"));
    assert(access == DASHBOARD_READS || streq(path, "availability") ||
           json_object_get(body, "force") == NULL);
    json_array_foreach (json_object_get(body, "units"), i, unit)
        assert(access == DASHBOARD_READS || !streq(path, "units") ||
               json_object_get(unit, "options") == NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    _cleanup_(freep) char *text = xstrndup((const char *)data, size);
    _cleanup_(json_decrefp) json_t *body = NULL;
    char *lines[LINE_COUNT], *rest = text;

    for (size_t i = 0; i < LINE_COUNT; i++)
        lines[i] = strsep(&rest, "\n");
    if (rest == NULL)
        return 0;
    body = json_loads(rest, 0, NULL);
    check_site(lines);
    check_route(lines[METHOD], lines[PATH], body);
    return 0;
}
