/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "forward/rules.h"

#include <arpa/inet.h>
#include <inttypes.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hex.h"
#include "base/str.h"
#include "forward/pools.h"

#define REFUSED_FOR "5s"

/* nft's words for the network's family. */
static const char *family_of(const struct network *network)
{
    return network->family == AF_INET ? "ip" : "ip6";
}

static const char *type_of(const struct network *network)
{
    return network->family == AF_INET ? "ipv4_addr" : "ipv6_addr";
}

/* The chain of the service at this address. */
static char *chain_of(const struct network *network, const char *address)
{
    uint8_t bytes[16];
    char text[2 * sizeof bytes + 1];

    if (inet_pton(network->family, address, bytes) != 1)
        return NULL;
    id_to_hex(bytes, network->family == AF_INET ? 4 : 16, text);
    return xasprintf("service_%s", text);
}

/* Adds an empty chain; 'how': what makes it a base chain, or "". */
static void add_chain(struct strbuf *to, const char *family, const char *name, const char *how)
{
    strbuf_addf(to, "add chain %s fleet %s%s%s%s; flush chain %s fleet %s; ", family, name,
                *how != '\0' ? " { type " : "", how, *how != '\0' ? "; }" : "", family, name);
}

static void add_rule(struct strbuf *to, const char *family, const char *chain, const char *rule)
{
    strbuf_addf(to, "add rule %s fleet %s %s; ", family, chain, rule);
}

static void add_refusal(struct strbuf *to, const char *family, const char *chain)
{
    add_rule(to, family, chain, "meta l4proto tcp reject with tcp reset");
    add_rule(to, family, chain, "reject");
}

char *rules_begin(const struct network *network)
{
    const char *family = family_of(network), *type = type_of(network);
    _cleanup_(freep) char *range = network_format(network),
                          *served = xasprintf("%s daddr vmap @services", family),
                          *unknown = xasprintf("%s daddr %s jump unknown_service", family, range),
                          *report = xasprintf("%s daddr != @refused limit rate 100/second log group %u drop",
                                              family, RULES_LOG_GROUP),
                          /* Whatever the host's routes say, the answer comes back this way. */
                              *back = xasprintf("ct original %s daddr %s oifname != \"lo\" masquerade",
                                                family, range);
    struct strbuf text = {0};

    strbuf_addf(&text,
                "add table %1$s fleet; add map %1$s fleet services { type %2$s : verdict; }; "
                "add set %1$s fleet refused { type %2$s; flags timeout; timeout " REFUSED_FOR "; }; ",
                family, type);
    add_chain(&text, family, "output", "nat hook output priority -100");
    add_rule(&text, family, "output", served);
    add_chain(&text, family, "prerouting", "nat hook prerouting priority -100");
    add_rule(&text, family, "prerouting", served);
    add_chain(&text, family, "postrouting", "nat hook postrouting priority 100");
    add_rule(&text, family, "postrouting", back);
    add_chain(&text, family, "unknown_service", "");
    add_rule(&text, family, "unknown_service", report);
    add_refusal(&text, family, "unknown_service");
    add_chain(&text, family, "from_host", "filter hook output priority 0");
    add_rule(&text, family, "from_host", unknown);
    add_chain(&text, family, "from_container", "filter hook forward priority 0");
    add_rule(&text, family, "from_container", unknown);
    return strbuf_take(&text);
}

char *rules_end(const struct network *network)
{
    return xasprintf("delete table %s fleet", family_of(network));
}

/* ---- services ---- */

/* The instance's address of this family; NULL: it has none. */
static const char *address_in(const struct network *network, const Fleet__ServiceInstance *instance)
{
    uint8_t bytes[16];

    for (size_t i = 0; i < instance->n_addresses; i++)
        if (inet_pton(network->family, instance->addresses[i], bytes) == 1)
            return instance->addresses[i];
    return NULL;
}

/* Sends new connections to the pool's ports to one of its targets. */
static void add_pool(struct strbuf *to, const struct network *network, const char *chain,
                     const struct pool *pool)
{
    _cleanup_(freep) char *ports = strlist_join(&pool->ports, ", ");
    _cleanup_(strbuf_done) struct strbuf targets = {0};
    const bool several = pool->ports.count > 1;
    size_t count = 0;

    for (size_t i = 0; i < pool->target_count; i++) {
        const char *address = address_in(network, pool->targets[i].instance);

        if (address != NULL) {
            strbuf_addf(&targets, "%s%zu : %s . %" PRIu32, count > 0 ? ", " : "", count, address,
                        pool->targets[i].port);
            count++;
        }
    }
    if (count > 0)
        strbuf_addf(to, "add rule %s fleet %s %s dport %s%s%s dnat to numgen random mod %zu map { %s }; ",
                    family_of(network), chain, pool->udp ? "udp" : "tcp", several ? "{ " : "", ports,
                    several ? " }" : "", count, targets.text);
}

char *rules_serve(const struct network *network, const Fleet__ServiceRecord *record)
{
    const char *family = family_of(network);
    _cleanup_(freep) char *chain = chain_of(network, record->address);
    _cleanup_(pools_done) struct pools pools = {0};
    struct strbuf text = {0};

    if (chain == NULL)
        return NULL;
    add_chain(&text, family, chain, "");
    pools_init(&pools, record);
    for (size_t i = 0; i < pools.count; i++)
        add_pool(&text, network, chain, &pools.items[i]);
    add_refusal(&text, family, chain);
    strbuf_addf(&text, "add element %s fleet services { %s : goto %s }", family, record->address, chain);
    return strbuf_take(&text);
}

char *rules_refuse(const struct network *network, const char *address, bool served)
{
    const char *family = family_of(network);
    _cleanup_(freep) char *chain = chain_of(network, address);
    struct strbuf text = {0};

    if (chain == NULL)
        return NULL;
    if (served)
        strbuf_addf(&text,
                    "delete element %1$s fleet services { %2$s }; flush chain %1$s fleet %3$s; "
                    "delete chain %1$s fleet %3$s; ",
                    family, address, chain);
    strbuf_addf(&text, "add element %s fleet refused { %s }", family, address);
    return strbuf_take(&text);
}

char *rules_list(const struct network *network)
{
    return xasprintf("list map %s fleet services", family_of(network));
}

char *rules_next_served(const struct network *network, const char **at)
{
    static const char letters[] = "0123456789abcdef.:";

    while (**at != '\0') {
        const char *begin = *at + strcspn(*at, letters);
        _cleanup_(freep) char *word = xstrndup(begin, strspn(begin, letters));

        *at = begin + strlen(word);
        if (network_has(network, word))
            return TAKE_PTR(word);
    }
    return NULL;
}
