/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "forward/forwarder.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <systemd/sd-daemon.h>
#include <systemd/sd-id128.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/log.h"
#include "base/name_map.h"
#include "base/name_set.h"
#include "base/str.h"
#include "forward/bridges.h"
#include "forward/flows.h"
#include "forward/hairpin.h"
#include "forward/kernel.h"
#include "forward/nft.h"
#include "forward/resets.h"
#include "forward/rules.h"
#include "forward/table_watch.h"
#include "net/fleetd_link.h"
#include "protocol/decode.h"

/* So many addresses that nobody may have are looked up at once. A scan of the whole network is not to burden
 * the leader. */
#define ASKED_MAX 64u

/* fleetd/worker/discovery/names_note.h has the other side of this file. */
#define NETWORK_FILE     "/run/fleet/service-network"
#define NETWORK_TEXT_MAX 64u

/* A change of many services costs one look at all connections. */
#define REVIEW_MS 50u

#define ROUTE_CHECK_MS 5000u

struct service {
    char *address;
    char *rules;                  /* The last ones that were sent to the kernel; NULL: none. */
    Fleet__ServiceRecord *record; /* The last one; NULL: none. */
    bool served;  /* The kernel has rules for it, perhaps from an earlier run of this program. */
    bool watched; /* fleetd tells its changes. */
    bool changed; /* Its connections are to be reviewed. */
};

struct forwarder {
    struct fleetd_link *link;
    struct kernel *kernel;
    struct table_watch *table_watch;
    struct hairpin *hairpin;
    struct nft *nft;
    struct resets *resets;
    struct bridges bridges;
    char machine_id[SD_ID128_STRING_MAX];
    struct network network;   /* Without a family: there is none to serve. */
    char *network_text;       /* NULL: fleetd has not told it yet. */
    struct name_map services; /* Of struct service, by address. */
    struct name_set lost;     /* The addresses of lost machines. */
    struct name_set booted;   /* The addresses of ended boots whose connections are to be reviewed. */
    struct name_set boots;    /* Those of the last list that had any, so that each is reviewed once. */
    unsigned arming;          /* The number of open commands of rules_reset_untracked(). */
    uv_timer_t review;        /* Of the connections that exist. */
    uv_timer_t route_check;
    bool restoring; /* nft has not finished the last restoration, or the first installation. */
    bool damaged;   /* Rules may have been deleted since the last restoration began. */
};

/* A command whose outcome is open. */
struct ticket {
    struct forwarder *forwarder;
    char *address;
};

/* ---- what fleetd is told ---- */

static void tell_fleetd(const struct forwarder *self, char **added, size_t added_count, char *removed)
{
    Fleet__WatchServices message = FLEET__WATCH_SERVICES__INIT;

    message.forwards = true;
    message.added = added;
    message.n_added = added_count;
    message.removed = &removed;
    message.n_removed = removed != NULL;
    fleetd_link_send(self->link, &message);
}

static void watch(const struct forwarder *self, struct service *service)
{
    if (!service->watched)
        tell_fleetd(self, &service->address, 1, NULL);
    service->watched = true;
}

static void on_connected(void *data)
{
    struct forwarder *self = data;
    struct strlist addresses = {0};

    name_set_done(&self->lost); /* A fleetd of an older version would never correct the list. */
    NAME_MAP_FOREACH (const struct service, service, &self->services)
        if (service->watched)
            strlist_add(&addresses, service->address);
    tell_fleetd(self, addresses.items, addresses.count, NULL);
    strlist_done(&addresses);
}

/* ---- services ---- */

/* Finds the service, or adds it. */
static struct service *service_get(struct forwarder *self, const char *address)
{
    struct service *service = NAME_MAP_ENSURE(&self->services, address, struct service);

    service->address = (char *)name_map_name(service);
    return service;
}

static void service_forget(struct forwarder *self, struct service *service)
{
    free(service->rules);
    decode_free(service->record);
    name_map_remove(&self->services, service);
}

/* ---- connections that exist ---- */

static bool has_instance(Fleet__ServiceInstance *const *instances, size_t count, const struct flow *flow)
{
    for (size_t i = 0; i < count; i++) {
        bool has = !flow->udp && instances[i]->gate == flow->port;

        for (size_t j = 0; j < instances[i]->n_ports && !has; j++)
            has = instances[i]->ports[j]->port == flow->port && instances[i]->ports[j]->udp == flow->udp;
        for (size_t j = 0; j < instances[i]->n_addresses && has; j++)
            if (streq(instances[i]->addresses[j], flow->instance))
                return true;
    }
    return false;
}

