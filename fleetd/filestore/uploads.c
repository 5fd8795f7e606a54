/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/filestore/uploads.h"

#include <errno.h>
#include <sys/param.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/heap.h"
#include "base/times.h"
#include "fleetd/filestore/decompress.h"
#include "fleetd/filestore/delta.h"
#include "fleetd/filestore/disk.h"
#include "fleetd/filestore/piece_body.h"
#include "fleetd/filestore/verify.h"
#include "fleetd/http/json.h"
#include "protocol/api_reasons.h"
#include "protocol/upload_limits.h"

#define UPLOADS_MAX 16u
#define OFFER_MS    4000u  /* The longest wait for the leader's verdict. */
#define COPY_MS     1000u  /* A request copies from seeds for this long. */
#define IDLE_MS     30000u /* Then the next piece needs a new verdict. The partial file stays longer. */
#define MISSING_MAX (2 * UPLOAD_UNCOMPRESSED_MAX) /* A client prepares one piece in advance. */

/* OFFERED -> BUSY (opening) -> IDLE <-> BUSY (searching, writing) -> BUSY (verifying, committing) */
enum upload_state { UPLOAD_OFFERED, UPLOAD_BUSY, UPLOAD_IDLE };

struct upload {
    struct uploads *all;
    struct file_id id;
    enum upload_state state;
    uint64_t since_ms;
    int fd;
    uint64_t offset; /* The partial file has this many bytes. */
    struct delta *delta;
    struct verification *verification;
    struct http_request *request; /* The request that waits, or NULL. 'piece' is its body. */
    struct piece_body piece;
    struct upload *prev, *next;
};

struct uploads {
    struct disk_queue *queue;
    struct local_store *store;
    struct keeper *keeper;
    struct upload *list;
    size_t count;
    bool stopped;
};

/* ---- responses ---- */

static void reply_json(struct http_request *request, unsigned status, json_t *json)
{
    size_t size;
    _cleanup_(freep) char *text = http_json_print(json, &size);

    json_decref(json);
    http_reply(request, status, "application/json", text, size);
}

/* Takes over 'json'. The request has arrived at 'since_ms'. */
static void reply_progress(struct http_request *request, uint64_t offset, uint64_t since_ms, json_t *json)
{
    http_json_set_count(json, "offset", offset);
    http_json_set_count(json, "busyMs", now_ms() - since_ms);
    json_object_set_new(json, "canDecompress", json_true());
    reply_json(request, 200, json);
}

static void reply_complete(struct http_request *request, uint64_t size, uint64_t since_ms)
{
    if (request != NULL)
        reply_progress(request, size, since_ms, json_pack("{s:b}", "complete", true));
}

static void reply_error(struct http_request *request, unsigned status, const char *reason, const char *text)
{
    if (request != NULL)
        reply_json(request, status, json_error_with_reason(status, reason, "", text));
}

/* ---- the end of an upload ---- */

/* The partial file stays. */
static void upload_free(struct upload *upload)
{
    delta_free(upload->delta);
    verify_cancel(upload->verification);
    if (upload->fd >= 0)
        disk_queue_discard(upload->all->queue, upload->fd, NULL);
    DL_DELETE(upload->all->list, upload);
    upload->all->count--;
    free(upload);
}

/* The bytes before the refused request stay. */
static void refuse(struct upload *upload, const char *text)
{
    reply_error(upload->request, 400, "", text);
    upload_free(upload);
}

static void fail(struct upload *upload, int r, const struct err *err)
{
    if (upload->fd >= 0)
        local_store_abort(upload->all->store, &upload->id, PARTIAL_UPLOAD, TAKE_FD(upload->fd));
    if (r == -EBADMSG)
        reply_error(upload->request, 409, API_REASON_WRONG_HASH, err->text);
    else if (r == -EAGAIN)
        reply_error(upload->request, 429, "", err->text);
    else
        reply_error(upload->request, r == -ENOSPC || r == -EDQUOT ? 507 : 500, "", err->text);
    upload_free(upload);
}

static void on_committed(int r, const struct err *err, void *data)
{
    struct upload *upload = data;

    if (r < 0) {
        fail(upload, r, err);
        return;
    }
    reply_complete(upload->request, upload->id.size, upload->since_ms);
    upload_free(upload);
}

static void on_verified(int r, const struct err *err, void *data)
{
    struct upload *upload = data;

    upload->verification = NULL;
    if (r < 0)
        fail(upload, r, err);
    else
        local_store_commit(upload->all->store, &upload->id, PARTIAL_UPLOAD, TAKE_FD(upload->fd), on_committed,
                           upload);
}

/* ---- pieces ---- */

struct write_job {
    struct disk_job job;
    struct upload *upload;
    int fd;
    uint64_t offset;
    struct delta_run run;
    size_t frame_size; /* Of 'bytes', if they are compressed. */
    bool is_refused;
    char bytes[];
};

