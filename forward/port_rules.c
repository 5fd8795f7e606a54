/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "forward/port_rules.h"

#include <stdlib.h>
#include <sys/socket.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/network.h"
#include "base/parse.h"
#include "forward/rules.h"
#include "protocol/private_ports.h"

#define TABLE "inet " PORT_RULES_TABLE
#define PORT  "inet_proto . inet_service"
#define PAIR  "ifname . ipv4_addr"

#define FROM_RESTRICTED "iifname \"" RESTRICTED_BRIDGES "*\""
#define WEB_PORTS       "{ 80, 443 }"
#define TO_WEB_PORTS    "meta l4proto tcp ct original proto-dst " WEB_PORTS
/* The source ports that mark a restricted container at the WEB_PORTS of a machine. addons/publish has them,
 * too. */
#define MARKED_PORTS "512-1023"

/* ---- sets ---- */

/* These return nft's spelling of a value; NULL: it is invalid. */
static char *port_element(const char *value)
{
    const char *number = value + strlen("tcp/");
    unsigned port;

    if ((!str_has_prefix(value, "tcp/") && !str_has_prefix(value, "udp/")) ||
        parse_unsigned(number, 0, UINT16_MAX, &port) < 0)
        return NULL;
    return xasprintf("%.3s . %s", value, number);
}

static char *ipv4_element(const char *value)
{
    return network_address_scope(value) == ADDRESS_HOST && strchr(value, ':') == NULL ? xstrdup(value) : NULL;
}

static char *ipv6_element(const char *value)
{
    return network_address_scope(value) == ADDRESS_HOST && strchr(value, ':') != NULL ? xstrdup(value) : NULL;
}

static char *network_element(const char *value)
{
    struct network network;

    return network_parse(value, &network, NULL) == 0 && network.family == AF_INET ? network_format(&network)
                                                                                  : NULL;
}

static char *with_bridge(const char *value, char *(*element)(const char *value))
{
    const char *slash = strchrnul(value, '/');
    _cleanup_(freep) char *name = xstrndup(value, (size_t)(slash - value)), *bridge = rules_interface(name),
                          *rest = *slash != '\0' ? element(slash + 1) : NULL;

    return bridge != NULL && rest != NULL ? xasprintf("%s . %s", bridge, rest) : NULL;
}

static char *pair_element(const char *value)
{
    return with_bridge(value, ipv4_element);
}

static char *own_port_element(const char *value)
{
    return with_bridge(value, port_element);
}

static char *number_element(const char *value)
{
    unsigned port;

    return parse_unsigned(value, 1, UINT16_MAX, &port) >= 0 ? xasprintf("%u", port) : NULL;
}

static char *through_element(const char *value)
{
    const char *slash = strchrnul(value, '/');
    _cleanup_(freep) char *number = xstrndup(value, (size_t)(slash - value)), *gate = number_element(number),
                          *address = *slash != '\0' ? ipv4_element(slash + 1) : NULL;

    return gate != NULL && address != NULL ? xasprintf("%s : %s", gate, address) : NULL;
}

static const struct set {
    const char *name, *type, *prefix;
    char *(*element)(const char *value);
} sets[] = {
    {"host_ports", PORT, PORTS_HOST, port_element},
    {"sockets", PORT, PORTS_SOCKET, port_element},
    {"container_ports", PORT, PORTS_CONTAINER, port_element},
    {"bridges", "ifname", PORTS_BRIDGE, rules_interface},
    {"machines4", "ipv4_addr", PORTS_MACHINE, ipv4_element},
    {"machines6", "ipv6_addr", PORTS_MACHINE, ipv6_element},
    {"other_ips", "ipv4_addr", PORTS_MACHINE PORTS_OTHER_IP, ipv4_element},
    {"services", "ipv4_addr; flags interval", PORTS_MACHINE PORTS_SERVICES, network_element},
    {"needs", PAIR, PORTS_NEED, pair_element},
    {"own_ports", "ifname . " PORT, PORTS_OWN, own_port_element},
    {"own_resolvers", PAIR, PORTS_DNS, pair_element},
    {"resolvers", "ipv4_addr", PORT_RULES_RESOLVER, ipv4_element},
    {"proxies", "ipv4_addr", PORTS_PROXY, ipv4_element},
    {"uplinks", "ifname", PORT_RULES_UPLINK, rules_interface},
    {"gates", "inet_service", PORTS_GATE, number_element},
    {"through", "inet_service : ipv4_addr", PORT_RULES_THROUGH, through_element},
    {"behind", "ipv4_addr", PORT_RULES_BEHIND, ipv4_element},
};

