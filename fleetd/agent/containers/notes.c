/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/notes.h"

#include "base/alloc.h"
#include "base/cleanup.h"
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

static void find_all(const char *text, size_t size, const char *kind, struct strlist *ret)
{
    _cleanup_(freep) char *prefix = xasprintf(CONTAINER_STEP ":%s", kind);
    _cleanup_(strlist_done) struct strlist tokens = {0};

    written_unit_tokens(text, size, &tokens);
    for (size_t i = 0; i < tokens.count; i++)
        if (str_has_prefix(tokens.items[i], prefix))
            strlist_add(ret, tokens.items[i] + strlen(prefix));
}

char *container_find_note(const char *text, size_t size, const char *kind)
{
    _cleanup_(strlist_done) struct strlist values = {0};

    find_all(text, size, kind, &values);
    return values.count > 0 ? xstrdup(values.items[0]) : NULL;
}

char *container_warning(const char *text, size_t size)
{
    _cleanup_(strlist_done) struct strlist paths = {0}, files = {0}, parts = {0};

    find_all(text, size, NOTE_UNCOVERED, &paths);
    find_all(text, size, NOTE_DIFFERS, &files);
    for (size_t i = 0; i < paths.count; i++)
        strlist_take(&parts, xasprintf("its image keeps data in %s, which Podman deletes at each stop: add "
                                       "Volume=NAME:%s, or Tmpfs=%s",
                                       paths.items[i], paths.items[i], paths.items[i]));
    for (size_t i = 0; i < files.count; i++) {
        const char *kind = str_has_suffix(files.items[i], ".network") ? "network" : "volume";

        strlist_take(&parts, xasprintf("the host's %s was made from another version of %s, and Podman cannot "
                                       "change it: use a new name, or remove it with podman %s rm",
                                       kind, files.items[i], kind));
    }
    return strlist_join(&parts, "; ");
}

bool container_is_unit(const char *text, size_t size)
{
    _cleanup_(freep) char *generated = container_find_note(text, size, NOTE_GENERATED);

    return generated != NULL;
}
