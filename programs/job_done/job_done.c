/* SPDX-License-Identifier: Apache-2.0 */
/* fleet-job-done notes on this host's disk that a job has succeeded. It needs no fleetd.
 *
 * It is the command of the job's recorder (recorder.h), so it has none of the job's settings. systemd starts
 * it only after a start of the job that has neither failed nor been canceled by a stop. A start that a
 * condition has skipped leads here, too: so the program asks systemd how the run has ended. With --shared
 * it does that for many jobs (shared_recorder.h).
 *
 * Whatever fails here, the job has succeeded. fleetd then notes the success itself, if it runs. */
#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <systemd/sd-bus.h>

#include "base/cleanup.h"
#include "base/hex.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetd/agent/jobs/run_note.h"
#include "programs/job_done/shared_recorder.h"

#define SYSTEMD   "org.freedesktop.systemd1"
#define UNIT      SYSTEMD ".Unit"
#define SERVICE   SYSTEMD ".Service"
#define WORD_SIZE 32

#define ATTEMPTS_MAX 100u
#define RETRY_US     100000

/* The job's properties (org.freedesktop.systemd1(5)). */
struct job {
    char active_state[WORD_SIZE], result[WORD_SIZE];
    int conditions_met;
    uint32_t control_pid;
    uint32_t queued_id;                        /* Of its next start or stop; 0: none is queued. */
    uint64_t begin_us, cpu_ns, memory_peak;    /* UINT64_MAX: unknown. */
    char invocation[RUN_INVOCATION_SIZE];      /* "": it has not run. */
    char last_invocation[RUN_INVOCATION_SIZE]; /* Another one: the properties are of different runs. */
};

/* A question to systemd. */
struct property {
    const char *interface, *name, *type;
    void *value;
    bool is_optional, is_answered;
    int error;
};

/* Uses systemd's private socket, which works without D-Bus. */
static int connect_to_systemd(sd_bus **ret)
{
    const char *runtime = getenv("XDG_RUNTIME_DIR");
    const char *manager = getenv("MANAGERPID"); /* Only a user's systemd is not process 1. */
    const bool is_user = runtime != NULL && manager != NULL && !streq(manager, "1");
    char address[4096];
    int r = sd_bus_new(ret);

    snprintf(address, sizeof address, "unix:path=%s/systemd/private", is_user ? runtime : "/run");
    if (r >= 0)
        r = sd_bus_set_address(*ret, address);
    return r < 0 ? r : sd_bus_start(*ret);
}

static int read_invocation(sd_bus_message *m, char ret[static RUN_INVOCATION_SIZE])
{
    const void *id;
    size_t size;
    int r = sd_bus_message_enter_container(m, 'v', "ay");

    if (r >= 0)
        r = sd_bus_message_read_array(m, 'y', &id, &size);
    if (r >= 0 && size == RUN_INVOCATION_SIZE / 2)
        id_to_hex(id, size, ret);
    return r;
}

static int read_word(sd_bus_message *m, char ret[static WORD_SIZE])
{
    const char *word;
    const int r = sd_bus_message_read(m, "v", "s", &word);

    if (r >= 0)
        snprintf(ret, WORD_SIZE, "%s", word);
    return r;
}

static int on_property(sd_bus_message *m, void *data, sd_bus_error *ret_error)
{
    struct property *property = data;

    property->is_answered = true;
    if (sd_bus_message_is_method_error(m, NULL))
        property->error = -sd_bus_message_get_errno(m);
    else if (streq(property->type, "ay"))
        property->error = read_invocation(m, property->value);
    else if (streq(property->type, "s"))
        property->error = read_word(m, property->value);
    else if (streq(property->type, "(uo)"))
        property->error = sd_bus_message_read(m, "v", "(uo)", property->value, NULL);
    else
        property->error = sd_bus_message_read(m, "v", property->type, property->value);
    return 0;
}

static int await_property(sd_bus *bus, const struct property *property)
{
    int r = 0;

    while (r >= 0 && !property->is_answered) {
        r = sd_bus_process(bus, NULL);
        if (r == 0)
            r = sd_bus_wait(bus, UINT64_MAX); /* The call has a time limit. */
    }
    return r < 0 || property->is_optional ? r : property->error;
}

/* GetAll would take systemd several times as long, because some properties make it search the unit
 * directories. systemd answers in this order, and may do other work in between. So the state comes before
 * the result, and the run's id is read first and last. After an error the bus must not be used again. */
static int read_job(sd_bus *bus, const char *unit, struct job *job)
{
    struct property properties[] = {
        {.interface = UNIT, .name = "InvocationID", .type = "ay", .value = job->invocation},
        {.interface = UNIT, .name = "ActiveState", .type = "s", .value = job->active_state},
        {.interface = UNIT, .name = "ConditionResult", .type = "b", .value = &job->conditions_met},
        {.interface = UNIT, .name = "InactiveExitTimestamp", .type = "t", .value = &job->begin_us},
        {.interface = SERVICE, .name = "Result", .type = "s", .value = job->result},
        {.interface = SERVICE, .name = "ControlPID", .type = "u", .value = &job->control_pid},
        {.interface = SERVICE,
         .name = "CPUUsageNSec",
         .type = "t",
         .value = &job->cpu_ns,
         .is_optional = true},
        {.interface = SERVICE,
         .name = "MemoryPeak",
         .type = "t",
         .value = &job->memory_peak,
         .is_optional = true},
        {.interface = UNIT, .name = "Job", .type = "(uo)", .value = &job->queued_id},
        {.interface = UNIT, .name = "InvocationID", .type = "ay", .value = job->last_invocation},
    };
    _cleanup_(freep) char *path = NULL;
    int r = sd_bus_path_encode("/org/freedesktop/systemd1/unit", unit, &path);

    for (size_t i = 0; i < ARRAY_SIZE(properties) && r >= 0; i++)
        r = sd_bus_call_method_async(bus, NULL, SYSTEMD, path, "org.freedesktop.DBus.Properties", "Get",
                                     on_property, &properties[i], "ss", properties[i].interface,
                                     properties[i].name);
    for (size_t i = 0; i < ARRAY_SIZE(properties) && r >= 0; i++)
        r = await_property(bus, &properties[i]);
    return r;
}

