/* SPDX-License-Identifier: Apache-2.0 */
/* Whether a service's single container and its replicas may run side by side, while it changes from one form
 * to the other. Pure. */
#pragma once

#include "units/requirements.h"

struct service_form {
    const struct requirements *rules;
    unsigned count; /* Of its containers. */
};

/* Why the old form must stop first, to follow "because". NULL: it need not. */
const char *overlap_find_obstacle(const struct service_form *old, const struct service_form *new);
