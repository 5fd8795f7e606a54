/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/sources.h"

#include "fleetctl/changes/directory_source.h"
#include "fleetctl/compose/source.h"
#include "fleetctl/files/confinement.h"

static bool responds(struct ctl *ctl)
{
    return ctl->api != NULL && ctl_api_call(ctl->api, "GET", "level", NULL, 0, NULL, NULL) == 0;
}

struct apply_source *sources_open(struct ctl *ctl, const struct strlist *args, enum source_use use)
{
    /* "apply --dry-run" must accept what "apply" does. */
    if (use == SOURCE_COMPARE && ctl->options.no_build && !ctl->options.dry_run)
        confinement_begin(args);
    if (!compose_is_named(args))
        return directory_source_new(ctl);
    return compose_source_new(ctl, use != SOURCE_CHECK || responds(ctl) ? &compose_cluster_api : NULL,
                              use == SOURCE_APPLY);
}
