/* SPDX-License-Identifier: Apache-2.0 */
/* Any responses to a visit of a published URL; a NUL separates two of them. The visit ends, stays within its
 * routes, and no response can add a line to a request, or make it grow without a bound. */
#include <config.h>

#include <assert.h>
#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "tests/fuzz/fuzz.h"
#include "units/health/visit.h"

#define LINES_MAX   12u
#define REQUEST_MAX (VISIT_TARGET_MAX + VISIT_COOKIES_MAX + 1024)

static void check_request(const struct visit *visit)
{
    _cleanup_(freep) char *text = visit_request(visit),
                          *path = xstrndup(visit->target, strcspn(visit->target, "?"));
    unsigned lines = 0;

    assert(visit->route >= visit->routes && visit->route < visit->routes + visit->route_count);
    assert(path[0] == '/' && published_path_is_within(path, visit->route->path));
    assert(!streq(visit->route->name, "shop.test") || !published_path_is_within(path, "/auth"));
    assert(strpbrk(visit->target, " \t\r\n\\#") == NULL && strstr(path, "/../") == NULL);
    for (const char *c = text; *c != '\0'; c++)
        lines += *c == '\n';
    assert(lines <= LINES_MAX && strlen(text) <= REQUEST_MAX);
    assert(strstr(text, "\r\n\r\n")[4] == '\0');
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    _cleanup_(visit_done) struct visit visit = {.forwarded_for = "127.0.0.1"};
    enum visit_step step = VISIT_FOLLOWS;
    size_t at = 0;

    visit_add_route(&visit, true, "shop.test", "/", 80);
    visit_add_route(&visit, false, "*.shop.test", "/api", 81);
    strlist_take(&visit.foreign, visit_place("shop.test", "/auth"));
    visit_begin(&visit, 0);
    for (unsigned count = 0; step == VISIT_FOLLOWS; count++) {
        _cleanup_(freep) char *text = xstrndup((const char *)data + at, MIN(size - at, VISIT_HEAD_MAX));

        assert(count <= VISIT_REDIRECTS_MAX);
        step = visit_read(&visit, text);
        check_request(&visit);
        assert(step != VISIT_READS || strlen(text) < VISIT_HEAD_MAX);
        assert(visit.status <= URL_STATUS_MAX);
        if (at + strlen(text) + 1 < size) /* The last response is repeated. */
            at += strlen(text) + 1;
    }
    return 0;
}
