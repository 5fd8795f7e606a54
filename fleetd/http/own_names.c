/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/http/own_names.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fnmatch.h>
#include <stdio.h>
#include <strings.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hostname.h"

#define HOSTS_LINES_MAX 20000u /* A longer file is a block list, and would hold up the event loop. */
#define BLANKS          " \t\r\n"

/* The name in "NAME[:PORT]" or "[ADDRESS][:PORT]", without a final dot and without a zone. */
static char *name_of(const char *header)
{
    const bool has_brackets = header[0] == '[';
    char *name = xstrndup(header + has_brackets, strcspn(header + has_brackets, has_brackets ? "]%" : ":"));

    if (str_has_suffix(name, "."))
        name[strlen(name) - 1] = '\0';
    return name;
}

static bool is_address(const char *name)
{
    struct in6_addr address;

    return inet_pton(AF_INET, name, &address) == 1 || inet_pton(AF_INET6, name, &address) == 1;
}

static bool matches(const struct strlist *patterns, const char *name)
{
    for (size_t i = 0; i < patterns->count; i++)
        if (fnmatch(patterns->items[i], name, FNM_CASEFOLD) == 0)
            return true;
    return false;
}

/* No public website can have a name without a dot, such as "localhost" and the "fleet" of many scripts, or a
 * name below "internal", such as those of fleet-dns. */
static bool is_own(const struct own_names_facts *facts, const char *name)
{
    _cleanup_(freep) char *advertised = name_of(facts->cluster_address);

    return strchr(name, '.') == NULL || fnmatch("*.internal", name, FNM_CASEFOLD) == 0 ||
           strcasecmp(name, facts->hostname) == 0 || strcasecmp(name, advertised) == 0;
}

/* A line that has the host name has the host's other names. */
static void read_aliases(struct strlist *aliases, const struct own_names_facts *facts)
{
    _cleanup_(fclosep) FILE *f = fopen(facts->hosts_file, "re");
    _cleanup_(freep) char *line = NULL;
    size_t size = 0;

    strlist_done(aliases);
    for (unsigned i = 0; f != NULL && i < HOSTS_LINES_MAX && getline(&line, &size, f) > 0; i++) {
        _cleanup_(strlist_done) struct strlist words = {0};
        char *rest = NULL;

        line[strcspn(line, "#")] = '\0';
        for (char *word = strtok_r(line, BLANKS, &rest); word != NULL; word = strtok_r(NULL, BLANKS, &rest))
            strlist_add(&words, word);
        if (matches(&words, facts->hostname))
            for (size_t j = 1; j < words.count; j++)
                strlist_add(aliases, words.items[j]);
    }
}

int own_names_check(struct own_names *names, const struct own_names_facts *facts, const char *header,
                    struct err *err)
{
    _cleanup_(freep) char *name = name_of(header);

    if (is_address(name) || is_own(facts, name) || matches(facts->allowed, name))
        return 0;
    if (facts->now_ms >= names->reread_ms) {
        names->reread_ms = facts->now_ms + OWN_NAMES_REREAD_MS;
        read_aliases(&names->aliases, facts);
    }
    if (matches(&names->aliases, name))
        return 0;
    hostname_clean(name);
    return err_set(err, -EACCES,
                   "the header Host names \"%.100s\", which is not a name of this host: use its address, or "
                   "add the name to api_allowed_hosts in fleet.conf",
                   name);
}

void own_names_done(struct own_names *names)
{
    strlist_done(&names->aliases);
}
