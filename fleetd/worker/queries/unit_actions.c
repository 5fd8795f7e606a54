/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/queries/unit_actions.h"

#include <errno.h>
#include <poll.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetd/http/json.h"

#define SYSTEMD "org.freedesktop.systemd1"
#define OBJECT  "/org/freedesktop/systemd1"
#define MANAGER SYSTEMD ".Manager"

#define WAKE_MS 1000u /* The longest single wait for a message. */

struct running {
    const struct unit_order *order;
    json_t *answers; /* The outcome for each unit. */
    json_t *jobs;    /* Maps each job that is waited for to its unit. */
    json_t *results; /* Maps each job to its result. A job may end before its unit is known. */
};

static const char *method_of(Fleet__UnitOrder order)
{
    return order == FLEET__UNIT_ORDER__UNIT_ORDER_RELOAD ? "ReloadUnit" : "TryRestartUnit";
}

static void refuse_unit(struct running *running, const char *unit, const char *text)
{
    http_json_set_text(json_object_get(running->answers, unit), "error", text);
}

/* ---- jobs ---- */

static void end_job(struct running *running, const char *job, const char *result)
{
    const char *unit = json_string_value(json_object_get(running->jobs, job));
    _cleanup_(freep) char *text = NULL;

    if (streq(result, "invalid")) /* systemd's result for a reload of a unit that does not run. */
        refuse_unit(running, unit, "it is not active there");
    else if (!streq(result, "done") && !streq(result, "skipped")) {
        text = xasprintf("its job ended with \"%s\"", result);
        refuse_unit(running, unit, text);
    }
    json_object_del(running->jobs, job);
}

static int on_job_removed(sd_bus_message *m, void *data, sd_bus_error *error)
{
    struct running *running = data;
    const char *job, *unit, *result;
    uint32_t id;

    if (sd_bus_message_read(m, "uoss", &id, &job, &unit, &result) < 0)
        return 0;
    if (json_object_get(running->jobs, job) != NULL)
        end_job(running, job, result);
    else if (json_object_get(running->answers, unit) != NULL)
        json_object_set_new(running->results, job, http_json_text(result));
    return 0;
}

static void expect_job(struct running *running, const char *unit, const char *job)
{
    const char *result = json_string_value(json_object_get(running->results, job));

    json_object_set_new(running->jobs, job, json_string(unit));
    if (result != NULL)
        end_job(running, job, result);
}

static bool sleep_on(sd_bus *bus, const struct unit_order *order, uint64_t now)
{
    struct pollfd fds[2] = {{.fd = order->cancel_fd, .events = POLLIN},
                            {.fd = sd_bus_get_fd(bus), .events = (short)sd_bus_get_events(bus)}};
    const uint64_t left = order->until_ms - now;

    return poll(fds, ARRAY_SIZE(fds), (int)(left < WAKE_MS ? left : WAKE_MS)) >= 0 && fds[0].revents == 0;
}

/* Waits until all jobs have ended, or until the deadline. */
static void wait_for_jobs(struct running *running, sd_bus *bus)
{
    const struct unit_order *order = running->order;
    const char *job;
    json_t *unit;
    int r = 0;

    while (json_object_size(running->jobs) > 0 && r >= 0) {
        const uint64_t now = now_ms();

        r = sd_bus_process(bus, NULL);
        if (r == 0 && (now >= order->until_ms || !sleep_on(bus, order, now)))
            break;
    }
    if (order->until_ms > 0)
        json_object_foreach (running->jobs, job, unit)
            refuse_unit(running, json_string_value(unit), "it is still in progress there");
}

/* ---- orders ---- */

/* Appends the property ExecStart, which has the type a(sasb). */
static int append_command(sd_bus_message *m, const struct strlist *argv)
{
    int r = sd_bus_message_open_container(m, 'r', "sv");

    if (r >= 0)
        r = sd_bus_message_append(m, "s", "ExecStart");
    if (r >= 0)
        r = sd_bus_message_open_container(m, 'v', "a(sasb)");
    if (r >= 0)
        r = sd_bus_message_open_container(m, 'a', "(sasb)");
    if (r >= 0)
        r = sd_bus_message_open_container(m, 'r', "sasb");
    if (r >= 0)
        r = sd_bus_message_append(m, "s", argv->items[0]);
    if (r >= 0)
        r = sd_bus_message_open_container(m, 'a', "s");
    for (size_t i = 0; i < argv->count && r >= 0; i++)
        r = sd_bus_message_append(m, "s", argv->items[i]);
    if (r >= 0)
        r = sd_bus_message_close_container(m);
    if (r >= 0)
        r = sd_bus_message_append(m, "b", 0);
    for (unsigned depth = 4; depth > 0 && r >= 0; depth--)
        r = sd_bus_message_close_container(m);
    return r;
}

