/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/prepare/state_check.h"

#include <errno.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/quadlet/quadlet.h"

static bool applies(const struct revision *revision)
{
    return revision->share != NULL && revision->share->n_state_directories > 0;
}

/* fleetd may not look into the directories of other users. What it cannot see does not count as missing. */
static bool is_missing(const char *root, const char *directory)
{
    _cleanup_(freep) char *path = xasprintf("%s%s", root, directory);
    struct stat status;

    return stat(path, &status) < 0 && errno == ENOENT;
}

static enum prepare_result check(struct preparation *p, void **state)
{
    const Fleet__ShareUnit *share = p->revision.share;

    for (size_t i = 0; i < share->n_state_directories && !p->agent->user; i++) {
        const char *directory = share->state_directories[i];

        if (str_has_prefix(directory, QUADLET_VOLUME_PREFIX)) /* The step "container" asks Podman. */
            continue;
        if (is_missing(STATE_ROOT, directory) && is_missing(STATE_PRIVATE_ROOT, directory))
            return prepare_fail(p,
                                "its state is missing: " STATE_ROOT
                                "%s does not exist; restore it, or start without it: "
                                "fleetctl move %s --empty",
                                directory, p->revision.name);
    }
    return PREPARE_DONE;
}

const struct prepare_step state_check_step = {.name = "state", .applies = applies, .prepare = check};
