/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/ports/private_ports.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/log.h"
#include "fleetd/agent/containers/disk.h"
#include "fleetd/agent/containers/notes.h"
#include "fleetd/agent/ports/restricted.h"
#include "fleetd/agent/prepare/step.h"
#include "fleetd/agent/prepare/tokens.h"
#include "fleetd/agent/systemd/call.h"
#include "protocol/private_ports.h"

#define POLL_MS   10u    /* While an answer of fleet-ports is due. */
#define WATCH_MS  2000u  /* Otherwise, and between two starts of it. */
#define ANSWER_MS 30000u /* Then the lack of an answer is an error. */

static void outdate(struct agent *agent)
{
    if (!agent->private_ports.is_outdated)
        agent->private_ports.outdated_ms = uv_now(agent->loop);
    agent->private_ports.is_outdated = agent->prepare.changed = true;
    agent->private_ports.has_written_bridges = false;
    agent_wake(agent);
}

/* ---- the content of the list ---- */

static bool has_token(const struct private_ports *self, const char *prefix)
{
    NAME_SET_FOREACH (entry, &self->entries)
        if (str_has_prefix(entry->name, prefix))
            return true;
    return false;
}

/* Whether some rules hold with any value of the setting. */
static bool has_own_rules(const struct private_ports *self)
{
    return has_token(self, PORTS_RESTRICTED) || has_token(self, PRIVATE_ALWAYS);
}

bool private_ports_exist(const struct agent *agent)
{
    const struct private_ports *self = &agent->private_ports;

    return has_token(self, PORTS_HOST) || has_token(self, PRIVATE_AHEAD) || has_own_rules(self) ||
           (self->closes_all && has_token(self, PRIVATE_PLAIN));
}

static void list_plain_port(const struct private_ports *self, const char *kind, const char *token,
                            struct strbuf *to)
{
    _cleanup_(freep) char *entry = xasprintf("%s%s", kind, token + strlen(PRIVATE_PLAIN));

    if (self->closes_all && !name_set_has(&self->entries, entry))
        strbuf_addf(to, "%s\n", entry);
}

/* Restrictions hold with any value of the setting. */
static void list_token(const struct private_ports *self, const char *token, struct strbuf *to)
{
    const bool is_port = str_has_prefix(token, PORTS_HOST) || str_has_prefix(token, PORTS_SOCKET) ||
                         str_has_prefix(token, PORTS_CONTAINER);

    if (str_has_prefix(token, PRIVATE_PLAIN)) {
        list_plain_port(self, PORTS_HOST, token, to);
        list_plain_port(self, PORTS_SOCKET, token, to);
    } else if (str_has_prefix(token, PRIVATE_ALWAYS)) {
        const char *port = token + strlen(PRIVATE_ALWAYS);

        /* The token itself is for adopt_list(). */
        strbuf_addf(to, "%s\n" PORTS_HOST "%s\n" PORTS_SOCKET "%s\n", token, port, port);
    } else if (self->enabled || !is_port) {
        strbuf_addf(to, "%s\n", token);
    }
}

void private_ports_add(struct agent *agent, const char *token)
{
    if (name_set_add(&agent->private_ports.entries, token))
        outdate(agent);
}

void private_ports_collect(struct agent *agent, const struct strlist *used)
{
    struct name_set old = name_set_take(&agent->private_ports.entries);

    NAME_SET_FOREACH (entry, &old) {
        if (strlist_sorted_has(used, entry->name))
            name_set_add(&agent->private_ports.entries, entry->name);
        else
            outdate(agent);
    }
    name_set_done(&old);
    for (size_t i = 0; i < used->count; i++)
        private_ports_add(agent, used->items[i]);
}

static void add_machine(struct private_ports *self, const char *address)
{
    if (name_set_add(&self->machines, address))
        self->machines_digest += ports_address_digest(address);
}

static void set_enabled(struct agent *agent, bool enabled, bool closes_all)
{
    struct private_ports *self = &agent->private_ports;

    if (self->is_known && self->enabled == enabled && self->closes_all == closes_all)
        return;
    self->is_known = true;
    self->enabled = enabled;
    self->closes_all = closes_all;
    outdate(agent);
}

