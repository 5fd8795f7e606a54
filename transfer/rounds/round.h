/* SPDX-License-Identifier: Apache-2.0 */
/* One round of a mirror, over the stream on standard input:
 *
 *      home                                mirror
 *      its boot id, its sites   -------->  notes the time, which is the moment of the copy
 *                               <--------  the digest of its complete copy, the spare slot, its generation
 *      walks the data
 *
 * Unless the digest is the same, the home checks the data (condition.h), and updates the shadows (shadow.h):
 *
 *      digest and generation    -------->
 *      the shadows (transfer.h) -------->  commits the slot (slots.h)
 *
 * A listed round sends only the spare slot's backlog (path_list.h). A full round compares the whole trees. */
#pragma once

#include "transfer/site.h"

/* Only an ordinary round waits for space, or gives any up. The home tells the mirror whether it is one.
 * 'is_last': the units have stopped, and the copy is about to be installed. Both hosts search for damage. */
int round_send(struct site *sites, size_t count, bool is_ordinary, struct err *err);
int round_receive(struct site *sites, size_t count, uint64_t tag, bool is_last, struct err *err);

/* Writes what is known of the complete copy to standard output, as a struct transfer_progress. 'may_swap' is
 * as in slots_verify(). */
int round_describe_copy(struct site *sites, size_t count, bool may_swap, struct err *err);
