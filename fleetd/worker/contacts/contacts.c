/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/contacts/contacts.h"

#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/name_servers.h"
#include "base/str.h"
#include "fleetd/agent/ports/socket_list.h"
#include "fleetd/http/json.h"
#include "fleetd/worker/contacts/namespaces.h"
#include "protocol/contacts.h"
#include "protocol/private_ports.h"

/* The sockets of a login, such as its bus. They have the user of a unit, but belong to none. */
#define LOGIN_SOCKETS "/run/user/"
/* All containers that name no network are on it, so it belongs to no application. */
#define DEFAULT_BRIDGE PODMAN_BRIDGES "0"

struct survey {
    struct namespaces namespaces;
    struct name_set seen; /* A key for each item of 'contacts'. */
    json_t *contacts;
    struct strlist name_servers;
    struct socket_list flows; /* Those of UDP that have had a response, from their first sender's view. */
    bool has_read_flows, lacks_flows;
};

struct port_set {
    uint8_t bits[(UINT16_MAX + 1) / 8];
};

static void port_set_add(struct port_set *set, unsigned port)
{
    set->bits[(uint16_t)port / 8] |= (uint8_t)(1u << port % 8);
}

static bool port_set_has(const struct port_set *set, unsigned port)
{
    return (set->bits[(uint16_t)port / 8] & 1u << port % 8) != 0;
}

static void survey_done(struct survey *survey)
{
    namespaces_done(&survey->namespaces);
    name_set_done(&survey->seen);
    json_decref(survey->contacts);
    strlist_done(&survey->name_servers);
    socket_list_done(&survey->flows);
}

/* One connection stands for all of a unit to that address, and one local listener for all of a unit. */
static void add(struct survey *survey, struct contact contact)
{
    const bool is_listener = contact.kind == CONTACT_LISTENER;
    const char *other = contact.kind == CONTACT_LOCAL_LISTENER ? "" : contact.other;
    _cleanup_(freep) char *key = xasprintf("%d %s %s %u %d", contact.kind, contact.unit, other,
                                           is_listener ? contact.port : 0, is_listener && contact.udp);

    if (json_array_size(survey->contacts) > CONTACTS_MAX || !name_set_add(&survey->seen, key))
        return;
    json_array_append_new(survey->contacts,
                          json_pack("{s:i, s:o, s:o, s:i, s:b}", "kind", contact.kind, "unit",
                                    http_json_text(contact.unit), "other", http_json_text(contact.other),
                                    "port", contact.port, "udp", contact.udp));
}

/* The units of a pod share one network namespace, so the contact is added for each of them. */
static void add_for_each(struct survey *survey, const struct net_namespace *namespace, struct contact contact)
{
    NAME_SET_FOREACH (unit, &namespace->wanted) {
        contact.unit = unit->name;
        add(survey, contact);
    }
}

/* ---- peers ---- */

static void format_address(const struct in6_addr *address, char ret[static INET6_ADDRSTRLEN])
{
    if (IN6_IS_ADDR_V4MAPPED(address))
        inet_ntop(AF_INET, &address->s6_addr32[3], ret, INET6_ADDRSTRLEN);
    else
        inet_ntop(AF_INET6, address, ret, INET6_ADDRSTRLEN);
}

static bool is_local_container(const struct survey *survey, const char *address)
{
    const struct subnet *subnet = namespace_subnet_of(&survey->namespaces.host, address);

    if (subnet == NULL)
        return false;
    if (str_has_prefix(subnet->interface, PODMAN_BRIDGES))
        return true;
    NAME_MAP_FOREACH (const struct net_namespace, namespace, &survey->namespaces.others)
        if (name_set_count(&namespace->wanted) > 0 && namespace_subnet_of(namespace, address) != NULL)
            return true;
    return false;
}

static bool is_name_server(const struct survey *survey, const struct socket_row *row)
{
    struct in6_addr address;

    for (size_t i = 0; row->peer_port == CONTACTS_DNS_PORT && i < survey->name_servers.count; i++)
        if (socket_address_parse(survey->name_servers.items[i], &address) &&
            IN6_ARE_ADDR_EQUAL(&address, &row->peer))
            return true;
    return false;
}

/* Returns whether the connection leads to a peer. A name server of the host sends no visitors. */
static bool find_peer(const struct survey *survey, const struct socket_row *row,
                      char ret[static INET6_ADDRSTRLEN])
{
    format_address(&row->peer, ret);
    if (is_name_server(survey, row) || IN6_ARE_ADDR_EQUAL(&row->peer, &row->address))
        return false;
    return network_address_scope(ret) == ADDRESS_HOST && !is_local_container(survey, ret);
}

/* A connection that a listener has accepted is that listener's matter. */
static void find_listening(const struct socket_list *sockets, struct port_set *ret)
{
    *ret = (struct port_set){0};
    for (size_t i = 0; i < sockets->count; i++)
        if (sockets->items[i].row.listens)
            port_set_add(ret, sockets->items[i].row.port);
}

