/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/files/store_upload.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/param.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/disk_space.h"
#include "base/size.h"
#include "base/times.h"
#include "fleetctl/files/local_tree.h"
#include "fleetctl/files/piece.h"
#include "fleetctl/files/progress.h"
#include "fleetctl/output/output.h"
#include "fleetctl/wait/retry.h"
#include "protocol/api_reasons.h"
#include "protocol/chunks.h"

#define SMALL_FILE_MAX CHUNK_SPAN /* Its first request has all of it. */
#define PIECE_EXTRA_MS 50000u     /* For a slow network, the search for chunks, and the final verification. */
#define RENEW_MS       5000u      /* A reservation lasts 30 s. */
#define POLL_LEAST_MS  10u
#define POLL_MOST_MS   250u
/* The command fails if too few voters can get a copy for this long. They may be making space meanwhile. */
#define BLOCKED_MS   (DISK_YIELD_MS + DISK_SPARE_MS)
#define RESTARTS_MAX 3u /* Of one file, from its first byte. */

struct file {
    struct store_source *source;
    uint64_t offset;      /* This host's fleetd has this many bytes. */
    uint64_t list_offset; /* It wants the list of chunks from here; the file's size: it does not. */
    uint64_t missing;     /* It lacks this many bytes at least, from 'offset'. */
    unsigned restarts;
    bool was_damaged; /* Then all of it is sent. */
    bool complete;    /* This host's fleetd has had the whole file. */
};

struct upload {
    struct ctl *ctl;
    struct file *files;
    json_t *places;      /* Hash -> index in 'files'. */
    json_t *reservation; /* The body of POST /file-store. */
    json_t *state;       /* Its latest response. */
    uint64_t reserved_ms;
    bool unreported; /* In the latest round, the leader did not know of a complete file. */
    struct piece pieces[2];
    struct piece *piece, *next_piece; /* The second is made while the first travels. */
    struct pace pace;
    bool host_decompresses;
    struct retry retry; /* Of transient errors. */

    struct progress progress;
    size_t count; /* The files that the cluster has lacked. */
    uint64_t bytes, stored_bytes, sent_bytes;
    uint64_t saved_bytes; /* By compression. */
    const char *first_name;
    bool has_own_files; /* Not all of them belong to images. */
};

static void upload_done(struct upload *upload)
{
    progress_done(&upload->progress);
    free(upload->files);
    piece_done(&upload->pieces[0]);
    piece_done(&upload->pieces[1]);
    json_decref(upload->places);
    json_decref(upload->reservation);
    json_decref(upload->state);
}

/* After any failed request. The next one may reach another host, or the link may have become slow. */
static void forget_host(struct upload *upload)
{
    upload->host_decompresses = false;
    pace_forget(&upload->pace);
}

/* ---- reservations ---- */

static int reserve(struct upload *upload, struct err *err)
{
    json_t *state = NULL;
    const int r = ctl_api_call(upload->ctl->api, "POST", "file-store", upload->reservation, 0, &state, err);

    if (r < 0) {
        forget_host(upload);
        return r;
    }
    json_decref(upload->state);
    upload->state = state;
    upload->reserved_ms = now_ms();
    return json_is_array(json_object_get(state, "pending"))
               ? 0
               : err_set(err, -EBADMSG, "fleetd's response is invalid");
}

/* The pending file with this index, if it must be uploaded; or NULL. */
static struct file *missing_file(const struct upload *upload, const json_t *pending, size_t index)
{
    const json_t *json = json_array_get(pending, index);
    const json_t *place = json_object_get(upload->places, ctl_api_text(json, "sha256"));

    return place != NULL && streq(ctl_api_text(json, "state"), "missing")
               ? &upload->files[json_integer_value(place)]
               : NULL;
}

static void count_missing(struct upload *upload, const json_t *pending)
{
    for (size_t i = 0; i < json_array_size(pending); i++) {
        struct file *file = missing_file(upload, pending, i);

        if (file == NULL || file->source->was_missing)
            continue;
        file->source->was_missing = true;
        upload->has_own_files |= !file->source->is_of_image;
        strlist_add(&upload->ctl->uploaded, file->source->hash);
        upload->bytes += file->source->size;
        if (upload->count++ == 0)
            upload->first_name = file->source->name;
    }
}