/* Adds or deletes the entries that 'except' lacks. */
static void change_elements(struct strbuf *to, const char *verb, const struct strlist *entries,
                            const struct strlist *except)
{
    for (const struct set *set = sets; set < sets + ARRAY_SIZE(sets); set++) {
        _cleanup_(strbuf_done) struct strbuf elements = {0};

        for (size_t i = 0; i < entries->count; i++) {
            const char *entry = entries->items[i];
            _cleanup_(freep) char *element =
                str_has_prefix(entry, set->prefix) && !strlist_sorted_has(except, entry)
                    ? set->element(entry + strlen(set->prefix))
                    : NULL;

            if (element != NULL)
                strbuf_addf(&elements, "%s%s", elements.size > 0 ? ", " : "", element);
        }
        if (elements.size > 0)
            strbuf_addf(to, "%s element " TABLE " %s { %s }; ", verb, set->name, elements.text);
    }
}

char *port_rules_change(const struct strlist *old, const struct strlist *new)
{
    struct strbuf text = {0};

    change_elements(&text, "delete", old, new);
    change_elements(&text, "add", new, old);
    return strbuf_take(&text);
}

/* ---- the table ---- */

/* They look at every packet, so they also end the connections that exist. Their "accept" overrules no other
 * table. */
static const char *const chains[] = {
    "add chain " TABLE " private",
    "add rule " TABLE " private ct direction reply accept",
    "add rule " TABLE " private iif \"lo\" accept",
    "add rule " TABLE " private iifname \"" PODMAN_BRIDGES "*\" accept",
    "add rule " TABLE " private iifname @bridges accept",
    "add rule " TABLE " private tcp sport " MARKED_PORTS " ip saddr @machines4 " TO_WEB_PORTS
    " reject with tcp reset",
    "add rule " TABLE " private ip saddr @machines4 accept",
    "add rule " TABLE " private ip6 saddr @machines6 accept",
    "add rule " TABLE " private counter drop",

    "add chain " TABLE " input { type filter hook input priority -10; }",
    "add rule " TABLE " input meta l4proto . th dport @sockets goto private",

    "add chain " TABLE " translated",
    "add rule " TABLE
    " translated meta l4proto tcp meta l4proto . ct original proto-dst @host_ports goto private",
    "add rule " TABLE
    " translated meta l4proto udp meta l4proto . ct original proto-dst @host_ports goto private",

    "add chain " TABLE " forward { type filter hook forward priority -10; }",
    "add rule " TABLE " forward ct status dnat goto translated",
    "add rule " TABLE " forward oifname \"" PODMAN_BRIDGES
    "*\" meta l4proto . th dport @container_ports goto private",
    "add rule " TABLE " forward oifname @bridges meta l4proto . th dport @container_ports goto private",
};

#define TEXT_OF_NUMBER(number) #number
#define TEXT_OF_GROUP(group)   TEXT_OF_NUMBER(group)

#define CHAIN "add chain " TABLE " "
#define RULE  "add rule " TABLE " "

