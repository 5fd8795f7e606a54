/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/discovery/names.h"

#include <stdlib.h>
#include <string.h>

#include <uthash.h>
#include <utlist.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "fleetd/worker/discovery/names_note.h"
#include "fleetd/worker/discovery/names_socket.h"
#include "fleetd/worker/state.h"
#include "protocol/decode.h"
#include "protocol/limits.h"
#include "protocol/watch.h"

/* Existing names that stay watched although no client watches them: the DNS server may be restarting. A
 * missing name is forgotten with its last client, which fleet-dns does after KNOWN_NAMES_KEEP_MISSING. A
 * needed one stays, because its service may come later. */
#define NAMES_KEPT_MAX 1024u

/* Each role can always have this many watches. The rest of SERVICES_WATCHED_MAX is for all roles together. */
#define WATCHES_RESERVED ((size_t)2048)
#define WATCHES_COMMON   (SERVICES_WATCHED_MAX - NAMES_ROLE_COUNT * WATCHES_RESERVED)

/* A lookup waits so long for fleet-forward to prepare a new service address. */
#define FORWARDER_WAIT_MS 200u

/* Encoded ServiceRecords messages, with and without the service address. */
struct encodings {
    struct strbuf record, plain;
};

struct name {
    char *name;
    struct encodings told; /* Empty: the leader has not answered yet. */
    /* For the time in which the leader is silent. Empty: its machine has no instance, or all of them. */
    struct encodings without_leader;
    char *address; /* NULL: the service has none, or the name itself is an address. */
    bool exists;
    uint64_t answered; /* The number of the latest request that got the record. */
    bool held;         /* No client has got the record yet: it waits for fleet-forward. */
    bool is_needed;    /* It is an address that a container of this host got without a lookup. */
    struct name_watch *watches;
    struct name *prev, *next; /* In the list of names that no client watches, the longest first. */
    UT_hash_handle hh;
    UT_hash_handle by_address;
};

struct name_watch {
    struct name *name;
    struct names_client *client;
    struct name_watch *prev, *next; /* Of the name. */
    UT_hash_handle hh;              /* Of the client, by name. */
};

struct names {
    struct worker *worker;
    struct names_socket *socket;
    struct name *all, *unused, *addresses;
    size_t unused_count;
    size_t watch_counts[NAMES_ROLE_COUNT];
    uint64_t requests;      /* Of all clients. */
    bool used;              /* A client has asked. */
    char *domain, *network; /* NULL: unknown. */
    /* The client that brings connections to service addresses to the instances; NULL: there is none. */
    struct names_client *forwarder;
    Fleet__LostMachines *lost;  /* As the leader of this session has told them; NULL: it has not. */
    uv_timer_t forwarder_timer; /* Limits how long held names wait for fleet-forward. */
    uv_timer_t leader_timer;    /* Runs while some name has 'without_leader'. */
    bool is_leader_silent;
    void (*done)(void *data);
    void *done_data;
};

/* ---- lost machines ---- */

static void send_lost(const struct names *names)
{
    Fleet__LostMachines none = FLEET__LOST_MACHINES__INIT;
    Fleet__ServiceRecords message = FLEET__SERVICE_RECORDS__INIT;
    _cleanup_(freep) uint8_t *bytes = NULL;

    if (names->forwarder == NULL)
        return;
    message.lost = names->lost ?: &none;
    bytes = xmalloc(fleet__service_records__get_packed_size(&message));
    names_client_send(names->forwarder, bytes, fleet__service_records__pack(&message, bytes));
}

static void set_lost(struct names *names, const Fleet__LostMachines *lost)
{
    decode_free(names->lost);
    names->lost = lost != NULL ? decode_copy(lost) : NULL;
    send_lost(names);
}

/* ---- what the leader is told ---- */

static void send_piece(Fleet__WatchServices *piece, void *data)
{
    /* Without a session, names_session_opened() will tell. */
    uplink_send(data, SESSION_UP(WATCH_SERVICES, .watch_services = piece));
}

static void tell_leader(struct names *names, const struct strlist *added, const struct strlist *removed)
{
    Fleet__WatchServices watch = FLEET__WATCH_SERVICES__INIT;

    watch.added = added->items;
    watch.n_added = added->count;
    watch.removed = removed->items;
    watch.n_removed = removed->count;
    if (names->worker->uplink != NULL)
        watch_send_pieces(&watch, send_piece, names->worker->uplink);
}

