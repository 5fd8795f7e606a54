/* SPDX-License-Identifier: Apache-2.0 */
/* The only place where fleetctl decides by the text of a message. Older versions of fleetd send no fields for
 * these facts. Their texts are fixed, because they are released. */
#pragma once

#include <stdbool.h>

/* The reason (protocol/api_reasons.h) that a fleetd before 2.7.0 means by this error; "": none. *ret_detail
 * is a part of 'message', or "". */
const char *old_texts_error_reason(long status, const char *message, const char **ret_detail);

/* Whether the reason of a failed unit tells the user to read its journal, as it may before 2.7.0. */
bool old_texts_has_journal_hint(const char *reason);

/* Whether a unit's reason repeats a machine's error. Since 2.7.0, "quotedMachineID" says that. */
bool old_texts_includes_error(const char *reason, const char *error);

/* Whether the reason of an ended rollout names failed instances. Newer leaders list them in "failed". */
bool old_texts_rollout_has_failed(const char *reason);

/* Whether a machine's error says that it does not know the query. Machines with 2.1.0 send it. */
bool old_texts_is_unknown_query(const char *error);
