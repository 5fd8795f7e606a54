/* SPDX-License-Identifier: Apache-2.0 */
/* fleet-stand-in answers on the cluster port while fleetd does not run. It tells which machine this is, and
 * in which boot (net/identify.h), and proves it by the host's certificate. It refuses all other connections,
 * with the reason. It starts no unit, stops none, and stores nothing. If the host loses its address, the
 * stand-in calls the members itself, because the leader's probes no longer reach it.
 *
 * systemd starts it whenever fleetd has ended, for any reason (data/fleetd.service):
 *
 *      ANSWERS --a process reads the boot id (stand_in.h)--> AWAY --port in use--> REMEMBERS --> ends
 *         ^------------- port free, or fleetd has failed again (SIGHUP) ------------'
 *
 * If the port is in use from the beginning, because fleetd was only restarted, it ends at once. From the data
 * directory it reads only who this host is, and its key, so it works where fleetd does not. */
#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <uv.h>

#include "base/cleanup.h"
#include "base/hex.h"
#include "base/hostname.h"
#include "base/log.h"
#include "base/str.h"
#include "fleetd/agent/state_file.h"
#include "fleetd/machine/credentials.h"
#include "fleetd/machine/identity.h"
#include "fleetd/machine/interfaces.h"
#include "fleetd/machine/member_file.h"
#include "fleetd/worker/shutdown/stand_in.h"
#include "net/cluster_port.h"
#include "net/identify.h"
#include "net/tls_credentials.h"
#include "raftstore/registry/feature_level.h"

#define AGENT_STATE "/run/fleet/agent.state"

/* fleetd opens the port a few milliseconds after it has read the boot id. */
#define AWAY_MS 1000u

/* A fleetd that fails again and again may need long for each start, and is silent meanwhile. So from the
 * second failure on, the stand-in keeps the port until the leader, which asks once a second, has heard it. */
#define KEEP_MS 2000u
#define REMEMBER_MS \
    (10 * 60 * 1000u) /* A failure within this time after the last one counts as the second. */

#define CALL_MS 1000u /* As often as the leader probes. */

struct stand_in {
    uv_loop_t loop;
    uv_signal_t reader, failure;
    uv_timer_t timer; /* Runs while fleetd has the port, or may take it soon. */
    uv_timer_t calls;
    struct port *port; /* NULL: fleetd has it. */
    char *ip;          /* Where the leader probes this host; "": unknown. */
    struct strlist members;
    int lease;         /* The descriptor that holds the lease; -1: none. */
    uint64_t since_ms; /* When the stand-in last took the port; 0: never. */
    bool failed_again;
    bool remembers; /* fleetd runs. The stand-in stays only to remember this failure. */
};

static void on_timer(uv_timer_t *timer);

/* ---- what it goes by ---- */

static void on_record(const char *name, const struct agent_record *record, void *data)
{
    *(bool *)data = true;
}

/* Whether fleetd has had units here since this host was booted. */
static bool has_got_units(void)
{
    struct agent_records records;
    bool any = false;

    agent_records_open(&records, AGENT_STATE, on_record, &any);
    agent_records_done(&records);
    return any;
}

/* fleetd before 2.2 leaves no note. If its successor does not start, the stand-in reads the configuration. */
static int load_config(struct config *ret, struct err *err)
{
    if (access(STAND_IN_NOTE, F_OK) == 0)
        return config_load(STAND_IN_NOTE, ret, err);
    return has_got_units() ? config_load(NULL, ret, err) : -ENOENT;
}

/* ---- what it says ---- */

static int on_accept(struct conn *conn, const Fleet__Hello *hello, const struct conn_callbacks **ret,
                     void **ret_data, char *leader_address, struct err *err, void *data)
{
    return err_set(err, -EAGAIN, "fleetd does not run on this host");
}

static int read_identity(const char *data_dir, struct port_identity *ret, struct strlist *ret_members,
                         struct err *err)
{
    struct member member;
    char boot_id[IDENTITY_ID_SIZE];
    int r = identity_read_machine_id(STAND_IN_BOOT_ID_FILE, boot_id, err);

    if (r >= 0)
        r = member_load(data_dir, &member, err);
    if (r < 0)
        return r;
    *ret = (struct port_identity){.has_cluster = true,
                                  .server_id = member.server_id,
                                  .level = FEATURE_LEVEL,
                                  .history = member.history,
                                  .moved = true};
    memcpy(ret->cluster_id, member.cluster_id, sizeof ret->cluster_id);
    memcpy(ret->machine_id, member.machine_id, sizeof member.machine_id);
    id_from_hex(boot_id, ret->boot_id, sizeof ret->boot_id);
    strlist_copy(ret_members, &member.peers);
    member_done(&member);
    return 0;
}

static int read_credentials(const char *data_dir, struct tls_credentials **ret, struct err *err)
{
    struct credentials own;
    int r = credentials_load(data_dir, &own, err);

    if (r < 0)
        return r == -ENOENT ? -ENOKEY : r;
    r = credentials_complete(&own)
            ? tls_credentials_new(own.key, own.chain, own.chain_count, own.roots, own.root_count, ret, err)
            : err_set(err, -ENOKEY, "%s has no certificate", own.directory);
    credentials_done(&own);
    return r;
}

