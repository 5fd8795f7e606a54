/* SPDX-License-Identifier: Apache-2.0 */
/* The connection between fleetd and the simulated systemd: fleetd/agent/systemd/bus.h, and the messages that
 * systemd sends. */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include <utlist.h>

#include "base/alloc.h"
#include "fleetd/agent/systemd/bus.h"
#include "tests/sim/sim-systemd.h"

struct bus {
    struct sim_host *host;
    const struct bus_callbacks *callbacks;
    void *data;
    sd_bus *sd; /* NULL: there is no connection. */
    uint64_t connection;
    bool failing, closing;
    uint64_t lost_ms;
    uint64_t away_until_ms; /* No connection succeeds before. */
    void (*done)(void *data);
    void *done_data;
};

sd_bus_slot *sd_bus_slot_unref(sd_bus_slot *slot)
{
    if (slot == NULL)
        return NULL;
    slot->dead = true;
    if (--slot->references > 0)
        return NULL;
    free(slot->member);
    free(slot->arg0);
    free(slot);
    return NULL;
}

int sd_bus_is_open(sd_bus *bus)
{
    return 1;
}

/* ---- messages to fleetd ---- */

/* A message on its way to fleetd: an answer, or, if 'slot' is NULL, a signal. */
struct delivery {
    struct bus *bus;
    uint64_t connection;
    sd_bus_slot *slot;
    sd_bus_message *m;
    struct sim_unit *unit; /* The unit that an answer is about, or NULL. */
};

static void deliver_signal(struct bus *bus, sd_bus_message *m)
{
    struct sd_bus_slot *slot, *next;

    DL_FOREACH_SAFE (bus->sd->matches, slot, next)
        if (!slot->dead && streq(slot->member, m->member) &&
            (slot->arg0 == NULL || streq(slot->arg0, m->values[0].text)))
            slot->handler(m, slot->data, NULL);
}

static void on_delivery(void *data, bool lost)
{
    struct delivery *delivery = data;
    struct bus *bus = lost ? NULL : delivery->bus;

    if (!lost && delivery->unit != NULL)
        delivery->unit->restarted_in = 0;

    if (bus != NULL && !bus->closing && bus->sd != NULL && bus->connection == delivery->connection) {
        if (delivery->slot == NULL)
            deliver_signal(bus, delivery->m);
        else if (!delivery->slot->dead)
            delivery->slot->handler(delivery->m, delivery->slot->data, NULL);
    }
    if (delivery->slot != NULL && --delivery->slot->references == 0)
        free(delivery->slot);
    sd_bus_message_unref(delivery->m);
    free(delivery);
}

void sim_bus_answer(struct systemd *systemd, sd_bus_slot *slot, sd_bus_message *m, struct sim_unit *unit)
{
    struct delivery *delivery = NEW0(struct delivery);
    struct bus *bus = systemd->bus;

    if (bus == NULL || bus->sd == NULL || !systemd->host->running) {
        free(delivery);
        sd_bus_message_unref(m);
        if (slot != NULL && --slot->references == 0)
            free(slot);
        return;
    }
    if (systemd->busy_until_ms < sim.now_ms)
        systemd->busy_until_ms = sim.now_ms;
    *delivery = (struct delivery){bus, bus->connection, slot, m, unit};
    sim_after(systemd->busy_until_ms - sim.now_ms, SIM_FLEETD, systemd->host, on_delivery, delivery);
}

void sim_bus_post(struct systemd *systemd, sd_bus_slot *slot, sd_bus_message *m)
{
    sim_bus_answer(systemd, slot, m, NULL);
}

sd_bus_message *sim_signal_new(const char *member)
{
    sd_bus_message *m = sim_message_new();

    m->member = xstrdup(member);
    return m;
}

/* The value behind 'key', which ends in a quote; NULL: there is none. The caller owns it. */
static char *match_value(const char *match, const char *key)
{
    const char *at = strstr(match, key);

    return at != NULL ? xstrndup(at + strlen(key), strcspn(at + strlen(key), "'")) : NULL;
}

