/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/security/quota.h"

#include <arpa/inet.h>
#include <assert.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include <uthash.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "protocol/limits.h"

#define MIB (1024ull * 1024)

static const struct quota_limit limits[QUOTA_RESOURCES] = {
    /* Privileged clients are not refused: beyond HTTP_CONNECTIONS_MAX they wait in the socket's backlog. */
    [QUOTA_CONNECTIONS] = {"connections", .unprivileged = 320, .client = 128, .address = 64},
    [QUOTA_REQUEST_BYTES] = {"bytes in request bodies", .all = 80 * MIB, .unprivileged = 16 * MIB,
                             .client = 8 * MIB},
    [QUOTA_RESPONSE_BYTES] = {"bytes in unread responses", .unprivileged = 128 * MIB, .client = 64 * MIB},
    [QUOTA_REQUESTS] = {"open requests", .all = API_OPEN_MAX + 256, .ordinary = API_OPEN_MAX, .machine = 2048,
                        .unprivileged = 2048, .unprivileged_machine = 1024, .client = 256},
    [QUOTA_WAITED_UNITS] = {"units in waiting requests", .all = API_WAITED_UNITS_MAX,
                            .unprivileged = API_WAITED_UNITS_MAX / 2,
                            .unprivileged_machine = API_WAITED_UNITS_MAX / 4,
                            .client = API_WAITED_UNITS_MAX / 8},
    /* Versions before 2.7.0 accept 32 queries. Unprivileged clients stay below that. */
    [QUOTA_HOST_QUERIES] = {"open queries to this machine", .all = HOST_QUESTIONS_MAX,
                            .ordinary = HOST_QUESTIONS_MAX - 4, .unprivileged = 28,
                            .unprivileged_machine = 24, .client = 20},
    [QUOTA_PIPE_WAITS] = {"waiting pipes on this machine", .all = 16},
};

const struct quota_limit *quota_limit(enum quota_resource resource)
{
    assert(resource < QUOTA_RESOURCES);
    return &limits[resource];
}

/* ---- clients ---- */

/* Returns the address in "ADDRESS:PORT". For IPv6 it is the /64 network, as in base/origin.h. */
static char *network_of(const char *peer)
{
    const bool v6 = peer[0] == '[';
    _cleanup_(freep) char *host = xstrndup(peer + v6, strcspn(peer + v6, v6 ? "%]" : ":"));
    char text[INET6_ADDRSTRLEN];
    struct in6_addr address;

    if (!v6 || inet_pton(AF_INET6, host, &address) != 1 || IN6_IS_ADDR_V4MAPPED(&address))
        return TAKE_PTR(host);
    memset(address.s6_addr + 8, 0, 8);
    return xasprintf("%s/64", inet_ntop(AF_INET6, &address, text, sizeof text));
}

struct quota_client quota_client_of(const struct access_caller *caller, const char *peer, const char *machine)
{
    struct quota_client client = {
        .class = pki_role_includes(caller->role, PKI_ROLE_OPERATOR) ? QUOTA_PRIVILEGED : QUOTA_UNPRIVILEGED,
        .anonymous = caller->kind == ACCESS_OPEN,
    };
    _cleanup_(freep) char *name = client.anonymous ? network_of(peer) : access_describe(caller);

    snprintf(client.name, sizeof client.name, "%s%s", client.anonymous ? "address " : "", name);
    snprintf(client.machine, sizeof client.machine, "%s", machine != NULL ? machine : "");
    return client;
}

bool quota_same_client(const struct quota_client *a, const struct quota_client *b)
{
    return streq(a->name, b->name) && streq(a->machine, b->machine);
}

/* ---- resources ---- */

struct quota_account {
    uint64_t used;
    unsigned claims;
};

/* A group of clients that have one account together. */
struct holder {
    const char *who;     /* For the reason of a refusal. */
    const char *machine; /* "": of all machines. */
    uint64_t limit;      /* 0: none. */
};