static int start_command(const struct unit_order *order, sd_bus *bus, const char *unit, sd_bus_error *error,
                         sd_bus_message **ret_reply)
{
    _cleanup_(sd_bus_message_unrefp) sd_bus_message *m = NULL;
    const struct strlist *argv = order->command;
    int r = sd_bus_message_new_method_call(bus, &m, SYSTEMD, OBJECT, MANAGER, "StartTransientUnit");

    if (r >= 0)
        r = sd_bus_message_append(m, "ss", unit, "fail");
    if (r >= 0)
        r = sd_bus_message_open_container(m, 'a', "(sv)");
    if (r >= 0)
        r = sd_bus_message_append(m, "(sv)(sv)", "Type", "s", order->is_resident ? "exec" : "oneshot",
                                  "CollectMode", "s", "inactive-or-failed");
    if (r >= 0 && order->is_resident) /* It ends with fleetd, which needs it during a shutdown. */
        r = sd_bus_message_append(m, "(sv)", "DefaultDependencies", "b", false);
    if (r >= 0 && order->before != NULL)
        r = sd_bus_message_append(m, "(sv)", "Before", "as", 1, order->before);
    if (r >= 0 && order->input_fd != NULL)
        r = sd_bus_message_append(m, "(sv)", "StandardInputFileDescriptor", "h", *order->input_fd);
    if (r >= 0 && order->output_fd != NULL)
        r = sd_bus_message_append(m, "(sv)", "StandardOutputFileDescriptor", "h", *order->output_fd);
    if (r >= 0 && order->error_fd != NULL)
        r = sd_bus_message_append(m, "(sv)", "StandardErrorFileDescriptor", "h", *order->error_fd);
    if (r >= 0)
        r = sandbox_append_limits(m, order->kind);
    if (r >= 0)
        r = append_command(m, argv);
    if (r >= 0)
        r = sd_bus_message_close_container(m);
    if (r >= 0)
        r = sd_bus_message_append(m, "a(sa(sv))", 0);
    return r < 0 ? r : sd_bus_call(bus, m, 0, error, ret_reply);
}

static int call(struct running *running, sd_bus *bus, const char *unit, sd_bus_error *error)
{
    const struct unit_order *order = running->order;
    _cleanup_(sd_bus_message_unrefp) sd_bus_message *reply = NULL;
    const char *job;
    int r;

    switch (order->order) {
    case FLEET__UNIT_ORDER__UNIT_ORDER_KILL:
        return sd_bus_call_method(bus, SYSTEMD, OBJECT, MANAGER, "KillUnit", error, NULL, "ssi", unit,
                                  order->whom, order->signal);
    case FLEET__UNIT_ORDER__UNIT_ORDER_RESET_FAILED:
        return sd_bus_call_method(bus, SYSTEMD, OBJECT, MANAGER, "ResetFailedUnit", error, NULL, "s", unit);
    default: break;
    }
    if (order->command != NULL)
        r = start_command(order, bus, unit, error, &reply);
    else
        r = sd_bus_call_method(bus, SYSTEMD, OBJECT, MANAGER, method_of(order->order), error, &reply, "ss",
                               unit, "fail");
    if (r >= 0)
        r = sd_bus_message_read(reply, "o", &job);
    if (r >= 0)
        expect_job(running, unit, job);
    return r;
}

static void run_one(struct running *running, sd_bus *bus, const char *unit)
{
    _cleanup_(sd_bus_error_free) sd_bus_error error = SD_BUS_ERROR_NULL;
    int r;

    json_object_set_new(running->answers, unit, json_object());
    r = call(running, bus, unit, &error);
    if (running->order->order == FLEET__UNIT_ORDER__UNIT_ORDER_RESET_FAILED &&
        sd_bus_error_has_name(&error, SYSTEMD ".NoSuchUnit"))
        return; /* systemd forgets a unit that is stopped and has not failed. */
    if (r < 0)
        refuse_unit(running, unit,
                    error.message != NULL && error.message[0] != '\0' ? error.message : strerror(-r));
}

int unit_order_run(sd_bus *bus, const struct unit_order *order, json_t **ret, struct err *err)
{
    struct running running = {
        .order = order, .answers = json_object(), .jobs = json_object(), .results = json_object()};
    _cleanup_(sd_bus_slot_unrefp) sd_bus_slot *slot = NULL;
    int r = sd_bus_match_signal(bus, &slot, NULL, OBJECT, MANAGER, "JobRemoved", on_job_removed, &running);

    if (r >= 0)
        r = sd_bus_call_method(bus, SYSTEMD, OBJECT, MANAGER, "Subscribe", NULL, NULL, "");
    if (r >= 0 || r == -EEXIST) {
        for (size_t i = 0; i < order->unit_count; i++)
            run_one(&running, bus, order->units[i]);
        wait_for_jobs(&running, bus);
        *ret = json_incref(running.answers);
        r = 0;
    }
    json_decref(running.answers);
    json_decref(running.jobs);
    json_decref(running.results);
    return r < 0 ? err_set(err, r, "cannot query its systemd: %s", strerror(-r)) : 0;
}
