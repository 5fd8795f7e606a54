/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/systemd/call.h"

#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hex.h"
#include "base/log.h"
#include "base/str.h"

#define DELIVER_TIMEOUT_US (5 * 1000 * 1000u)

#define OBJECT   "/org/freedesktop/systemd1"
#define MANAGER  SYSTEMD ".Manager"
#define UNIT     SYSTEMD ".Unit"
#define JOB_PATH OBJECT "/job/"

/* The limit for calls under way. The system bus allows 128 unanswered calls, systemd's private socket any
 * number. */
#define CALLS_MAX_BUS    100u
#define CALLS_MAX_DIRECT 4096u

static void call_free(struct systemd_call *call)
{
    DL_DELETE(call->agent->calls, call);
    call->agent->call_count--;
    sd_bus_slot_unref(call->slot);
    free(call->units);
    free(call);
}

static int on_reply(sd_bus_message *m, void *data, sd_bus_error *ret_error)
{
    struct systemd_call *call = data;
    struct agent *agent = call->agent;

    if (sd_bus_is_open(agent->sd) <= 0) { /* sd-bus ends the calls itself; agent_detach() follows. */
        bus_fail(agent->bus, "systemd has closed the connection");
        return 0;
    }
    call->reply(call, m, sd_bus_message_get_error(m));
    call_free(call);
    agent_wake(agent);
    return 0;
}

bool systemd_calls_full(const struct agent *agent)
{
    return agent->call_count >= (agent->direct ? CALLS_MAX_DIRECT : CALLS_MAX_BUS);
}

static sd_bus_message *new_call(struct agent *agent, const char *path, const char *interface,
                                const char *member)
{
    sd_bus_message *m = NULL;
    int r = sd_bus_message_new_method_call(agent->sd, &m, SYSTEMD, path, interface, member);

    if (r < 0)
        bus_fail(agent->bus, strerror(-r));
    return m;
}

sd_bus_message *systemd_new_call(struct agent *agent, const char *method, const char *types, ...)
{
    sd_bus_message *m = new_call(agent, OBJECT, MANAGER, method);
    va_list ap;

    va_start(ap, types);
    if (m != NULL)
        sd_bus_message_appendv(m, types, ap);
    va_end(ap);
    return m;
}

/* The caller owns the path. */
static char *unit_path(const char *unit)
{
    char *path;

    if (sd_bus_path_encode(OBJECT "/unit", unit, &path) < 0)
        abort(); /* Out of memory. */
    return path;
}

static sd_bus_message *new_get(struct agent *agent, const char *path, const char *interface,
                               const char *property)
{
    sd_bus_message *m = new_call(agent, path, "org.freedesktop.DBus.Properties", "Get");

    if (m != NULL)
        sd_bus_message_append(m, "ss", interface, property);
    return m;
}

static sd_bus_message *new_get_unit(struct agent *agent, const char *unit, const char *interface,
                                    const char *property)
{
    _cleanup_(freep) char *path = unit_path(unit);

    return new_get(agent, path, interface, property);
}

sd_bus_message *systemd_new_get(struct agent *agent, const char *unit, const char *property)
{
    return new_get_unit(agent, unit, UNIT, property);
}

sd_bus_message *systemd_new_get_service(struct agent *agent, const char *service, const char *property)
{
    return new_get_unit(agent, service, SYSTEMD ".Service", property);
}

sd_bus_message *systemd_new_get_all(struct agent *agent, const char *unit, const char *interface)
{
    _cleanup_(freep) char *path = unit_path(unit);
    sd_bus_message *m = new_call(agent, path, "org.freedesktop.DBus.Properties", "GetAll");

    if (m != NULL)
        sd_bus_message_append(m, "s", interface);
    return m;
}

sd_bus_message *systemd_new_get_own(struct agent *agent, const char *property)
{
    return new_get(agent, OBJECT, MANAGER, property);
}

void systemd_send(struct agent *agent, sd_bus_message *m, systemd_reply *reply,
                  struct local_unit *const *units, size_t count)
{
    struct systemd_call *call;
    int r;

    if (m == NULL)
        return;
    call = NEW0(struct systemd_call);
    *call = (struct systemd_call){.agent = agent, .reply = reply, .count = count};
    call->units = xmemdup(units, count * sizeof *units);
    DL_APPEND(agent->calls, call);
    agent->call_count++;
    r = sd_bus_call_async(agent->sd, &call->slot, m, on_reply, call, 0);
    sd_bus_message_unref(m);
    if (r < 0)
        bus_fail(agent->bus, strerror(-r)); /* The call ends with the connection. */
}

void systemd_send_tagged(struct agent *agent, sd_bus_message *m, systemd_reply *reply,
                         struct local_unit *unit, uint64_t tag)
{
    if (m == NULL)
        return;
    systemd_send(agent, m, reply, &unit, unit != NULL);
    agent->calls->prev->tag = tag; /* The newest call. */
}

const char *systemd_error_text(const sd_bus_error *error)
{
    return error->message != NULL && error->message[0] != '\0' ? error->message : error->name;
}