/* Lists the groups that the client belongs to, the smallest first. Returns their number. */
static size_t holders_of(const struct quota_limit *limit, const struct quota_client *client,
                         struct holder ret[static QUOTA_ACCOUNTS_MAX])
{
    const bool forwarded = client->machine[0] != '\0', action = client->class == QUOTA_ACTION;
    size_t count = 0;

    if (client->class == QUOTA_UNPRIVILEGED) {
        ret[count++] =
            (struct holder){client->name, client->machine,
                            client->anonymous && limit->address != 0 ? limit->address : limit->client};
        if (forwarded)
            ret[count++] = (struct holder){"the viewers and schedulers of one machine", client->machine,
                                           limit->unprivileged_machine};
        ret[count++] = (struct holder){"all viewers and schedulers", "", limit->unprivileged};
    }
    if (forwarded && !action)
        ret[count++] = (struct holder){"the clients of one machine", client->machine, limit->machine};
    ret[count++] =
        (struct holder){"all clients", "", action || limit->ordinary == 0 ? limit->all : limit->ordinary};
    return count;
}

static struct quota_account *account_open(struct quota *quota, enum quota_resource resource,
                                          const char *scope, const struct holder *holder)
{
    _cleanup_(freep) char *key = xasprintf("%u/%s/%s/%s", resource, scope, holder->machine, holder->who);
    struct quota_account *account = NAME_MAP_ENSURE(&quota->accounts, key, struct quota_account);

    account->claims++;
    return account;
}

int quota_take(struct quota *quota, enum quota_resource resource, const char *scope,
               const struct quota_client *client, uint64_t amount, struct quota_claim *claim, struct err *err)
{
    const struct quota_limit *limit = quota_limit(resource);
    struct holder holders[QUOTA_ACCOUNTS_MAX];
    const size_t count = holders_of(limit, client, holders);

    for (size_t i = 0; i < count && claim->quota == NULL; i++)
        claim->accounts[i] = account_open(quota, resource, scope, &holders[i]);
    claim->quota = quota;
    for (size_t i = 0; i < count; i++) {
        if (holders[i].limit == 0 || claim->accounts[i]->used + amount <= holders[i].limit)
            continue;
        if (claim->amount == 0)
            quota_release(claim);
        return err_set(err, -EAGAIN, "too many %s: the limit for %s is %" PRIu64 "; retry later", limit->what,
                       holders[i].who, holders[i].limit);
    }
    for (size_t i = 0; i < count; i++)
        claim->accounts[i]->used += amount;
    claim->amount += amount;
    return 0;
}

void quota_release(struct quota_claim *claim)
{
    for (size_t i = 0; i < QUOTA_ACCOUNTS_MAX && claim->accounts[i] != NULL; i++) {
        struct quota_account *account = claim->accounts[i];

        account->used -= claim->amount;
        if (--account->claims == 0)
            name_map_remove(&claim->quota->accounts, account);
    }
    *claim = (struct quota_claim){0};
}

/* ---- rates ---- */

static unsigned hash_of(const char *text)
{
    unsigned hash;

    HASH_VALUE(text, strlen(text), hash);
    return hash;
}

bool quota_meter_take(struct quota_meter *meter, struct budget_rate rate, const struct quota_client *client,
                      uint64_t now_ms)
{
    const unsigned machine = hash_of(client->machine);
    const struct {
        struct budget *budget;
        struct budget_rate rate;
    } buckets[] = {
        {&meter->clients[(machine ^ hash_of(client->name)) % QUOTA_METER_SLOTS], rate},
        {&meter->machines[machine % QUOTA_METER_SLOTS], {2 * rate.burst, rate.refill_ms}},
        {&meter->all, {4 * rate.burst, rate.refill_ms}},
    };

    for (size_t i = 0; i < ARRAY_SIZE(buckets); i++)
        if (budget_ready_ms(buckets[i].budget, buckets[i].rate, 1) > now_ms)
            return false;
    for (size_t i = 0; i < ARRAY_SIZE(buckets); i++)
        budget_charge(buckets[i].budget, buckets[i].rate, 1, now_ms);
    return true;
}
