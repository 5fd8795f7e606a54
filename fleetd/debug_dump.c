/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/debug_dump.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <jansson.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetd/parts.h"
#include "units/state.h"

#define DUMP_MS    5000u /* After this time the rest is dropped, because stdout is read too slowly. */
#define DUMP_PIECE 4096u /* At most PIPE_BUF: poll() promises room for that. */

struct debug_dump {
    uv_work_t work;
    const struct parts *parts;
    bool busy; /* The thread writes 'text'. */
    char *text;
    size_t size;
    int status;
};

/* ---- what is said: the members of the first fleet (tests/COMPATIBILITY.md §5.5), and "Fleet", which is ours
 * ---- */

static void add_target(const char *name, enum unit_state desired, void *data)
{
    json_object_set_new(data, name, json_string(unit_state_to_string(desired)));
}

static json_t *unit_state(const struct parts *parts, const char *name, const char *load, const char *active,
                          const char *sub, const char *hash)
{
    if (*load == '\0') /* systemd has not answered yet. */
        return json_null();
    return json_pack("{s:s,s:s,s:s,s:s,s:s,s:s}", "LoadState", load, "ActiveState", active, "SubState", sub,
                     "MachineID", local_machine_identity(parts->machine)->machine_id, "UnitHash", hash,
                     "UnitName", name);
}

struct collection {
    const struct parts *parts;
    json_t *cache, *subscribed;
};

static void add_report(const Fleet__UnitReport *report, void *data)
{
    struct collection *to = data;

    json_object_set_new(to->cache, report->name,
                        unit_state(to->parts, report->name, report->load_state, report->active_state,
                                   report->sub_state, report->hash));
    json_array_append_new(to->subscribed, json_string(report->name));
}

static json_t *to_publish(const struct parts *parts)
{
    json_t *object = json_object();
    size_t count;
    Fleet__UnitReport *const *reports = worker_reports(parts->worker, &count);

    for (size_t i = 0; i < count; i++) {
        const Fleet__UnitReport *report = reports[i];

        json_object_set_new(object, report->name,
                            report->gone ? json_null()
                                         : unit_state(parts, report->name, report->load_state,
                                                      report->active_state, report->sub_state, report->hash));
    }
    return object;
}

static json_t *configuration(const struct parts *parts)
{
    json_t *object = json_object();

    for (size_t i = 0; config_key(i) != NULL; i++) {
        _cleanup_(freep) char *value = config_get(parts->config, config_key(i)->name);
        bool hidden = config_key(i)->secret && *value != '\0';

        json_object_set_new(object, config_key(i)->name, json_string(hidden ? "(secret)" : value));
    }
    return object;
}

static void add_place(const char *place, void *data)
{
    json_array_append_new(data, json_string(place));
}

static char *describe(const struct parts *parts)
{
    struct collection collection = {.parts = parts, .cache = json_object(), .subscribed = json_array()};
    _cleanup_(freep) char *status = status_json(parts), *line = NULL;
    json_t *targets = json_object(), *places = json_array(), *root;

    agent_each(worker_agent(parts->worker), add_report, &collection);
    agent_wanted_each(worker_agent(parts->worker), add_target, targets);
    listeners_each(api_service_listeners(parts->api_service), add_place, places);
    root = json_pack("{s:{s:{s:o}},s:{s:o,s:o},s:{s:o},s:{s:o,s:o,s:o,s:s}}", "Agent", "Cache",
                     "TargetStates", targets, "UnitStatePublisher", "Cache", collection.cache, "ToPublish",
                     to_publish(parts), "UnitStateGenerator", "Subscribed", collection.subscribed, "Fleet",
                     "Status", json_loads(status, 0, NULL), "Config", configuration(parts), "Listening",
                     places, "Summary", status_line(parts->status));
    line = root != NULL ? json_dumps(root, JSON_COMPACT) : NULL;
    json_decref(root);
    return xasprintf("%s\n", line != NULL ? line : "{}");
}

/* ---- saying it: in a thread, since stdout may be a pipe that nobody reads ---- */

static int write_piece(const char *text, size_t size, uint64_t deadline_ms)
{
    struct pollfd poll_fd = {.fd = STDOUT_FILENO, .events = POLLOUT};
    uint64_t now = now_ms();
    ssize_t n;
    int r;

    if (now >= deadline_ms)
        return -ETIMEDOUT;
    r = poll(&poll_fd, 1, (int)(deadline_ms - now));
    if (r <= 0)
        return r < 0 && errno != EINTR ? -errno : 0;
    n = write(STDOUT_FILENO, text, size < DUMP_PIECE ? size : DUMP_PIECE);
    if (n < 0)
        return errno == EINTR || errno == EAGAIN ? 0 : -errno;
    return (int)n;
}

static void write_all(uv_work_t *work)
{
    struct debug_dump *dump = CONTAINER_OF(work, struct debug_dump, work);
    uint64_t deadline_ms = now_ms() + DUMP_MS;
    size_t done = 0;

    while (done < dump->size && dump->status == 0) {
        int n = write_piece(dump->text + done, dump->size - done, deadline_ms);

        if (n < 0)
            dump->status = n;
        else
            done += (size_t)n;
    }
}

static void on_written(uv_work_t *work, int status)
{
    struct debug_dump *dump = CONTAINER_OF(work, struct debug_dump, work);

    if (dump->status < 0)
        log_warn("The state could not be written to stdout: %s", strerror(-dump->status));
    dump->busy = false;
    free(TAKE_PTR(dump->text));
}

void debug_dump_begin(struct debug_dump *dump)
{
    if (dump->busy) {
        log_warn("The state is still being written to stdout: ignoring the signal");
        return;
    }
    log_info("Dumping server state");
    dump->busy = true;
    dump->status = 0;
    dump->text = describe(dump->parts);
    dump->size = strlen(dump->text);
    uv_queue_work(dump->parts->loop, &dump->work, write_all, on_written);
}

struct debug_dump *debug_dump_new(const struct parts *parts)
{
    struct debug_dump *dump = NEW0(struct debug_dump);

    dump->parts = parts;
    return dump;
}

void debug_dump_free(struct debug_dump *dump)
{
    free(dump);
}