static void forget_machines(struct private_ports *self)
{
    name_set_done(&self->machines);
    self->machines_digest = PORTS_NO_MACHINES;
}

void private_ports_begin_session(struct agent *agent, const Fleet__SessionAccepted *accepted)
{
    set_enabled(agent, accepted->private_ports, accepted->all_ports);
    if (!private_ports_exist(agent)) /* The host does not ask for their changes. */
        forget_machines(&agent->private_ports);
}

void private_ports_receive(struct agent *agent, const Fleet__PrivatePorts *message)
{
    struct private_ports *self = &agent->private_ports;
    const uint64_t before = self->machines_digest;

    set_enabled(agent, message->enabled, message->all_ports);
    if (message->complete)
        forget_machines(self);
    for (size_t i = 0; i < message->n_added; i++)
        add_machine(self, message->added[i]);
    for (size_t i = 0; i < message->n_removed; i++) {
        if (name_set_has(&self->machines, message->removed[i]))
            self->machines_digest -= ports_address_digest(message->removed[i]);
        name_set_remove(&self->machines, message->removed[i]);
    }
    if (self->machines_digest != before)
        outdate(agent);
}

/* ---- the files ---- */

/* Takes over 'error', which may be NULL. */
static void set_error(struct private_ports *self, char *error)
{
    if (error != NULL && (self->error == NULL || !streq(error, self->error)))
        log_error("Cannot change the rules for private ports and restricted containers: %s", error);
    free(self->error);
    self->error = error;
}

static void set_confirmed(struct agent *agent, bool is_confirmed)
{
    if (agent->private_ports.is_confirmed && !is_confirmed)
        agent->private_ports.since_ms = uv_now(agent->loop);
    agent->private_ports.is_confirmed = is_confirmed;
}

