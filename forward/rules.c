/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "forward/rules.h"

#include <arpa/inet.h>
#include <inttypes.h>
#include <net/if.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hex.h"
#include "forward/pools.h"
#include "protocol/private_ports.h"

#define REFUSED_FOR   "5s"
#define RESETTING_FOR "30s"

/* Tells a gate the port that the client wants (gates.h). nft copies no named field into one of another type,
 * so the destination port is read by its offset from an IPv4 header without options. */
#define CARRY_PORT "tcp window set @nh,176,16"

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

/* Deletes a chain, whether or not it exists. */
static void delete_chain(struct strbuf *to, const char *family, const char *name)
{
    add_chain(to, family, name, "");
    strbuf_addf(to, "delete chain %s fleet %s; ", family, name);
}

/* The two nat chains of a hook: before and after those of container engines, which have the priority -100. */
static void add_translation(struct strbuf *to, const char *family, const char *range, const char *hook)
{
    _cleanup_(freep) char *first = xasprintf("%s_first", hook), *last = xasprintf("%s_last", hook);
    _cleanup_(freep) char *first_how = xasprintf("nat hook %s priority -190", hook);
    _cleanup_(freep) char *last_how = xasprintf("nat hook %s priority 1000", hook);

    delete_chain(to, family, hook); /* Versions before 2.8 have only this one. */
    add_chain(to, family, first, first_how);
    strbuf_addf(to, "add rule %1$s fleet %2$s %1$s daddr %3$s meta l4proto @resetting jump untracked; ",
                family, first, range);
    strbuf_addf(to, "add rule %1$s fleet %2$s %1$s daddr vmap @services; ", family, first);
    add_chain(to, family, last, last_how);
    strbuf_addf(to,
                "add rule %1$s fleet %2$s ct original %1$s daddr %3$s %1$s daddr != %3$s "
                "meta l4proto { tcp, udp } dnat to %1$s daddr : th dport; ",
                family, last, range);
}

/* The nat chains see only a connection's first packet, but a repeated SYN must carry the port, too. */
static void add_repeats(struct strbuf *to, const char *range, const char *hook)
{
    _cleanup_(freep) char *chain = xasprintf("%s_repeats", hook),
                          *how = xasprintf("filter hook %s priority -191", hook);

    add_chain(to, "ip", chain, how);
    strbuf_addf(to, "add rule ip fleet %s ip daddr %s " RULES_IS_SYN " ct status dnat " CARRY_PORT "; ",
                chain, range);
}

