/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/problems/legacy.h"

#include "base/alloc.h"
#include "base/utf8.h"
#include "raftstore/registry/contents.h"
#include "raftstore/registry/files.h"
#include "raftstore/registry/legacy.h"
#include "units/exec_line.h"
#include "units/prepare/protection.h"

#define COMMAND_SHOWN_MAX 120u /* Bytes. Both warnings must fit into the reason of a problem. */

/* The first command without a "+"; NULL: there is none. */
static const char *find_plain_command(const struct requirements *requirements)
{
    const struct strlist *commands = &requirements->prepare.commands;

    for (size_t i = 0; i < commands->count; i++)
        if (!exec_line_is_privileged(commands->items[i]))
            return commands->items[i];
    return NULL;
}

static bool has_large_file(const struct registry_content *content)
{
    const struct manifest *manifest = registry_manifest_of(content);

    for (size_t i = 0; manifest != NULL && i < manifest->count; i++)
        if (manifest->entries[i].is_large)
            return true;
    return false;
}

void legacy_add_warnings(const struct registry *registry, const struct registry_unit *unit,
                         const struct registry_content *content, bool with_dropins, struct strlist *to)
{
    const unsigned rules = registry_legacy(registry, unit, content);
    _cleanup_(unit_file_freep) struct unit_file *file = NULL;
    const struct requirements *requirements;
    /* While a machine has 2.10 or earlier, a new revision gets the earlier meaning, too. */
    const char *upgrade = registry_level(registry) < FEATURE_LEVEL_SANDBOX
                              ? "all machines are upgraded or removed (fleetctl list-machines), and then "
                              : "";
    const char *command, *omitted;

    if (rules == 0)
        return;
    file = registry_content_parse(content);
    requirements = registry_requirements(unit, content);
    command = rules & LEGACY_PREPARE ? find_plain_command(requirements) : NULL;
    omitted = prepare_legacy_omits(file);
    if (command != NULL && (omitted != NULL || with_dropins)) {
        _cleanup_(freep) char *shown = utf8_plain(command, COMMAND_SHOWN_MAX),
                              *ignored = omitted != NULL
                                             ? xasprintf("the unit's sandbox, such as %.40s=,", omitted)
                                             : xstrdup("the host's drop-ins");

        strlist_take(
            to, xasprintf("ExecPrepare= ignores %s until %syou apply a changed file; if the command must "
                          "stay unconfined, write ExecPrepare=+%s",
                          ignored, upgrade, shown));
    }
    if ((rules & LEGACY_FILES) && has_large_file(content) &&
        prepare_protects_files(unit->name, file, requirements))
        strlist_take(
            to,
            xasprintf(
                "%%Y is writable until %syou apply a change that restarts the service; if it writes there, "
                "or mounts for the host, add PrivateMounts=no to [Service]",
                upgrade));
}

bool problems_find_legacy(const struct registry *registry, const struct registry_unit *unit,
                          struct findings *out)
{
    _cleanup_(strlist_done) struct strlist warnings = {0};

    if (unit->revision_count > 0)
        legacy_add_warnings(registry, unit, unit->content, false, &warnings);
    if (warnings.count > 0 && out != NULL)
        findings_add(out, PROBLEM_UNIT_LEGACY, "", strlist_join(&warnings, "; also, "));
    return warnings.count > 0;
}
