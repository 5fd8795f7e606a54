/* SPDX-License-Identifier: Apache-2.0 */
/* The tables of Compose's keys: the option that each one becomes, or the remedy if it has no equivalent. */
#pragma once

#include "fleetctl/convert/draft.h"

void keys_convert_service(struct draft *d);
void keys_convert_volume(struct draft *d);

/* Adds a note for each key below 'node' that was not used. 'path' is that of 'node', with a final dot, or "".
 */
void keys_note_unused(struct draft *d, const struct node *node, const char *path);
