/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/files/aliases.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "units/instances.h"
#include "units/name.h"

/* The name that the unit gets for 'alias': an instance takes a template's name with its own instance. NULL:
 * systemd refuses the alias. The caller owns it. */
static char *link_name(const char *name, const char *alias)
{
    struct unit_name_parts own, other;

    if (unit_name_check(alias, NULL) < 0 || unit_name_split(name, &own) < 0 ||
        unit_name_split(alias, &other) < 0 || !streq(own.suffix, other.suffix) || own.has_at != other.has_at)
        return NULL;
    if (!unit_name_is_template(alias))
        return xstrdup(alias);
    return xasprintf("%.*s%s", (int)other.name_size, alias, own.instance);
}

void agent_aliases_link(const char *links, const char *name, const struct unit_file *file)
{
    _cleanup_(strlist_done) struct strlist aliases = {0};
    _cleanup_(freep) char *target = xasprintf("%s/%s", links, name);

    if (file != NULL)
        instances_find_aliases(file, name, &aliases);
    for (size_t i = 0; i < aliases.count; i++) {
        _cleanup_(freep) char *alias = link_name(name, aliases.items[i]),
                              *link = alias != NULL ? xasprintf("%s/%s", links, alias) : NULL;

        if (link != NULL && symlink(target, link) < 0 && errno != EEXIST)
            log_debug("cannot create the link %s, leaving it to systemd: %s", link, strerror(errno));
    }
}