static bool has_succeeded(const struct job *job)
{
    /* fleetd 2.6 made this program the job's last ExecStartPost=. After an upgrade, that line is in effect
     * until the new fleetd has reloaded systemd. */
    const bool is_last_step = job->control_pid == (uint32_t)getpid();
    /* "active": a drop-in of the host has set RemainAfterExit=yes. */
    const bool has_ended = streq(job->active_state, "inactive") || streq(job->active_state, "active");

    return (has_ended || is_last_step) && job->conditions_met && streq(job->result, "success") &&
           job->invocation[0] != '\0' && streq(job->invocation, job->last_invocation);
}

/* Writes the file under another name first, so that it is never incomplete. It is not synced: that would
 * delay every job. fleetd does it if the leader does not hear of the success soon (runs.h). */
static int write_note(const char *directory, const struct agent_run *run)
{
    char path[4096], new_path[4096 + 8], text[RUN_NOTE_SIZE];
    size_t size = run_note_format(run, text);
    int fd, r = 0;

    (void)mkdir(directory, 0700); /* This may be the first note here. */
    snprintf(path, sizeof path, "%s/%s", directory, run->invocation);
    snprintf(new_path, sizeof new_path, "%s.new", path);
    fd = open(new_path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0)
        return -errno;
    errno = ENOSPC; /* For a short write. */
    if (write(fd, text, size) != (ssize_t)size)
        r = -errno;
    if (close(fd) < 0 && r == 0)
        r = -errno;
    if (r == 0 && rename(new_path, path) < 0)
        r = -errno;
    if (r < 0)
        unlink(new_path);
    return r;
}

/* 'started' has the generation and the hash for which the run was started. */
static int note_success(const char *directory, const char *unit, const struct job *job, char *const *started)
{
    struct agent_run run = {
        .result = RUN_SUCCEEDED,
        .generation = strtoull(started[0], NULL, 10),
        .begin_ms = job->begin_us / 1000,
        .end_ms = wall_ms(),
        .cpu_usec = job->cpu_ns != UINT64_MAX ? job->cpu_ns / 1000 : 0,
        .memory_peak = job->memory_peak != UINT64_MAX ? job->memory_peak : 0,
    };
    _cleanup_(freep) char *link = run_note_link(directory, unit, run.generation, started[1]);
    int r;

    snprintf(run.unit, sizeof run.unit, "%s", unit);
    snprintf(run.hash, sizeof run.hash, "%s", started[1]);
    memcpy(run.invocation, job->invocation, sizeof run.invocation);
    r = write_note(directory, &run);
    return r == 0 && symlink(run.invocation, link) < 0 && errno != EEXIST ? -errno : r;
}

/* A shared_recorder_work. The arguments are UNIT GENERATION HASH [EARLIER_RUN GENERATION HASH]. */
static int record(sd_bus *bus, const char *directory, char *const *arguments, size_t count)
{
    struct job job = {0};
    int r;

    if (count != 3 && count != 6)
        return -EINVAL;
    r = read_job(bus, arguments[0], &job);
    /* systemd may have loaded a new revision, with new arguments, since the run began. */
    if (r >= 0 && has_succeeded(&job))
        r = note_success(directory, arguments[0], &job,
                         count == 6 && streq(arguments[3], job.invocation) ? &arguments[4] : &arguments[1]);
    return r < 0 ? r : job.queued_id != 0 || !streq(job.invocation, job.last_invocation);
}

/* systemd closes its connections and its socket when it executes itself again, as after an update. */
static int connect_and_record(const char *directory, char *const *arguments, size_t count)
{
    for (unsigned attempt = 1;; attempt++) {
        _cleanup_(sd_bus_close_unrefp) sd_bus *bus = NULL;
        int r = connect_to_systemd(&bus);

        if (r >= 0)
            r = record(bus, directory, arguments, count);
        if (r >= 0 || sd_bus_is_open(bus) > 0 || attempt == ATTEMPTS_MAX)
            return r;
        usleep(RETRY_US);
    }
}

int main(int argc, char **argv)
{
    _cleanup_(sd_bus_close_unrefp) sd_bus *bus = NULL;
    const bool is_shared = argc == 3 && streq(argv[2], "--shared");
    int r;

    if (!is_shared && argc != 5 && argc != 8) {
        fprintf(stderr,
                "usage: %s DIRECTORY {--shared | UNIT GENERATION HASH [EARLIER_RUN GENERATION HASH]}\n",
                argv[0]);
        return 2;
    }
    if (is_shared) { /* After an error, the job's own recorder tries again, and says why it fails. */
        if (connect_to_systemd(&bus) >= 0)
            shared_recorder_run(bus, argv[1], record);
        return 0;
    }
    r = connect_and_record(argv[1], &argv[2], (size_t)argc - 2);
    if (r < 0)
        fprintf(stderr, "cannot record the result of %s in %s: %s\n", argv[2], argv[1], strerror(-r));
    return r < 0;
}