static void proceed(struct upload *upload);

static int write_piece(struct disk_job *base)
{
    struct write_job *job = (struct write_job *)base;

    if (job->run.fd >= 0 &&
        disk_read(job->run.fd, job->run.offset, job->bytes, job->run.size, &base->err) < 0)
        return -EBADMSG; /* The client begins again, without seeds. */
    return disk_write(job->fd, job->offset, job->bytes, job->run.size, &base->err);
}

/* One job runs at a time, so one piece at most is in memory at its full size. */
static int write_compressed_piece(struct disk_job *base)
{
    struct write_job *job = (struct write_job *)base;
    _cleanup_(freep) char *plain = xmalloc(job->run.size);
    int r = piece_decompress(job->bytes, job->frame_size, plain, job->run.size, &base->err);

    job->is_refused = r < 0;
    for (size_t done = 0; r >= 0 && done < job->run.size; done += CHUNK_SPAN)
        r = disk_write(job->fd, job->offset + done, plain + done, MIN(CHUNK_SPAN, job->run.size - done),
                       &base->err);
    return r;
}

static void on_written(struct disk_job *base)
{
    const struct write_job *job = (struct write_job *)base;

    if (job->is_refused) {
        refuse(job->upload, base->err.text);
    } else if (base->r < 0) {
        fail(job->upload, base->r, &base->err);
    } else {
        job->upload->offset += job->run.size;
        proceed(job->upload);
    }
}

/* The job has a copy of the bytes, because the client may go at any time. */
static void begin_writing(struct upload *upload, struct delta_run run)
{
    const struct piece_body *piece = &upload->piece;
    const bool is_compressed = run.fd < 0 && piece->is_compressed;
    const size_t size = is_compressed ? piece->size : run.size;
    struct write_job *job = xmalloc(sizeof *job + size);

    *job = (struct write_job){
        .job = {.work = is_compressed ? write_compressed_piece : write_piece, .done = on_written},
        .upload = upload,
        .fd = upload->fd,
        .offset = upload->offset,
        .run = run,
        .frame_size = size};
    if (run.fd < 0)
        memcpy(job->bytes, piece->bytes, size);
    disk_queue_add(upload->all->queue, &job->job);
}

static void on_delta(void *upload)
{
    proceed(upload);
}

/* Tells the client what to send next, and takes over 'json'. */
static void await_client(struct upload *upload, json_t *json)
{
    json_object_set_new(json, "complete", json_false());
    if (upload->request != NULL)
        reply_progress(TAKE_PTR(upload->request), upload->offset, upload->since_ms, json);
    else
        json_decref(json);
    upload->state = UPLOAD_IDLE;
    upload->since_ms = now_ms();
}

static void await_bytes(struct upload *upload, size_t missing)
{
    await_client(upload, json_pack("{s:I,s:I}", "wanted", (json_int_t)MIN(missing, CHUNK_SPAN), "missing",
                                   (json_int_t)missing));
}

static struct delta_run run_at(const struct upload *upload, size_t limit)
{
    return delta_run_at(upload->delta, upload->offset, MIN(limit, upload->id.size - upload->offset));
}

static void reuse_or_await(struct upload *upload)
{
    const struct piece_body *piece = &upload->piece;

    if (upload->delta == NULL && piece->can_list)
        upload->delta = delta_new(upload->all->queue, upload->all->store, &upload->id, on_delta, upload);
    if (delta_state(upload->delta) == DELTA_WANTS_LIST && upload->request != NULL && piece->is_list &&
        piece->offset == delta_listed(upload->delta) &&
        !delta_add_list(upload->delta, piece->bytes, piece->size)) {
        refuse(upload, "the list of chunks is invalid");
    } else if (delta_state(upload->delta) == DELTA_WANTS_LIST) {
        await_client(upload, json_pack("{s:I}", "listOffset", (json_int_t)delta_listed(upload->delta)));
    } else if (delta_state(upload->delta) == DELTA_READY) {
        const struct delta_run run = run_at(upload, CHUNK_SPAN);

        if (run.fd >= 0 && now_ms() - upload->since_ms < COPY_MS)
            begin_writing(upload, run);
        else
            await_bytes(upload, run.fd < 0 ? run_at(upload, MISSING_MAX).size : 0);
    }
}

/* A piece at another offset is not written: the response tells the client where to continue. */
static void proceed(struct upload *upload)
{
    upload->state = UPLOAD_BUSY;
    if (upload->all->stopped) {
        upload_free(upload);
    } else if (upload->offset == upload->id.size) {
        _cleanup_(freep) char *path =
            local_store_partial_path(upload->all->store, &upload->id, PARTIAL_UPLOAD);

        upload->verification =
            verify_begin(upload->all->queue, path, &upload->id, false, on_verified, upload);
    } else if (upload->request != NULL && upload->piece.file_bytes > 0 &&
               upload->piece.offset == upload->offset) {
        begin_writing(upload, (struct delta_run){.fd = -1, .size = upload->piece.file_bytes});
    } else {
        reuse_or_await(upload);
    }
}