static bool is_listed(const Fleet__ServiceRecord *record, const struct flow *flow)
{
    return has_instance(record->instances, record->n_instances, flow) ||
           has_instance(record->leaving, record->n_leaving, flow) ||
           has_instance(record->starting, record->n_starting, flow);
}

/* Ends or probes an answered TCP connection whose host has lost it. Returns whether the connection ends.
 *
 * A machine that returns may be in a record before it has left the list of lost machines. After a boot, a
 * connection to an instance that may run again can be a new one, so only its host can tell. */
static bool ends_with_host(const struct forwarder *self, const struct service *service,
                           const struct flow *flow)
{
    const Fleet__ServiceRecord *record = service != NULL ? service->record : NULL;
    const bool is_lost = name_set_has(&self->lost, flow->instance);
    bool ends;

    if (self->arming > 0 || !network_has(&self->network, flow->service) ||
        (!is_lost && !name_set_has(&self->booted, flow->instance)))
        return false;
    ends = record != NULL ? !is_listed(record, flow) : is_lost;
    if (ends || name_set_has(&self->booted, flow->instance))
        resets_add(self->resets, self->network.family, flow, !ends);
    return ends;
}

/* A connection to an instance that is gone, as far as no work is lost: its client still tries to connect, or
 * sends datagrams. A TCP connection that was answered is left to its two ends, unless the instance's machine
 * is lost or has booted. The record does not have the address of a local container, so datagrams to one are
 * balanced again whenever its service changes. */
static bool is_over(const struct flow *flow, void *data)
{
    const struct forwarder *self = data;
    const struct service *service = name_map_get(&self->services, flow->service);
    const Fleet__ServiceRecord *record = service != NULL && service->changed ? service->record : NULL;

    if (flow->answered && !flow->udp)
        return ends_with_host(self, service, flow);
    if (record == NULL || has_instance(record->instances, record->n_instances, flow))
        return false;
    return !flow->answered || !has_instance(record->leaving, record->n_leaving, flow);
}

static void on_review(uv_timer_t *timer)
{
    struct forwarder *self = timer->data;
    const int r = flows_review(self->network.family, is_over, self);

    if (r < 0)
        log_debug("Cannot list the kernel's tracked connections: %s", strerror(-r));
    NAME_MAP_FOREACH (struct service, service, &self->services)
        service->changed = false;
    if (self->arming == 0)
        name_set_done(&self->booted);
}

/* 'service' is NULL if the lost machines have changed. */
static void review_soon(struct forwarder *self, struct service *service)
{
    if (service != NULL)
        service->changed = true;
    if (!uv_is_active((uv_handle_t *)&self->review))
        uv_timer_start(&self->review, on_review, REVIEW_MS, 0);
}

/* ---- rules ---- */

static void on_done(bool works, const char *answer, void *data)
{
    if (works)
        return;
    log_error("Cannot install all nftables rules for service addresses: %s", answer);
    unlink(FORWARD_READY_FILE);
}

/* From now on, the kernel reports the first connection to each service address, and its client tries again.
 */
static void on_begun(bool works, const char *answer, void *data)
{
    on_done(works, answer, NULL);
    if (works && mknod(FORWARD_READY_FILE, S_IFREG | 0600, 0) < 0 && errno != EEXIST)
        log_warn("Cannot create " FORWARD_READY_FILE
                 ": %s. The first lookup of a name may get an instance's address",
                 strerror(errno));
    sd_notify(false, "READY=1");
}

/* From now on connections reach the service. As soon as fleetd hears that, it gives the address to programs.
 */
static void on_served(bool works, const char *answer, void *data)
{
    struct ticket *ticket = data;
    struct service *service = name_map_get(&ticket->forwarder->services, ticket->address);

    on_done(works, answer, NULL);
    if (works && service != NULL)
        watch(ticket->forwarder, service);
    if (service != NULL)
        review_soon(ticket->forwarder, service);
    free(ticket->address);
    free(ticket);
}

static void send_rules(struct forwarder *self, const struct service *service)
{
    struct ticket *ticket = NEW0(struct ticket);

    *ticket = (struct ticket){self, xstrdup(service->address)};
    nft_send(self->nft, xstrdup(service->rules), on_served, ticket);
}

