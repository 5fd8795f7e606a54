/* SPDX-License-Identifier: Apache-2.0 */
/* TLS alerts (RFC 8446 §6) by which one side tells the other why it ends a connection. This file chooses the
 * alert for each reason and the text for each alert. Pure. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* The answer of a host without TLS to a peer that starts TLS: a complete record in plain text. */
#define TLS_ALERT_RECORD_SIZE 7u
enum tls_no_tls { TLS_NO_TLS_INSECURE, TLS_NO_TLS_NO_CLUSTER };
void tls_alert_record(enum tls_no_tls why, uint8_t ret[TLS_ALERT_RECORD_SIZE]);

/* The answer to a ClientHello if there are too many: "call again within this time". Returns the time that the
 * record names, which is 'ms' rounded up, and at most TLS_BUSY_MS_MAX. */
#define TLS_BUSY_MS_MAX 4096u
uint64_t tls_alert_busy_record(uint64_t ms, uint8_t ret[TLS_ALERT_RECORD_SIZE]);
/* The answer to a caller that only wants the leader. It names a shorter time than any busy port. */
#define TLS_NOT_LEADER_MS 32u
void tls_alert_not_leader_record(uint8_t ret[TLS_ALERT_RECORD_SIZE]);
/* The time that these alerts name; 0: it is another alert. */
uint64_t tls_alert_busy_ms(int alert);

/* The alert (gnutls_alert_description_t) for an error of pki_verify(). */
int tls_alert_of_error(int r);

/* The text for an alert of the other side: "the other side ...". */
void tls_alert_text(int alert, char *text, size_t size);
