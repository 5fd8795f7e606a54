/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/reload.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <systemd/sd-daemon.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "fleetd/http/sockets.h"
#include "fleetd/journal/message_ids.h"
#include "fleetd/parts.h"
#include "fleetd/worker/members.h"

/* One reading of the configuration, in a thread: files, the user data base and the kernel's routes may answer
 * slowly. */
struct reading {
    uv_work_t work;
    struct reload *reload;
    bool again; /* Another SIGHUP came after this reading had begun. */
    int status;
    struct err err;
    struct config config;
    int identity_status;
    struct err identity_err;
    struct identity identity;
    gid_t group;
};

struct reload {
    const struct parts *parts;
    char *config_file;       /* NULL: the default one. */
    struct reading *reading; /* NULL: none is under way. */
    bool stopping;           /* fleetd stops. */
};

static void read_all(uv_work_t *work)
{
    struct reading *reading = CONTAINER_OF(work, struct reading, work);

    reading->status = config_load_strict(reading->reload->config_file, &reading->config, &reading->err);
    if (reading->status < 0)
        return;
    reading->identity_status =
        identity_read(reading->config.public_ip, &reading->identity, &reading->identity_err);
    reading->group = http_find_group(reading->config.api_socket_group);
}

/* ---- what has changed ---- */

static bool differs(const struct config *a, const struct config *b, const char *key)
{
    _cleanup_(freep) char *x = config_get(a, key), *y = config_get(b, key);

    return !streq(x, y);
}

static void keep(const struct config *from, struct config *to, const char *key)
{
    _cleanup_(freep) char *value = config_get(from, key);
    int r = config_set(to, key, value, NULL);

    if (r < 0)
        log_error("%s cannot keep its value: %s", key, strerror(-r));
}

/* Keeps the old value of options that need a restart, and logs each. 'changed' gets the options to apply. */
static void sort_out(const struct config *config, struct config *fresh, struct strlist *changed)
{
    for (size_t i = 0; config_key(i) != NULL; i++) {
        const struct config_key *key = config_key(i);
        _cleanup_(freep) char *now = NULL, *then = NULL;

        if (!differs(config, fresh, key->name))
            continue;
        if (key->live) {
            strlist_add(changed, key->name);
            continue;
        }
        now = config_get(config, key->name);
        then = config_get(fresh, key->name);
        log_message(LOG_WARNING, log_fields(MESSAGE_NEEDS_RESTART),
                    "%s = %s takes effect when fleetd is restarted; until then it is \"%s\"", key->name, then,
                    now);
        keep(config, fresh, key->name);
    }
}

/* ---- applying it ---- */

/* Opens the listeners. If one fails, its option keeps the old value, so that the next reload tries it
 * again. */
static void apply_listeners(const struct parts *parts, const struct config *before, gid_t group)
{
    struct listeners *listeners = api_service_listeners(parts->api_service);
    struct config *config = parts->config;
    struct err err = {0};
    int r;

    /* Also without a change: the socket's file may have been removed, or the address may be free now. */
    r = listeners_set_socket(listeners, config->api_socket, group, config->api_socket_others, &err);
    if (r < 0) {
        log_error("The API stays at \"%s\": %s", before->api_socket, err_text(&err, r));
        keep(before, config, "api_socket");
        keep(before, config, "api_socket_group");
        keep(before, config, "api_socket_others");
    }
    err = (struct err){0};
    r = listeners_set_address(listeners, config->api_listen, &err);
    if (r < 0) {
        log_error("The API's address stays \"%s\": %s", before->api_listen, err_text(&err, r));
        keep(before, config, "api_listen");
    }
    err = (struct err){0};
    r = listeners_set_http(listeners, config->api_http_listen, config->api_http_role, &err);
    if (r < 0) {
        log_error("The API's address without TLS stays \"%s\": %s", before->api_http_listen,
                  err_text(&err, r));
        keep(before, config, "api_http_listen");
    }
    err = (struct err){0};
    r = listeners_set_metrics(listeners, config->metrics_listen, &err);
    if (r < 0) {
        log_error("The address for metrics stays \"%s\": %s", before->metrics_listen, err_text(&err, r));
        keep(before, config, "metrics_listen");
    }
}