static void serve(struct forwarder *self, const Fleet__ServiceRecord *record)
{
    struct service *service = service_get(self, record->address);
    char *rules = rules_serve(&self->network, record, self->machine_id);

    if (service->record != NULL && service->record->n_leaving > 0)
        review_soon(self, service); /* The end of a leaving instance changes no rule. */
    decode_free(service->record);
    service->record = decode_copy(record);
    if (service->rules != NULL && streq(rules, service->rules)) {
        free(rules);
        return;
    }
    free(service->rules);
    service->rules = rules;
    service->served = true;
    send_rules(self, service);
}

/* No service has the address. */
static void refuse(struct forwarder *self, const char *address)
{
    struct service *service = name_map_get(&self->services, address);

    nft_send(self->nft, rules_refuse(&self->network, address, service != NULL && service->served), on_done,
             NULL);
    if (service == NULL)
        return;
    tell_fleetd(self, NULL, 0, service->address);
    service_forget(self, service);
}

/* ---- lost machines ---- */

static void on_armed(bool works, const char *answer, void *data)
{
    struct forwarder *self = data;

    on_done(works, answer, NULL);
    self->arming--;
    review_soon(self, NULL);
}

/* Adds the address in the spelling of flows.h. Returns that; NULL: the address is of another family. */
static const char *add_address(const struct forwarder *self, struct name_set *set, const char *text,
                               char address[INET6_ADDRSTRLEN])
{
    uint8_t bytes[16];

    if (inet_pton(self->network.family, text, bytes) != 1)
        return NULL;
    name_set_add(set, inet_ntop(self->network.family, bytes, address, INET6_ADDRSTRLEN));
    return address;
}

/* Returns whether the list has a boot that is new. Each session begins with an empty list. */
static bool note_boots(struct forwarder *self, const Fleet__LostMachines *lost)
{
    _cleanup_(name_set_done) struct name_set before = {0};
    char address[INET6_ADDRSTRLEN];
    bool has_new = false;

    if (lost->n_ended > 0)
        before = name_set_take(&self->boots);
    for (size_t i = 0; i < lost->n_ended; i++) {
        const Fleet__EndedBoot *boot = lost->ended[i];
        _cleanup_(freep) char *key = xasprintf("%s %s", boot->address, boot->boot_id);

        name_set_add(&self->boots, key);
        has_new |=
            !name_set_has(&before, key) && add_address(self, &self->booted, boot->address, address) != NULL;
    }
    return has_new;
}

static void set_lost(struct forwarder *self, const Fleet__LostMachines *lost)
{
    _cleanup_(name_set_done) struct name_set before = name_set_take(&self->lost);
    char address[INET6_ADDRSTRLEN];
    bool has_new = note_boots(self, lost);

    for (size_t i = 0; i < lost->n_addresses; i++)
        has_new |= add_address(self, &self->lost, lost->addresses[i], address) != NULL &&
                   !name_set_has(&before, address);
    if (!has_new)
        return;
    self->arming++;
    nft_send(self->nft, rules_reset_untracked(&self->network), on_armed, self);
}

/* ---- the kernel ---- */

static void on_asked(const struct logged_packet *packet, void *data)
{
    const char *address = packet->target;
    struct forwarder *self = data;
    size_t asked = 0;

    if (!network_has(&self->network, address) || name_map_get(&self->services, address) != NULL)
        return;
    NAME_MAP_FOREACH (const struct service, service, &self->services)
        asked += !service->served;
    if (asked < ASKED_MAX)
        watch(self, service_get(self, address));
}

/* ---- the table ---- */

static void on_damage(void *data);

/* The table may have further addresses: of an earlier run, or of a saved ruleset. */
static void on_listed(bool works, const char *answer, void *data)
{
    struct forwarder *self = data;
    char *address;

    on_done(works, answer, NULL);
    while (works && (address = rules_next_served(&self->network, &answer)) != NULL) {
        struct service *service = service_get(self, address);

        service->served = true;
        watch(self, service);
        free(address);
    }
    self->restoring = false;
    if (self->damaged)
        on_damage(self);
}

static void send_bridges(void *data)
{
    const struct forwarder *self = data;

    if (self->network.family != 0 && self->bridges.is_known)
        nft_send(self->nft, rules_set_bridges(&self->network, &self->bridges.names), on_done, NULL);
}

static void install(struct forwarder *self)
{
    self->restoring = true;
    self->damaged = false;
    nft_send(self->nft, rules_begin(&self->network), on_begun, NULL);
    send_bridges(self);
    NAME_MAP_FOREACH (const struct service, service, &self->services)
        if (service->rules != NULL)
            send_rules(self, service);
    nft_send(self->nft, rules_list(&self->network), on_listed, self);
}

