/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "dns/resolver.h"

#include <arpa/nameser.h>
#include <errno.h>
#include <stdlib.h>
#include <sys/random.h>
#include <utlist.h>

#include "base/alloc.h"
#include "base/log.h"
#include "dns/answer.h"
#include "dns/client/names_conf.h"
#include "dns/known_names.h"

#define FORGET_MS 5000u

struct resolver {
    uv_loop_t *loop;
    struct zone zone;
    struct known_names *names;
    resolver_on_names *on_names;
    void *data;
    struct resolver_waiter *waiters; /* The first one has waited longest. */
    unsigned waiter_count;
    uv_timer_t late, forget;
    uint32_t random;
};

/* Good enough to spread load, and fast (Marsaglia's xorshift). */
static uint32_t next_random(struct resolver *resolver)
{
    uint32_t x = resolver->random;

    x ^= x << 13;
    x ^= x >> 17;
    x ^= x << 5;
    return resolver->random = x;
}

/* ---- what fleetd is told ---- */

static void tell(struct resolver *resolver, const struct strlist *added, const struct strlist *removed)
{
    Fleet__WatchServices message = FLEET__WATCH_SERVICES__INIT;

    message.added = added->items;
    message.n_added = added->count;
    message.removed = removed->items;
    message.n_removed = removed->count;
    resolver->on_names(&message, resolver->data);
}

static void on_forget(uv_timer_t *timer)
{
    struct resolver *resolver = timer->data;
    struct strlist removed = {0};

    known_names_forget(resolver->names, uv_now(resolver->loop), &removed);
    if (removed.count > 0)
        tell(resolver, &(struct strlist){0}, &removed);
    strlist_done(&removed);
}

void resolver_connected(struct resolver *resolver)
{
    struct strlist all = {0};

    known_names_list(resolver->names, &all);
    tell(resolver, &all, &(struct strlist){0}); /* Also without names: the response has the domain. */
    strlist_done(&all);
}

/* ---- queries that wait ---- */

static void end_waiting(struct resolver *resolver, struct resolver_waiter *waiter)
{
    resolver_stop_waiting(resolver, waiter);
    waiter->on_ready(waiter, waiter->until_ms <= uv_now(resolver->loop));
}

static void on_late(uv_timer_t *timer)
{
    struct resolver *resolver = timer->data;
    uint64_t now = uv_now(resolver->loop);

    while (resolver->waiters != NULL && resolver->waiters->until_ms <= now)
        end_waiting(resolver, resolver->waiters);
    if (resolver->waiters != NULL)
        uv_timer_start(timer, on_late, resolver->waiters->until_ms - now, 0);
}

bool resolver_wait(struct resolver *resolver, struct resolver_waiter *waiter)
{
    if (resolver->waiter_count == RESOLVER_WAITERS_MAX)
        return false;
    if (waiter->until_ms == 0)
        waiter->until_ms = uv_now(resolver->loop) + RESOLVER_WAIT_MS;
    DL_APPEND(resolver->waiters, waiter);
    if (resolver->waiter_count++ == 0)
        uv_timer_start(&resolver->late, on_late, waiter->until_ms - uv_now(resolver->loop), 0);
    return true;
}

void resolver_stop_waiting(struct resolver *resolver, struct resolver_waiter *waiter)
{
    DL_DELETE(resolver->waiters, waiter);
    resolver->waiter_count--;
}

static void set_domain(struct resolver *resolver, const char *domain)
{
    struct zone zone;

    if (*domain == '\0' || streq(domain, resolver->zone.text))
        return;
    if (zone_set(&zone, domain) < 0) {
        log_warn("\"%s\" is not a valid domain: still using %s", domain, resolver->zone.text);
        return;
    }
    resolver->zone = zone;
    log_info("Serving DNS names in the domain %s", zone.text);
}

