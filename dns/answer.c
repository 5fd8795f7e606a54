/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "dns/answer.h"

#include <arpa/nameser.h>
#include <assert.h>
#include <stdbool.h>
#include <string.h>

#include "base/str.h"

#define POINTER         0xc000u /* In front of an offset: the rest of the name is there. */
#define POINTER_MAX     0x3fffu
#define NEGATIVE_TTL_S  1u
#define OPT_SIZE        11u
#define RR_SIZE         12u /* With a pointer as its name, without its data. */
#define FLAG_TRUNCATED  0x02u
#define FLAG_AUTHORITY  0x04u
#define SRV_FIXED_SIZE  6u
#define SOA_NUMBERS     5u
#define COUNT_ANSWER    6u /* Offsets in the header. */
#define COUNT_AUTHORITY 8u
#define COUNT_ADDED     10u

struct writer {
    uint8_t *packet;
    size_t size, limit; /* The limit leaves room for the EDNS record. */
};

static void count(struct writer *w, size_t where)
{
    ns_put16(ns_get16(w->packet + where) + 1, w->packet + where);
}

static bool has_room(const struct writer *w, size_t size)
{
    return w->limit - w->size >= size;
}

/* The caller has made sure that there is room. */
static void put(struct writer *w, const void *bytes, size_t size)
{
    memcpy(w->packet + w->size, bytes, size);
    w->size += size;
}

static void put16(struct writer *w, unsigned value)
{
    ns_put16(value, w->packet + w->size);
    w->size += 2;
}

static void put32(struct writer *w, unsigned long value)
{
    ns_put32(value, w->packet + w->size);
    w->size += 4;
}

/* All of a record but its data. 'owner' is the offset of its name. */
static void put_head(struct writer *w, size_t owner, unsigned type, unsigned ttl, size_t data_size)
{
    put16(w, POINTER | (unsigned)owner);
    put16(w, type);
    put16(w, ns_c_in);
    put32(w, ttl);
    put16(w, (unsigned)data_size);
}

static void begin(struct writer *w, const struct query *query, int rcode, uint8_t *packet, size_t size)
{
    assert(size >= QUERY_UDP_MIN);
    *w = (struct writer){.packet = packet, .limit = size - (query->edns ? OPT_SIZE : 0)};
    memset(packet, 0, NS_HFIXEDSZ);
    memcpy(packet, query->id, sizeof query->id);
    packet[2] = (uint8_t)(0x80 | query->opcode << 3 | (query->recursion_desired ? 1 : 0));
    packet[3] = (uint8_t)(rcode & 0xf);
    w->size = NS_HFIXEDSZ;
    if (query->question_size > 0) {
        put(w, query->question, query->question_size);
        count(w, 4);
    }
}

static size_t finish(struct writer *w, const struct query *query, int rcode)
{
    if (query->edns) {
        w->limit += OPT_SIZE;
        w->packet[w->size++] = 0; /* The root. */
        put16(w, ns_t_opt);
        put16(w, QUERY_UDP_MAX);
        put32(w, (unsigned long)rcode >> 4 << 24);
        put16(w, 0);
        count(w, COUNT_ADDED);
    }
    return w->size;
}

/* ---- records ---- */

/* Where the domain begins in the question. */
static size_t apex_of(const struct query *query, const struct zone *zone)
{
    return NS_HFIXEDSZ + query->name_size - zone->wire_size;
}

/* Says whose domain this is, and how long an empty answer may be kept. */
static void put_soa(struct writer *w, size_t apex, size_t section)
{
    static const uint8_t person[] = "\012hostmaster";
    static const uint32_t numbers[SOA_NUMBERS] = {1, 3600, 600, 86400, NEGATIVE_TTL_S};
    size_t data_size = 2 + sizeof person - 1 + 2 + sizeof numbers;

    if (!has_room(w, RR_SIZE + data_size))
        return;
    put_head(w, apex, ns_t_soa, NEGATIVE_TTL_S, data_size);
    put16(w, POINTER | (unsigned)apex);
    put(w, person, sizeof person - 1);
    put16(w, POINTER | (unsigned)apex);
    for (size_t i = 0; i < SOA_NUMBERS; i++)
        put32(w, numbers[i]);
    count(w, section);
}