/* "bin/web (100M)", "3 files (1.5G)". The caller owns the text. */
static char *describe(const struct upload *upload)
{
    _cleanup_(freep) char *size = size_format(upload->bytes);

    return upload->count == 1 ? xasprintf("%s (%s)", upload->first_name, size)
                              : xasprintf("%zu files (%s)", upload->count, size);
}

/* ---- the local file ---- */

static int changed(const struct file *file, struct err *err)
{
    return err_set(err, -EINVAL, "%s has changed while it was read: run the command again",
                   file->source->path);
}

static int check_unchanged(const struct file *file, int fd, const struct stat *before, struct err *err)
{
    struct stat st;

    return fstat(fd, &st) < 0 || (uint64_t)st.st_size != file->source->size ||
                   st.st_mtim.tv_sec != before->st_mtim.tv_sec ||
                   st.st_mtim.tv_nsec != before->st_mtim.tv_nsec
               ? changed(file, err)
               : 0;
}

/* ---- sending ---- */

static void set_offset(struct upload *upload, struct file *file, uint64_t offset)
{
    _cleanup_(freep) char *what = describe(upload);

    if (offset > file->offset)
        retry_reset(&upload->retry);
    file->restarts += offset < file->offset;
    upload->stored_bytes += offset - file->offset;
    file->offset = offset;
    progress_show(&upload->progress, "Uploading %s: %" PRIu64 "%%", what,
                  upload->bytes > 0 ? 100 * upload->stored_bytes / upload->bytes : 100);
}

static uint64_t number_up_to(const json_t *reply, const char *key, uint64_t max)
{
    return json_object_get(reply, key) != NULL ? MIN((uint64_t)ctl_api_number(reply, key), max) : max;
}

/* Learns where to continue, and how. */
static int take_reply(struct upload *upload, struct file *file, const json_t *reply, uint64_t took_ms,
                      struct err *err)
{
    const struct piece *piece = upload->piece;
    const json_t *offset = json_object_get(reply, "offset");
    const uint64_t size = file->source->size;

    if (!json_is_integer(offset) || (uint64_t)json_integer_value(offset) > size ||
        (piece->file_bytes > 0 && (uint64_t)json_integer_value(offset) == file->offset))
        return err_set(err, -EBADMSG, "fleetd's response is invalid");
    set_offset(upload, file, (uint64_t)json_integer_value(offset));
    file->list_offset = number_up_to(reply, "listOffset", size);
    upload->host_decompresses = ctl_api_flag(reply, "canDecompress");
    file->missing =
        number_up_to(reply, upload->host_decompresses ? "missing" : "wanted", size - file->offset);
    upload->sent_bytes += piece->size;
    upload->saved_bytes += piece->is_compressed ? piece->file_bytes - piece->size : 0;
    file->source->sent_bytes += piece->size;
    pace_add(&upload->pace, &(struct pace_sample){.bytes = piece->size,
                                                  .file_bytes = piece->file_bytes,
                                                  .took_ms = took_ms,
                                                  .host_ms = ctl_api_count(reply, "busyMs"),
                                                  .level = piece->level,
                                                  .compress_ms = piece->compress_ms});
    if (ctl_api_flag(reply, "complete"))
        return 1;
    return file->offset < size ? 0 : err_set(err, -EBADMSG, "fleetd's response is invalid");
}

/* Returns 1 if fleetd has the whole file. */
static int send_piece(struct upload *upload, struct file *file, struct err *err)
{
    const struct store_source *source = file->source;
    const struct piece *piece = upload->piece;
    const uint64_t begin_ms = now_ms();
    _cleanup_(strbuf_done) struct strbuf received = {0};
    _cleanup_(json_decrefp) json_t *reply = NULL;
    _cleanup_(json_decrefp) json_t *body = json_pack(
        "{s:s,s:I,s:I,s:b,s:b,s:o*}", "sha256", source->hash, "size", (json_int_t)source->size, "offset",
        (json_int_t)piece->offset, "isList", piece->is_list, "canList", !file->was_damaged,
        "uncompressedSize", piece->is_compressed ? json_integer((json_int_t)piece->file_bytes) : NULL);
    const int r = ctl_api_exchange(upload->ctl->api, "uploads", body,
                                   &(struct ctl_api_bytes){piece->bytes, piece->size, &received},
                                   PIECE_EXTRA_MS, &reply, err);

    if (r == -EINVAL && ctl_api_status(upload->ctl->api) == 413 && pace_limit(&upload->pace, piece->size))
        return -EAGAIN;
    return r < 0 ? r : take_reply(upload, file, reply, now_ms() - begin_ms, err);
}