void names_session_opened(struct names *names)
{
    struct strlist added = {0}, none = {0};

    names->is_leader_silent = false; /* The clients keep what they have, until this leader answers. */
    set_lost(names, NULL);           /* A leader of an older version would never correct the list. */
    for (const struct name *name = names->all; name != NULL; name = name->hh.next)
        strlist_add(&added, name->name);
    if (names->used)
        tell_leader(names, &added, &none);
    strlist_done(&added);
}

/* ---- names ---- */

static void set_address(struct names *names, struct name *name, const char *address)
{
    struct name *before;

    if (name->address != NULL) {
        HASH_DELETE(by_address, names->addresses, name);
        free(TAKE_PTR(name->address));
    }
    if (*address == '\0' || streq(address, name->name))
        return;
    HASH_FIND(by_address, names->addresses, address, strlen(address), before);
    if (before != NULL)
        set_address(names, before, ""); /* The leader is about to say so. */
    name->address = xstrdup(address);
    HASH_ADD_KEYPTR(by_address, names->addresses, name->address, strlen(name->address), name);
}

static void encodings_done(struct encodings *encodings)
{
    strbuf_done(&encodings->record);
    strbuf_done(&encodings->plain);
}

static void name_free(struct names *names, struct name *name)
{
    HASH_DEL(names->all, name);
    set_address(names, name, "");
    encodings_done(&name->told);
    encodings_done(&name->without_leader);
    free(name->name);
    free(name);
}

/* Forgets a name that no client watches. */
static void drop(struct names *names, struct name *name, struct strlist *removed)
{
    strlist_add(removed, name->name);
    DL_DELETE(names->unused, name);
    names->unused_count--;
    name_free(names, name);
}

/* Forgets names that no client watches, so that at most 'max' are left. */
static void drop_unused(struct names *names, size_t max, struct strlist *removed)
{
    while (names->unused_count > max)
        drop(names, names->unused, removed);
}

/* The caller has checked may_watch(), so the names that clients watch leave space for another one. */
static struct name *name_get(struct names *names, const char *text, struct strlist *added,
                             struct strlist *removed)
{
    struct name *name;

    HASH_FIND_STR(names->all, text, name);
    if (name != NULL)
        return name;
    if (HASH_COUNT(names->all) >= SERVICES_WATCHED_MAX)
        drop_unused(names, 0, removed);
    name = NEW0(struct name);
    name->name = xstrdup(text);
    HASH_ADD_KEYPTR(hh, names->all, name->name, strlen(name->name), name);
    DL_APPEND(names->unused, name);
    names->unused_count++;
    strlist_add(added, text);
    return name;
}

/* ---- clients ---- */

static void unwatch(struct names *names, struct name_watch **watches, struct name_watch *watch,
                    struct strlist *removed)
{
    struct name *name = watch->name;

    names->watch_counts[names_client_role(watch->client)]--;
    HASH_DEL(*watches, watch);
    DL_DELETE(name->watches, watch);
    free(watch);
    if (name->watches != NULL)
        return;
    DL_APPEND(names->unused, name);
    names->unused_count++;
    if (!name->exists && !name->is_needed)
        drop(names, name, removed);
}

static bool may_watch(const struct names *names, enum names_role role)
{
    size_t common = 0;

    for (size_t i = 0; i < NAMES_ROLE_COUNT; i++)
        if (names->watch_counts[i] > WATCHES_RESERVED)
            common += names->watch_counts[i] - WATCHES_RESERVED;
    return names->watch_counts[role] < WATCHES_RESERVED || common < WATCHES_COMMON;
}

/* Returns the name if the client watches it from now on. */
static struct name *watch(struct names *names, struct names_client *client, const char *text,
                          struct strlist *added, struct strlist *removed)
{
    struct name_watch **watches = (struct name_watch **)names_client_data(client), *new;
    struct name *name;

