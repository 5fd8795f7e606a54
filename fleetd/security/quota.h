/* SPDX-License-Identifier: Apache-2.0 */
/* The budget of each API client, and of each machine that forwards requests. quota.c has all limits in one
 * table. Pure.
 *
 * An unprivileged client has a limit of its own. So have all such clients of one machine, and all of them
 * together. The rest of each resource is reserved for operators and administrators, and the last part for
 * their actions, such as kill. An excess is refused with -EAGAIN, which the API sends as status 429. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/budget.h"
#include "base/err.h"
#include "base/name_map.h"
#include "fleetd/security/access.h"

enum quota_class {
    QUOTA_UNPRIVILEGED, /* A viewer, a scheduler, or a caller without a role. */
    QUOTA_PRIVILEGED,   /* An operator or an administrator. */
    QUOTA_ACTION,       /* The same, with an action for machines, or reading the last output of a job. */
};

struct quota_client {
    enum quota_class class;
    bool anonymous;             /* It is known only by its network address. */
    char name[PKI_ID_SIZE + 8]; /* "uid 1000", "client laptop", "address 10.0.0.7". */
    char machine[PKI_ID_SIZE]; /* The machine that forwards its requests; "": it is connected to this host. */
};

/* Identifies a caller. 'peer' is its "address:port", if it has no other identity. 'machine' may be NULL. The
 * class follows from the role that the caller claims. */
struct quota_client quota_client_of(const struct access_caller *caller, const char *peer,
                                    const char *machine);
bool quota_same_client(const struct quota_client *a, const struct quota_client *b);

/* ---- resources that are held for a time ---- */

enum quota_resource {
    QUOTA_CONNECTIONS,    /* Of one listening socket. */
    QUOTA_REQUEST_BYTES,  /* Of large request bodies in memory. */
    QUOTA_RESPONSE_BYTES, /* Of large responses that their clients have not read yet. */
    QUOTA_REQUESTS,       /* Open at the leader, including their proposals and barriers. */
    QUOTA_WAITED_UNITS,   /* In all open POST /wait. */
    QUOTA_HOST_QUERIES,   /* Open at one machine. */
    QUOTA_PIPE_WAITS,     /* Those of them that wait for the output of a job's pipe. */
    QUOTA_RESOURCES,
};

struct quota_limit {
    const char *what;
    /* 0 is no limit. */
    uint64_t all;      /* Of all clients together. */
    uint64_t ordinary; /* The same, for all but actions. */
    uint64_t machine;  /* Of the clients of one machine. */
    /* Of unprivileged clients: all together, those of one machine, one client, and one anonymous client. */
    uint64_t unprivileged, unprivileged_machine, client, address;
};

const struct quota_limit *quota_limit(enum quota_resource resource);

#define QUOTA_ACCOUNTS_MAX 5

struct quota_account;

/* Who holds how much. {0} is a new one. It has no memory of its own once all claims are released. */
struct quota {
    struct name_map accounts; /* Of struct quota_account. */
};

/* An amount of one resource that one client holds. {0} holds nothing. It may be moved by assignment. */
struct quota_claim {
    struct quota *quota;
    struct quota_account *accounts[QUOTA_ACCOUNTS_MAX];
    uint64_t amount;
};

/* Adds 'amount' to the claim. Each 'scope' has limits of its own. All calls for one claim pass the same
 * resource, scope and client. Returns -EAGAIN with the reason if that would exceed a limit. */
int quota_take(struct quota *quota, enum quota_resource resource, const char *scope,
               const struct quota_client *client, uint64_t amount, struct quota_claim *claim,
               struct err *err);
void quota_release(struct quota_claim *claim);

/* ---- rates ---- */

#define QUOTA_METER_SLOTS 128u

/* Token buckets for one kind of event. {0} is a new one. Clients are hashed to a fixed number of buckets, so
 * invented names cost no memory. */
struct quota_meter {
    struct budget all, machines[QUOTA_METER_SLOTS], clients[QUOTA_METER_SLOTS];
};

/* Counts one event if the rate allows it. One client may have 'rate', the clients of one machine twice that,
 * and all together four times that. */
bool quota_meter_take(struct quota_meter *meter, struct budget_rate rate, const struct quota_client *client,
                      uint64_t now_ms);