/* For the missing bytes after the first 'skipped' ones. */
static struct piece_order order_piece(const struct upload *upload, const struct file *file, int fd,
                                      size_t skipped)
{
    return (struct piece_order){
        .fd = fd,
        .offset = file->offset + skipped,
        .size_max = file->missing - skipped,
        .pace = pace_choose(upload->host_decompresses ? &upload->pace : &(struct pace){0})};
}

/* Makes what the host has asked for, or takes it from the thread. */
static int make_piece(struct upload *upload, const struct file *file, int fd)
{
    struct piece *next = upload->next_piece;
    const bool has_next = piece_finish(next);
    const struct piece_order order = order_piece(upload, file, fd, 0);

    if (file->list_offset < file->source->size)
        return piece_make_list(upload->piece, fd, file->list_offset, file->source->size);
    if (!has_next || !upload->host_decompresses || next->offset != order.offset ||
        next->file_bytes > order.size_max)
        return piece_make(upload->piece, &order);
    upload->next_piece = upload->piece;
    upload->piece = next;
    return 0;
}

/* So the link does not wait for the compression. */
static void begin_next_piece(struct upload *upload, const struct file *file, int fd)
{
    const struct piece_order order = order_piece(upload, file, fd, upload->piece->file_bytes);

    if (!upload->piece->is_list && order.size_max > 0 && order.pace.level > 0)
        piece_begin(upload->next_piece, &order);
}

/* The first request has no bytes, because fleetd may have a part of the file from an earlier attempt. */
static int send_pieces(struct upload *upload, struct file *file, int fd, const struct stat *before,
                       struct err *err)
{
    int r = 0;

    file->list_offset = file->source->size;
    file->missing = file->source->size > SMALL_FILE_MAX || file->offset > 0 ? 0 : file->source->size;
    while (r == 0) {
        if (file->restarts > RESTARTS_MAX)
            return err_set(err, -EIO, "fleetd has lost or damaged the file %u times: see its journal",
                           file->restarts);
        if (now_ms() - upload->reserved_ms >= RENEW_MS) { /* The upload goes on without a leader. */
            (void)reserve(upload, NULL);
            upload->reserved_ms = now_ms();
        }
        r = make_piece(upload, file, fd);
        if (r == -ENODATA)
            return changed(file, err);
        if (r < 0)
            return err_set(err, -EIO, "cannot read %s: %s", file->source->path, strerror(-r));
        r = check_unchanged(file, fd, before, err);
        if (r < 0)
            return r;
        begin_next_piece(upload, file, fd);
        r = send_piece(upload, file, err);
    }
    return r < 0 ? r : 0;
}

