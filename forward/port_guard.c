/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "forward/port_guard.h"

#include <errno.h>
#include <fcntl.h>
#include <net/if.h>
#include <stdio.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/log.h"
#include "forward/gates.h"
#include "forward/host_entries.h"
#include "forward/kernel.h"
#include "forward/nft.h"
#include "forward/packet.h"
#include "forward/port_rules.h"
#include "forward/refusals.h"
#include "forward/table_watch.h"
#include "protocol/private_ports.h"

#define RETRY_MS  5000u
#define REVIEW_MS 2000u /* Between two looks at the refusals, and at the host's entries. */

struct port_guard {
    uv_loop_t *loop;
    struct nft *nft; /* NULL: it could not be started yet. */
    struct table_watch *table_watch;
    uv_fs_event_t list_watch;
    uv_timer_t retry;
    char *version;          /* The first line of the list that was read last. */
    struct strlist entries; /* Its other lines, sorted. */
    bool is_installed;      /* The kernel has the table with these entries, or is about to. */
    bool is_owned;          /* The table has the flags that keep other programs from deleting it. */
    bool is_changing;       /* The present command changes only some entries. */
    bool is_busy, is_outdated;
    struct gates *gates; /* NULL: no list has had one. */

    /* For restricted containers. */
    uv_timer_t review;
    struct kernel *packet_log;
    struct refusals refusals;
    char *written_refusals; /* NULL: the file is missing. */
    char *host_entries;     /* Joined, as the last review has found them. */
};

static void update(struct port_guard *self);

/* ---- the files ---- */

/* Appends the entries, and returns the first line; NULL: there is no list. */
static char *read_list(struct strlist *entries)
{
    FILE *file = fopen(PORTS_DIRECTORY "/" PORTS_LIST, "re");
    _cleanup_(freep) char *line = NULL;
    char *version = NULL;
    size_t capacity = 0;

    if (file == NULL)
        return NULL;
    while (getline(&line, &capacity, file) > 0) {
        if (version == NULL)
            version = xstrdup(line);
        else
            strlist_take(entries, xstrndup(line, strcspn(line, "\n")));
    }
    fclose(file);
    if (port_rules_restrict(entries))
        host_entries_add(entries);
    return version;
}

