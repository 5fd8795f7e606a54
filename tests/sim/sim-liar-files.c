/* SPDX-License-Identifier: Apache-2.0 */
/* The liar's part in the file store. It claims files in its reports to the leader, sends wrong pieces to the
 * hosts that believe it, and asks for pieces itself. It knows each file before a user uploads it. */
#include <config.h>

#include "tests/sim/sim-liar-files.h"

#include <string.h>

#include "base/alloc.h"
#include "fleetd/filestore/disk.h"
#include "tests/sim/sim-liar-fields.h"

#define REDIAL_MS    2000u
#define REQUESTS_MAX 12u /* On one connection. That is more than a source queues. */

enum reply { REPLY_TRUE, REPLY_WRONG, REPLY_SPOILS, REPLY_ARBITRARY, REPLY_NONE, REPLY_COUNT };

static struct {
    const struct sim_file *file; /* The latest one. NULL: there is none yet. */
    struct conn *store, *source; /* To the leader's catalog, and to a host with files; NULL: there is none. */
    bool reports;                /* 'store' is open. */
    uint64_t dial_ms;
} liar;

void liar_files_begin(void)
{
    memset(&liar, 0, sizeof liar);
}

bool liar_files_spoils(void)
{
    return sim.seed % 4 == 1;
}

void liar_files_learn(const struct sim_file *file)
{
    liar.file = file;
}

static char *some_file(void)
{
    if (liar.file != NULL && sim_random(4) > 0)
        return lie_text(liar.file->id.name);
    return lie_keep(xasprintf("%064x-%u", (unsigned)sim_random(1000), (unsigned)sim_random(3)));
}

/* ---- as a source ---- */

/* REPLY_SPOILS sends a wrong first piece, and then fails. So the next source gets the blame. */
static void send_piece(struct conn *conn, enum reply reply, uint64_t offset)
{
    Fleet__Piece honest = FLEET__PIECE__INIT, *piece = &honest;

    honest.data.len = file_piece_size(&liar.file->id, offset);
    honest.data.data = lie_keep(xmemdup(liar.file->bytes + offset, honest.data.len));
    if (reply != REPLY_TRUE)
        honest.data.data[sim_random(honest.data.len)] ^= 1;
    if (reply == REPLY_SPOILS && offset > 0)
        honest = (Fleet__Piece){.base = honest.base, .error = "it says so"};
    if (reply == REPLY_ARBITRARY)
        piece = lie_new(&fleet__piece__descriptor);
    lie_send(conn, piece);
}

static enum reply some_reply(void)
{
    if (lies_lack_any(&fleet__piece__descriptor))
        return REPLY_ARBITRARY;
    return liar_files_spoils() ? REPLY_SPOILS : (enum reply)sim_random(REPLY_COUNT);
}

void liar_files_serve(struct conn *conn, const uint8_t *bytes, size_t size, void *data)
{
    Fleet__PieceRequest *request = fleet__piece_request__unpack(NULL, size, bytes);
    const enum reply reply = some_reply();

    if (!request->damaged && reply != REPLY_NONE && streq(request->file, liar.file->id.name))
        send_piece(conn, reply, request->offset);
    fleet__piece_request__free_unpacked(request, NULL);
}

/* ---- as a reader, and in the catalog ---- */

static void on_source_open(struct conn *conn, const Fleet__Welcome *welcome, void *data)
{
    for (uint64_t i = 0, count = 1 + sim_random(REQUESTS_MAX); i < count; i++) {
        Fleet__PieceRequest *request = lie_new(&fleet__piece_request__descriptor);

        request->file = some_file();
        if (sim_random(8) > 0)
            request->offset = i % 3 * FILE_PIECE_SIZE;
        lie_send(conn, request);
    }
}

static void on_store_open(struct conn *conn, const Fleet__Welcome *welcome, void *data)
{
    liar.reports = true;
}

static void on_message(struct conn *conn, const uint8_t *bytes, size_t size, void *data)
{
}

static void on_close(struct conn *conn, const char *reason, const Fleet__Welcome *refusal, void *data)
{
    struct conn **own = data;

    *own = NULL;
    liar.reports = liar.reports && liar.store != NULL;
}

static void dial(struct port *port)
{
    static const struct conn_callbacks store = {
        .on_open = on_store_open, .on_message = on_message, .on_close = on_close};
    static const struct conn_callbacks source = {
        .on_open = on_source_open, .on_message = on_message, .on_close = on_close};

    if (liar.store == NULL && sim_leader() != NULL)
        liar.store = port_dial(port, sim_leader()->address, FLEET__PURPOSE__PURPOSE_FILE_STORE, 0, &store,
                               &liar.store);
    else if (liar.store != NULL && !liar_files_spoils() && sim_random(10) == 0)
        conn_close(liar.store, "another list of files");
    if (liar.source == NULL)
        liar.source = port_dial(port, lie_honest_host()->address, FLEET__PURPOSE__PURPOSE_FILE_TRANSFER, 0,
                                &source, &liar.source);
    else
        conn_close(liar.source, "another source");
}

void liar_files_act(struct port *port)
{
    Fleet__StoreReport *report;

    if (sim.now_ms >= liar.dial_ms) {
        liar.dial_ms = sim.now_ms + REDIAL_MS;
        dial(port);
    }
    if (!liar.reports || sim_random(10) > 0)
        return;
    report = lie_new(&fleet__store_report__descriptor);
    report->file = some_file();
    if (liar_files_spoils() || sim_random(2) == 0)
        report->kind = FLEET__STORE_REPORT_KIND__STORE_REPORT_HAS;
    lie_send(liar.store, report);
}