int sd_bus_add_match_async(sd_bus *bus, sd_bus_slot **slot, const char *match,
                           sd_bus_message_handler_t handler, sd_bus_message_handler_t installed, void *data)
{
    *slot = NEW0(sd_bus_slot);
    **slot = (sd_bus_slot){.references = 1, .handler = handler, .data = data};
    (*slot)->member = match_value(match, "member='");
    (*slot)->arg0 = match_value(match, "arg0='");
    (*slot)->references++; /* The reference of 'matches'. */
    DL_APPEND(bus->matches, *slot);
    return 0;
}

/* ---- fleetd/agent/systemd/bus.h ---- */

static void disconnect(struct bus *bus)
{
    struct sd_bus_slot *slot, *next;

    if (bus->sd == NULL)
        return;
    DL_FOREACH_SAFE (bus->sd->matches, slot, next) {
        DL_DELETE(bus->sd->matches, slot);
        sd_bus_slot_unref(slot);
    }
    free(bus->sd);
    bus->sd = NULL;
    bus->connection++;
}

bool sim_bus_was_away(const struct sim_host *host, uint64_t within_ms)
{
    return host->systemd == NULL || host->systemd->bus == NULL || host->systemd->bus->sd == NULL ||
           (host->bus_back_ms > 0 && sim.now_ms - host->bus_back_ms < within_ms);
}

static void on_connect(void *data, bool lost)
{
    struct bus *bus = data;

    if (lost || bus->closing || bus->sd != NULL)
        return;
    if (bus->away_until_ms > sim.now_ms) {
        sim_after(bus->away_until_ms - sim.now_ms, SIM_FLEETD, bus->host, on_connect, bus);
        return;
    }
    bus->failing = false;
    if (bus->lost_ms > 0) {
        bus->host->bus_away_ms = sim.now_ms - bus->lost_ms;
        bus->host->bus_back_ms = sim.now_ms;
    }
    bus->sd = NEW0(sd_bus);
    bus->sd->systemd = bus->host->systemd;
    bus->host->systemd->bus = bus;
    bus->callbacks->on_open(bus->sd, true, bus->data);
}

struct bus *bus_new(uv_loop_t *loop, enum bus_kind kind, const struct bus_callbacks *callbacks, void *data)
{
    struct bus *bus = NEW0(struct bus);

    *bus = (struct bus){.host = loop->data, .callbacks = callbacks, .data = data};
    sim_after(1, SIM_FLEETD, bus->host, on_connect, bus);
    return bus;
}

void bus_proved(struct bus *bus)
{
}

static void on_failed(void *data, bool lost)
{
    struct bus *bus = data;

    if (lost || bus->closing || bus->sd == NULL)
        return;
    /* agent_detach() still uses the connection's slots, so the connection is freed after that. */
    bus->lost_ms = sim.now_ms;
    bus->callbacks->on_lost("the connection has broken", bus->data);
    disconnect(bus);
    sim_after(BUS_RETRY_MIN_MS + sim_random(500), SIM_FLEETD, bus->host, on_connect, bus);
}

void bus_fail(struct bus *bus, const char *why)
{
    if (bus->failing)
        return;
    bus->failing = true;
    sim_after(0, SIM_FLEETD, bus->host, on_failed, bus);
}

static void on_bus_closed(void *data)
{
    struct bus *bus = data;
    void (*done)(void *) = bus->done;
    void *done_data = bus->done_data;

    disconnect(bus);
    if (bus->host->systemd != NULL && bus->host->systemd->bus == bus)
        bus->host->systemd->bus = NULL;
    free(bus);
    done(done_data);
}

void bus_close(struct bus *bus, void (*done)(void *data), void *data)
{
    bus->closing = true;
    bus->done = done;
    bus->done_data = data;
    sim_defer(bus->host, on_bus_closed, bus);
}

void sim_systemd_lost(struct sim_host *host)
{
    if (host->systemd != NULL)
        host->systemd->bus = NULL;
}

void sim_systemd_hiccup(struct sim_host *host, uint64_t ms)
{
    if (host->systemd != NULL && host->systemd->bus != NULL && host->systemd->bus->sd != NULL) {
        sim_note(host, "the connection to systemd breaks");
        host->systemd->bus->away_until_ms = sim.now_ms + ms;
        bus_fail(host->systemd->bus, "");
    }
}
