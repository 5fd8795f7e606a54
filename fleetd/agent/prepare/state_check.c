/* SPDX-License-Identifier: Apache-2.0 */
/* The step that keeps a sticky unit from starting without its state. systemd would create the missing
 * directory, and the unit would begin with no data (docs/design/local-state.md). */
#include <config.h>

#include "fleetd/agent/prepare/steps.h"

#include <errno.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/quadlet/quadlet.h"

static bool applies(const struct preparation *p)
{
    return p->assignment->n_state_directories > 0;
}

/* The errno of a look at the directory; 0: it exists. */
static int look_for(const char *root, const char *directory)
{
    _cleanup_(freep) char *path = xasprintf("%s%s", root, directory);
    struct stat status;

    return stat(path, &status) < 0 ? errno : 0;
}

static enum prepare_result check(struct preparation *p, void **state)
{
    const Fleet__ShareUnit *share = p->assignment;

    for (size_t i = 0; i < share->n_state_directories && !p->agent->user; i++) {
        const char *directory = share->state_directories[i];

        if (str_has_prefix(directory, QUADLET_VOLUME_PREFIX)) /* The step "container" asks Podman. */
            continue;
        if (look_for(STATE_ROOT, directory) == ENOENT && look_for(STATE_PRIVATE_ROOT, directory) == ENOENT)
            return prepare_fail(p,
                                "its state is missing: " STATE_ROOT
                                "%s does not exist; restore it, or start without it: "
                                "fleetctl move %s --empty",
                                directory, p->name);
    }
    return PREPARE_DONE;
}

/* fleetd cannot see below a directory that is closed to it. There systemd checks at each start. */
static void write_assertions(const struct preparation *p, const void *state, struct written_unit *unit)
{
    const Fleet__ShareUnit *share = p->assignment;

    for (size_t i = 0; i < share->n_state_directories && !p->agent->user; i++) {
        const char *directory = share->state_directories[i];
        const int in_private = look_for(STATE_PRIVATE_ROOT, directory),
                  in_public = look_for(STATE_ROOT, directory);

        if (state_directory_is_valid(directory) && in_private != 0 && in_public == EACCES)
            written_unit_add(unit, "Unit", "AssertPathIsDirectory", STATE_ROOT "%s", directory);
    }
}

const struct prepare_step state_check_step = {
    .name = "state", .applies = applies, .prepare = check, .write = write_assertions};