static size_t address_size(const struct query *query)
{
    return query->type == ns_t_a ? NS_INADDRSZ : query->type == ns_t_aaaa ? NS_IN6ADDRSZ : 0;
}

/* False: there is no room. */
static bool put_address(struct writer *w, size_t owner, const struct record_address *address, size_t section)
{
    if (!has_room(w, RR_SIZE + address->size))
        return false;
    put_head(w, owner, address->size == NS_INADDRSZ ? ns_t_a : ns_t_aaaa, 0, address->size);
    put(w, address->bytes, address->size);
    count(w, section);
    return true;
}

static bool has_address(const struct record_instance *instance, size_t size)
{
    for (size_t i = 0; i < instance->address_count; i++)
        if (instance->addresses[i].size == size)
            return true;
    return false;
}

/* 'in_list': its addresses are part of a list with those of others. */
static bool put_instance(struct writer *w, const struct record_instance *instance, size_t size, bool in_list)
{
    for (size_t i = 0; i < instance->address_count; i++)
        if (instance->addresses[i].size == size && !(in_list && instance->addresses[i].repeated) &&
            !put_address(w, NS_HFIXEDSZ, &instance->addresses[i], COUNT_ANSWER))
            return false;
    return true;
}

/* ---- which instances ---- */

static bool put_one(struct writer *w, const struct record *record, size_t size, uint32_t random)
{
    size_t fitting = 0, chosen;

    for (size_t i = 0; i < record->ready_count; i++) {
        const struct record_instance *instance = &record->instances[i];

        if (!has_address(instance, size))
            continue;
        if (instance->here && instance->told->is_preferred_locally)
            return put_instance(w, instance, size, false);
        fitting++;
    }
    if (fitting == 0)
        return true;
    chosen = random % fitting;
    for (size_t i = 0; i < record->ready_count; i++)
        if (has_address(&record->instances[i], size) && chosen-- == 0)
            return put_instance(w, &record->instances[i], size, false);
    return true;
}

/* The listed instances: first the ready ones, in a circle that begins anywhere, and then the others. */
static const struct record_instance *instance_at(const struct record *record, uint32_t random, size_t i)
{
    if (i >= record->ready_count)
        return &record->instances[i];
    return &record->instances[(random % record->ready_count + i) % record->ready_count];
}

static bool put_all(struct writer *w, const struct record *record, size_t size, uint32_t random)
{
    bool fits = true;

    for (size_t i = 0; i < record->listed_count && fits; i++)
        fits = put_instance(w, instance_at(record, random, i), size, true);
    return fits;
}

static bool put_nearest(struct writer *w, const struct record *record, size_t size, uint32_t random)
{
    bool fits = true;

    for (size_t i = 0; i < record->ready_count && fits; i++)
        if (instance_at(record, random, i)->here)
            fits = put_instance(w, instance_at(record, random, i), size, true);
    for (size_t i = 0; i < record->listed_count && fits; i++)
        if (i >= record->ready_count || !instance_at(record, random, i)->here)
            fits = put_instance(w, instance_at(record, random, i), size, true);
    return fits;
}

static bool put_named(struct writer *w, const struct record *record, size_t size, const char *name)
{
    size_t end = record->count;
    bool fits = true;

    for (size_t i = 0; i < end && fits; i++) {
        if (strcasecmp(record->instances[i].told->instance, name) != 0)
            continue;
        fits = put_instance(w, &record->instances[i], size, false);
        if (i < record->active_count) /* Clients stay with the old copy until the new one is active. */
            end = record->active_count;
    }
    return fits;
}

static bool put_addresses(struct writer *w, const struct query *query, const struct zone_name *name,
                          const struct record *record, uint32_t random)
{
    size_t size = address_size(query);

    if (size == 0)
        return true;
    switch (name->selector) {
    case ZONE_ANY:
        if (record->address.size == 0)
            return put_one(w, record, size, random);
        return record->address.size != size || put_address(w, NS_HFIXEDSZ, &record->address, COUNT_ANSWER);
    case ZONE_NEAREST: return put_nearest(w, record, size, random);
    case ZONE_ALL:
    case ZONE_MACHINE: return put_all(w, record, size, random);
    case ZONE_INSTANCE: return put_named(w, record, size, name->part);
    default: return true;
    }
}

