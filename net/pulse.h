/* SPDX-License-Identifier: Apache-2.0 */
/* A pulse is a frame that a thread repeats on a connection while the loop computes in one long turn. So the
 * peer can tell a busy process from one that is dead, frozen or blocked (docs/design/consensus.md §3).
 *
 * The thread uses a connection's socket and TLS stream only while the loop has lent them. All functions are
 * for the loop's thread. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <uv.h>

#include "net/tls_stream.h"

struct pulser;
struct pulse;

/* NULL: the thread cannot be started. */
struct pulser *pulser_new(uv_loop_t *loop);
/* Its pulses must be freed. 'pulser' may be NULL. */
void pulser_close(struct pulser *pulser);

/* Borrows 'fd' and 'tls', which may be NULL. */
struct pulse *pulse_new(struct pulser *pulser, int fd, struct tls_stream *tls);
/* Copies the frame's content. It is sent for at most 'valid_ms'. */
void pulse_set(struct pulse *pulse, const void *bytes, size_t size, uint64_t valid_ms);

/* These two accept NULL. Lend a connection only between two frames. */
void pulse_lend(struct pulse *pulse, bool lent);
void pulse_free(struct pulse *pulse);