    HASH_FIND_STR(*watches, text, new);
    if (new != NULL)
        return new->name;
    if (!watch_name_is_valid(text) || !may_watch(names, names_client_role(client)))
        return NULL;
    names->watch_counts[names_client_role(client)]++;
    name = name_get(names, text, added, removed);
    if (name->watches == NULL) {
        DL_DELETE(names->unused, name);
        names->unused_count--;
    }
    new = NEW0(struct name_watch);
    new->name = name;
    new->client = client;
    DL_APPEND(name->watches, new);
    HASH_ADD_KEYPTR(hh, *watches, name->name, strlen(name->name), new);
    return name;
}

/* Sends the domain to one client, or to all if 'client' is NULL. */
static void send_domain(const struct names *names, struct names_client *client)
{
    Fleet__ServiceRecords message = FLEET__SERVICE_RECORDS__INIT;
    _cleanup_(freep) uint8_t *bytes = NULL;
    size_t size;

    if (names->domain == NULL)
        return;
    message.domain = names->domain;
    message.network = names->network;
    bytes = xmalloc(fleet__service_records__get_packed_size(&message));
    size = fleet__service_records__pack(&message, bytes);
    if (client != NULL)
        names_client_send(client, bytes, size);
    else
        names_socket_send(names->socket, bytes, size);
}

/* ---- what the clients get ---- */

/* Whether connections to the address reach the service. */
static bool is_forwarded(const struct names *names, const char *address)
{
    struct name *name;
    const struct name_watch *watch = NULL;

    HASH_FIND_STR(names->all, address, name);
    if (name != NULL)
        DL_SEARCH_SCALAR(name->watches, watch, client, names->forwarder);
    return watch != NULL;
}

/* A host where nothing serves the service address is told those of the instances only. A late fleet-forward
 * is no reason for that, because it could never reset these connections. */
static const struct strbuf *record_for(const struct names *names, const struct name *name,
                                       const struct names_client *client)
{
    const struct encodings *best =
        names->is_leader_silent && name->without_leader.record.size > 0 ? &name->without_leader : &name->told;

    return name->address == NULL || client == names->forwarder || is_forwarded(names, name->address) ||
                   names_forwarder_is_ready()
               ? &best->record
               : &best->plain;
}

static void send_record(const struct names *names, const struct name *name, struct names_client *client)
{
    const struct strbuf *record = record_for(names, name, client);

    names_client_send(client, (const uint8_t *)record->text, record->size);
}

static void tell_clients(struct names *names, struct name *name)
{
    struct name_watch *watch, *next;

    name->held = false;
    DL_FOREACH_SAFE (name->watches, watch, next)
        send_record(names, name, watch->client);
}

static void on_forwarder_timeout(uv_timer_t *timer)
{
    struct names *names = timer->data;
    struct name *name, *next;

    HASH_ITER (by_address, names->addresses, name, next)
        if (name->held)
            tell_clients(names, name);
}

/* Before the first client gets to know the address, fleet-forward is to serve it. */
static void hold(struct names *names, struct name *name)
{
    name->held = true;
    if (!uv_is_active((uv_handle_t *)&names->forwarder_timer))
        uv_timer_start(&names->forwarder_timer, on_forwarder_timeout, FORWARDER_WAIT_MS, 0);
}

/* fleet-forward serves this address from now on. */
static void note_forwarded(struct names *names, const char *address)
{
    struct name *name;

    HASH_FIND(by_address, names->addresses, address, strlen(address), name);
    if (name != NULL)
        tell_clients(names, name);
}

/* Sends the record to fleet-forward, unless fleet-forward already watches the record's service address.
 * Returns whether the record was sent. */
static bool offer(const struct names *names, const struct name *name)
{
    const char *address = name->is_needed && name->exists ? name->name : name->address;

    if (address == NULL || names->forwarder == NULL || is_forwarded(names, address))
        return false;
    send_record(names, name, names->forwarder);
    return true;
}

static void begin_forwarding(struct names *names, struct names_client *client)
{
    names->forwarder = client;
    for (const struct name *name = names->all; name != NULL; name = name->hh.next)
        offer(names, name);
    send_lost(names);
}

