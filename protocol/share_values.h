/* SPDX-License-Identifier: Apache-2.0 */
/* A share has a large value of a credential only once, however many of its units need it. Otherwise some
 * dozen replicas would exceed what may wait for a peer (CONN_QUEUE_MAX). The later units have an empty value.
 */
#pragma once

#include "base/str.h"
#include "protocol/fleet.pb-c.h"

/* For each unit of a share, in their order. 'sent': the names whose values earlier units have. */
void share_values_omit(Fleet__ShareUnit *unit, struct strlist *sent);

/* Gives each unit of the decoded pieces its own copy of the values. Returns the bytes that this has added, or
 * stops at more than 'bytes_max'. */
size_t share_values_restore(Fleet__Share *const *pieces, size_t count, size_t bytes_max);
