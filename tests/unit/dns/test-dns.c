/* SPDX-License-Identifier: Apache-2.0 */
/* The answers of fleet-dns: question and records in, packet out; and how the first look-up of a name waits.
 */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include <arpa/inet.h>
#include <arpa/nameser.h>
#include <errno.h>
#include <netinet/in.h>
#include <resolv.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "dns/answer.h"
#include "dns/client/lookup.h"
#include "dns/known_names.h"
#include "dns/query.h"
#include "dns/resolver.h"

#define HERE "0123456789abcdef0123456789abcdef"
#define BIG  200u

/* ---- records ---- */

static Fleet__ServicePort
    http = {PROTOBUF_C_MESSAGE_INIT(&fleet__service_port__descriptor), "http", 8080, false, 0, false},
    dns = {PROTOBUF_C_MESSAGE_INIT(&fleet__service_port__descriptor), "dns", 53, true, 0, false};
static Fleet__ServicePort *ports[] = {&http, &dns};

static void add_instance(Fleet__ServiceRecord *record, Fleet__ServiceInstance *instance, const char *name,
                         const char *machine, const char *hostname, char **addresses, size_t address_count)
{
    fleet__service_instance__init(instance);
    instance->instance = (char *)name;
    instance->machine_id = (char *)machine;
    instance->hostname = (char *)hostname;
    instance->addresses = addresses;
    instance->n_addresses = address_count;
    instance->ports = ports;
    instance->n_ports = ARRAY_SIZE(ports);
    record->instances[record->n_instances++] = instance;
}

static struct record *make_record(const char *name)
{
    static char *one[] = {"10.0.0.1", "fd00::1"}, *two[] = {"10.0.0.2"}, *three[] = {"10.0.0.3", "nonsense"},
                *four[] = {"10.0.0.4"};
    static char addresses[BIG][32], names[BIG][8], *address_list[BIG];
    Fleet__ServiceInstance instances[BIG], *list[BIG], *leaving[] = {&instances[9]};
    Fleet__ServiceRecord record = FLEET__SERVICE_RECORD__INIT;

    record.name = (char *)name;
    record.exists = !streq(name, "nope");
    record.instances = list;
    if (streq(name, "web")) {
        add_instance(&record, &instances[0], "1", "a", "node1", one, 2);
        add_instance(&record, &instances[1], "2", HERE, "node2", two, 1);
        add_instance(&record, &instances[2], "3", "c", "node3", three, 2);
        add_instance(&record, &instances[9], "4", "d", "node4", four, 1);
        record.n_instances--;
        record.leaving = leaving;
        record.n_leaving = 1;
    } else if (streq(name, "twins")) { /* Two instances on one machine. */
        add_instance(&record, &instances[0], "a", "a", "node1", one, 2);
        add_instance(&record, &instances[1], "b", "a", "node1", one, 2);
    } else if (streq(name, "global")) {
        add_instance(&record, &instances[0], "", "a", "node1", one, 2);
        add_instance(&record, &instances[1], "", HERE, "node2.example.com", two, 1);
    } else if (streq(name, "proxy")) {
        add_instance(&record, &instances[0], "", "a", "node1", one, 2);
        add_instance(&record, &instances[1], "", HERE, "node2", two, 1);
        instances[0].is_preferred_locally = instances[1].is_preferred_locally = true;
    } else if (streq(name, "mixed")) { /* x@1 and x@2, and y@1, which is about to leave its machine. */
        add_instance(&record, &instances[0], "1", "a", "node1", one, 1);
        add_instance(&record, &instances[1], "2", HERE, "node2", two, 1);
        add_instance(&record, &instances[9], "1", "d", "node4", four, 1);
        record.n_instances--;
        record.leaving = leaving;
        record.n_leaving = 1;
    } else if (streq(name, "peer")) { /* peer@1 moves from node1 to node4, and peer@2 starts. */
        add_instance(&record, &instances[0], "1", "a", "node1", one, 1);
        add_instance(&record, &instances[1], "1", "d", "node4", four, 1);
        add_instance(&record, &instances[2], "2", HERE, "node2", two, 1);
        record.n_instances = 1;
        record.starting = &list[1];
        record.n_starting = 2;
    } else if (streq(name, "unready")) { /* 1 and 3 serve, 4 leaves, and 2 and 5 do not serve. */
        add_instance(&record, &instances[0], "1", "a", "node1", one, 1);
        add_instance(&record, &instances[1], "3", "c", "node3", three, 1);
        add_instance(&record, &instances[2], "4", "d", "node4", four, 1);
        add_instance(&record, &instances[3], "2", HERE, "node2", two, 1);
        add_instance(&record, &instances[4], "5", "a", "node1", one, 1);
        instances[3].is_unready = instances[4].is_unready = true;
        record.n_instances = 2;
        record.leaving = &list[2];
        record.n_leaving = 3;
    } else if (streq(name, "stopped")) {
        record.address = "10.96.0.8";
    } else if (streq(name, "virtual")) {
        record.address = "10.96.0.7";
        add_instance(&record, &instances[0], "1", "a", "node1", one, 2);
    } else if (streq(name, "node2.machine")) {
        add_instance(&record, &instances[0], "", HERE, "node2.example.com", two, 1);
    } else if (streq(name, "big")) {
        for (size_t i = 0; i < BIG; i++) {
            snprintf(addresses[i], sizeof addresses[i], "10.1.0.%zu", i + 1);
            snprintf(names[i], sizeof names[i], "%zu", i + 1);
            address_list[i] = addresses[i];
            add_instance(&record, &instances[i], names[i], "", "host", &address_list[i], 1);
        }
    }
    return record_new(&record, HERE);
}