static void report(const struct strlist *changed)
{
    _cleanup_(freep) char *names = strlist_join(changed, ", ");

    if (changed->count > 0)
        log_message(LOG_NOTICE, log_fields(MESSAGE_RELOADED), "The configuration was read again; changed: %s",
                    names);
    else
        log_message(LOG_NOTICE, log_fields(MESSAGE_RELOADED),
                    "The configuration was read again; nothing to change");
}

static void apply(const struct parts *parts, struct reading *reading)
{
    struct config *config = parts->config, before = *config;
    struct strlist changed = {0};

    sort_out(config, &reading->config, &changed);
    *config = reading->config;
    reading->config = (struct config){0};
    log_set_debug(config->verbosity > 0);
    apply_listeners(parts, &before, reading->group);
    if (strlist_has(&changed, "voters") && local_machine_is_member(parts->machine))
        worker_set_voters(parts->worker, config->voters);
    local_machine_describe(parts->machine); /* It borrows from the configuration. */
    if (reading->identity_status < 0)
        log_warn("Unable to refresh machine state: %s",
                 err_text(&reading->identity_err, reading->identity_status));
    else
        cluster_refresh_identity(parts->cluster, &reading->identity);
    worker_announce(parts->worker);
    leader_reconfigure(parts->leader);
    worker_reconfigure(parts->worker);
    membership_reconsider(parts->membership, &changed);
    worker_update_members(parts->worker);
    status_update(parts->status);
    report(&changed);
    strlist_done(&changed);
    config_done(&before);
}

/* ---- life of a reload ---- */

static void refuse(const char *why)
{
    _cleanup_(freep) char *reason = xasprintf("FLEET_REASON=%s", why);

    log_message(LOG_ERR, log_fields(MESSAGE_RELOAD_REFUSED, reason), "The configuration stays as it was: %s",
                why);
}

static void start(struct reload *reload);

static void on_read(uv_work_t *work, int status)
{
    struct reading *reading = CONTAINER_OF(work, struct reading, work);
    struct reload *reload = reading->reload;
    bool read = status == 0 && reading->status >= 0, again = reading->again;

    reload->reading = NULL;
    if (!reload->stopping && !again && read)
        apply(reload->parts, reading);
    else if (!reload->stopping && !again)
        refuse(err_text(&reading->err, reading->status));
    if (read) {
        config_done(&reading->config);
        if (reading->identity_status >= 0)
            identity_done(&reading->identity);
    }
    free(reading);
    if (reload->stopping)
        return;
    if (again)
        start(reload);
    else if (status_is_ready(reload->parts->status))
        sd_notify(0, "READY=1");
}

static void start(struct reload *reload)
{
    struct reading *reading = NEW0(struct reading);

    reading->reload = reload;
    reload->reading = reading;
    uv_queue_work(reload->parts->loop, &reading->work, read_all, on_read);
}

void reload_begin(struct reload *reload)
{
    log_info("Reloading configuration from %s",
             reload->config_file != NULL ? reload->config_file : CONFIG_FILE_DEFAULT);
    /* sd_notify(3): systemd needs the time to match the reload. */
    if (status_is_ready(reload->parts->status))
        sd_notifyf(0, "RELOADING=1\nMONOTONIC_USEC=%llu", (unsigned long long)(uv_hrtime() / 1000));
    if (reload->reading != NULL)
        reload->reading->again = true;
    else
        start(reload);
}

void reload_stop(struct reload *reload)
{
    reload->stopping = true;
    if (reload->reading != NULL) /* Fails if the thread has begun: then on_read() drops the result. */
        uv_cancel((uv_req_t *)&reload->reading->work);
}

struct reload *reload_new(const struct parts *parts, const char *config_file)
{
    struct reload *reload = NEW0(struct reload);

    reload->parts = parts;
    reload->config_file = xstrdup(config_file);
    return reload;
}

void reload_free(struct reload *reload)
{
    free(reload->config_file);
    free(reload);
}