void resolver_told(struct resolver *resolver, const Fleet__ServiceRecords *records)
{
    unsigned count = resolver->waiter_count;

    set_domain(resolver, records->domain);
    for (size_t i = 0; i < records->n_records; i++)
        known_names_told(resolver->names, records->records[i]);
    for (; count > 0 && resolver->waiters != NULL; count--) /* Those whose name is still unknown wait on. */
        end_waiting(resolver, resolver->waiters);
}

/* ---- answers ---- */

static size_t answer_limit(const struct query *query, const struct resolver_client *client,
                           size_t answer_size)
{
    size_t limit = client->by_tcp ? ANSWER_MAX : query->udp_size;

    if (!client->by_tcp && client->another_host && limit > QUERY_UDP_MAX)
        limit = QUERY_UDP_MAX;
    return limit < answer_size ? limit : answer_size;
}

/* Returns the record of a name, or an rcode in '*ret_rcode'. */
static const struct record *find(struct resolver *resolver, const struct zone_name *name, int *ret_rcode)
{
    const struct record *record = NULL;
    struct strlist added = {0};
    int r = known_names_look_up(resolver->names, name->record, uv_now(resolver->loop), &record, &added);

    *ret_rcode = r < 0 ? ns_r_servfail : ns_r_noerror;
    if (added.count > 0)
        tell(resolver, &added, &(struct strlist){0});
    strlist_done(&added);
    return record;
}

int resolver_answer(struct resolver *resolver, const uint8_t *packet, size_t size,
                    const struct resolver_client *client, uint8_t *to, size_t to_size)
{
    const struct zone *zone = &resolver->zone;
    const struct record *record = NULL;
    struct query query;
    struct zone_name name;
    size_t limit;
    int r;

    if (query_read(packet, size, &query) < 0)
        return 0;
    limit = answer_limit(&query, client, to_size);
    if (query.rcode != ns_r_noerror)
        return (int)answer_error(&query, zone, query.rcode, to, limit);
    r = query.class == ns_c_in || query.class == ns_c_any
            ? zone_read(zone, query.name, query.name_size, &name)
            : -EXDEV;
    if (r < 0)
        return (int)answer_error(&query, zone, r == -EXDEV ? ns_r_refused : ns_r_nxdomain, to, limit);
    if (*name.record != '\0') {
        record = find(resolver, &name, &r);
        if (record == NULL && r == ns_r_noerror && !client->last &&
            known_names_age_ms(resolver->names, name.record, uv_now(resolver->loop)) < RESOLVER_WAIT_MS)
            return -EAGAIN;
        if (record == NULL)
            return (int)answer_error(&query, zone, ns_r_servfail, to, limit);
    }
    return (int)answer_name(&query, zone, &name, record, next_random(resolver), to, limit);
}

struct resolver *resolver_new(uv_loop_t *loop, const char *machine_id, resolver_on_names *on_names,
                              void *data)
{
    struct resolver *resolver = NEW0(struct resolver);

    resolver->loop = loop;
    resolver->names = known_names_new(machine_id);
    resolver->on_names = on_names;
    resolver->data = data;
    zone_set(&resolver->zone, NAMES_DOMAIN);
    if (getrandom(&resolver->random, sizeof resolver->random, GRND_NONBLOCK) < 0 || resolver->random == 0)
        resolver->random = 1; /* Zero would stay zero. */
    uv_timer_init(loop, &resolver->late);
    uv_timer_init(loop, &resolver->forget);
    resolver->late.data = resolver->forget.data = resolver;
    uv_timer_start(&resolver->forget, on_forget, FORGET_MS, FORGET_MS);
    return resolver;
}

static void on_forget_closed(uv_handle_t *handle)
{
    struct resolver *resolver = handle->data;

    known_names_free(resolver->names);
    free(resolver);
}

static void on_late_closed(uv_handle_t *handle)
{
    struct resolver *resolver = handle->data;

    uv_close((uv_handle_t *)&resolver->forget, on_forget_closed);
}

void resolver_free(struct resolver *resolver)
{
    uv_close((uv_handle_t *)&resolver->late, on_late_closed);
}
