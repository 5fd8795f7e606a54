/* SPDX-License-Identifier: Apache-2.0 */
/* Asks which server answers at an address, and in which boot of its host. If a disk was copied, two hosts
 * have the same server id, but only one of them is at the address in the Raft configuration. */
#pragma once

#include <stdint.h>

#include "net/cluster_port.h"

#define BOOT_ID_SIZE 16

enum identify_result {
    IDENTIFY_THERE,  /* The server answered, and told its boot id. */
    IDENTIFY_OLD,    /* The server answered, but its version does not tell the boot id. */
    IDENTIFY_OTHER,  /* Another server answered. */
    IDENTIFY_NOBODY, /* No server answered, or the question was cancelled. */
};

#define IDENTIFY_TROUBLE_SIZE 200

/* What a question has shown besides its result. */
struct identify_details {
    bool has_connected; /* A kernel has accepted the connection. */
    bool has_key;       /* The peer has proved that it has the machine's key, even if it has not answered. */
    uint64_t wall_ms;   /* What the server's clock shows; 0: unknown. */
    char
        trouble[IDENTIFY_TROUBLE_SIZE]; /* Why the machine can open no session with this host; "": unknown. */
};

struct identify;

/* Asks at 'address' for this server. The answer is IDENTIFY_OTHER if the server id differs, if the machine is
 * not 'machine_id' (NULL: unknown), or if it has another key than that machine. With TLS, the certificate
 * confirms the machine.
 *
 * 'done' is called exactly once, never during this call or a conn_*() or port_*() call, and then everything
 * is freed. 'boot_id' is borrowed, and NULL unless the result is IDENTIFY_THERE. */
struct identify *identify_start(struct port *port, const char *address, uint64_t server_id,
                                const char *machine_id,
                                void (*done)(enum identify_result result, const uint8_t *boot_id, void *data),
                                void *data);
/* Right after identify_start(): waits for as long as the peer's kernel keeps the connection. */
void identify_set_patient(struct identify *identify);
const struct identify_details *identify_details(const struct identify *identify); /* For 'done'. */
void identify_cancel(struct identify *identify);
