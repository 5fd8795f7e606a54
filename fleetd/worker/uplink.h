/* SPDX-License-Identifier: Apache-2.0 */
/* This host's session to the leader; the leader's own host has one, too. The uplink finds the leader by Raft,
 * if this host takes part in consensus, and otherwise by asking the members. It tells the leader which units
 * the host has. Then reports go up, and the share comes down.
 *
 *      SEARCHING --dials--> GREETING --systemd has answered, SessionOpen--> OPENING --accepted--> OPEN
 *          ^-------------------- lost, refused, no answer: after a pause ---------'
 *
 * An invitation (spares.h) leads to WAITING, where heartbeats extend the lease, and Proceed to GREETING.
 *
 * This host does not follow a leader of an older term than one that it has followed since it was booted: that
 * leader was deposed, and does not know it yet. A session ends after three heartbeats without an answer,
 * before such a leader would take this host for lost. */
#pragma once

#include <stdbool.h>

#include <uv.h>

#include "base/str.h"
#include "fleetd/worker/followed_leader.h"
#include "net/cluster_port.h"

/* A pointer to a message that lasts until the end of the block: SESSION_UP(OPEN, .open = &open). */
#define SESSION_UP(kind, body)                                                                  \
    (&(const Fleet__SessionUp){.base = PROTOBUF_C_MESSAGE_INIT(&fleet__session_up__descriptor), \
                               .message_case = FLEET__SESSION_UP__MESSAGE_##kind,               \
                               body})

struct uplink;

struct uplink_callbacks {
    /* Whether systemd has told which units the host has. Otherwise the session waits for a second: the leader
     * decides by the first reports which units the host may keep. */
    bool (*is_informed)(void *data);
    /* Returns the registration and all reports, allocated with malloc(). The uplink frees it with
     * fleet__session_open__free_unpacked(). */
    Fleet__SessionOpen *(*on_open)(void *data);
    /* A negative errno ends the session: this host must not follow that leader. */
    int (*on_accepted)(const Fleet__SessionAccepted *accepted, void *data);
    /* The units for this host. A negative errno ends the session; the next one begins with all reports. */
    int (*on_share)(const Fleet__Share *share, void *data);
    /* Called before a heartbeat is sent. Returns whether it must ask for a lease; on_lease() gets the
     * answer. */
    bool (*on_heartbeat)(uint64_t sequence, void *data);
    void (*fill_health)(Fleet__HostHealth *health, void *data); /* For each heartbeat. May be NULL. */
    void (*on_lease)(uint64_t sequence, uint64_t lease_ms, void *data);
    /* Any message that has no callback of its own. The callback may close the uplink. */
    void (*on_message)(const Fleet__SessionDown *message, void *data);
    void (*on_lost)(const char *why, void *data); /* The session was OPEN, and has ended. */
    /* The leader refuses the session. The uplink tries again, at most twice a second. */
    void (*on_refused)(const char *why, void *data);
};

struct uplink *uplink_new(uv_loop_t *loop, struct port *port, const struct uplink_callbacks *callbacks,
                          void *data);

/* The leader's address, by Raft; "": unknown. A session to another host ends. While the leader is unknown, an
 * open session stays, or the members are asked. */
void uplink_set_leader(struct uplink *uplink, const char *address, uint64_t term);

/* An earlier fleetd has followed this leader. */
void uplink_set_followed(struct uplink *uplink, const struct followed_leader *leader);

/* The members to ask if Raft names no leader. Copied. */
void uplink_set_members(struct uplink *uplink, const struct strlist *addresses);

/* The latest version of the registry that the leader has sent; 0: it sends none. */
uint64_t uplink_version(const struct uplink *uplink);

/* For how long the leader of the open session has asked this host to discard its log; 0: it does not ask. */
uint64_t uplink_discard_asked_ms(const struct uplink *uplink);

/* Asks the leader, now and with each further heartbeat, whether fleetd may stop. */
void uplink_ask_to_stop(struct uplink *uplink);
/* Whether the leader of the open session has agreed, or no leader was heard for as long as a lease lasts. */
bool uplink_may_stop(const struct uplink *uplink);

/* How many whole shares have arrived in this session. */
uint64_t uplink_share_count(const struct uplink *uplink);
/* Sends a heartbeat at once, if the session is open. */
void uplink_send_heartbeat(struct uplink *uplink);

/* Call this every UPLINK_POLL_MS to notice a dead leader early. Returns whether the latest leader has been
 * silent for 1.5 s of an open session. The session goes on, because the leader may only be slow. */
#define UPLINK_POLL_MS 250u
bool uplink_poll_silence(struct uplink *uplink);
/* The machine id of the latest leader, or "". */
const char *uplink_leader_id(const struct uplink *uplink);

/* A request waits for the session. Until it opens, this host calls with priority and short pauses. */
void uplink_hurry(struct uplink *uplink);

/* is_informed() may return true now. */
void uplink_continue(struct uplink *uplink);

bool uplink_is_open(const struct uplink *uplink);
size_t uplink_spare_count(const struct uplink *uplink); /* Of open spare connections (spares.h). */
/* The address of the leader whose session is open, or "". */
const char *uplink_leader(const struct uplink *uplink);
/* While the session is open: the highest feature level that the leader's version supports. */
unsigned uplink_leader_level(const struct uplink *uplink);
/* A new leader has invited this host, and the session is yet to open. */
bool uplink_is_invited(const struct uplink *uplink);
/* SessionOpen was sent, and the answer is yet to come. */
bool uplink_is_opening(const struct uplink *uplink);
/* Why the session is not open, as a text for people. */
const char *uplink_trouble(const struct uplink *uplink);

/* Sends a message. False: the session is not open, or ends because the leader reads too slowly. */
bool uplink_send(struct uplink *uplink, const Fleet__SessionUp *message);
size_t uplink_queued(const struct uplink *uplink); /* Bytes that wait to be sent. */

void uplink_close(struct uplink *uplink, void (*done)(void *data), void *data);

/* What the latest handshake since the last session says about this host's clock. */
enum uplink_clock {
    UPLINK_CLOCK_UNKNOWN,
    UPLINK_CLOCK_PLAUSIBLE, /* By this clock, the other member's certificate is valid. */
    UPLINK_CLOCK_SUSPECT,   /* By this clock, it has expired. */
};

enum uplink_clock uplink_clock(const struct uplink *uplink);
