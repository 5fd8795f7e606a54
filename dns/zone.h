/* SPDX-License-Identifier: Apache-2.0 */
/* The names that fleet-dns answers (docs/guide/service-discovery.md), as parts of a DNS name. Pure. Names are
 * in wire format, which is a length before each label and 0 at the end (RFC 1035), and in lower case. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define ZONE_NAME_MAX 256u /* Bytes of a name, as text or in wire format, with its end. */

/* The domain below which all names are. */
struct zone {
    char text[ZONE_NAME_MAX]; /* "fleet.internal" */
    uint8_t wire[ZONE_NAME_MAX];
    size_t wire_size; /* With the final 0. */
};

/* -EINVAL: this is no domain. '*ret' is only changed on success. */
int zone_set(struct zone *ret, const char *domain);

/* Writes the labels of 'text' without the final 0, in lower case, and returns their size. 0: 'text' cannot be
 * a name. */
size_t zone_labels(const char *text, uint8_t *labels, size_t labels_size);

/* What a name asks for. */
enum zone_selector {
    ZONE_ANY,      /* web: one instance, or the service address. */
    ZONE_ALL,      /* all.web */
    ZONE_NEAREST,  /* nearest.web */
    ZONE_INSTANCE, /* 1.web */
    ZONE_PORT,     /* _http._tcp.web */
    ZONE_PARENT,   /* _tcp.web: there are names below it, but it has no records itself. */
    ZONE_MACHINE,  /* node3.machine */
    ZONE_APEX,     /* The domain itself. */
    ZONE_MACHINES, /* machine: as ZONE_PARENT, for all machines. */
};

struct zone_name {
    enum zone_selector selector;
    char record[ZONE_NAME_MAX]; /* The name that fleetd knows: "web", "node3.machine"; "" for the last two
                                   selectors. */
    char part[ZONE_NAME_MAX];   /* The instance or the port; "": none. */
    bool udp;                   /* Of a port. */
};

/* Takes a name apart. -EXDEV: it is not in the domain. -ENOENT: nothing can have this name. */
int zone_read(const struct zone *zone, const uint8_t *wire, size_t wire_size, struct zone_name *ret);