static void on_damage(void *data)
{
    struct forwarder *self = data;

    self->damaged = true;
    if (self->restoring || self->network.family == 0)
        return;
    log_notice(
        "The nftables ruleset was reloaded, or rules for service addresses were deleted: restoring them");
    install(self);
}

/* ---- the network ---- */

static void on_route_check(uv_timer_t *timer)
{
    const struct forwarder *self = timer->data;

    if (self->network.family != 0 && kernel_restore_route(&self->network))
        log_notice("The route to the service network was deleted: restored it");
}

static void begin(struct forwarder *self, const char *text)
{
    struct network network;
    struct err err = {0};
    _cleanup_(freep) char *own = NULL;
    int r = network_parse(text, &network, &err);

    if (r < 0) {
        log_error("This version does not support the cluster's service_network: %s", err.text);
        return;
    }
    own = kernel_own_address(&network);
    if (own != NULL) {
        log_error("This host does not serve the service addresses %s, because its own address %s is among "
                  "them: choose "
                  "another network (fleetctl set service_network=...)",
                  text, own);
        return;
    }
    if (kernel_add_route(&network, &err) < 0)
        log_warn("%s", err.text); /* Only hosts without a default route need it. */
    self->network = network;
    uv_timer_start(&self->route_check, on_route_check, ROUTE_CHECK_MS, ROUTE_CHECK_MS);
    install(self);
}

static void on_ended(bool works, const char *answer, void *data)
{
    exit(EXIT_SUCCESS);
}

static void on_first_table_removed(bool works, const char *answer, void *data)
{
    struct forwarder *self = data;

    nft_send(self->nft, rules_end(&(struct network){.family = AF_INET6}), on_ended, NULL);
}

/* Ends the program when its network is gone. If there is another one, systemd starts it again. */
static void set_network(struct forwarder *self, const char *text)
{
    if (self->network_text != NULL && streq(text, self->network_text))
        return;
    if (self->network_text == NULL && *text != '\0') {
        self->network_text = xstrdup(text);
        begin(self, text);
        return;
    }
    log_notice("The cluster's service_network was %s: removing this host's rules",
               *text != '\0' ? "other" : "no");
    if (self->network.family == 0) { /* An earlier run may have left a table of either family. */
        nft_send(self->nft, rules_end(&(struct network){.family = AF_INET}), on_first_table_removed, self);
        return;
    }
    kernel_remove_route(&self->network);
    nft_send(self->nft, rules_end(&self->network), on_ended, NULL);
    self->network = (struct network){0};
}

static void on_records(const Fleet__ServiceRecords *records, void *data)
{
    struct forwarder *self = data;

    if (*records->domain != '\0')
        set_network(self, records->network);
    for (size_t i = 0; i < records->n_records; i++) {
        const Fleet__ServiceRecord *record = records->records[i];

        if (record->exists && network_has(&self->network, record->address))
            serve(self, record);
        else if (!record->exists && network_has(&self->network, record->name))
            refuse(self, record->name);
    }
    if (records->lost != NULL)
        set_lost(self, records->lost);
}

/* Begins with the network that fleetd has noted. If it is gone when fleetd answers, its rules and its route
 * are found, also those of an earlier run. */
static void read_network(struct forwarder *self)
{
    char text[NETWORK_TEXT_MAX];

    if (file_read_head(NETWORK_FILE, text, sizeof text) > 0 && text[0] != '\0')
        set_network(self, text);
}

int forwarder_new(uv_loop_t *loop, const char *socket, struct err *err)
{
    static const struct fleetd_link_callbacks link_callbacks = {on_connected, on_records};
    struct forwarder *self = NEW0(struct forwarder);
    sd_id128_t id;
    int r = nft_new(loop, &self->nft, err);

    if (sd_id128_get_machine(&id) >= 0)
        sd_id128_to_string(id, self->machine_id);
    uv_timer_init(loop, &self->review);
    uv_timer_init(loop, &self->route_check);
    self->review.data = self->route_check.data = self;
    if (r >= 0)
        r = kernel_new(loop, RULES_LOG_GROUP, on_asked, self, &self->kernel, err);
    if (r >= 0)
        r = table_watch_new(loop, "fleet", on_damage, self, &self->table_watch, err);
    if (r >= 0)
        r = hairpin_new(loop, &self->hairpin, err);
    if (r < 0)
        return r;
    self->resets = resets_new(loop);
    self->link = fleetd_link_new(loop, socket, &link_callbacks, self);
    bridges_start(&self->bridges, loop, send_bridges, self);
    read_network(self);
    if (!self->restoring)
        sd_notify(false, "READY=1");
    return 0;
}
