/* SPDX-License-Identifier: Apache-2.0 */
/* The leader's end of the hosts' sessions. The owner gets what hosts send, by callbacks, and sends shares and
 * other messages. API requests that a host passes on are answered through its session. Hosts are asked about
 * their units (host_queries.h). While this host does not lead there are no sessions. */
#pragma once

#include <stdbool.h>

#include "fleetd/api/api.h"
#include "fleetd/leader/sessions/host_queries.h"
#include "fleetd/leader/sessions/outbox.h"
#include "fleetd/leader/sessions/throttle.h"
#include "fleetd/scheduler/scheduler.h"
#include "net/cluster_port.h"
#include "raftstore/store.h"

struct downlink;

struct downlink_callbacks {
    /* Decides whether the host may open a session. A negative errno refuses it, and 'err' is sent to the
     * host. An open session of the same machine is replaced. */
    int (*on_opening)(const Fleet__RegisterMachine *machine, struct err *err, void *data);
    /* A host's session has opened. Its registration may be newer than the registry's. */
    void (*on_session)(const char *machine_id, uint64_t session_id, const Fleet__SessionOpen *open,
                       void *data);
    void (*on_heard)(const char *machine_id, uint64_t session_id, void *data);
    /* Any message of an open session that has no callback of its own. A heartbeat comes after its reply. */
    void (*on_message)(const char *machine_id, uint64_t session_id, const Fleet__SessionUp *message,
                       void *data);
    /* The heartbeat asks for a lease. 'session_id' is 0 for an invited host without a session. */
    void (*on_lease)(const char *machine_id, uint64_t session_id, uint64_t sequence, bool urgent, void *data);
    void (*on_closed)(const char *machine_id, uint64_t session_id, void *data);
    /* Sends the reply for this manifest. False: not yet, so the call is repeated later. */
    bool (*on_files_request)(const char *machine_id, const char *hash, void *data);
    /* An API request that this machine passes on; like api_handle(). */
    uint64_t (*on_api_request)(const Fleet__ApiRequest *request, const char *machine_id, api_done *done,
                               void *done_data, void *data);
    void (*on_api_cancel)(uint64_t handle, void *data);
    uint64_t (*version)(void *data); /* The version of the registry, which is sent with each heartbeat. */
    /* Sets 'discard_log' and 'stop' in the answer, which is a copy of the heartbeat. May be NULL. */
    void (*fill_answer)(const char *machine_id, Fleet__Heartbeat *answer, void *data);
};

/* All messages of all sessions pass 'throttle', which must outlive the downlink. */
struct downlink *downlink_new(struct throttle *throttle, const struct downlink_callbacks *callbacks,
                              void *data);

/* Takes over a connection; returns the callbacks for the port. The caller has checked that this host leads
 * and that 'machine_id' is a member. An older connection of this machine that has not opened its session
 * ends: a machine has at most one such connection, and one open session. */
const struct conn_callbacks *downlink_accept(struct downlink *downlink, struct conn *conn,
                                             const char *machine_id, void **ret_data);
/* Takes over a spare connection of that machine, and sends the invitation. */
void downlink_invite(struct downlink *downlink, struct conn *conn, const char *machine_id,
                     Fleet__Invitation *invitation);
/* Sends a message to a host that was invited until 'by_ms', and has not opened its session. False: there is
 * no such host. */
bool downlink_send_invited(struct downlink *downlink, const char *machine_id, uint64_t by_ms,
                           const Fleet__SessionDown *message);

/* Does the same for a machine that is no member any more. The machine is told so, and the connection ends. */
const struct conn_callbacks *downlink_accept_removed(void);

/* Sends a message, or queues it behind earlier ones (outbox.h). False: the host has no session. */
bool downlink_send(struct downlink *downlink, const char *machine_id, const Fleet__SessionDown *message);

/* Sends an encoded ServiceRecords message, which need not be encoded again for each machine. */
void downlink_send_services(struct downlink *downlink, const char *machine_id, const uint8_t *bytes,
                            size_t size);

/* Asks a host about units, like host_queries_begin(). Also fails if the host has no session, or its fleetd is
 * too old. */
uint64_t downlink_ask(struct downlink *downlink, const char *machine_id, Fleet__HostRequest *request,
                      uint64_t timeout_ms, host_queries_done *done, void *data, struct err *err);
void downlink_ask_cancel(struct downlink *downlink, uint64_t id);

/* Whether the host has a session. Sends an empty message: if the host was rebooted, its kernel rejects that,
 * and the session ends soon. */
bool downlink_test(struct downlink *downlink, const char *machine_id);

/* The certificate that the session's host has shown; NULL: it has no session, or the cluster is insecure. */
const struct pki_info *downlink_peer_info(const struct downlink *downlink, const char *machine_id);

/* Ends the session, and tells the host that it is no member any more. */
void downlink_dismiss(struct downlink *downlink, const char *machine_id);
void downlink_drop(struct downlink *downlink, const char *machine_id, const char *why);
void downlink_drop_all(struct downlink *downlink, const char *why);

size_t downlink_session_count(const struct downlink *downlink);
/* Sets Heartbeat.reconnect_ms for all hosts. */
void downlink_set_reconnect_ms(struct downlink *downlink, uint64_t ms);

/* Once a second: ends connections that open no session, and questions that a host has not answered in
 * time. */
void downlink_tick(struct downlink *downlink);

/* All its connections must have ended. */
void downlink_free(struct downlink *downlink);
