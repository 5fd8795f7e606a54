/* SPDX-License-Identifier: Apache-2.0 */
/* fleetctl's own standard streams, for "run --pipe". No function blocks for long, because the client must
 * keep its relay alive while a reader or a writer pauses. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "base/err.h"
#include "base/str.h"

/* The input that the relay has not confirmed yet. */
struct run_source {
    int fd;
    struct strbuf bytes;
    uint64_t offset; /* Of the first byte, in the stream. */
    bool ended;      /* Nothing follows 'bytes'. */
};

/* Reads what is available now, until the source has 'size' bytes. */
int run_source_fill(struct run_source *source, size_t size, struct err *err);

/* Whether run_source_fill() would get more, or the end. */
bool run_source_is_ready(const struct run_source *source);

/* Drops the bytes before 'offset'. Returns false if it is outside of them. */
bool run_source_confirm(struct run_source *source, uint64_t offset);

/* The output that was received, and is not written yet. */
struct run_sink {
    int fd;
    bool is_terminal; /* It gets no control characters (output.h). */
    uint64_t offset;  /* How much of the stream was received. */
    struct strbuf bytes;
    size_t written;
    struct strbuf held; /* For a terminal: the beginning of a character or of a colour. */
};

/* 'last': nothing follows. */
void run_sink_add(struct run_sink *sink, const char *bytes, size_t size, bool last);

/* Writes until the sink is empty, or until 'until_ms' has passed. Fails with -EPIPE if the reader is gone, or
 * with -EINTR after Ctrl-C. */
int run_sink_flush(struct run_sink *sink, uint64_t until_ms, struct err *err);

static inline bool run_sink_is_empty(const struct run_sink *sink)
{
    return sink->bytes.size == 0;
}

void run_sink_done(struct run_sink *sink);

/* Returns how many bytes were written in a moment, or a negative errno. */
ssize_t run_write_briefly(int fd, const char *bytes, size_t size);
