/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "forward/nft.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/str.h"

#define PROGRAM "nft"

/* nft says nothing when a command has worked. So each is followed by a question whose answer is always one
 * line. */
#define QUESTION "describe ip ttl\n"
#define REPLY    "payload expression, datatype"

struct command {
    char *text;
    nft_done *done;
    void *data;
    struct command *prev, *next;
};

struct nft {
    uv_process_t process;
    uv_pipe_t input, output;
    struct command *queue; /* The first one is being carried out. */
    struct strbuf answer;
    char buffer[4096];
    unsigned closed_count; /* Of the three handles, after a failed start. */
};

/* ---- commands ---- */

struct write {
    uv_write_t request;
    char *text;
};

static void on_written(uv_write_t *request, int status)
{
    struct write *write = CONTAINER_OF(request, struct write, request);

    free(write->text); /* If nft has ended, on_nft_exit() comes. */
    free(write);
}

static void send_next(struct nft *nft)
{
    struct write *write;
    uv_buf_t buffer;

    if (nft->queue == NULL)
        return;
    write = NEW0(struct write);
    write->text = xasprintf("%s\n" QUESTION, nft->queue->text);
    buffer = uv_buf_init(write->text, (unsigned)strlen(write->text));
    if (uv_write(&write->request, (uv_stream_t *)&nft->input, &buffer, 1, on_written) < 0)
        on_written(&write->request, 0);
}

void nft_send(struct nft *nft, char *text, nft_done *done, void *data)
{
    struct command *command = NEW0(struct command);

    *command = (struct command){.text = text, .done = done, .data = data};
    DL_APPEND(nft->queue, command);
    if (nft->queue == command)
        send_next(nft);
}

/* ---- answers ---- */

/* The reply to QUESTION, if its line is complete; NULL: it is not. If nft was built with readline, it also
 * repeats its input, and a prompt follows the reply. */
static char *find_reply(const struct strbuf *answer)
{
    char *reply = strstr(answer->text, REPLY);

    return reply != NULL && strchr(reply, '\n') != NULL ? reply : NULL;
}

static void finish(struct nft *nft)
{
    struct command *command = nft->queue;
    _cleanup_(freep) char *answer = strbuf_take(&nft->answer);

    DL_DELETE(nft->queue, command);
    send_next(nft);
    command->done(strstr(answer, "Error: ") == NULL, answer, command->data);
    free(command->text);
    free(command);
}

static void on_alloc(uv_handle_t *handle, size_t suggested, uv_buf_t *buffer)
{
    struct nft *nft = handle->data;

    *buffer = uv_buf_init(nft->buffer, sizeof nft->buffer);
}

static void on_read(uv_stream_t *stream, ssize_t size, const uv_buf_t *buffer)
{
    struct nft *nft = stream->data;
    char *reply;

    if (size <= 0 || nft->queue == NULL)
        return;
    strbuf_add_bytes(&nft->answer, buffer->base, (size_t)size);
    reply = find_reply(&nft->answer);
    if (reply == NULL)
        return;
    *reply = '\0';
    finish(nft);
}

/* ---- the program ---- */

static void on_nft_exit(uv_process_t *process, int64_t status, int signal)
{
    log_error(PROGRAM " has exited (status %d, signal %d): restarting", (int)status, signal);
    exit(EXIT_FAILURE);
}

static void on_closed(uv_handle_t *handle)
{
    struct nft *nft = handle->data;

    if (++nft->closed_count == 3)
        free(nft);
}

int nft_new(uv_loop_t *loop, struct nft **ret, struct err *err)
{
    char *arguments[] = {PROGRAM, "-i", NULL};
    uv_file both[2]; /* Output and errors, in their order. */
    uv_stdio_container_t stdio[3] = {0};
    const uv_process_options_t options = {
        .exit_cb = on_nft_exit, .file = PROGRAM, .args = arguments, .stdio_count = 3, .stdio = stdio};
    struct nft *nft = NEW0(struct nft);
    int r = uv_pipe(both, UV_NONBLOCK_PIPE, 0);

    if (r < 0)
        return err_set(err, r, "cannot create a pipe: %s", uv_strerror(r));
    uv_pipe_init(loop, &nft->input, 0);
    uv_pipe_init(loop, &nft->output, 0);
    uv_pipe_open(&nft->output, both[0]);
    nft->input.data = nft->output.data = nft->process.data = nft;
    stdio[0].flags = UV_CREATE_PIPE | UV_READABLE_PIPE;
    stdio[0].data.stream = (uv_stream_t *)&nft->input;
    stdio[1].flags = stdio[2].flags = UV_INHERIT_FD;
    stdio[1].data.fd = stdio[2].data.fd = both[1];
    r = uv_spawn(loop, &nft->process, &options);
    close(both[1]);
    if (r < 0) {
        uv_close((uv_handle_t *)&nft->input, on_closed);
        uv_close((uv_handle_t *)&nft->output, on_closed);
        uv_close((uv_handle_t *)&nft->process, on_closed);
        return err_set(err, r, "cannot run " PROGRAM " (%s): install nftables", uv_strerror(r));
    }
    uv_read_start((uv_stream_t *)&nft->output, on_alloc, on_read);
    *ret = nft;
    return 0;
}
