/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "protocol/report_pieces.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/utf8.h"
#include "protocol/decode.h"

#define TEXTS_BYTES     (FRAME_MAX / 2)
#define TEXT_BYTES_MIN  64u
#define TEXT_BYTES_MAX  4096u /* The leader keeps no more. */
#define FIELD_BYTES_MAX 4u    /* The tag and the length of a report in its list. */

static void cut(char *text, size_t size)
{
    if (strlen(text) > size)
        utf8_cut(text, size);
}

void reports_cut_texts(Fleet__UnitReport *const *reports, size_t count)
{
    size_t texts = 0, size = TEXT_BYTES_MAX;

    for (size_t i = 0; i < count; i++)
        texts += (size_t)(reports[i]->error[0] != '\0') + (reports[i]->skipped[0] != '\0');
    if (texts > TEXTS_BYTES / size)
        size = TEXTS_BYTES / texts > TEXT_BYTES_MIN ? TEXTS_BYTES / texts : TEXT_BYTES_MIN;
    for (size_t i = 0; i < count; i++) {
        cut(reports[i]->error, size);
        cut(reports[i]->skipped, size);
    }
}

static size_t size_in_list(const Fleet__UnitReport *report)
{
    return FIELD_BYTES_MAX + fleet__unit_report__get_packed_size(report);
}

bool reports_send_pieces(Fleet__UnitReport **reports, size_t count,
                         bool (*send)(const Fleet__SessionUp *piece, void *data), void *data)
{
    Fleet__SessionUp message = FLEET__SESSION_UP__INIT;
    Fleet__Reports piece = FLEET__REPORTS__INIT;

    message.message_case = FLEET__SESSION_UP__MESSAGE_REPORTS;
    message.reports = &piece;
    for (size_t first = 0; first < count; first += piece.n_reports) {
        piece.reports = reports + first;
        piece.n_reports = 0;
        for (size_t bytes = 0; bytes < REPORT_PIECE_BYTES && first + piece.n_reports < count;)
            bytes += size_in_list(piece.reports[piece.n_reports++]);
        if (!send(&message, data))
            return false;
    }
    return true;
}

bool opening_reports_add(struct opening_reports *opening, Fleet__UnitReport *const *reports, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        opening->bytes += size_in_list(reports[i]);
        opening->elements += 1 + reports[i]->n_ended_runs;
        if (opening->bytes > OPENING_BYTES_MAX || opening->elements > OPENING_ELEMENTS_MAX)
            return false;
        GROW(opening->items, opening->capacity, opening->count + 1);
        opening->items[opening->count++] = decode_copy(reports[i]);
    }
    return true;
}

void opening_reports_done(struct opening_reports *opening)
{
    for (size_t i = 0; i < opening->count; i++)
        decode_free(opening->items[i]);
    free(opening->items);
    *opening = (struct opening_reports){0};
}