/* They match the bridges by their prefix, so a bridge without entries reaches no service. */
static const char *const restricting_chains[] = {
    CHAIN "refuse",
    RULE "refuse ct state invalid drop", /* A reset could end the connection to which it belongs. */
    RULE "refuse tcp flags & (syn | ack) == syn jump report",
    RULE "refuse meta l4proto udp jump report",
    RULE "refuse meta l4proto tcp reject with tcp reset",
    RULE "refuse reject",

    CHAIN "resolve",
    RULE "resolve meta l4proto { tcp, udp } th dport 53 ip daddr @resolvers accept",
    RULE "resolve meta l4proto { tcp, udp } th dport 53 iifname . ip daddr @own_resolvers accept",

    CHAIN "to_machine",
    RULE "to_machine meta l4proto . th dport @host_ports fib daddr type local goto refuse",
    RULE "to_machine iifname . meta l4proto . th dport @own_ports fib daddr type local accept",
    RULE "to_machine ip daddr != 127.0.0.0/8 tcp dport " WEB_PORTS " accept",
    RULE "to_machine goto refuse",

    CHAIN "restricted",
    RULE "restricted iifname . ip daddr @needs accept",
    RULE "restricted ct direction reply accept",
    RULE "restricted icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept",
    RULE "restricted meta nfproto ipv6 reject", /* A reset to a link-local address may take another link. */
    RULE "restricted jump resolve",
    RULE "restricted ip daddr @services goto refuse",
    RULE "restricted ip daddr @machines4 goto to_machine",
    RULE "restricted ip daddr @other_ips goto to_machine",
    RULE "restricted fib daddr type vmap { local : goto to_machine, broadcast : drop, multicast : drop }",

    /* Before the connection tracking, so that a forged packet changes no other connection. */
    CHAIN "sources { type filter hook prerouting priority -310; }",
    RULE "sources " FROM_RESTRICTED " meta nfproto ipv4 fib saddr . iif oif missing drop",

    /* Before all address translation. */
    CHAIN "targets { type filter hook prerouting priority -195; }",
    RULE "targets " FROM_RESTRICTED " goto restricted",

    CHAIN "to_container",
    RULE "to_container jump resolve",
    RULE "to_container goto refuse",
    "insert rule " TABLE " forward " FROM_RESTRICTED
    " ct status & dnat == 0 ct direction original meta oifkind \"bridge\" oifname != @uplinks goto "
    "to_container",

    /* Before the masquerading of Podman and of fleet-forward. The few ports are soon reused, and a socket in
       TIME_WAIT would refuse a SYN with another connection's timestamps. */
    CHAIN "mark_remote",
    RULE "mark_remote reset tcp option timestamp",
    RULE "mark_remote meta l4proto tcp masquerade to :" MARKED_PORTS,
    CHAIN "to_web",
    RULE "to_web ct original ip daddr @machines4 goto mark_remote",
    RULE "to_web ct original ip daddr @other_ips goto mark_remote",
    RULE "to_web ct original ip daddr @proxies goto mark_remote",
    CHAIN "leaving { type nat hook postrouting priority 90; }",
    RULE "leaving " FROM_RESTRICTED " " TO_WEB_PORTS " goto to_web",
    CHAIN "mark_local",
    RULE "mark_local reset tcp option timestamp",
    RULE "mark_local meta l4proto tcp snat ip to ip saddr : " MARKED_PORTS,
    CHAIN "arriving { type nat hook input priority 90; }",
    RULE "arriving " FROM_RESTRICTED " tcp dport " WEB_PORTS " goto mark_local",
};

#define TO_GATE "meta nfproto ipv4 tcp dport @gates " RULES_IS_SYN " fib daddr type local goto gate"

/* nft copies no named field into one of another type, so the swap goes byte by byte. That leaves the checksum
 * as it is, which is right for a swap. The urgent pointer of a SYN is 0, and holds the port meanwhile. */
#define SWAP_BYTES(port, window, urgent)                                                       \
    "@th," #urgent ",8 set @th," #port ",8 @th," #port ",8 set @th," #window ",8 @th," #window \
    ",8 set @th," #urgent ",8 @th," #urgent ",8 set 0 "
