/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/move/query.h"

#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <pthread.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/libexec.h"
#include "base/times.h"
#include "fleetd/worker/move/dependents.h"
#include "fleetd/worker/move/launcher.h"
#include "fleetd/worker/move/progress.h"
#include "fleetd/worker/queries/unit_state.h"
#include "fleetd/worker/queries/unit_status.h"
#include "protocol/limits.h"
#include "protocol/move_task.h"

#define POLL_MS   20
#define LINGER_MS 5000u

/* The service inherits the lock. A task of an ended session must not get it after one of the next session. */
static int lock(int fd, int cancel_fd, struct err *err)
{
    for (;;) {
        const bool is_locked = flock(fd, LOCK_EX | LOCK_NB) == 0;

        if (poll(&(struct pollfd){.fd = cancel_fd, .events = POLLIN}, 1, is_locked ? 0 : POLL_MS) > 0)
            return err_set(err, -ECANCELED, "the task was cancelled");
        if (is_locked)
            return 0;
    }
}

/* With KillMode=process, processes outlive their unit, and could write after the last copy. */
static int await_processes(sd_bus *bus, const char *unit, int cancel_fd, struct err *err)
{
    for (const uint64_t until_ms = now_ms() + LINGER_MS;;) {
        _cleanup_(json_decrefp) json_t *status = NULL;
        const int r = unit_status_read(bus, unit, UNIT_ANSWER_MAX, &status, err);
        const json_t *process = json_array_get(json_object_get(status, "processes"), 0);

        if (process == NULL)
            return r;
        if (now_ms() > until_ms || poll(&(struct pollfd){.fd = cancel_fd, .events = POLLIN}, 1, POLL_MS) > 0)
            return err_set(err, -EBUSY, "process %d has outlived %s, and may still write: use KillMode=mixed",
                           (int)json_integer_value(json_object_get(process, "pid")), unit);
    }
}

static void add_options(struct strlist *argv, const char *option, char *const *values, size_t count)
{
    for (size_t i = 0; i < count; i++)
        strlist_take(argv, xasprintf("--%s=%s", option, values[i]));
}

static void make_command(const Fleet__HostRequest *request, struct strlist *argv)
{
    const Fleet__MoveTask *task = request->move;

    strlist_take(argv, xasprintf("%s/fleet-move", libexec_directory()));
    strlist_take(argv, xasprintf("%u", task->kind));
    strlist_take(argv, xasprintf("%" PRIu64, task->move_id));
    strlist_take(argv, xasprintf("%u", task->required_count));
    if (task->refuses_setuid)
        strlist_add(argv, "--refuse-setuid");
    if (task->forces)
        strlist_add(argv, "--force");
    if (task->needs_both_slots)
        strlist_add(argv, "--both-slots");
    if (request->is_dry_run)
        strlist_add(argv, "--dry-run");
    if (task->mirror_id != 0) {
        strlist_take(argv, xasprintf("--mirror=%" PRIu64, task->mirror_id));
        strlist_take(argv, xasprintf("--tag=%" PRIu64, task->tag));
    }
    if (task->kind == MOVE_TASK_EXAMINE)
        strlist_take(argv, xasprintf("--generation=%" PRIu64, task->generation));
    add_options(argv, "unit", request->units, request->n_units);
    add_options(argv, "need", task->needs, task->n_needs);
    add_options(argv, "lacking", task->lacking, task->n_lacking);
    strlist_add(argv, "--");
    for (size_t i = 0; i < request->n_state_directories; i++)
        strlist_add(argv, request->state_directories[i]);
}

/* 'order' has the command and its streams. */
static int run_service(const Fleet__HostRequest *request, struct unit_order order, struct err *err)
{
    _cleanup_(freep) char *name =
        xasprintf(MOVE_SERVICE_PREFIX "%" PRIu64 "-%" PRIu64 ".service", now_ms(), request->id);
    _cleanup_(sd_bus_flush_close_unrefp) sd_bus *bus = NULL;
    int r = unit_status_connect(false, &bus, err);

    order.units = &name;
    order.unit_count = 1;
    order.kind = PROCESS_MOVE;
    order.until_ms = UINT64_MAX;
    for (size_t i = 0; i < request->n_units && move_task_needs_stop(request->move->kind) && r >= 0; i++)
        r = await_processes(bus, request->units[i], order.cancel_fd, err);
    return r < 0 ? r : unit_state_run(bus, order, err);
}

/* Returns the launcher's socket. */
static int start_launcher(const Fleet__HostRequest *request, char *program, int cancel_fd, struct err *err)
{
    const struct strlist argv = {.items = (char *[]){program, (char *)LAUNCHER_OPTION, program}, .count = 3};
    int ends[2], r;
    const struct unit_order order = {
        .command = &argv, .is_resident = true, .input_fd = &ends[1], .cancel_fd = cancel_fd};

    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) < 0)
        return err_set(err, -errno, "cannot create a socket: %s", strerror(errno));
    r = run_service(request, order, err);
    close(ends[1]);
    if (r < 0)
        close(ends[0]);
    return r < 0 ? r : ends[0];
}