static void on_message(struct names_client *client, const Fleet__WatchServices *message, void *data)
{
    struct names *names = data;
    struct name_watch **watches = (struct name_watch **)names_client_data(client);
    struct strlist added = {0}, removed = {0};

    names->used = true;
    names->requests++;
    for (size_t i = 0; i < message->n_removed; i++) {
        struct name_watch *old;

        HASH_FIND_STR(*watches, message->removed[i], old);
        if (old != NULL)
            unwatch(names, watches, old, &removed);
    }
    send_domain(names, client);
    if (message->forwards && names->forwarder != client && names_client_role(client) != NAMES_ROLE_DNS)
        begin_forwarding(names, client);
    for (size_t i = 0; i < message->n_added; i++) {
        struct name *name = watch(names, client, message->added[i], &added, &removed);

        if (name == NULL || name->answered == names->requests)
            continue;
        name->answered = names->requests;
        if (!name->held && name->told.record.size > 0)
            send_record(names, name, client);
        if (client == names->forwarder)
            note_forwarded(names, name->name);
    }
    drop_unused(names, NAMES_KEPT_MAX, &removed);
    /* The leader also answers an empty message: with the cluster's domain. */
    if (added.count + removed.count > 0 || names->domain == NULL)
        tell_leader(names, &added, &removed);
    strlist_done(&added);
    strlist_done(&removed);
}

static void on_closed(struct names_client *client, void *data)
{
    struct names *names = data;
    struct name_watch **watches = (struct name_watch **)names_client_data(client);
    struct strlist removed = {0};

    if (client == names->forwarder)
        names->forwarder = NULL;
    while (*watches != NULL)
        unwatch(names, watches, *watches, &removed);
    drop_unused(names, NAMES_KEPT_MAX, &removed);
    if (removed.count > 0)
        tell_leader(names, &(struct strlist){0}, &removed);
    strlist_done(&removed);
}

void names_need(struct names *names, char *const *hosts, size_t count)
{
    _cleanup_(strlist_done) struct strlist added = {0}, removed = {0};

    for (size_t i = 0; i < count; i++) {
        const char *colon = strchr(hosts[i], ':');
        struct name *name;

        if (colon == NULL || !watch_name_is_valid(colon + 1))
            continue;
        HASH_FIND_STR(names->all, colon + 1, name);
        if (name == NULL && HASH_COUNT(names->all) >= SERVICES_WATCHED_MAX)
            continue;
        names->used = true;
        name = name_get(names, colon + 1, &added, &removed);
        name->is_needed = true;
        offer(names, name);
    }
    drop_unused(names, NAMES_KEPT_MAX, &removed);
    if (added.count + removed.count > 0)
        tell_leader(names, &added, &removed);
}

/* ---- records ---- */

static void encode(Fleet__ServiceRecord *record, struct strbuf *ret)
{
    Fleet__ServiceRecords message = FLEET__SERVICE_RECORDS__INIT;
    _cleanup_(freep) uint8_t *bytes = NULL;

    message.records = &record;
    message.n_records = 1;
    bytes = xmalloc(fleet__service_records__get_packed_size(&message));
    strbuf_done(ret);
    strbuf_add_bytes(ret, bytes, fleet__service_records__pack(&message, bytes));
}

static void encode_both(Fleet__ServiceRecord record, struct encodings *ret)
{
    encode(&record, &ret->record);
    record.address = (char *)protobuf_c_empty_string;
    encode(&record, &ret->plain);
}

/* Lists the machine's instances as leaving. Returns false if it has none, or no others would remain. */
static bool encode_without(const Fleet__ServiceRecord *record, const char *machine_id, struct encodings *ret)
{
    const size_t count = record->n_instances + record->n_leaving;
    _cleanup_(freep) Fleet__ServiceInstance **staying = xcalloc(count, sizeof(Fleet__ServiceInstance *)),
                                            **leaving = xcalloc(count, sizeof(Fleet__ServiceInstance *));
    Fleet__ServiceRecord rest = *record;

    rest.instances = staying;
    rest.leaving = leaving;
    rest.n_instances = 0;
    for (size_t i = 0; i < record->n_leaving; i++)
        leaving[i] = record->leaving[i];
    for (size_t i = 0; i < record->n_instances; i++)
        if (streq(record->instances[i]->machine_id, machine_id))
            leaving[rest.n_leaving++] = record->instances[i];
        else
            staying[rest.n_instances++] = record->instances[i];
    if (rest.n_instances == 0 || rest.n_instances == record->n_instances)
        return false;
    encode_both(rest, ret);
    return true;
}