/* ---- questions ---- */

#define NO_EDNS SIZE_MAX

static size_t make_query(const char *name, int type, size_t udp_size, uint8_t *packet)
{
    size_t size = NS_HFIXEDSZ;

    memset(packet, 0, NS_HFIXEDSZ);
    ns_put16(0x1234, packet);
    packet[2] = 1;
    packet[5] = 1;
    size += (size_t)dn_comp(name, packet + size, NS_MAXCDNAME, NULL, NULL);
    ns_put16((unsigned)type, packet + size);
    ns_put16(ns_c_in, packet + size + 2);
    size += NS_QFIXEDSZ;
    if (udp_size == NO_EDNS)
        return size;
    packet[11] = 1;
    memset(packet + size, 0, 11);
    ns_put16(ns_t_opt, packet + size + 1);
    ns_put16((unsigned)udp_size, packet + size + 3);
    return size + 11;
}

static const char *rcode_name(int rcode)
{
    static const char *const names[] = {"NOERROR", "FORMERR", "SERVFAIL", "NXDOMAIN", "NOTIMP", "REFUSED"};

    assert_true((size_t)rcode < ARRAY_SIZE(names));
    return names[rcode];
}

/* "NOERROR 10.0.0.1 | SOA 1": rcode, "TC", answers; the other sections after a "|" each. */
static char *describe(const uint8_t *packet, size_t size)
{
    static const ns_sect sections[] = {ns_s_an, ns_s_ns, ns_s_ar};
    struct strbuf text = {0};
    ns_msg message;
    ns_rr rr;

    assert_int_equal(ns_initparse(packet, (int)size, &message), 0);
    assert_int_equal(ns_msg_id(message), 0x1234);
    assert_int_equal(ns_msg_getflag(message, ns_f_qr), 1);
    strbuf_addf(&text, "%s%s", rcode_name(ns_msg_getflag(message, ns_f_rcode)),
                ns_msg_getflag(message, ns_f_tc) ? " TC" : "");
    for (size_t i = 0; i < ARRAY_SIZE(sections); i++) {
        for (int j = 0; j < ns_msg_count(message, sections[i]); j++) {
            char name[NS_MAXDNAME], ip[INET6_ADDRSTRLEN];

            assert_int_equal(ns_parserr(&message, sections[i], j, &rr), 0);
            if (ns_rr_type(rr) == ns_t_opt)
                continue;
            if (j == 0 && i > 0)
                strbuf_add(&text, " |");
            if (ns_rr_type(rr) == ns_t_soa) {
                strbuf_addf(&text, " SOA %s %u", ns_rr_name(rr), ns_rr_ttl(rr));
            } else if (ns_rr_type(rr) == ns_t_srv) {
                assert_true(dn_expand(packet, packet + size, ns_rr_rdata(rr) + 6, name, sizeof name) > 0);
                strbuf_addf(&text, " %s:%u", name, ns_get16(ns_rr_rdata(rr) + 4));
                if (ns_get16(ns_rr_rdata(rr)) != 0 || ns_get16(ns_rr_rdata(rr) + 2) != 1)
                    strbuf_addf(&text, "(priority %u, weight %u)", ns_get16(ns_rr_rdata(rr)),
                                ns_get16(ns_rr_rdata(rr) + 2));
            } else {
                if (i == 2)
                    strbuf_addf(&text, " %s=", ns_rr_name(rr));
                strbuf_addf(
                    &text, "%s%s", i == 2 ? "" : " ",
                    inet_ntop(ns_rr_type(rr) == ns_t_a ? AF_INET : AF_INET6, ns_rr_rdata(rr), ip, sizeof ip));
            }
        }
    }
    return strbuf_take(&text);
}

