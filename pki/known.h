/* SPDX-License-Identifier: Apache-2.0 */
/* The chains that one set of roots has accepted lately. The verdict on a chain depends only on its bytes, the
 * roots and the time, and it costs a third of a TLS handshake. A peer must still prove in each handshake that
 * it has the key. Threads may share the table. */
#pragma once

#include "pki/pki.h"

struct pki_known;

struct pki_known *pki_known_new(void);
void pki_known_free(struct pki_known *known); /* Accepts NULL. */

/* The chain is valid from 'from_ms' until before 'until_ms'. It may take the place of another one. */
void pki_known_add(struct pki_known *known, const struct pki_blob *chain, size_t count, uint64_t from_ms,
                   uint64_t until_ms, const struct pki_info *info);
bool pki_known_find(struct pki_known *known, const struct pki_blob *chain, size_t count, uint64_t now_ms,
                    struct pki_info *ret);