/* A leader cannot report its own death, and this host may need many seconds to find the next one. */
static void on_leader_poll(uv_timer_t *timer)
{
    struct names *names = timer->data;
    const bool was_silent = names->is_leader_silent;
    bool is_needed = false;

    if (names->worker->uplink == NULL)
        return; /* fleetd stops, and its clients keep the last records. */
    names->is_leader_silent = uplink_poll_silence(names->worker->uplink);
    for (struct name *name = names->all; name != NULL; name = name->hh.next) {
        if (name->without_leader.record.size == 0)
            continue;
        is_needed = true;
        if (names->is_leader_silent != was_silent)
            tell_clients(names, name);
    }
    if (!is_needed)
        uv_timer_stop(timer);
}

static void keep_record(struct names *names, struct name *name, const Fleet__ServiceRecord *record)
{
    const struct uplink *uplink = names->worker->uplink;

    name->exists = record->exists;
    encode_both(*record, &name->told);
    encodings_done(&name->without_leader);
    if (uplink != NULL && encode_without(record, uplink_leader_id(uplink), &name->without_leader) &&
        !uv_is_active((uv_handle_t *)&names->leader_timer))
        uv_timer_start(&names->leader_timer, on_leader_poll, UPLINK_POLL_MS, UPLINK_POLL_MS);
    set_address(names, name, record->address);
}

void names_received(struct names *names, const Fleet__ServiceRecords *message)
{
    _cleanup_(strlist_done) struct strlist removed = {0};

    if (message->domain[0] != '\0') {
        free(names->domain);
        free(names->network);
        names->domain = xstrdup(message->domain);
        names->network = xstrdup(message->network);
        if (!names->worker->config->systemd_user) {
            names_note(names->worker->config, names->domain);
            names_note_network(names->worker->config, names->network);
        }
        send_domain(names, NULL);
    }
    for (size_t i = 0; i < message->n_records; i++) {
        struct name *name;
        bool is_first, is_new;

        HASH_FIND_STR(names->all, message->records[i]->name, name);
        if (name == NULL)
            continue;
        if (name->watches == NULL && !name->is_needed && !message->records[i]->exists) {
            drop(names, name, &removed);
            continue;
        }
        is_first = name->told.record.size == 0;
        keep_record(names, name, message->records[i]);
        is_new = offer(names, name) && name->address != NULL;
        if (is_new && (is_first || name->held))
            hold(names, name);
        else
            tell_clients(names, name);
    }
    if (message->lost != NULL)
        set_lost(names, message->lost);
    if (removed.count > 0)
        tell_leader(names, &(struct strlist){0}, &removed);
}

/* ---- life ---- */

struct names *names_new(struct worker *worker)
{
    static const struct names_socket_callbacks callbacks = {.on_message = on_message, .on_closed = on_closed};
    _cleanup_(freep) char *path = xasprintf("%s/names.sock", worker->directory);
    struct names *names = NEW0(struct names);
    struct err err = {0};
    int r;

    names->worker = worker;
    uv_timer_init(worker->loop, &names->forwarder_timer);
    uv_timer_init(worker->loop, &names->leader_timer);
    names->forwarder_timer.data = names->leader_timer.data = names;
    r = names_socket_new(worker->loop, path, &callbacks, names, &names->socket, &err);
    if (r < 0)
        log_warn("Service discovery does not work on this host: %s", err_text(&err, r));
    return names;
}

static void on_timer_closed(uv_handle_t *handle)
{
    struct names *names = handle->data;
    void (*done)(void *) = names->done;
    void *done_data = names->done_data;

    while (names->all != NULL)
        name_free(names, names->all);
    free(names->domain);
    free(names->network);
    decode_free(names->lost);
    free(names);
    done(done_data);
}

static void on_leader_timer_closed(uv_handle_t *handle)
{
    struct names *names = handle->data;

    uv_close((uv_handle_t *)&names->forwarder_timer, on_timer_closed);
}

static void on_socket_closed(void *data)
{
    struct names *names = data;

    uv_close((uv_handle_t *)&names->leader_timer, on_leader_timer_closed);
}

void names_close(struct names *names, void (*done)(void *data), void *data)
{
    uv_timer_stop(&names->leader_timer);
    names->done = done;
    names->done_data = data;
    names_socket_close(names->socket, on_socket_closed, names);
}