/* Asks for a name as the resolver does, but for the random number. */
static size_t ask(const char *name, int type, uint32_t random, size_t udp_size, uint8_t *answer, size_t size)
{
    uint8_t packet[512];
    struct zone zone;
    struct zone_name parts;
    struct query query;
    int r;

    assert_int_equal(zone_set(&zone, "Fleet.internal"), 0);
    assert_int_equal(query_read(packet, make_query(name, type, udp_size, packet), &query), 0);
    assert_int_equal(query.rcode, ns_r_noerror);
    r = zone_read(&zone, query.name, query.name_size, &parts);
    if (r < 0)
        return answer_error(&query, &zone, r == -EXDEV ? ns_r_refused : ns_r_nxdomain, answer, size);
    _cleanup_(record_freep) struct record *record = *parts.record != '\0' ? make_record(parts.record) : NULL;
    return answer_name(&query, &zone, &parts, record, random, answer, size);
}

static void expect(const char *name, int type, uint32_t random, const char *expected)
{
    uint8_t answer[ANSWER_MAX];
    size_t size = ask(name, type, random, 4096, answer, sizeof answer);
    _cleanup_(freep) char *text = describe(answer, size);

    if (!streq(text, expected))
        fail_msg("%s, type %d: %s, and not %s", name, type, text, expected);
}

