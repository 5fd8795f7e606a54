/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/sources.h"

#include "fleetctl/changes/directory_source.h"
#include "fleetctl/compose/source.h"

static bool responds(struct ctl *ctl)
{
    return ctl->api != NULL && ctl_api_call(ctl->api, "GET", "level", NULL, 0, NULL, NULL) == 0;
}

struct apply_source *sources_open(struct ctl *ctl, const struct strlist *args, enum source_use use)
{
    if (!compose_is_named(args))
        return directory_source_new(ctl);
    return compose_source_new(ctl, use != SOURCE_CHECK || responds(ctl) ? &compose_cluster_api : NULL,
                              use == SOURCE_APPLY);
}