char *rules_begin(const struct network *network)
{
    const char *family = family_of(network), *type = type_of(network);
    _cleanup_(freep) char *range = network_format(network),
                          *unknown = xasprintf("%s daddr %s jump unknown_service", family, range),
                          *report = xasprintf("%s daddr != @refused limit rate 100/second log group %u drop",
                                              family, RULES_LOG_GROUP),
                          /* Whatever the host's routes say, the answer comes back this way. */
                              *back = xasprintf("ct original %s daddr %s oifname != \"lo\" masquerade",
                                                family, range);
    struct strbuf text = {0};

    strbuf_addf(&text,
                "add table %1$s fleet; add map %1$s fleet services { type %2$s : verdict; }; "
                "add set %1$s fleet refused { type %2$s; flags timeout; timeout " REFUSED_FOR "; }; "
                "add set %1$s fleet resetting { type inet_proto; flags timeout; timeout " RESETTING_FOR
                "; }; "
                "add set %1$s fleet bridges { type ifname; }; ",
                family, type);
    delete_chain(&text, family, RULES_MARKER_CHAIN);
    add_chain(&text, family, "untracked", "");
    add_rule(&text, family, "untracked", "tcp flags & syn == 0 reject with tcp reset");
    add_translation(&text, family, range, "output");
    add_translation(&text, family, range, "prerouting");
    if (network->family == AF_INET) {
        add_repeats(&text, range, "output");
        add_repeats(&text, range, "prerouting");
    }
    add_chain(&text, family, "postrouting", "nat hook postrouting priority 100");
    add_rule(&text, family, "postrouting", back);
    add_chain(&text, family, "unknown_service", "");
    add_rule(&text, family, "unknown_service", report);
    add_refusal(&text, family, "unknown_service");
    /* Another host could route a service address here, and would reach the instance with our address.
     * Other bridges than those of containers may lead to such hosts. */
    add_chain(&text, family, "private", "");
    add_rule(&text, family, "private", "meta iif 0 return");
    add_rule(&text, family, "private", "iifname \"" PODMAN_BRIDGES "*\" return");
    add_rule(&text, family, "private", "iifname @bridges return");
    add_rule(&text, family, "private", "drop");
    /* Only the prompts of resets.h leave with a service address at this priority. A tracked prompt would make
     * the client's response a part of its connection, which no nat chain sees. */
    add_chain(&text, family, "prompts", "filter hook output priority -300");
    strbuf_addf(&text, "add rule %1$s fleet prompts %1$s saddr %2$s tcp flags == ack notrack; ", family,
                range);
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

/* ---- bridges ---- */

char *rules_interface(const char *name)
{
    return *name != '\0' && strlen(name) < IF_NAMESIZE && strpbrk(name, "\"\\*") == NULL
               ? xasprintf("\"%s\"", name)
               : NULL;
}

char *rules_set_bridges(const struct network *network, const struct strlist *names)
{
    struct strbuf text = {0};

    strbuf_addf(&text, "flush set %s fleet bridges", family_of(network));
    for (size_t i = 0; i < names->count; i++) {
        _cleanup_(freep) char *element = rules_interface(names->items[i]);

        if (element != NULL)
            strbuf_addf(&text, "; add element %s fleet bridges { %s }", family_of(network), element);
    }
    return strbuf_take(&text);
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

/* The entries of a map from random numbers to targets. */
struct choice {
    struct strbuf entries;
    size_t count;
};

static void choice_done(struct choice *choice)
{
    strbuf_done(&choice->entries);
}

/* 'address' is NULL in a map of ports. */
static void choice_add(struct choice *choice, const char *address, uint32_t port)
{
    strbuf_addf(&choice->entries, "%s%zu : ", choice->count > 0 ? ", " : "", choice->count);
    if (address != NULL)
        strbuf_addf(&choice->entries, "%s . ", address);
    strbuf_addf(&choice->entries, "%" PRIu32, port);
    choice->count++;
}

static void add_choice(struct strbuf *to, const struct choice *choice)
{
    strbuf_addf(to, "numgen random mod %zu map { %s }", choice->count, choice->entries.text);
}

static void add_dnat(struct strbuf *to, const char *head, const char *condition, const struct choice *choice)
{
    strbuf_addf(to, "%s %sdnat to ", head, condition);
    add_choice(to, choice);
    strbuf_add(to, "; ");
}

/* The beginning of a rule for the pool's ports. */
static char *head_of(const struct network *network, const char *chain, const struct pool *pool)
{
    _cleanup_(freep) char *ports = strlist_join(&pool->ports, ", ");
    const bool several = pool->ports.count > 1;

    return xasprintf("add rule %s fleet %s %s dport %s%s%s", family_of(network), chain,
                     pool->udp ? "udp" : "tcp", several ? "{ " : "", ports, several ? " }" : "");
}

static bool is_local(const struct pool_target *target, const char *machine_id)
{
    return streq(target->instance->machine_id, machine_id);
}

/* Whether this machine's connections stay on it (PreferLocalInstance=). */
static bool stays_local(const struct network *network, const struct pool *pool, const char *machine_id)
{
    for (size_t i = 0; i < pool->target_count; i++) {
        const struct pool_target *target = &pool->targets[i];

        if (is_local(target, machine_id) && target->instance->is_preferred_locally &&
            address_in(network, target->instance) != NULL)
            return true;
    }
    return false;
}

/* Sends the new connections that match 'head' to one of the pool's targets. */
static void add_pool(struct strbuf *to, const struct network *network, const char *head,
                     const struct pool *pool, const char *machine_id)
{
    _cleanup_(choice_done) struct choice all = {0}, local = {0}, remote = {0};
    const bool is_local_only = stays_local(network, pool, machine_id);
    const char *own_address = NULL;

    for (size_t i = 0; i < pool->target_count; i++) {
        const struct pool_target *target = &pool->targets[i];
        const char *address = address_in(network, target->instance);

        if (address == NULL || (is_local_only && !is_local(target, machine_id)))
            continue;
        choice_add(&all, address, target->port);
        if (is_local(target, machine_id)) {
            own_address = address;
            choice_add(&local, NULL, target->port);
        } else {
            choice_add(&remote, address, target->port);
        }
    }
    if (pool->is_private)
        strbuf_addf(to, "%s jump private; ", head);
    if (own_address != NULL) {
        if (pool->udp) /* Rewriting its port would give a datagram without a checksum a wrong one. */
            add_dnat(to, head, "udp checksum 0 ", &all);
        strbuf_addf(to, "%s ", head);
        if (remote.count > 0) /* nft refuses a comparison that is always true. */
            strbuf_addf(to, "numgen random mod %zu < %zu ", all.count, local.count);
        strbuf_addf(to, "%s daddr set %s %s dport set ", family_of(network), own_address,
                    pool->udp ? "udp" : "tcp");
        add_choice(to, &local);
        strbuf_add(to, " accept; ");
    }
    if (remote.count > 0)
        add_dnat(to, head, "", &remote);
}

/* Comes after the pools of the announced ports. Containers have only IPv4. */
static void add_gates(struct strbuf *to, const struct network *network, const char *chain,
                      const Fleet__ServiceRecord *record, const char *machine_id)
{
    const struct pool pool = pool_of_gates(record);
    _cleanup_(freep) char *head = xasprintf("add rule ip fleet %s " RULES_IS_SYN, chain);

    if (pool.target_count > 0 && network->family == AF_INET) {
        strbuf_addf(to, "%s " CARRY_PORT "; ", head);
        add_pool(to, network, head, &pool, machine_id);
    }
    free(pool.targets);
}

char *rules_serve(const struct network *network, const Fleet__ServiceRecord *record, const char *machine_id)
{
    const char *family = family_of(network);
    _cleanup_(freep) char *chain = chain_of(network, record->address);
    _cleanup_(pools_done) struct pools pools = {0};
    struct strbuf text = {0};

    if (chain == NULL)
        return NULL;
    add_chain(&text, family, chain, "");
    pools_init(&pools, record);
    for (size_t i = 0; i < pools.count; i++) {
        _cleanup_(freep) char *head = head_of(network, chain, &pools.items[i]);

        add_pool(&text, network, head, &pools.items[i], machine_id);
    }
    add_gates(&text, network, chain, record, machine_id);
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
    if (served) { /* Another program may have deleted them, and only what exists can be deleted. */
        add_chain(&text, family, chain, "");
        strbuf_addf(&text,
                    "add element %1$s fleet services { %2$s : goto %3$s }; "
                    "delete element %1$s fleet services { %2$s }; delete chain %1$s fleet %3$s; ",
                    family, address, chain);
    }
    strbuf_addf(&text, "add element %s fleet refused { %s }", family, address);
    return strbuf_take(&text);
}

char *rules_reset_untracked(const struct network *network)
{
    return xasprintf("flush set %1$s fleet resetting; add element %1$s fleet resetting { %2$d }",
                     family_of(network), IPPROTO_TCP);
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