static bool write_answer(const char *name, const char *text)
{
    _cleanup_(closep) int directory = open(PORTS_STATUS_DIRECTORY, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    const int r = directory < 0 ? -errno : file_replace(directory, name, text, strlen(text), 0644);

    if (r < 0)
        log_error("Cannot write " PORTS_STATUS_DIRECTORY "/%s: %s", name, strerror(-r));
    return r >= 0;
}

static void write_refusals(struct port_guard *self)
{
    _cleanup_(freep) char *text = refusals_review(&self->refusals, &self->entries, uv_now(self->loop));

    if ((self->written_refusals != NULL && streq(text, self->written_refusals)) ||
        !write_answer(PORTS_REFUSALS, text))
        return;
    free(self->written_refusals);
    self->written_refusals = TAKE_PTR(text);
}

/* 'error' is "" if the kernel has the rules. */
static void write_status(struct port_guard *self, const char *error)
{
    _cleanup_(freep) char *text = xasprintf("%s%s", self->version, error);

    write_refusals(self);
    write_answer(PORTS_STATUS, text);
}

/* ---- restricted containers ---- */

static void on_refused(const struct logged_packet *packet, void *data)
{
    struct port_guard *self = data;
    bool is_udp = false;
    const unsigned port = packet_port(packet->head, packet->size, &is_udp);
    _cleanup_(freep) char *target = xasprintf("%s/%s/%u", packet->target, is_udp ? "udp" : "tcp", port);
    char bridge[IF_NAMESIZE];

    if (port != 0 && if_indextoname(packet->interface, bridge) != NULL)
        refusals_note(&self->refusals, bridge, target, uv_now(self->loop));
}

static void on_review(uv_timer_t *timer)
{
    struct port_guard *self = timer->data;
    _cleanup_(strlist_done) struct strlist entries = {0};
    _cleanup_(freep) char *before = self->host_entries;

    write_refusals(self);
    host_entries_add(&entries);
    self->host_entries = strlist_join(&entries, " ");
    if (before == NULL || !streq(before, self->host_entries))
        update(self);
}

static void watch_restricted(struct port_guard *self)
{
    struct err err = {0};

    if (!port_rules_restrict(&self->entries)) {
        uv_timer_stop(&self->review);
        return;
    }
    uv_timer_start(&self->review, on_review, REVIEW_MS, REVIEW_MS);
    if (self->packet_log == NULL &&
        kernel_new(self->loop, PORT_RULES_LOG_GROUP, on_refused, self, &self->packet_log, &err) < 0)
        log_warn("fleetctl status will not show refused connections: %s", err.text);
}

/* ---- the rules ---- */

static void on_retry(uv_timer_t *timer)
{
    update(timer->data);
}

static void fail(struct port_guard *self, const char *error)
{
    if (!uv_is_active((uv_handle_t *)&self->retry))
        log_error("Cannot change the rules for private ports: %s", error);
    self->is_installed = false;
    write_status(self, error);
    uv_timer_start(&self->retry, on_retry, RETRY_MS, RETRY_MS);
}

static void on_done(bool works, const char *answer, void *data);

static void install(struct port_guard *self, bool is_owned)
{
    self->is_owned = is_owned;
    self->is_changing = false;
    self->is_installed = self->entries.count > 0;
    nft_send(self->nft, port_rules_install(&self->entries, is_owned), on_done, self);
}

static void on_done(bool works, const char *answer, void *data)
{
    struct port_guard *self = data;

    if (!works && (self->is_changing || self->is_owned)) {
        install(self, self->is_changing); /* The whole table, and then without the flags. */
        return;
    }
    self->is_busy = false;
    if (works) {
        if (self->is_installed && !self->is_owned && !self->is_changing)
            log_warn("This kernel or nft cannot protect the table " PORT_RULES_TABLE
                     ": \"nft flush ruleset\" removes it until this service has restored it");
        uv_timer_stop(&self->retry);
        write_status(self, "");
        if (self->gates != NULL && !self->is_changing)
            gates_search(self->gates);
    } else {
        const char *reason = strstr(answer, "Error: ");
        _cleanup_(freep) char *error = xasprintf("nft: %.*s", (int)strcspn(reason, "\n"), reason);

        fail(self, error);
    }
    if (self->is_outdated)
        update(self);
}

static void on_gate_found(void *data)
{
    update(data);
}

/* Tells the search which gates there are, and adds what it has found. */
static int add_gate_entries(struct port_guard *self, struct strlist *entries, struct err *err)
{
    const int r = self->gates == NULL && port_rules_have_gates(entries)
                      ? gates_new(self->loop, on_gate_found, self, &self->gates, err)
                      : 0;

    if (self->gates != NULL)
        gates_complete(self->gates, entries);
    return r;
}

/* Without a list, the rules stay as they are. */
static void update(struct port_guard *self)
{
    _cleanup_(strlist_done) struct strlist entries = {0};
    struct strlist old;
    struct err err = {0};
    char *version;

    self->is_outdated = self->is_busy;
    if (self->is_busy || (version = read_list(&entries)) == NULL)
        return;
    free(self->version);
    self->version = version;
    if (add_gate_entries(self, &entries, &err) < 0) {
        fail(self, err.text);
        return;
    }
    strlist_sort(&entries);
    old = self->entries;
    self->entries = entries;
    entries = old;
    refusals_forget_outdated(&self->refusals, &old, &self->entries);
    if (port_rules_restrict(&old) != port_rules_restrict(&self->entries)) {
        self->is_installed = false;
        watch_restricted(self);
    }
    if (port_rules_have_gates(&old) != port_rules_have_gates(&self->entries))
        self->is_installed = false;
    if (self->nft == NULL && nft_new(self->loop, &self->nft, &err) < 0) {
        if (self->entries.count > 0)
            fail(self, err.text);
        else /* Without nft, there are no rules to remove. */
            write_status(self, "");
        return;
    }
    self->is_busy = true;
    self->is_changing = self->is_installed && self->entries.count > 0;
    if (self->is_changing)
        nft_send(self->nft, port_rules_change(&old, &self->entries), on_done, self);
    else
        install(self, true);
}

static void on_damage(void *data)
{
    struct port_guard *self = data;

    if (self->is_owned && self->is_installed)
        return; /* Reports were lost, but no other program can change the table. */
    self->is_installed = false;
    if (self->entries.count > 0)
        update(self);
}

static void on_list_changed(uv_fs_event_t *watch, const char *name, int events, int status)
{
    if (name == NULL || streq(name, PORTS_LIST))
        update(watch->data);
}

int port_guard_start(uv_loop_t *loop, struct err *err)
{
    struct port_guard *self = NEW0(struct port_guard);
    int r;

    self->loop = loop;
    uv_timer_init(loop, &self->retry);
    uv_timer_init(loop, &self->review);
    uv_fs_event_init(loop, &self->list_watch);
    self->retry.data = self->review.data = self->list_watch.data = self;
    r = uv_fs_event_start(&self->list_watch, on_list_changed, PORTS_DIRECTORY, 0);
    if (r < 0)
        return err_set(err, r, "cannot watch " PORTS_DIRECTORY ": %s", uv_strerror(r));
    r = table_watch_new(loop, PORT_RULES_TABLE, on_damage, self, &self->table_watch, err);
    if (r >= 0)
        update(self);
    return r;
}
