/* SPDX-License-Identifier: Apache-2.0 */
/* What a machine must know to request a unit's published URLs from its copy. Reads only the registry. */
#pragma once

#include "raftstore/registry/registry.h"

/* The newest revision with this unit file; NULL: there is none, or its URLs are not judged. */
const struct registry_revision *urls_judged_revision(const struct registry *registry,
                                                     const struct registry_unit *instance,
                                                     const struct registry_content *content);

/* Fills the order for the instance's machine, which has or gets this revision. Returns false if there is
 * nothing to request. The order borrows 'foreign'. */
bool urls_fill_order(const struct registry *registry, const struct registry_unit *instance,
                     const struct registry_content *content, struct strlist *foreign, Fleet__UrlOrder *ret);
