/* SPDX-License-Identifier: Apache-2.0 */
/* Certificates of other authorities, such as a web site's. Nothing is verified. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "base/str.h"

struct foreign_certificate {
    uint64_t begin_wall_ms, end_wall_ms;
    struct strlist names; /* The DNS names of its subjectAltName. */
    bool has_key;         /* The text also has its private key, unencrypted. */
};

/* Reads the first certificate of a PEM text. Returns false, and leaves 'ret' alone, if there is none. */
bool foreign_certificate_read(const void *text, size_t size, struct foreign_certificate *ret);
void foreign_certificate_done(struct foreign_certificate *certificate);

/* A "*" in the certificate stands for one label (RFC 6125, section 6.4.3). */
bool foreign_certificate_covers(const struct foreign_certificate *certificate, const char *name);