/* ---- the host's network ---- */

/* Whether the kernel names the control groups of sockets, as Linux does from 5.9 on. The list of TCP sockets
 * is never empty, because fleetd has one. */
static bool names_owners(const struct socket_list *sockets)
{
    for (size_t i = 0; i < sockets->count; i++)
        if (sockets->items[i].group != 0)
            return true;
    return false;
}

static void survey_host(struct survey *survey, uint8_t protocol)
{
    const bool udp = protocol == IPPROTO_UDP;
    const uint32_t states = 1u << TCP_ESTABLISHED | 1u << (udp ? TCP_CLOSE : TCP_LISTEN);
    _cleanup_(socket_list_done) struct socket_list sockets = {0};
    char peer[INET6_ADDRSTRLEN];
    struct port_set listening;
    const bool is_listed = socket_list_ask(&sockets, AF_INET, protocol, states, 0);

    (void)socket_list_ask(&sockets, AF_INET6, protocol, states, 0); /* A host may have no IPv6. */
    if (!is_listed || (!udp && !names_owners(&sockets))) {
        add_for_each(survey, &survey->namespaces.host, (struct contact){.kind = CONTACT_HIDDEN, .other = ""});
        return;
    }
    find_listening(&sockets, &listening);
    for (size_t i = 0; i < sockets.count; i++) {
        const struct socket_row *row = &sockets.items[i].row;
        const char *unit = namespaces_unit_of_group(&survey->namespaces, sockets.items[i].group);

        if (unit != NULL && socket_row_is_loopback(row) && row->listens)
            add(survey, (struct contact){CONTACT_LOCAL_LISTENER, unit, "", row->port, false});
        if (unit == NULL || socket_row_is_loopback(row))
            continue;
        if (!row->is_connected)
            add(survey, (struct contact){CONTACT_LISTENER, unit, "", row->port, udp});
        else if (!port_set_has(&listening, row->port) && find_peer(survey, row, peer))
            add(survey, (struct contact){CONTACT_PEER, unit, peer, row->peer_port, udp});
    }
}

/* The kernel does not name the control group of a Unix socket, but only its user. */
static void on_unix_listener(const char *name, uid_t uid, void *data)
{
    struct survey *survey = data;
    const char *unit = namespaces_unit_of_user(&survey->namespaces, uid);

    if (unit != NULL && !str_has_prefix(name, LOGIN_SOCKETS))
        add(survey, (struct contact){.kind = CONTACT_LOCAL_LISTENER, .unit = unit, .other = name});
}

static void survey_unix(struct survey *survey)
{
    if (!socket_list_ask_unix(on_unix_listener, survey))
        add_for_each(survey, &survey->namespaces.host,
                     (struct contact){.kind = CONTACT_LOCAL_LISTENER, .other = ""});
}

/* A script either waits for its container in a program of the engine, or has ended. */
static void survey_loose_containers(struct survey *survey, const struct name_set *units)
{
    const struct namespaces *all = &survey->namespaces;

    if (!all->has_loose_container)
        return;
    NAME_SET_FOREACH (unit, units)
        if (name_set_has(&all->with_engine, unit->name) || !name_set_has(&all->with_process, unit->name))
            add(survey, (struct contact){.kind = CONTACT_LOOSE_CONTAINER, .unit = unit->name, .other = ""});
}

/* ---- a container's network ---- */

static void read_sockets(const struct net_namespace *namespace, const char *name, struct socket_list *to)
{
    _cleanup_(fclosep) FILE *table = namespace_open(namespace, name);
    struct owned_socket socket = {0};

    while (socket_table_next(table, &socket.row))
        if (!socket_row_is_loopback(&socket.row))
            socket_list_add(to, &socket);
}

static void survey_tcp(struct survey *survey, const struct net_namespace *namespace)
{
    _cleanup_(socket_list_done) struct socket_list sockets = {0};
    char peer[INET6_ADDRSTRLEN];
    struct port_set listening;

    read_sockets(namespace, "tcp", &sockets);
    read_sockets(namespace, "tcp6", &sockets);
    find_listening(&sockets, &listening);
    for (size_t i = 0; i < sockets.count; i++) {
        const struct socket_row *row = &sockets.items[i].row;

        if (row->is_connected && !port_set_has(&listening, row->port) && find_peer(survey, row, peer))
            add_for_each(survey, namespace,
                         (struct contact){CONTACT_PEER, NULL, peer, row->peer_port, false});
    }
}

/* A line is "FAMILY N udp 17 SECONDS src=A dst=B sport=N dport=N ...", as the first packet had them. Returns
 * whether it is a flow of UDP that has had a response. */