#define SWAP_PORT_AND_WINDOW SWAP_BYTES(16, 112, 144) SWAP_BYTES(24, 120, 152)

/* See gates.h. Each gate is a private port, too, so the chain "translated" keeps outside hosts away. */
static const char *const gate_chains[] = {
    CHAIN "gate",
    RULE "gate ip daddr set tcp dport map @through " SWAP_PORT_AND_WINDOW "dnat ip to ip daddr : tcp dport",
    RULE "gate drop", /* The address is not known yet. The client repeats its SYN. */

    /* After fleet-forward has rewritten a packet for this host. */
    CHAIN "gate_prerouting { type nat hook prerouting priority -150; }",
    RULE "gate_prerouting " TO_GATE,
    CHAIN "gate_output { type nat hook output priority -150; }",
    RULE "gate_output " TO_GATE,

    /* A neighbour can route to the container's own address. */
    RULE "forward ip daddr @behind goto private",

    /* After Podman's translation. The port comes from the kernel, so no sender can speak for another gate. */
    CHAIN "gate_search { type filter hook output priority -10; }",
    RULE "gate_search meta l4proto udp ct original ip daddr 127.0.0.1 ct original proto-dst @gates "
         "udp dport set ct original proto-dst log group " TEXT_OF_GROUP(PORT_RULES_GATE_GROUP) " drop",
};

static bool has_entry(const struct strlist *entries, const char *prefix)
{
    for (size_t i = 0; i < entries->count; i++)
        if (str_has_prefix(entries->items[i], prefix))
            return true;
    return false;
}

bool port_rules_restrict(const struct strlist *entries)
{
    return has_entry(entries, PORTS_RESTRICTED);
}

bool port_rules_have_gates(const struct strlist *entries)
{
    return has_entry(entries, PORTS_GATE);
}

/* Each bridge has its own limit for reports, so one container cannot hide the refusals of another. */
static void add_restrictions(struct strbuf *to)
{
    strbuf_add(to, "add set " TABLE " reported { type ifname; flags dynamic, timeout; timeout 10s; }; " CHAIN
                   "report; ");
    strbuf_addf(to, RULE "report update @reported { iifname limit rate 5/second } log group %d; ",
                PORT_RULES_LOG_GROUP);
    for (size_t i = 0; i < ARRAY_SIZE(restricting_chains); i++)
        strbuf_addf(to, "%s; ", restricting_chains[i]);
}

char *port_rules_install(const struct strlist *entries, bool is_owned)
{
    struct strbuf text = {0};

    if (is_owned)
        strbuf_add(&text, "destroy table " TABLE "; ");
    else /* The marker comes before any other deletion (table_watch.h). */
        strbuf_add(&text, "add table " TABLE "; add chain " TABLE " " RULES_MARKER_CHAIN
                          "; delete chain " TABLE " " RULES_MARKER_CHAIN "; delete table " TABLE "; ");
    if (entries->count == 0)
        return strbuf_take(&text);
    strbuf_addf(&text, "add table " TABLE "%s; ", is_owned ? " { flags owner, persist; }" : "");
    for (size_t i = 0; i < ARRAY_SIZE(sets); i++)
        strbuf_addf(&text, "add %s " TABLE " %s { type %s; }; ",
                    strchr(sets[i].type, ':') != NULL ? "map" : "set", sets[i].name, sets[i].type);
    for (size_t i = 0; i < ARRAY_SIZE(chains); i++)
        strbuf_addf(&text, "%s; ", chains[i]);
    if (port_rules_restrict(entries))
        add_restrictions(&text);
    for (size_t i = 0; i < ARRAY_SIZE(gate_chains) && port_rules_have_gates(entries); i++)
        strbuf_addf(&text, "%s; ", gate_chains[i]);
    change_elements(&text, "add", entries, &(struct strlist){0});
    return strbuf_take(&text);
}
