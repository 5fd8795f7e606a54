/* SPDX-License-Identifier: Apache-2.0 */
/* Responds to HOST_QUESTION_CONTACTS (protocol/contacts.h). It reads the kernel's tables, and sends no
 * packet. Blocks: call it in a thread of its own. */
#pragma once

#include <stdbool.h>

#include <jansson.h>

#include "base/err.h"
#include "protocol/fleet.pb-c.h"

/* The caller owns *ret. 'user' is as for unit_answer(). Fails rather than leave a contact out. */
int contacts_answer(const Fleet__HostRequest *request, bool user, json_t **ret, struct err *err);
