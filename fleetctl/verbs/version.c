/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include <stdio.h>

#include "fleetctl/verbs.h"

int verb_version(struct ctl *ctl, const struct strlist *args)
{
    printf("fleetctl version %s\n", PACKAGE_VERSION);
    return CTL_EXIT_DONE;
}