bool systemd_failed_to_load(const sd_bus_error *error)
{
    return strstr(systemd_error_text(error), " failed to load ") != NULL;
}

bool systemd_is_transient(const sd_bus_error *error)
{
    static const char *const names[] = {SYSTEMD ".ShuttingDown", SYSTEMD ".TransactionIsDestructive",
                                        SYSTEMD ".DiskFull"};

    return STR_INDEX(names, error->name) >= 0 ||
           (!str_has_prefix(error->name, SYSTEMD ".") && !systemd_failed_to_load(error));
}

uint32_t systemd_job_id(const char *path)
{
    return str_has_prefix(path, JOB_PATH) ? (uint32_t)strtoul(path + strlen(JOB_PATH), NULL, 10) : 0;
}

void systemd_ignore_reply(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
}

sd_bus_message *systemd_new_job(struct agent *agent, const char *method, const char *unit)
{
    return systemd_new_call(agent, method, "ss", unit, "replace");
}

void systemd_reset_failed(struct agent *agent, const char *unit)
{
    systemd_send(agent, systemd_new_call(agent, "ResetFailedUnit", "s", unit), systemd_ignore_reply, NULL, 0);
}

sd_bus_message *systemd_new_for_units(struct agent *agent, const char *method,
                                      struct local_unit *const *units, size_t count)
{
    sd_bus_message *m = systemd_new_call(agent, method, "");

    if (m == NULL)
        return NULL;
    sd_bus_message_open_container(m, 'a', "s");
    for (size_t i = 0; i < count; i++)
        sd_bus_message_append(m, "s", units[i]->name);
    sd_bus_message_close_container(m);
    return m;
}

void systemd_retry_alone(struct systemd_call *call, const char *verb, const sd_bus_error *error,
                         void (*send)(struct agent *, struct local_unit *const *, size_t))
{
    if (call->count == 1) {
        agent_unit_set_idle(call->agent, call->units[0]);
        agent_unit_fail(call->agent, call->units[0], verb, systemd_error_text(error));
        return;
    }
    for (size_t i = 0; i < call->count; i++)
        send(call->agent, &call->units[i], 1);
}

int systemd_read_row(sd_bus_message *m, struct systemd_row *row)
{
    return sd_bus_message_read(m, SYSTEMD_ROW, &row->id, &row->description, &row->load_state,
                               &row->active_state, &row->sub_state, &row->following, &row->path, &row->job_id,
                               &row->job_type, &row->job_path);
}

static int read_property(sd_bus_message *m, const struct systemd_property *properties, size_t count)
{
    const char *name;
    const int r = sd_bus_message_read(m, "s", &name);

    if (r < 0)
        return r;
    for (const struct systemd_property *p = properties; p < properties + count; p++)
        if (streq(name, p->name))
            return p->type != NULL ? sd_bus_message_read(m, "v", p->type, p->value) : p->read(m, p->value);
    return sd_bus_message_skip(m, "v");
}

int systemd_read_properties(sd_bus_message *m, const struct systemd_property *properties, size_t count)
{
    int r = sd_bus_message_enter_container(m, 'a', "{sv}");

    while (r >= 0 && (r = sd_bus_message_enter_container(m, 'e', "sv")) > 0) {
        r = read_property(m, properties, count);
        if (r >= 0)
            r = sd_bus_message_exit_container(m);
    }
    return r;
}

int systemd_read_job_id(sd_bus_message *m, void *ret)
{
    const char *path;

    return sd_bus_message_read(m, "v", "(uo)", ret, &path);
}

int systemd_read_invocation(sd_bus_message *m, void *ret)
{
    const void *id;
    size_t size = 0;
    int r = sd_bus_message_enter_container(m, 'v', "ay");

    if (r > 0)
        r = sd_bus_message_read_array(m, 'y', &id, &size);
    if (r >= 0 && size == AGENT_INVOCATION_SIZE / 2)
        id_to_hex(id, size, ret);
    return r >= 0 ? sd_bus_message_exit_container(m) : r;
}

int systemd_send_and_wait(struct agent *agent, sd_bus_message *m)
{
    const int r = m != NULL ? sd_bus_call(agent->sd, m, DELIVER_TIMEOUT_US, NULL, NULL) : -ENOTCONN;

    sd_bus_message_unref(m);
    return r;
}

void systemd_calls_deliver(struct agent *agent)
{
    int r;

    if (!agent->attached || agent->calls == NULL)
        return;
    /* systemd handles calls in their order. */
    r = systemd_send_and_wait(agent, systemd_new_get_own(agent, "Version"));
    if (r < 0)
        log_warn("systemd has not confirmed the last requests: %s; the next start of fleetd repeats them",
                 strerror(-r));
}

void systemd_calls_drop(struct agent *agent)
{
    agent->trial = (struct agent_trial){0};
    agent->timer_trial = 0;
    while (agent->calls != NULL)
        call_free(agent->calls);
    agent->linking = agent->removing = agent->checking = agent->reload_asked = false;
    agent->templates.asking = false;
    agent->templates.changed = true;
}