/* ---- the beginning of an upload ---- */

static struct upload *find(const struct uploads *all, const struct file_id *id)
{
    struct upload *upload = all->list;

    while (upload != NULL && !streq(upload->id.name, id->name))
        upload = upload->next;
    return upload;
}

static void on_begun(int fd, uint64_t size, const struct err *err, void *data)
{
    struct upload *upload = data;

    if (fd < 0) {
        fail(upload, fd, err);
        return;
    }
    upload->fd = fd;
    upload->offset = size;
    proceed(upload);
}

void uploads_verdict(struct uploads *all, const struct file_id *id, bool accepted)
{
    struct upload *upload = find(all, id);

    if (upload == NULL || upload->state != UPLOAD_OFFERED)
        return;
    if (!accepted) {
        reply_error(upload->request, 409, API_REASON_NOT_RESERVED,
                    "the file has no reservation: announce it with POST /fleet/v1/file-store first");
        upload_free(upload);
        return;
    }
    upload->state = UPLOAD_BUSY;
    local_store_begin(all->store, id, PARTIAL_UPLOAD, on_begun, upload);
}

void uploads_offer_all(struct uploads *all)
{
    for (const struct upload *upload = all->list; upload != NULL; upload = upload->next)
        if (upload->state == UPLOAD_OFFERED)
            keeper_report(all->keeper, FLEET__STORE_REPORT_KIND__STORE_REPORT_OFFERED, &upload->id);
}

static void offer(struct uploads *all, struct http_request *request, const struct piece_body *piece)
{
    struct upload *upload = NEW0(struct upload);

    *upload = (struct upload){
        .all = all, .id = piece->id, .since_ms = now_ms(), .fd = -1, .request = request, .piece = *piece};
    DL_APPEND(all->list, upload);
    all->count++;
    keeper_report(all->keeper, FLEET__STORE_REPORT_KIND__STORE_REPORT_OFFERED, &upload->id);
}

void uploads_request(struct uploads *all, struct http_request *request)
{
    struct piece_body piece;
    struct upload *upload;
    struct err err = {0};

    if (!streq(request->method, "POST")) {
        reply_error(request, 405, "", "only POST supported against this resource");
        return;
    }
    if (piece_body_parse(request->body, request->body_size, &piece, &err) < 0) {
        reply_error(request, 400, "", err.text);
        return;
    }
    heap_keep_blocks();
    upload = find(all, &piece.id);
    if (local_store_has(all->store, &piece.id)) {
        reply_complete(request, piece.id.size, now_ms());
    } else if (upload == NULL && all->count < UPLOADS_MAX) {
        offer(all, request, &piece);
    } else if (upload == NULL || upload->state != UPLOAD_IDLE) {
        reply_error(request, 429, "",
                    upload == NULL ? "this host is receiving too many files; retry later"
                                   : "another request for this file is in progress; retry later");
    } else {
        upload->request = request;
        upload->piece = piece;
        upload->since_ms = now_ms();
        proceed(upload);
    }
}

void uploads_client_gone(struct uploads *all, const struct http_request *request)
{
    for (struct upload *upload = all->list; upload != NULL; upload = upload->next)
        if (upload->request == request)
            upload->request = NULL;
}

/* ---- life ---- */

struct uploads *uploads_new(struct disk_queue *queue, struct local_store *store, struct keeper *keeper)
{
    struct uploads *all = NEW0(struct uploads);

    *all = (struct uploads){.queue = queue, .store = store, .keeper = keeper};
    return all;
}

size_t uploads_count(const struct uploads *all)
{
    return all->count;
}

void uploads_tick(struct uploads *all)
{
    const uint64_t now = now_ms();
    struct upload *upload, *next;

    DL_FOREACH_SAFE (all->list, upload, next) {
        if (upload->state == UPLOAD_BUSY ||
            now - upload->since_ms < (upload->state == UPLOAD_OFFERED ? OFFER_MS : IDLE_MS))
            continue;
        reply_error(upload->request, 503, API_REASON_NO_LEADER,
                    API_NO_LEADER_PREFIX "this host has no connection to the leader's file store");
        upload_free(upload);
    }
}

void uploads_stop(struct uploads *all)
{
    struct upload *upload, *next;

    all->stopped = true;
    DL_FOREACH_SAFE (all->list, upload, next)
        if (upload->state != UPLOAD_BUSY || delta_state(upload->delta) == DELTA_BUSY ||
            upload->verification != NULL) /* The others end with their jobs. */
            upload_free(upload);
}

void uploads_free(struct uploads *all)
{
    free(all);
}
