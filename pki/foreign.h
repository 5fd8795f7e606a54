/* SPDX-License-Identifier: Apache-2.0 */
/* Certificates of other authorities, such as a web site's. Nothing is verified. The text may come from any
 * machine, so the work is bounded: no private key is imported, and a certificate has a limit. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/str.h"

#define FOREIGN_CERTIFICATE_MAX (32u * 1024) /* Bytes of PEM. Each KiB can take a millisecond. */

struct foreign_certificate {
    uint64_t begin_wall_ms, end_wall_ms;
    struct strlist names; /* The DNS names of its subjectAltName, sorted. */
    bool has_key;         /* The text also has an unencrypted private key, whose public part is no other's. */
};

/* Reads the first certificate of a PEM text. Returns false, and leaves 'ret' alone, if there is none, or if
 * it exceeds FOREIGN_CERTIFICATE_MAX. */
bool foreign_certificate_read(const void *text, size_t size, struct foreign_certificate *ret);
void foreign_certificate_done(struct foreign_certificate *certificate);

/* A "*" in the certificate stands for one label (RFC 6125, section 6.4.3). */
bool foreign_certificate_covers(const struct foreign_certificate *certificate, const char *name);