static void on_called(enum identify_result result, const uint8_t *boot_id, void *data)
{
}

/* The Hello is the message. One of the members leads. */
static void on_call_due(uv_timer_t *timer)
{
    struct stand_in *self = timer->data;

    if (self->port == NULL || self->ip[0] == '\0' || interfaces_have(self->ip))
        return;
    for (size_t i = 0; i < self->members.count; i++)
        identify_start(self->port, self->members.items[i], 0, NULL, on_called, NULL);
}

/* ---- the port ---- */

/* From now on a process that reads the boot id waits. -EAGAIN: a process reads it at this moment. */
static int take_lease(struct stand_in *self, struct err *err)
{
    self->lease = open(STAND_IN_BOOT_ID_FILE, O_RDONLY | O_CLOEXEC);
    if (self->lease >= 0 && fcntl(self->lease, F_SETLEASE, F_WRLCK) >= 0)
        return 0;
    return err_set(err, -errno, "cannot take a lease on " STAND_IN_BOOT_ID_FILE ": %s", strerror(errno));
}

static void leave(struct stand_in *self)
{
    if (self->port != NULL)
        port_close(TAKE_PTR(self->port), NULL, NULL); /* The sockets are closed when this returns. */
    if (self->lease >= 0)
        close(self->lease);
    self->lease = -1;
    uv_timer_start(&self->timer, on_timer, AWAY_MS, 0);
}

static int take_port(struct stand_in *self, const struct config *config, struct err *err)
{
    static const struct port_callbacks callbacks = {.on_accept = on_accept};
    _cleanup_(tls_credentials_unrefp) struct tls_credentials *credentials = NULL;
    struct port_identity identity;
    int r = read_identity(config->data_dir, &identity, &self->members, err);

    if (r >= 0 && !config->insecure)
        r = read_credentials(config->data_dir, &credentials, err);
    /* The lease comes before the port: a fleetd that finds the port in use only has to read the boot id
     * again. */
    if (r >= 0)
        r = take_lease(self, err);
    if (r < 0)
        return r;
    free(self->ip);
    self->ip = hostname_of_address(config->cluster_address);
    self->port = port_new(&self->loop, &identity, &callbacks, self);
    port_set_credentials(self->port, credentials);
    return port_listen(self->port, config->cluster_listen, err);
}

/* ---- life ---- */

/* The port could not be taken. */
static void give_up(struct stand_in *self, int r, const struct err *err)
{
    /* Nothing to do: this host is in no cluster, no leader has heard it since it was booted, or fleetd
     * runs. */
    if (r == -ENOENT || (r == -EADDRINUSE && (self->since_ms == 0 || self->remembers)))
        _exit(EXIT_SUCCESS);
    if (r != -EADDRINUSE && r != -EAGAIN) {
        log_error("Cannot tell the cluster that this host is up, so it will count as lost: %s",
                  err_text(err, r));
        _exit(EXIT_FAILURE);
    }
    leave(self);
    self->remembers = r == -EADDRINUSE;
    if (self->remembers)
        uv_timer_start(&self->timer, on_timer, REMEMBER_MS, 0);
}

static void begin(struct stand_in *self)
{
    struct config config = {0};
    struct err err = {0};
    int r = load_config(&config, &err);

    if (r >= 0)
        r = take_port(self, &config, &err);
    config_done(&config);
    if (r < 0) {
        give_up(self, r, &err);
        return;
    }
    if (self->since_ms == 0)
        log_warn("fleetd does not run on this host: its units keep running, and the stand-in tells the "
                 "cluster that the host is up");
    self->since_ms = uv_now(&self->loop);
    self->remembers = false;
    uv_timer_stop(&self->timer);
}

static void on_timer(uv_timer_t *timer)
{
    struct stand_in *self = timer->data;

    if (self->port != NULL)
        leave(self);
    else
        begin(self);
}

static void on_reader(uv_signal_t *signal, int number)
{
    struct stand_in *self = signal->data;
    uint64_t until_ms = self->since_ms + (self->failed_again ? KEEP_MS : 0), now = uv_now(&self->loop);

    uv_timer_start(&self->timer, on_timer, until_ms > now ? until_ms - now : 0, 0);
}

static void on_failure(uv_signal_t *signal, int number)
{
    struct stand_in *self = signal->data;

    self->failed_again = true;
    if (!uv_is_active((uv_handle_t *)&self->timer))
        return;
    leave(self);
    begin(self);
}

int main(int argc, char **argv)
{
    static struct stand_in self = {.lease = -1};

    uv_loop_init(&self.loop);
    uv_timer_init(&self.loop, &self.timer);
    uv_signal_init(&self.loop, &self.reader);
    uv_signal_init(&self.loop, &self.failure);
    uv_timer_init(&self.loop, &self.calls);
    uv_timer_start(&self.calls, on_call_due, 0, CALL_MS);
    self.timer.data = self.calls.data = self.reader.data = self.failure.data = &self;
    /* fcntl(2): SIGIO means that a process wants to read the file. */
    uv_signal_start(&self.reader, on_reader, SIGIO);
    uv_signal_start(&self.failure, on_failure, SIGHUP);
    begin(&self);
    return uv_run(&self.loop, UV_RUN_DEFAULT);
}