/* ---- ports ---- */

/* The port that the question names; 0: this instance has no such port. */
static unsigned port_of(const struct record_instance *instance, const struct zone_name *name)
{
    for (size_t i = 0; i < instance->told->n_ports; i++) {
        const Fleet__ServicePort *port = instance->told->ports[i];

        if (port->udp == name->udp && port->port <= UINT16_MAX && strcasecmp(port->name, name->part) == 0)
            return port->port;
    }
    return 0;
}

/* '*ret_target' gets the offset of the target's name. An instance that is not ready is a last resort: by its
 * priority for the clients of RFC 2782, and by its weight for HAProxy, which ignores priorities. */
static bool put_srv(struct writer *w, const struct zone *zone, const struct record_instance *instance,
                    unsigned port, size_t *ret_target)
{
    size_t data_size = SRV_FIXED_SIZE + instance->target_size + zone->wire_size;

    if (!has_room(w, RR_SIZE + data_size))
        return false;
    put_head(w, NS_HFIXEDSZ, ns_t_srv, 0, data_size);
    put16(w, instance->told->is_unready ? 1 : 0); /* The priority; the lowest one is preferred. */
    put16(w, instance->told->is_unready ? 0 : 1); /* The weight. */
    put16(w, port);
    *ret_target = w->size;
    put(w, instance->target, instance->target_size); /* Never a pointer: RFC 2782. */
    put(w, zone->wire, zone->wire_size);
    count(w, COUNT_ANSWER);
    return true;
}

/* The ports of all instances, and then their addresses, as far as there is room: clients can ask for those,
 * too. */
static bool put_ports(struct writer *w, const struct zone *zone, const struct zone_name *name,
                      const struct record *record, uint32_t random)
{
    size_t first = w->size, target = 0;

    for (size_t i = 0; i < record->listed_count; i++) {
        const struct record_instance *instance = instance_at(record, random, i);
        unsigned port = instance->target != NULL ? port_of(instance, name) : 0;

        if (port > 0 && !put_srv(w, zone, instance, port, &target))
            return false;
    }
    for (size_t i = 0, at = first; i < record->listed_count; i++) {
        const struct record_instance *instance = instance_at(record, random, i);

        if (instance->target == NULL || port_of(instance, name) == 0)
            continue;
        target = at + RR_SIZE + SRV_FIXED_SIZE;
        at = target + instance->target_size + zone->wire_size;
        for (size_t j = 0; j < instance->address_count && target <= POINTER_MAX; j++)
            if (!put_address(w, target, &instance->addresses[j], COUNT_ADDED))
                return true;
    }
    return true;
}

/* ---- whole answers ---- */

size_t answer_error(const struct query *query, const struct zone *zone, int rcode, uint8_t *packet,
                    size_t size)
{
    struct writer w;

    begin(&w, query, rcode, packet, size);
    if (rcode == ns_r_nxdomain) {
        packet[2] |= FLAG_AUTHORITY;
        put_soa(&w, apex_of(query, zone), COUNT_AUTHORITY);
    }
    return finish(&w, query, rcode);
}

size_t answer_name(const struct query *query, const struct zone *zone, const struct zone_name *name,
                   const struct record *record, uint32_t random, uint8_t *packet, size_t size)
{
    struct writer w;
    bool fits = true;

    if (record != NULL && !record->told->exists)
        return answer_error(query, zone, ns_r_nxdomain, packet, size);
    begin(&w, query, ns_r_noerror, packet, size);
    packet[2] |= FLAG_AUTHORITY;
    if (name->selector == ZONE_APEX && query->type == ns_t_soa)
        put_soa(&w, apex_of(query, zone), COUNT_ANSWER);
    else if (record != NULL && name->selector == ZONE_PORT && query->type == ns_t_srv)
        fits = put_ports(&w, zone, name, record, random);
    else if (record != NULL)
        fits = put_addresses(&w, query, name, record, random);
    if (!fits)
        packet[2] |= FLAG_TRUNCATED;
    else if (ns_get16(packet + COUNT_ANSWER) == 0)
        put_soa(&w, apex_of(query, zone), COUNT_AUTHORITY);
    return finish(&w, query, ns_r_noerror);
}
