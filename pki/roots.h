/* SPDX-License-Identifier: Apache-2.0 */
/* Trusted authorities that are parsed once, for many verifications. Parsing a certificate costs about as much
 * as checking a signature. Threads may share them. */
#pragma once

#include "pki/pki.h"

struct pki_roots;

/* 'blobs' is borrowed until pki_roots_free(). -EINVAL: the number is wrong, or one is no authority. */
int pki_roots_new(const struct pki_blob *blobs, size_t count, struct pki_roots **ret, struct err *err);
void pki_roots_free(struct pki_roots *roots);
DEFINE_FREEP(struct pki_roots, pki_roots)

/* The same as pki_verify() and pki_verify_proof(). 'roots' NULL: this host trusts none, which is -EINVAL. */
int pki_roots_verify(const struct pki_roots *roots, const struct pki_blob *chain, size_t chain_count,
                     uint64_t now_ms, struct pki_info *ret, struct err *err);
int pki_roots_verify_proof(const struct pki_roots *roots, const struct pki_blob *proof,
                           const struct pki_blob *text, const struct pki_blob *others, size_t other_count,
                           uint64_t now_ms, struct pki_info *ret, struct err *err);
