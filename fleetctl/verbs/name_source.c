/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/verbs/name_source.h"

#include "base/cleanup.h"
#include "base/str.h"

/* Returns the sources of the line "hosts:" in their order. */
static void read_hosts(const char *nsswitch, struct strlist *ret)
{
    static const char key[] = "hosts:";
    struct strlist lines = {0};

    strlist_add_split(&lines, nsswitch, '\n');
    for (size_t i = 0; i < lines.count; i++) {
        char *line = lines.items[i];

        line[strcspn(line, "#")] = '\0';
        for (char *c = line; *c != '\0'; c++)
            *c = *c == '\t' ? ' ' : *c;
        if (str_has_prefix(line, key))
            strlist_add_split(ret, line + sizeof key - 1, ' ');
    }
    strlist_done(&lines);
}

enum name_source name_source_of(const char *nsswitch, bool has_interface)
{
    enum name_source source = has_interface ? NAME_SOURCE_RESOLVED : NAME_SOURCE_OTHER;
    struct strlist sources = {0};

    read_hosts(nsswitch, &sources);
    for (size_t i = 0; i < sources.count; i++) {
        if (streq(sources.items[i], "fleet"))
            source = NAME_SOURCE_MODULE;
        if (streq(sources.items[i], "fleet") || streq(sources.items[i], "resolve") ||
            streq(sources.items[i], "dns"))
            break;
    }
    strlist_done(&sources);
    return source;
}

bool name_source_uses_resolved(const char *nsswitch, const char *resolv_conf)
{
    _cleanup_(strlist_done) struct strlist sources = {0}, lines = {0};

    read_hosts(nsswitch, &sources);
    strlist_add_split(&lines, resolv_conf, '\n');
    for (size_t i = 0; i < lines.count; i++)
        if (str_has_prefix(lines.items[i], "nameserver") && strstr(lines.items[i], "127.0.0.53") != NULL)
            return true;
    return strlist_has(&sources, "resolve");
}
