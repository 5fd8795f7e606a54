/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/log.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetd/leader/relocation.h"
#include "fleetd/leader/state.h"
#include "net/identify.h"
#include "protocol/limits.h"

/* How long this server must not be found at the old address: the time that a host needs to start. */
#define NOBODY_MS 10000u

/* Older answers do not count: this host stood still, or did not lead. */
#define STALE_MS 3000u

#define COMPLAINT_MS 60000u

struct relocation {
    struct leader *leader;
    struct identify *identify;  /* The question under way; NULL: none. */
    char from[ADDRESS_MAX + 1]; /* The old address; "": relocation_is_safe() was not called yet. */
    bool is_self;               /* This host itself answers at the old address. */
    bool is_other;              /* Another host has answered as this server. */
    /* Since when this server is not at the old address; 0: it is, or that is not known. */
    uint64_t nobody_ms;
    uint64_t answered_ms;  /* When the last answer came. */
    uint64_t complaint_ms; /* When the other host was logged last; 0: never. */
};

struct relocation *relocation_new(struct leader *leader)
{
    struct relocation *relocation = NEW0(struct relocation);

    relocation->leader = leader;
    return relocation;
}

void relocation_free(struct relocation *relocation)
{
    free(relocation); /* A question under way has ended with the port. */
}

static void log_copy(struct relocation *relocation)
{
    const struct leader *leader = relocation->leader;
    uint64_t now = now_ms();

    if (relocation->complaint_ms != 0 && now - relocation->complaint_ms < COMPLAINT_MS)
        return;
    relocation->complaint_ms = now;
    log_error(
        "This host is at %s, but another host responds as the same server at %s, the address in the Raft "
        "log, or has done so since fleetd started: was the disk copied? No host can join this one. If this "
        "is the copy, stop fleetd here, move %s away, and let the host join; if that is the copy, switch it "
        "off, and restart fleetd here",
        local_machine_address(leader->machine), relocation->from, leader->config->data_dir);
}

static bool is_own_boot(const struct leader *leader, const uint8_t *boot_id)
{
    uint8_t own[BOOT_ID_SIZE];

    return id_from_hex(local_machine_identity(leader->machine)->boot_id, own, sizeof own) &&
           memcmp(own, boot_id, sizeof own) == 0;
}

static void on_identified(enum identify_result result, const uint8_t *boot_id, void *data)
{
    struct relocation *relocation = data;

    relocation->identify = NULL;
    relocation->answered_ms = now_ms();
    relocation->is_self = result == IDENTIFY_THERE && is_own_boot(relocation->leader, boot_id);
    if (result == IDENTIFY_NOBODY || result == IDENTIFY_OTHER) {
        if (relocation->nobody_ms == 0)
            relocation->nobody_ms = now_ms();
        return;
    }
    relocation->nobody_ms = 0;
    relocation->is_other = !relocation->is_self;
}

bool relocation_is_safe(struct relocation *relocation, const char *from)
{
    struct leader *leader = relocation->leader;

    if (relocation->identify != NULL)
        return false;
    if (!streq(relocation->from, from)) {
        snprintf(relocation->from, sizeof relocation->from, "%s", from);
        relocation->is_self = relocation->is_other = false;
        relocation->nobody_ms = 0;
    }
    if (relocation->is_other) {
        log_copy(relocation);
        return false;
    }
    if (now_ms() - relocation->answered_ms > STALE_MS)
        relocation->nobody_ms = 0;
    if (relocation->is_self || (relocation->nobody_ms != 0 && now_ms() - relocation->nobody_ms >= NOBODY_MS))
        return true;
    relocation->identify =
        identify_start(leader->port, relocation->from, local_machine_member(leader->machine)->server_id,
                       local_machine_identity(leader->machine)->machine_id, on_identified, relocation);
    return false;
}
