/* SPDX-License-Identifier: Apache-2.0 */
/* Any text as the address of a health check, and as a server's response. What is accepted cannot add a line
 * to the HTTP request, or a word to the checker's command line. */
#include <config.h>

#include <assert.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "tests/fuzz/fuzz.h"
#include "units/health/target.h"

static char *lookup(const char *name)
{
    static char port[] = "8080";

    return streq(name, "PORT") ? port : NULL;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    _cleanup_(freep) char *text = xstrndup((const char *)data, size), *url = NULL;
    struct health_target target;
    const char *line;

    if (health_response_judge(text, &line) == HEALTH_RESPONSE_GOOD)
        assert(str_has_prefix(line, "HTTP/"));
    if (health_target_check(text) == NULL)
        assert(strpbrk(text, " \t\r\n\"\\") == NULL);
    if (health_target_expand(text, lookup, &url, NULL) == 0 && health_target_parse(url, &target) == NULL) {
        assert(target.port > 0 && target.port <= 65535 && target.path[0] == '/');
        assert(strpbrk(target.path, " \r\n") == NULL && strpbrk(target.authority, " \r\n") == NULL);
    }
    return 0;
}
