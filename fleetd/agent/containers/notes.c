/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/notes.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/parse.h"
#include "fleetd/agent/ports/private_tokens.h"
#include "fleetd/agent/prepare/written_unit.h"

#define VALUE_MAX 128

char *container_note(const char *kind, const char *value)
{
    char *token = xasprintf("%s%.*s", kind, VALUE_MAX, value);

    for (char *c = token; *c != '\0'; c++)
        if ((unsigned char)*c <= ' ' || (unsigned char)*c > '~' || *c == '\\')
            *c = '?';
    return token;
}

char *container_warning(const struct revision *written)
{
    _cleanup_(strlist_done) struct strlist paths = {0}, files = {0}, ports = {0}, unserved = {0}, parts = {0};

    written_unit_select(revision_tokens(written), CONTAINER_STEP ":" NOTE_UNCOVERED, &paths);
    written_unit_select(revision_tokens(written), CONTAINER_STEP ":" NOTE_DIFFERS, &files);
    written_unit_select(revision_tokens(written), PRIVATE_STEP ":" PRIVATE_FOREIGN, &ports);
    written_unit_select(revision_tokens(written), CONTAINER_STEP ":" NOTE_UNSERVED, &unserved);
    if (unserved.count > 0)
        strlist_take(&parts,
                     xasprintf("its image exposes more than %d UDP ports, so no service reaches some, "
                               "such as %s/udp: announce those that clients use",
                               EXPOSED_PORTS_MAX, unserved.items[0]));
    for (size_t i = 0; i < ports.count; i++)
        strlist_take(
            &parts,
            xasprintf("private_ports=all leaves its port %s open, because another program has listened "
                      "there: add PrivatePorts=no; or, if the unit has the port now, restart the unit",
                      ports.items[i]));
    for (size_t i = 0; i < paths.count; i++)
        strlist_take(&parts, xasprintf("its image keeps data in %s, which Podman deletes at each stop: mount "
                                       "a named volume or a tmpfs there",
                                       paths.items[i]));
    for (size_t i = 0; i < files.count; i++) {
        const char *kind = str_has_suffix(files.items[i], ".network") ? "network" : "volume";

        strlist_take(&parts,
                     xasprintf("the host's %s was made by other means or from another version of %s, "
                               "and Podman cannot change it: use a new name, or remove it with podman %s rm",
                               kind, files.items[i], kind));
    }
    if (strlist_has(revision_tokens(written), CONTAINER_STEP ":" NOTE_OUTDATED))
        strlist_add(&parts,
                    "it runs as an older version of fleet has set it up, which may kill a slow start or "
                    "let it change its files: restart it with fleetctl restart");
    return strlist_join(&parts, "; ");
}

char *container_leak(const struct revision *written)
{
    _cleanup_(strlist_done) struct strlist networks = {0}, ports = {0};

    written_unit_select(revision_tokens(written), CONTAINER_STEP ":" NOTE_OUTSIDE, &networks);
    written_unit_select(revision_tokens(written), PRIVATE_STEP ":" PRIVATE_FOREIGN, &ports);
    if (networks.count > 0)
        return xasprintf("is in the network of %s, which is no bridge that fleet has made (if it is a bridge "
                         "from before fleet, stop the application, and remove it with podman network rm)",
                         networks.items[0]);
    if (ports.count > 0)
        return xasprintf("has the open port %s, because another program has listened there", ports.items[0]);
    return xstrdup("");
}

bool container_is_unit(const struct revision *written)
{
    _cleanup_(strlist_done) struct strlist generated = {0};

    written_unit_select(revision_tokens(written), CONTAINER_STEP ":" NOTE_GENERATED, &generated);
    return generated.count > 0;
}

size_t container_list_port_keys(const struct strlist *tokens, unsigned ret[static 1 + EXPOSED_PORTS_MAX])
{
    _cleanup_(strlist_done) struct strlist exposed = {0};
    size_t count = 0;
    unsigned port;

    ret[count++] = PORT_KEY_GATE;
    written_unit_select(tokens, CONTAINER_STEP ":" NOTE_EXPOSED, &exposed);
    for (size_t i = 0; i < exposed.count && i < EXPOSED_PORTS_MAX; i++)
        if (parse_unsigned(exposed.items[i], 1, UINT16_MAX, &port) >= 0)
            ret[count++] = PORT_KEY_EXPOSED + port;
    return count;
}