/* A launcher that has ended, or takes no more tasks, is replaced. */
static int launch(const Fleet__HostRequest *request, const struct strlist *argv, const int *fds,
                  int cancel_fd, struct err *err)
{
    static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    static int launcher = -1;
    int r = 0;

    pthread_mutex_lock(&mutex);
    if (launcher < 0 || launcher_send(launcher, argv, fds) < 0) {
        closep(&launcher);
        launcher = start_launcher(request, argv->items[0], cancel_fd, err);
        r = launcher < 0 ? launcher : launcher_send(launcher, argv, fds);
        if (r < 0 && launcher >= 0)
            (void)err_set(err, r, "cannot start fleet-move: %s", strerror(-r));
    }
    pthread_mutex_unlock(&mutex);
    return r;
}

/* Reads a launched task's standard error to its end. */
static int await_task(int errors, int cancel_fd, struct err *err)
{
    struct pollfd fds[] = {{.fd = cancel_fd, .events = POLLIN}, {.fd = errors, .events = POLLIN}};
    char text[ERR_TEXT_MAX] = "", byte;

    for (size_t size = 0;;) {
        if (poll(fds, ARRAY_SIZE(fds), -1) < 0)
            continue;
        if (fds[0].revents != 0)
            return err_set(err, -ECANCELED, "the task was cancelled");
        if (read(errors, &byte, 1) != 1)
            return err_set(err, -EIO, "%s", size > 0 ? text : "fleet-move was killed");
        if (byte == LAUNCHER_SUCCESS)
            return 0;
        if (byte != '\n' && size < sizeof text - 1) /* The unit has chosen the names of the files. */
            text[size++] = (char)(byte >= ' ' && byte < 0x7f ? byte : '?');
    }
}

static int run_task(const Fleet__HostRequest *request, int file, int stream_fd, int cancel_fd,
                    struct err *err)
{
    _cleanup_(strlist_done) struct strlist argv = {0};
    const struct unit_order order = {.command = &argv,
                                     .input_fd = stream_fd >= 0 ? &stream_fd : NULL,
                                     .output_fd = &file,
                                     .cancel_fd = cancel_fd};
    int ends[2], r = lock(file, cancel_fd, err);

    if (r < 0)
        return r;
    make_command(request, &argv);
    if (request->move->mirror_id == 0 || request->move->mirror_id != request->move->move_id)
        return run_service(request, order, err);
    if (pipe2(ends, O_CLOEXEC) < 0)
        return err_set(err, -errno, "cannot create a pipe: %s", strerror(errno));
    r = launch(request, &argv, (int[]){ends[1], file, stream_fd}, cancel_fd, err);
    close(ends[1]);
    r = r ?: await_task(ends[0], cancel_fd, err);
    close(ends[0]);
    return r;
}

static json_t *find_dependents(const Fleet__HostRequest *request)
{
    _cleanup_(sd_bus_flush_close_unrefp) sd_bus *bus = NULL;

    return unit_status_connect(false, &bus, NULL) < 0
               ? json_array()
               : dependents_find(bus, &(struct strlist){.items = request->units, .count = request->n_units});
}

static json_t *describe(const struct transfer_progress *progress, enum move_task task)
{
    if (task == MOVE_TASK_EXAMINE)
        return json_pack("{s:I}", "condition", (json_int_t)progress->condition);
    if (task == MOVE_TASK_TAKE_OVER || task == MOVE_TASK_DIGEST)
        return json_pack("{s:I}", "digest", (json_int_t)progress->digest);
    if (task == MOVE_TASK_LOOK || task == MOVE_TASK_RECEIVE_ROUND)
        return json_pack("{s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:I}", "hasCopy",
                         (json_int_t)progress->has_copy, "ageMs", (json_int_t)progress->age_ms, "copyWallMs",
                         (json_int_t)progress->copy_wall_ms, "tag", (json_int_t)progress->tag, "empty",
                         (json_int_t)progress->empty, "generation", (json_int_t)progress->generation,
                         "damaged", (json_int_t)progress->is_damaged, "lacksSpace",
                         (json_int_t)progress->lacks_space);
    return json_pack("{s:I, s:I, s:I, s:I}", "pass", (json_int_t)progress->pass, "doneBytes",
                     (json_int_t)progress->done_bytes, "totalBytes", (json_int_t)progress->total_bytes,
                     "pauseMs", (json_int_t)progress->pause_ms);
}

/* One file is the move's lock, and has its progress. */
int move_query(const Fleet__HostRequest *request, int stream_fd, int cancel_fd, json_t **ret, struct err *err)
{
    _cleanup_(freep) char *path = xasprintf(MOVES_DIRECTORY "/%" PRIu64, move_query_queue(request->move));
    _cleanup_(closep) int file = -1;
    struct transfer_progress progress = {0};

    (void)mkdir(MOVES_DIRECTORY, 0700);
    file = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (file >= 0 && request->move->kind != MOVE_TASK_PROGRESS &&
        run_task(request, file, stream_fd, cancel_fd, err) < 0)
        return -EIO;
    if (file < 0 || pread(file, &progress, sizeof progress, 0) < 0)
        return err_set(err, -errno, "cannot open %s: %s", path, strerror(errno));
    *ret = describe(&progress, request->move->kind);
    if (request->move->kind == MOVE_TASK_CHECK_SOURCE && request->n_units > 0)
        json_object_set_new(*ret, "dependents", find_dependents(request));
    return 0;
}