static void test_names(void **state)
{
    static const struct {
        const char *name;
        int type;
        uint32_t random;
        const char *answer;
    } rows[] = {
        /* One instance, another one by chance; only those that have such an address. */
        {"web.fleet.internal", ns_t_a, 0, "NOERROR 10.0.0.1"},
        {"web.fleet.internal", ns_t_a, 1, "NOERROR 10.0.0.2"},
        {"WeB.fLEET.internal", ns_t_a, 5, "NOERROR 10.0.0.3"},
        {"web.fleet.internal", ns_t_aaaa, 2, "NOERROR fd00::1"},
        {"all.web.fleet.internal", ns_t_a, 0, "NOERROR 10.0.0.1 10.0.0.2 10.0.0.3"},
        {"all.web.fleet.internal", ns_t_a, UINT32_MAX, "NOERROR 10.0.0.1 10.0.0.2 10.0.0.3"},
        {"all.web.fleet.internal", ns_t_a, 4, "NOERROR 10.0.0.2 10.0.0.3 10.0.0.1"},
        {"nearest.web.fleet.internal", ns_t_a, 0, "NOERROR 10.0.0.2 10.0.0.1 10.0.0.3"},
        {"nearest.web.fleet.internal", ns_t_a, 2, "NOERROR 10.0.0.2 10.0.0.3 10.0.0.1"},
        {"proxy.fleet.internal", ns_t_a, 0, "NOERROR 10.0.0.2"},
        {"proxy.fleet.internal", ns_t_aaaa, 0, "NOERROR fd00::1"}, /* The local one has no such address. */
        {"all.proxy.fleet.internal", ns_t_a, 0, "NOERROR 10.0.0.1 10.0.0.2"},
        {"3.web.fleet.internal", ns_t_a, 0, "NOERROR 10.0.0.3"},
        {"4.web.fleet.internal", ns_t_a, 0, "NOERROR 10.0.0.4"}, /* It is about to leave its machine. */
        {"all.twins.fleet.internal", ns_t_a, 0, "NOERROR 10.0.0.1"},
        {"b.twins.fleet.internal", ns_t_a, 0, "NOERROR 10.0.0.1"},
        {"node2.machine.fleet.internal", ns_t_a, 0, "NOERROR 10.0.0.2"},
        {"virtual.fleet.internal", ns_t_a, 0, "NOERROR 10.96.0.7"},
        {"all.virtual.fleet.internal", ns_t_a, 0, "NOERROR 10.0.0.1"},
        {"stopped.fleet.internal", ns_t_a, 0, "NOERROR 10.96.0.8"},
        {"1.peer.fleet.internal", ns_t_a, 0, "NOERROR 10.0.0.1"},
        {"2.peer.fleet.internal", ns_t_a, 0, "NOERROR 10.0.0.2"},
        {"peer.fleet.internal", ns_t_a, 1, "NOERROR 10.0.0.1"},
        {"all.peer.fleet.internal", ns_t_a, 0, "NOERROR 10.0.0.1"},
        /* A probe takes away no name. Only the service's own one avoids an instance that does not serve. */
        {"unready.fleet.internal", ns_t_a, 2, "NOERROR 10.0.0.1"},
        {"unready.fleet.internal", ns_t_a, 3, "NOERROR 10.0.0.3"},
        {"all.unready.fleet.internal", ns_t_a, 1, "NOERROR 10.0.0.3 10.0.0.1 10.0.0.2"},
        {"nearest.unready.fleet.internal", ns_t_a, 0, "NOERROR 10.0.0.1 10.0.0.3 10.0.0.2"},
        {"2.unready.fleet.internal", ns_t_a, 0, "NOERROR 10.0.0.2"},
        {"4.unready.fleet.internal", ns_t_a, 0, "NOERROR 10.0.0.4"},
        /* What exists has an empty answer, and not "no such name". */
        {"all.stopped.fleet.internal", ns_t_a, 0, "NOERROR | SOA fleet.internal 1"},
        {"_http._tcp.stopped.fleet.internal", ns_t_srv, 0, "NOERROR | SOA fleet.internal 1"},
        {"virtual.fleet.internal", ns_t_aaaa, 0, "NOERROR | SOA fleet.internal 1"},
        {"9.web.fleet.internal", ns_t_a, 0, "NOERROR | SOA fleet.internal 1"},
        {"3.web.fleet.internal", ns_t_aaaa, 0, "NOERROR | SOA fleet.internal 1"},
        {"idle.fleet.internal", ns_t_a, 7, "NOERROR | SOA fleet.internal 1"},
        {"all.idle.fleet.internal", ns_t_a, 7, "NOERROR | SOA fleet.internal 1"},
        {"nearest.idle.fleet.internal", ns_t_aaaa, 7, "NOERROR | SOA fleet.internal 1"},
        {"web.fleet.internal", ns_t_any, 0, "NOERROR | SOA fleet.internal 1"},
        {"web.fleet.internal", 65, 0, "NOERROR | SOA fleet.internal 1"}, /* HTTPS */
        {"web.fleet.internal", ns_t_srv, 0, "NOERROR | SOA fleet.internal 1"},
        {"_tcp.web.fleet.internal", ns_t_a, 0, "NOERROR | SOA fleet.internal 1"},
        {"machine.fleet.internal", ns_t_a, 0, "NOERROR | SOA fleet.internal 1"},
        {"fleet.internal", ns_t_a, 0, "NOERROR | SOA fleet.internal 1"},
        {"fleet.internal", ns_t_soa, 0, "NOERROR SOA fleet.internal 1"},
        {"nope.fleet.internal", ns_t_a, 0, "NXDOMAIN | SOA fleet.internal 1"},
        {"all.nope.fleet.internal", ns_t_a, 0, "NXDOMAIN | SOA fleet.internal 1"},
        {"_http._sctp.web.fleet.internal", ns_t_srv, 0, "NXDOMAIN | SOA fleet.internal 1"},
        {"a\\.b.fleet.internal", ns_t_a, 0, "NXDOMAIN | SOA fleet.internal 1"},
        {"web.example.com", ns_t_a, 0, "REFUSED"},
        {"internal", ns_t_a, 0, "REFUSED"},
        {"webfleet.internal", ns_t_a, 0, "REFUSED"},
        {".", ns_t_a, 0, "REFUSED"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        expect(rows[i].name, rows[i].type, rows[i].random, rows[i].answer);
}

static void test_ports(void **state)
{
    expect("_http._tcp.web.fleet.internal", ns_t_srv, 0,
           "NOERROR 1.web.fleet.internal:8080 2.web.fleet.internal:8080 3.web.fleet.internal:8080 |"
           " 1.web.fleet.internal=10.0.0.1 1.web.fleet.internal=fd00::1 2.web.fleet.internal=10.0.0.2"
           " 3.web.fleet.internal=10.0.0.3");
    expect("_DNS._UDP.twins.fleet.internal", ns_t_srv, 1,
           "NOERROR b.twins.fleet.internal:53 a.twins.fleet.internal:53 | b.twins.fleet.internal=10.0.0.1"
           " b.twins.fleet.internal=fd00::1 a.twins.fleet.internal=10.0.0.1 a.twins.fleet.internal=fd00::1");
    /* The instances of a global unit have the same name, so their machines are named. */
    expect("_http._tcp.global.fleet.internal", ns_t_srv, 0,
           "NOERROR node1.machine.fleet.internal:8080 node2.machine.fleet.internal:8080 |"
           " node1.machine.fleet.internal=10.0.0.1 node1.machine.fleet.internal=fd00::1"
           " node2.machine.fleet.internal=10.0.0.2");
    /* "1.mixed" also leads to an instance that may have another port. */
    expect("_http._tcp.mixed.fleet.internal", ns_t_srv, 0,
           "NOERROR node1.machine.fleet.internal:8080 2.mixed.fleet.internal:8080 |"
           " node1.machine.fleet.internal=10.0.0.1 2.mixed.fleet.internal=10.0.0.2");
    expect("_http._tcp.unready.fleet.internal", ns_t_srv, 0,
           "NOERROR 1.unready.fleet.internal:8080 3.unready.fleet.internal:8080"
           " 2.unready.fleet.internal:8080(priority 1, weight 0)"
           " 5.unready.fleet.internal:8080(priority 1, weight 0) |"
           " 1.unready.fleet.internal=10.0.0.1 3.unready.fleet.internal=10.0.0.3"
           " 2.unready.fleet.internal=10.0.0.2 5.unready.fleet.internal=10.0.0.1");
    expect("_http._udp.web.fleet.internal", ns_t_srv, 0, "NOERROR | SOA fleet.internal 1");
    expect("_http._tcp.web.fleet.internal", ns_t_a, 0, "NOERROR | SOA fleet.internal 1");
}

static void test_long_answers(void **state)
{
    uint8_t answer[ANSWER_MAX];
    static const size_t limits[] = {512, 1232, 4096, ANSWER_MAX};

    for (size_t i = 0; i < ARRAY_SIZE(limits); i++) {
        size_t size = ask("all.big.fleet.internal", ns_t_a, 7, 4096, answer, limits[i]);
        ns_msg message;

        assert_true(size <= limits[i] && size + 16 > (limits[i] < 3251 ? limits[i] : 3251));
        assert_int_equal(ns_initparse(answer, (int)size, &message), 0);
        assert_int_equal(ns_msg_getflag(message, ns_f_tc), limits[i] < 3251);
        assert_int_equal(ns_msg_count(message, ns_s_ar), 1); /* EDNS, also when there is no room. */
        if (limits[i] >= 3251)
            assert_int_equal(ns_msg_count(message, ns_s_an), BIG);
    }
    /* Addresses that do not fit beside the ports are left out: that is no truncation (RFC 2181). */
    for (size_t limit = 7500; limit < 13000; limit += 100) {
        size_t size = ask("_http._tcp.big.fleet.internal", ns_t_srv, 3, 4096, answer, limit);
        ns_msg message;

        assert_int_equal(ns_initparse(answer, (int)size, &message), 0);
        assert_int_equal(ns_msg_count(message, ns_s_an) < (int)BIG, ns_msg_getflag(message, ns_f_tc));
    }
}

/* ---- queries that are none ---- */

static void expect_rcode(uint8_t *packet, size_t size, int rcode)
{
    struct query query;

    assert_int_equal(query_read(packet, size, &query), 0);
    assert_int_equal(query.rcode, rcode);
}

static void test_bad_queries(void **state)
{
    uint8_t packet[512], answer[512];
    struct query query;
    struct zone zone;
    size_t size = make_query("web.fleet.internal", ns_t_a, 100, packet);

    assert_int_equal(query_read(packet, size, &query), 0);
    assert_int_equal(query.udp_size, 512); /* Smaller ones mean this (RFC 6891). */
    assert_int_equal(query_read(packet, 11, &query), -EBADMSG);
    packet[2] |= 0x80;
    assert_int_equal(query_read(packet, size, &query), -EBADMSG); /* An answer. */
    packet[2] = 5 << 3;
    expect_rcode(packet, size, ns_r_notimpl); /* UPDATE */
    packet[2] = 0;
    for (size_t cut = NS_HFIXEDSZ; cut < size; cut++)
        expect_rcode(packet, cut, ns_r_formerr);
    packet[5] = 2;
    expect_rcode(packet, size, ns_r_formerr);
    packet[5] = 1;
    packet[NS_HFIXEDSZ] = 0xc0; /* A name that points to itself. */
    packet[NS_HFIXEDSZ + 1] = NS_HFIXEDSZ;
    expect_rcode(packet, size, ns_r_formerr);

    size = make_query("web.fleet.internal", ns_t_a, 1232, packet);
    packet[size - 5] = 1; /* EDNS version 1. */
    expect_rcode(packet, size, ns_r_badvers);
    assert_int_equal(query_read(packet, size, &query), 0);
    assert_int_equal(zone_set(&zone, "fleet.internal"), 0);
    size = answer_error(&query, &zone, ns_r_badvers, answer, sizeof answer);
    assert_int_equal(answer[3] & 0xf, 0);
    assert_int_equal(answer[size - 6], 1); /* The upper bits are in the EDNS record. */
}

static void test_upper_and_lower_case_come_back(void **state)
{
    uint8_t answer[512];
    size_t size = ask("wEb.FLeet.internal", ns_t_a, 0, NO_EDNS, answer, sizeof answer);

    assert_memory_equal(answer + NS_HFIXEDSZ, "\3wEb\5FLeet\10internal", 20);
    assert_int_equal(answer[11], 0); /* No EDNS for those who did not use it. */
    assert_int_equal(size, NS_HFIXEDSZ + 20 + NS_QFIXEDSZ + 16);
}

static void test_domains(void **state)
{
    static const char *const bad[] = {
        "",
        ".",
        "a..b",
        "a.",
        "a b",
        "\xc3\xa4.example",
        "0123456789012345678901234567890123456789012345678901234567890123.example"};
    struct zone zone = {.text = "old"};

    for (size_t i = 0; i < ARRAY_SIZE(bad); i++)
        assert_int_equal(zone_set(&zone, bad[i]), -EINVAL);
    assert_string_equal(zone.text, "old");
    assert_int_equal(zone_set(&zone, "Services.Example.org"), 0);
    assert_string_equal(zone.text, "services.example.org");
}

/* ---- names that are watched ---- */

static void test_made_up_names(void **state)
{
    struct known_names *names = known_names_new(HERE);
    const struct record *record = NULL;
    struct strlist added = {0}, removed = {0};
    Fleet__ServiceRecord told = FLEET__SERVICE_RECORD__INIT;
    unsigned refused = 0;
    char name[32];

    for (unsigned i = 0; i < 3 * KNOWN_NAMES_NEW_BURST; i++) {
        snprintf(name, sizeof name, "made-up-%u", i);
        refused += known_names_look_up(names, name, 1000, &record, &added) == -ENOSPC;
    }
    assert_int_equal(added.count, KNOWN_NAMES_NEW_BURST);
    assert_int_equal(refused, 2 * KNOWN_NAMES_NEW_BURST);
    /* A known name is never refused, and a second later there is room for new ones. */
    assert_int_equal(known_names_look_up(names, "made-up-0", 1000, &record, &added), 0);
    assert_int_equal(known_names_look_up(names, "web", 2000, &record, &added), 0);
    told.name = "WEB";
    told.exists = true;
    known_names_told(names, &told);
    known_names_forget(names, 1000 + KNOWN_NAMES_KEEP_MISSING, &removed);
    assert_int_equal(removed.count, KNOWN_NAMES_NEW_BURST);
    assert_int_equal(known_names_look_up(names, "web", 5000, &record, &added), 0);
    assert_non_null(record);
    known_names_forget(names, 5000 + KNOWN_NAMES_KEEP_MS, &removed);
    assert_string_equal(removed.items[removed.count - 1], "web");
    strlist_done(&added);
    strlist_done(&removed);
    known_names_free(names);
}

/* ---- the first look-up of a name ---- */

struct waiting {
    struct resolver_waiter waiter;
    unsigned ready;
    bool last;
};

static struct strlist watched;
static unsigned messages;

static void on_names(const Fleet__WatchServices *message, void *data)
{
    messages++;
    for (size_t i = 0; i < message->n_added; i++)
        strlist_add(&watched, message->added[i]);
}

static void on_ready(struct resolver_waiter *waiter, bool last)
{
    struct waiting *waiting = CONTAINER_OF(waiter, struct waiting, waiter);

    waiting->ready++;
    waiting->last = last;
}

static int ask_resolver(struct resolver *resolver, const char *name, bool last)
{
    const struct resolver_client client = {.last = last};
    uint8_t packet[512], answer[512];
    int r = resolver_answer(resolver, packet, make_query(name, ns_t_a, NO_EDNS, packet), &client, answer,
                            sizeof answer);

    return r > 0 ? answer[3] & 0xf : r;
}

static void test_the_first_look_up_waits(void **state)
{
    Fleet__ServiceRecord record = FLEET__SERVICE_RECORD__INIT, *list[] = {&record};
    Fleet__ServiceRecords records = FLEET__SERVICE_RECORDS__INIT;
    struct waiting web = {.waiter.on_ready = on_ready}, db = {.waiter.on_ready = on_ready};
    struct resolver *resolver;
    uv_loop_t loop;

    assert_int_equal(uv_loop_init(&loop), 0);
    resolver = resolver_new(&loop, HERE, on_names, NULL);
    assert_int_equal(ask_resolver(resolver, "1.Web.fleet.internal", false), -EAGAIN);
    assert_true(resolver_wait(resolver, &web.waiter));
    assert_int_equal(ask_resolver(resolver, "db.fleet.internal", false), -EAGAIN);
    assert_true(resolver_wait(resolver, &db.waiter));
    assert_int_equal(watched.count, 2); /* Each once, however many ask. */
    assert_string_equal(watched.items[0], "web");

    record.name = "web";
    record.exists = true;
    records.records = list;
    records.n_records = 1;
    resolver_told(resolver, &records);
    assert_true(web.ready == 1 && !web.last);
    assert_int_equal(ask_resolver(resolver, "web.fleet.internal", false), ns_r_noerror);
    assert_int_equal(db.ready, 1);
    assert_int_equal(ask_resolver(resolver, "db.fleet.internal", false), -EAGAIN);
    assert_true(resolver_wait(resolver, &db.waiter));
    while (db.ready == 1)
        uv_run(&loop, UV_RUN_ONCE);
    assert_true(db.last);
    assert_int_equal(ask_resolver(resolver, "db.fleet.internal", true), ns_r_servfail);
    assert_int_equal(ask_resolver(resolver, "db.fleet.internal", false), ns_r_servfail); /* A retry. */
    assert_int_equal(ask_resolver(resolver, "all.db.fleet.internal", false), ns_r_servfail);

    messages = 0;
    resolver_connected(resolver); /* A new fleetd hears all of them again. */
    assert_int_equal(messages, 1);
    assert_int_equal(watched.count, 4);
    strlist_done(&watched);
    resolver_free(resolver);
    assert_int_equal(uv_run(&loop, UV_RUN_DEFAULT), 0);
    assert_int_equal(uv_loop_close(&loop), 0);
}

static void test_whose_name(void **state)
{
    static const struct names_conf conf = {.domain = "fleet.internal"};
    static const char *const ours[] = {"web.fleet.internal", "WEB.Fleet.Internal.", "fleet.internal",
                                       ".fleet.internal"},
                             *const others[] = {
                                 "", ".", "internal", "web", "webfleet.internal", "fleet.internal.example"};

    for (size_t i = 0; i < ARRAY_SIZE(ours); i++)
        assert_true(lookup_is_ours(&conf, ours[i]));
    for (size_t i = 0; i < ARRAY_SIZE(others); i++)
        assert_false(lookup_is_ours(&conf, others[i]));
}

static void test_addresses_of_the_configuration(void **state)
{
    static const struct names_conf conf = {.listen = "127.0.0.1:7353,[::1]:53,no"};
    struct sockaddr_storage address;

    assert_int_equal(names_conf_address(&conf, 0, &address), sizeof(struct sockaddr_in));
    assert_int_equal(ntohs(((struct sockaddr_in *)&address)->sin_port), 7353);
    assert_int_equal(names_conf_address(&conf, 1, &address), sizeof(struct sockaddr_in6));
    assert_int_equal(ntohs(((struct sockaddr_in6 *)&address)->sin6_port), 53);
    assert_int_equal(names_conf_address(&conf, 2, &address), 0);
    assert_int_equal(names_conf_address(&conf, 3, &address), 0);
    assert_int_equal(names_conf_address(&(struct names_conf){.listen = ""}, 0, &address), 0);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_names),
        cmocka_unit_test(test_ports),
        cmocka_unit_test(test_long_answers),
        cmocka_unit_test(test_bad_queries),
        cmocka_unit_test(test_upper_and_lower_case_come_back),
        cmocka_unit_test(test_domains),
        cmocka_unit_test(test_made_up_names),
        cmocka_unit_test(test_the_first_look_up_waits),
        cmocka_unit_test(test_whose_name),
        cmocka_unit_test(test_addresses_of_the_configuration),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
