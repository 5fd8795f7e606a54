/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "forward/port_rules.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/network.h"
#include "base/parse.h"
#include "forward/rules.h"
#include "protocol/private_ports.h"

#define TABLE "inet " PORT_RULES_TABLE
#define PORT  "inet_proto . inet_service"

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
        strbuf_addf(&text, "add set " TABLE " %s { type %s; }; ", sets[i].name, sets[i].type);
    for (size_t i = 0; i < ARRAY_SIZE(chains); i++)
        strbuf_addf(&text, "%s; ", chains[i]);
    change_elements(&text, "add", entries, &(struct strlist){0});
    return strbuf_take(&text);
}
