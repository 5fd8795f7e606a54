/* SPDX-License-Identifier: Apache-2.0 */
/* Simulates fleetd/leader/sessions/prober.h: the kernel of a host accepts connections while its fleetd is
 * frozen. If fleetd does not run, its stand-in answers, or, without one, the kernel refuses connections. The
 * liar is asked for its name by the real net/identify.c. */
#include <config.h>

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hex.h"
#include "fleetd/leader/sessions/prober.h"
#include "tests/sim/sim-liar.h"

struct prober {
    struct sim_host *host;
    struct port *port;
    struct inquiry *inquiry; /* NULL: the liar is not being asked. */
    struct prober_callbacks callbacks;
    void *data;
    bool closing;
    void (*done)(void *data);
    void *done_data;
};

struct inquiry {
    struct prober *prober; /* NULL: it has closed. */
    struct identify *identify;
    char machine_id[MACHINE_ID_SIZE];
};

struct answer {
    struct prober *prober;
    const struct sim_host *from;
    bool accepted;
    bool named; /* The stand-in has answered. */
    uint8_t boot_id[16];
};

struct prober *prober_new(uv_loop_t *loop, struct port *port, const struct prober_callbacks *callbacks,
                          void *data)
{
    struct prober *prober = NEW0(struct prober);

    *prober = (struct prober){.host = loop->data, .port = port, .callbacks = *callbacks, .data = data};
    return prober;
}

static void on_kernel(void *data, bool lost)
{
    struct answer *answer = data;
    const struct prober *prober = answer->prober;

    if (!lost && !prober->closing && answer->named)
        prober->callbacks.on_named(answer->from->machine_id, answer->boot_id, prober->data);
    else if (!lost && !prober->closing)
        prober->callbacks.on_answer(answer->from->machine_id, answer->accepted, prober->data);
    free(answer);
}

static void on_identified(enum identify_result result, const uint8_t *boot_id, void *data)
{
    _cleanup_(freep) struct inquiry *inquiry = data;
    struct prober *prober = inquiry->prober;

    if (prober == NULL)
        return;
    prober->inquiry = NULL;
    if ((result == IDENTIFY_THERE || result == IDENTIFY_OLD) &&
        prober->callbacks.on_named(inquiry->machine_id, boot_id, prober->data))
        prober->callbacks.on_details(inquiry->machine_id, identify_details(inquiry->identify), prober->data);
}

/* The liar may have registered the address of another host. It is asked all the same. */
static void ask_liar(struct prober *prober, const struct sim_host *liar, uint64_t server_id)
{
    if (prober->inquiry != NULL)
        return;
    prober->inquiry = NEW0(struct inquiry);
    prober->inquiry->prober = prober;
    memcpy(prober->inquiry->machine_id, liar->machine_id, MACHINE_ID_SIZE);
    prober->inquiry->identify = identify_start(prober->port, liar->address, server_id, liar->machine_id,
                                               on_identified, prober->inquiry);
}

void prober_tick(struct prober *prober, const struct prober_target *targets, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const struct sim_host *host = sim_host_by_address(targets[i].address);
        struct answer *answer;

        if (sim_liar() != NULL && streq(targets[i].machine_id, sim_liar()->machine_id))
            ask_liar(prober, sim_liar(), targets[i].server_id);
        if (host == NULL || !sim_host_acts(host) || !sim_link_up(prober->host->index, host->index) ||
            !sim_link_up(host->index, prober->host->index))
            continue;
        answer = NEW0(struct answer);
        *answer = (struct answer){.prober = prober, .from = host, .accepted = host->running};
        answer->named = sim_stands_in(host) && host->member.server_id == targets[i].server_id;
        id_from_hex(host->boot_id, answer->boot_id, sizeof answer->boot_id);
        sim_after(2 + sim_random(5), SIM_FLEETD, prober->host, on_kernel, answer);
    }
}

static void on_prober_closed(void *data)
{
    struct prober *prober = data;
    void (*done)(void *) = prober->done;
    void *done_data = prober->done_data;

    free(prober);
    done(done_data);
}

void prober_close(struct prober *prober, void (*done)(void *data), void *data)
{
    if (prober->inquiry != NULL) {
        prober->inquiry->prober = NULL;
        identify_cancel(prober->inquiry->identify);
    }
    prober->closing = true;
    prober->done = done;
    prober->done_data = data;
    sim_defer(prober->host, on_prober_closed, prober);
}