static int send_file(struct upload *upload, struct file *file, struct err *err)
{
    _cleanup_(closep) int fd = file->source->is_of_image
                                   ? dup(file->source->fd)
                                   : open(file->source->path, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    struct stat before;
    int r;

    if (fd < 0 && file->source->is_of_image)
        return err_set(err, -EINVAL,
                       "the file store lacks a part of a built image: run fleetctl apply without --no-build");
    if (fd < 0 || fstat(fd, &before) < 0)
        return err_set(err, -EIO, "cannot read %s: %m", file->source->path);
    r = send_pieces(upload, file, fd, &before, err);
    (void)piece_finish(upload->next_piece);
    if (r < 0)
        forget_host(upload);
    if (r == -EEXIST && streq(ctl_api_reason(upload->ctl->api), API_REASON_WRONG_HASH)) {
        _cleanup_(freep) char *real = realpath(file->source->path, NULL);
        char hash[FILE_HASH_SIZE];

        if (!file->source->is_of_image &&
            (real == NULL || local_tree_hash_file(real, file->source->size, hash, NULL, NULL) < 0 ||
             !streq(hash, file->source->hash)))
            return changed(file, err);
        file->restarts += file->offset == 0;
        file->was_damaged = true;
        r = -EAGAIN; /* The part from an earlier attempt or from another file was damaged. */
    }
    if (r == -EEXIST && streq(ctl_api_reason(upload->ctl->api), API_REASON_NOT_RESERVED))
        r = -EAGAIN; /* There is a new leader. */
    if (r == -ENOENT)
        return err_set(err, -EINVAL, "this host's fleetd has no file store: upgrade it");
    return r < 0 && r != -EINTR ? err_prefix(err, r, "cannot upload %s", file->source->name) : r;
}

/* Returns 1 if the store has all files. */
static int do_round(struct upload *upload, struct err *err)
{
    _cleanup_(json_decrefp) json_t *pending = NULL;
    int r = reserve(upload, err);

    upload->unreported = false;
    if (r < 0)
        return r;
    pending = json_incref(json_object_get(upload->state, "pending"));
    count_missing(upload, pending);
    for (size_t i = 0; i < json_array_size(pending) && r == 0; i++) {
        struct file *file = missing_file(upload, pending, i);

        if (file == NULL)
            continue;
        upload->unreported = upload->unreported || file->complete;
        r = send_file(upload, file, err);
        file->complete = r == 0;
    }
    return r < 0 ? r : json_array_size(pending) == 0;
}

/* Why the voters get no copies at the moment; "": they do. */
static const char *obstacle(const struct upload *upload)
{
    const char *error = ctl_api_text(upload->state, "copyError");

    return error[0] == '\0' && upload->unreported ? "this host cannot report its copy to the leader" : error;
}

static int send_and_wait(struct upload *upload, struct err *err)
{
    uint64_t poll_ms = POLL_LEAST_MS, blocked_ms = 0;

    for (;;) {
        int r = do_round(upload, err);

        if (ctl_api_is_transient(r)) {
            if (upload->progress.shown_ms != 0)
                progress_show(&upload->progress, "Retrying: %s", err_text(err, r));
            r = retry_wait(&upload->retry, r);
            if (r < 0)
                return r;
            continue;
        }
        if (r != 0)
            return r < 0 ? r : 0;
        retry_reset(&upload->retry);
        blocked_ms += obstacle(upload)[0] != '\0' ? poll_ms : 0;
        if (blocked_ms >= BLOCKED_MS)
            return err_set(err, -EIO, "cannot store the files on a majority of the voters: %s",
                           obstacle(upload));
        if (upload->progress.shown_ms != 0)
            progress_show(&upload->progress, "Copying the files to the voters");
        r = pause_ms(poll_ms);
        if (r < 0)
            return r;
        poll_ms = MIN(poll_ms + poll_ms / 8, POLL_MOST_MS);
    }
}

static int check_only(struct upload *upload, struct err *err)
{
    int r;

    do
        r = reserve(upload, err);
    while (ctl_api_is_transient(r) && (r = retry_wait(&upload->retry, r)) == 0);
    if (r == 0)
        count_missing(upload, json_object_get(upload->state, "pending"));
    return r;
}

int store_upload(struct ctl *ctl, struct store_source *sources, size_t count, bool dry_run, struct err *err)
{
    _cleanup_(upload_done) struct upload upload = {
        .ctl = ctl,
        .progress = {.quiet = ctl->options.quiet},
        .retry = {.limit_ms = RETRY_TIMEOUT_MS, .pause_ms = RETRY_PAUSE_MS}};
    _cleanup_(freep) char *what = NULL, *sent = NULL;
    json_t *list;
    int r;

    if (count == 0)
        return 0;
    list = json_array();
    upload.reservation = json_pack("{s:o,s:b}", "files", list, "dryRun", dry_run);
    upload.files = xcalloc(count, sizeof *upload.files);
    upload.places = json_object();
    upload.piece = &upload.pieces[0];
    upload.next_piece = &upload.pieces[1];
    for (size_t i = 0; i < count; i++) {
        upload.files[i].source = &sources[i];
        json_object_set_new(upload.places, sources[i].hash, json_integer((json_int_t)i));
        json_array_append_new(
            list, json_pack("{s:s,s:I}", "sha256", sources[i].hash, "size", (json_int_t)sources[i].size));
    }
    r = dry_run ? check_only(&upload, err) : send_and_wait(&upload, err);
    if (r < 0 || !upload.has_own_files || ctl->options.quiet)
        return r;
    progress_done(&upload.progress);
    what = describe(&upload);
    sent = size_format(upload.sent_bytes);
    if (!dry_run && upload.sent_bytes + upload.saved_bytes < upload.bytes)
        print_error("Uploaded %s: sent %s, the host had the rest", what, sent);
    else if (upload.sent_bytes < upload.bytes && upload.saved_bytes > 0)
        print_error("Uploaded %s: sent %s, compressed", what, sent);
    else
        print_error(dry_run ? "Would upload %s" : "Uploaded %s", what);
    return 0;
}
