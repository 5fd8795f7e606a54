/* SPDX-License-Identifier: Apache-2.0 */
/* Encrypts and decrypts the records of a TLS session after the handshake. It uses no socket and never waits.
 * Only one thread may use it at a time. It renews keys that were used enough (KeyUpdate); nothing else is
 * negotiated. */
#pragma once

#include <gnutls/gnutls.h>

#include "base/err.h"
#include "net/tls_credentials.h"

#define TLS_RECORD_MAX 16384u /* Data in one record (RFC 8446 §5.1). */
/* The most that a record adds: header, type and tag. At present it is 22 bytes. */
#define TLS_RECORD_OVERHEAD 64u

struct tls_stream;

/* Takes over the session and the reference to its credentials. */
struct tls_stream *tls_stream_new(gnutls_session_t session, struct tls_credentials *credentials);
void tls_stream_free(struct tls_stream *stream); /* NULL does nothing. */

/* Sets the received bytes. They are borrowed until tls_stream_read() returns no more data, or until the next
 * call. */
void tls_stream_feed(struct tls_stream *stream, const void *bytes, size_t size);

/* Reads decrypted data, at most INT_MAX bytes. Returns their number. 0: the other side sends no more;
 * -EAGAIN: more received bytes are needed; -ECONNABORTED: the other side ended the session, with a reason;
 * -EPROTO: the bytes do not belong to this session, or were changed on the way. After the last two errors the
 * stream is useless. */
int tls_stream_read(struct tls_stream *stream, void *to, size_t size, struct err *err);

/* Encrypts data, and adds the records to tls_stream_pending(). 'expect' is the number of bytes that will be
 * written before the records are taken, or 0. It saves allocations. */
int tls_stream_write(struct tls_stream *stream, const void *bytes, size_t size, size_t expect,
                     struct err *err);

/* Computes a number that only the two ends of this session know, and that no other session has (RFC 8446
 * §7.5). */
#define TLS_BINDING_SIZE 32u
int tls_stream_binding(const struct tls_stream *stream, uint8_t ret[TLS_BINDING_SIZE]);

/* Adds the record that ends this direction (close_notify). */
void tls_stream_end(struct tls_stream *stream);

/* The size of the records to send. Reading may add some, too. */
size_t tls_stream_pending(const struct tls_stream *stream);

/* Takes all records to send; the caller frees them. NULL: there are none. */
uint8_t *tls_stream_take(struct tls_stream *stream, size_t *ret_size);

/* Like tls_stream_take(), but the stream keeps the buffer for later records. Valid until the next call. */
const uint8_t *tls_stream_lend(struct tls_stream *stream, size_t *ret_size);