static int write_list(const struct private_ports *self, const char *version, bool has_entries)
{
    _cleanup_(closep) int directory = open(self->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    _cleanup_(strbuf_done) struct strbuf text = {0};

    if (directory < 0)
        return -errno;
    strbuf_add(&text, version);
    if (has_entries) {
        NAME_SET_FOREACH (entry, &self->entries)
            list_token(self, entry->name, &text);
        NAME_SET_FOREACH (entry, &self->machines)
            strbuf_addf(&text, PORTS_MACHINE "%s\n", entry->name);
    }
    return file_replace(directory, PORTS_LIST, text.text, text.size, 0644);
}

static void update_list(struct agent *agent)
{
    struct private_ports *self = &agent->private_ports;
    const bool has_entries = self->enabled ? private_ports_exist(agent) : has_own_rules(self);
    _cleanup_(freep) char *version = NULL;
    int r;

    if (!has_entries && !self->has_entries) {
        self->is_outdated = false;
        return;
    }
    /* Without the machines' addresses, the rules would cut their connections to a service that runs. */
    if (has_entries && name_set_count(&self->machines) == 0 &&
        (self->closes_all || has_token(self, PRIVATE_ALWAYS)) &&
        uv_now(agent->loop) < self->outdated_ms + WATCH_MS)
        return;
    if (self->directory == NULL) {
        set_error(self, xstrdup("a fleetd with systemd_user cannot start " PORTS_SERVICE));
        return;
    }
    version = xasprintf("version=%" PRIu64 "\n", uv_hrtime());
    r = write_list(self, version, has_entries);
    if (r < 0) {
        set_error(self, xasprintf("cannot write %s/" PORTS_LIST ": %s", self->directory, strerror(-r)));
        return;
    }
    free(self->version);
    self->version = TAKE_PTR(version);
    self->has_entries = has_entries;
    self->is_outdated = false;
    set_confirmed(agent, false);
}

static void update_bridges(struct private_ports *self)
{
    _cleanup_(freep) char *present = podman_file_read(self->directory, PORTS_BRIDGE_LIST), *text = NULL;
    _cleanup_(strlist_done) struct strlist names = {0};
    _cleanup_(closep) int directory = open(self->directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int r = directory < 0 ? -errno : 0;

    NAME_SET_FOREACH (entry, &self->entries)
        if (str_has_prefix(entry->name, PORTS_BRIDGE))
            strlist_add(&names, entry->name + strlen(PORTS_BRIDGE));
    text = strlist_join(&names, "\n");
    self->has_written_bridges = streq(present ?: "", text);
    if (self->has_written_bridges)
        return;
    r = r ?: file_replace(directory, PORTS_BRIDGE_LIST, text, strlen(text), 0644);
    self->has_written_bridges = r >= 0;
    if (r < 0)
        log_warn("Cannot write %s/" PORTS_BRIDGE_LIST
                 ": %s. Containers on these bridges may not reach private "
                 "ports at service addresses",
                 self->directory, strerror(-r));
}

/* Its entries stay until the agent knows which ones are in use. */
static void adopt_list(struct private_ports *self)
{
    _cleanup_(freep) char *text =
        self->directory != NULL ? podman_file_read(self->directory, PORTS_LIST) : NULL;
    _cleanup_(strlist_done) struct strlist lines = {0};

    strlist_add_split(&lines, text != NULL ? text : "", '\n');
    if (lines.count == 0)
        return;
    self->version = xasprintf("%s\n", lines.items[0]);
    self->has_entries = lines.count > 1;
    self->is_confirmed = false;
    for (size_t i = 1; i < lines.count; i++) {
        if (str_has_prefix(lines.items[i], PORTS_MACHINE))
            add_machine(self, lines.items[i] + strlen(PORTS_MACHINE));
        else
            name_set_add(&self->entries, lines.items[i]);
        if (str_has_prefix(lines.items[i], PRIVATE_ALWAYS))
            i += 2; /* list_token() derives these lines. As entries, they would count as open ports. */
    }
}

/* ---- fleet-ports ---- */

static void on_started(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    if (error != NULL)
        set_error(&call->agent->private_ports,
                  xasprintf("cannot start " PORTS_SERVICE ": %s", systemd_error_text(error)));
}

static void watch_service(struct agent *agent)
{
    struct private_ports *self = &agent->private_ports;
    _cleanup_(freep) char *status = podman_file_read(self->status_directory, PORTS_STATUS);
    const uint64_t now_ms = uv_now(agent->loop);
    const char *answer =
        status != NULL && str_has_prefix(status, self->version) ? status + strlen(self->version) : NULL;
    bool is_too_old;

    restricted_set_refusals(agent, podman_file_read(self->status_directory, PORTS_REFUSALS));
    is_too_old = answer != NULL && self->refusals == NULL && has_token(self, PORTS_RESTRICTED);
    if (is_too_old)
        answer = NULL;
    set_confirmed(agent, answer != NULL && *answer == '\0');
    if (answer != NULL)
        set_error(self, *answer != '\0' ? xstrdup(answer) : NULL);
    else if (self->error == NULL && now_ms >= self->since_ms + ANSWER_MS)
        set_error(self, xstrdup(PORTS_SERVICE " does not respond"));
    if (answer == NULL && agent->attached &&
        (self->started_ms == 0 || now_ms >= self->started_ms + WATCH_MS)) {
        self->started_ms = now_ms;
        systemd_send(agent, systemd_new_job(agent, is_too_old ? "RestartUnit" : "StartUnit", PORTS_SERVICE),
                     on_started, NULL, 0);
    }
}

uint64_t private_ports_advance(struct agent *agent)
{
    struct private_ports *self = &agent->private_ports;

    if (!self->has_written_bridges && self->directory != NULL)
        update_bridges(self);
    if (self->is_outdated && self->is_known)
        update_list(agent);
    if (self->is_outdated && self->is_known)
        return uv_now(agent->loop) + WATCH_MS;
    if (self->is_confirmed && !self->has_entries) {
        set_error(self, NULL);
        return UINT64_MAX;
    }
    watch_service(agent);
    return uv_now(agent->loop) + (self->is_confirmed || self->error != NULL ? WATCH_MS : POLL_MS);
}

int private_ports_check(const struct agent *agent, const char **ret_error)
{
    const struct private_ports *self = &agent->private_ports;

    *ret_error = self->error;
    return self->error != NULL ? -EIO : self->is_confirmed && !self->is_outdated;
}

/* ---- what the leader is told ---- */

/* The ports of such a unit are unknown until its preparation has ended. */
static bool runs_without(const struct local_unit *unit, const char *token)
{
    if (unit == NULL || unit->state.active == ACTIVE_STATE_INACTIVE || unit->written == NULL)
        return false;
    return !strlist_has(&unit->written->tokens, token) &&
           memmem(unit->written->text, unit->written->size, "Announce", strlen("Announce")) != NULL &&
           revision_file(unit->written) != NULL &&
           unit_file_last(revision_file(unit->written), "X-Fleet", "Announce")[0] != '\0';
}

static bool knows_all_ports(const struct agent *agent)
{
    for (const struct preparation *p = agent->prepare.all; p != NULL; p = p->next)
        if (runs_without(p->unit, PRIVATE_STEP ":" PRIVATE_CHECKED) && container_is_unit(p->unit->written))
            return false;
    return agent->prepare.has_all_assignments || agent->units == NULL;
}

static bool knows_plain_ports(const struct agent *agent)
{
    for (const struct local_unit *unit = agent->units; unit != NULL; unit = unit->hh.next)
        if (runs_without(unit, PRIVATE_STEP ":" PRIVATE_CHECKED_ALL))
            return false;
    return true;
}

void private_ports_fill_health(const struct agent *agent, Fleet__HostHealth *health)
{
    const struct private_ports *self = &agent->private_ports;
    const char *error;
    const int r = private_ports_check(agent, &error);

    health->private_ports = self->enabled;
    health->all_ports = self->closes_all;
    if (r == 0)
        error = PORTS_SERVICE " has not changed the rules yet";
    else if (r > 0 && self->enabled && agent->podman.version[0] != '\0' && !knows_all_ports(agent))
        error = "the ports of a container that an older fleetd has started are unknown until it is prepared "
                "again; fleetctl status names a preparation that fails";
    else if (r > 0 && self->closes_all && !knows_plain_ports(agent))
        error = "a unit that has started before private_ports=all is not prepared again yet; fleetctl status "
                "names a preparation that fails, or a rollout that waits";
    else if (r > 0 && self->closes_all && has_token(self, PRIVATE_FOREIGN))
        error = "a unit announces a port on which another program has listened; fleetctl status UNIT has the "
                "port and the remedy";
    if (error != NULL)
        health->ports_error = (char *)error;
    NAME_SET_FOREACH (entry, &self->entries)
        health->open_ports += !self->enabled && str_has_prefix(entry->name, PORTS_HOST);
    if (private_ports_exist(agent))
        health->machines_digest = self->machines_digest;
}

/* ---- life ---- */

void private_ports_start(struct agent *agent, const struct agent_config *config)
{
    struct private_ports *self = &agent->private_ports;
    _cleanup_(strlist_done) struct strlist tokens = {0};

    *self = (struct private_ports){
        .directory = config->ports_directory,
        .status_directory = config->ports_status_directory,
        .machines_digest = PORTS_NO_MACHINES,
        .is_confirmed = true,
        .since_ms = uv_now(agent->loop),
    };
    adopt_list(self);
    prepare_used_tokens(agent, PRIVATE_STEP, &tokens);
    for (size_t i = 0; i < tokens.count; i++)
        name_set_add(&self->entries, tokens.items[i]);
    agent->prepare.changed = agent->prepare.changed || self->version != NULL;
}

void private_ports_close(struct agent *agent)
{
    struct private_ports *self = &agent->private_ports;

    name_set_done(&self->entries);
    name_set_done(&self->machines);
    free(TAKE_PTR(self->version));
    free(TAKE_PTR(self->error));
    free(TAKE_PTR(self->refusals));
}