static bool parse_flow(const char *line, struct socket_row *ret)
{
    char source[INET6_ADDRSTRLEN], target[INET6_ADDRSTRLEN], port[6], peer_port[6];

    if (strstr(line, "[UNREPLIED]") != NULL ||
        sscanf(line, "%*s %*s udp %*s %*s src=%45s dst=%45s sport=%5s dport=%5s", source, target, port,
               peer_port) != 4)
        return false;
    *ret = (struct socket_row){.port = (unsigned)strtoul(port, NULL, 10),
                               .peer_port = (unsigned)strtoul(peer_port, NULL, 10)};
    return socket_address_parse(source, &ret->address) && socket_address_parse(target, &ret->peer);
}

static void read_flows(struct survey *survey)
{
    _cleanup_(fclosep) FILE *table = namespace_open(&survey->namespaces.host, "nf_conntrack");
    struct owned_socket flow = {0};
    char line[1024];

    survey->has_read_flows = true;
    survey->lacks_flows = table == NULL;
    while (table != NULL && fgets(line, sizeof line, table) != NULL)
        if (parse_flow(line, &flow.row) && !is_name_server(survey, &flow.row))
            socket_list_add(&survey->flows, &flow);
}

/* The sockets of QUIC and WireGuard name no peer. The host knows it, because it translates their packets. */
static void survey_udp(struct survey *survey, const struct net_namespace *namespace)
{
    _cleanup_(socket_list_done) struct socket_list sockets = {0};
    char source[INET6_ADDRSTRLEN], peer[INET6_ADDRSTRLEN];
    struct port_set ports = {0};

    read_sockets(namespace, "udp", &sockets);
    read_sockets(namespace, "udp6", &sockets);
    if (sockets.count == 0 || namespace->subnet_count == 0)
        return;
    if (!survey->has_read_flows)
        read_flows(survey);
    if (survey->lacks_flows)
        add_for_each(survey, namespace, (struct contact){.kind = CONTACT_HIDDEN, .other = ""});
    for (size_t i = 0; i < sockets.count; i++)
        port_set_add(&ports, sockets.items[i].row.port);
    for (size_t i = 0; i < survey->flows.count; i++) {
        const struct socket_row *flow = &survey->flows.items[i].row;

        if (!port_set_has(&ports, flow->port))
            continue;
        format_address(&flow->address, source);
        if (namespace_subnet_of(namespace, source) != NULL && find_peer(survey, flow, peer))
            add_for_each(survey, namespace,
                         (struct contact){CONTACT_PEER, NULL, peer, flow->peer_port, true});
    }
}

/* Only a subnet that the host has, too, is the same one for all that name it. A container that has sent
 * nothing has written nothing; that also covers a pod while Podman creates it. */
static void survey_neighbours(struct survey *survey, const struct net_namespace *namespace,
                              const struct subnet *subnet)
{
    _cleanup_(freep) char *address = network_address(&subnet->network, 0);
    const struct subnet *bridge = namespace_subnet_of(&survey->namespaces.host, address);

    if (bridge == NULL || streq(bridge->interface, DEFAULT_BRIDGE))
        return;
    NAME_MAP_FOREACH (const struct net_namespace, other, &survey->namespaces.others)
        if (name_set_count(&other->wanted) == 0 && namespace_subnet_of(other, address) != NULL &&
            namespace_has_sent(other))
            add_for_each(survey, namespace,
                         (struct contact){.kind = CONTACT_NEIGHBOUR, .other = other->unit});
}

static void survey_container(struct survey *survey, const struct net_namespace *namespace)
{
    for (size_t i = 0; i < namespace->subnet_count; i++)
        survey_neighbours(survey, namespace, &namespace->subnets[i]);
    survey_tcp(survey, namespace);
    survey_udp(survey, namespace);
}

int contacts_answer(const Fleet__HostRequest *request, bool user, json_t **ret, struct err *err)
{
    _cleanup_(survey_done) struct survey survey = {.contacts = json_array()};
    _cleanup_(name_set_done) struct name_set units = {0};
    int r;

    for (size_t i = 0; i < request->n_units; i++)
        name_set_add(&units, request->units[i]);
    r = namespaces_find(&units, user, &survey.namespaces);
    if (r < 0)
        return err_set(err, r, "it cannot read /proc");
    name_servers_add(&survey.name_servers);
    survey_host(&survey, IPPROTO_TCP);
    survey_host(&survey, IPPROTO_UDP);
    survey_unix(&survey);
    survey_loose_containers(&survey, &units);
    NAME_MAP_FOREACH (const struct net_namespace, namespace, &survey.namespaces.others)
        if (name_set_count(&namespace->wanted) > 0)
            survey_container(&survey, namespace);
    if (json_array_size(survey.contacts) > CONTACTS_MAX)
        return err_set(err, -E2BIG, "they have more than %u ports and peers", CONTACTS_MAX);
    *ret = json_pack("{s:O}", CONTACTS_KEY, survey.contacts);
    return 0;
}
