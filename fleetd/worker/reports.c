/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/reports.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "protocol/decode.h"
#include "protocol/report_pieces.h"

void reports_add(const Fleet__UnitReport *report, void *data)
{
    struct report_list *list = data;

    GROW(list->items, list->capacity, list->count + 1);
    list->items[list->count++] = decode_copy(report);
}

void reports_clear(struct report_list *list)
{
    for (size_t i = 0; i < list->count; i++)
        decode_free(list->items[i]);
    list->count = 0;
}

void reports_done(struct report_list *list)
{
    reports_clear(list);
    free(list->items);
    *list = (struct report_list){0};
}

static bool send_piece(const Fleet__SessionUp *piece, void *data)
{
    return uplink_send(data, piece);
}

void reports_send(struct worker *worker)
{
    struct report_list *list = &worker->reports;

    if (list->count == 0)
        return;
    /* What has changed since the session was opened is sent when the leader has accepted it. */
    if (worker->uplink != NULL && uplink_is_opening(worker->uplink))
        return;
    worker->callbacks->on_reports(list->items, list->count, worker->data);
    if (worker->uplink != NULL && uplink_is_open(worker->uplink)) {
        reports_cut_texts(list->items, list->count);
        reports_send_pieces(list->items, list->count, send_piece, worker->uplink);
    }
    reports_clear(list);
}
