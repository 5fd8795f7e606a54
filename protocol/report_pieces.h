/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps a host's reports within frames. Long texts are cut, and long lists travel as several Reports
 * messages. A SessionOpen that exceeds a frame has no reports of its own: they precede it in such pieces. Up
 * to version 2.6.0, a leader closes that connection, so it never takes a part of the list for all of it. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "protocol/fleet.pb-c.h"
#include "protocol/limits.h"

#define REPORT_PIECE_BYTES (FRAME_MAX / 4)
/* All pieces before a SessionOpen together: their bytes, and their reports and ended runs. */
#define OPENING_BYTES_MAX    (CONN_QUEUE_MAX - FRAME_MAX)
#define OPENING_ELEMENTS_MAX (4 * UNITS_PER_MESSAGE_MAX)

/* Cuts the explanations in the reports to the same length, so that they have about half a frame together. */
void reports_cut_texts(Fleet__UnitReport *const *reports, size_t count);

/* Calls 'send' with Reports messages that have all reports in their order. False: 'send' has failed. */
bool reports_send_pieces(Fleet__UnitReport **reports, size_t count,
                         bool (*send)(const Fleet__SessionUp *piece, void *data), void *data);

/* The leader's copy of the pieces before a SessionOpen. {0} is an empty one. */
struct opening_reports {
    Fleet__UnitReport **items;
    size_t count, capacity;
    size_t bytes, elements;
};

/* False: that exceeds a limit. */
bool opening_reports_add(struct opening_reports *opening, Fleet__UnitReport *const *reports, size_t count);
void opening_reports_done(struct opening_reports *opening);
