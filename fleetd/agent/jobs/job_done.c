/* SPDX-License-Identifier: Apache-2.0 */
/* fleet-job-done notes on this host's disk that a job has succeeded. It is the last ExecStartPost= of each
 * unit with RunOnce=yes (dropin.h), so it runs only if all commands of the unit have succeeded. A stop never
 * leads here, even if the process then ends with status 0.
 *
 * It needs no fleetd, and nothing but libc. It runs as root and outside of the unit's sandbox, but with the
 * unit's limits. Whatever fails here, the job has succeeded: systemd ignores the exit status. fleetd then
 * notes the success itself, if it runs. */
#include <config.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "fleetd/agent/jobs/run_note.h"

static uint64_t ms_of(struct timespec time)
{
    return (uint64_t)time.tv_sec * 1000 + (uint64_t)time.tv_nsec / 1000000;
}

/* When the run began: systemd has made a link with its InvocationID then. Only a user's systemd sets
 * XDG_RUNTIME_DIR. */
static uint64_t begin_ms(const char *unit)
{
    const char *user = getenv("XDG_RUNTIME_DIR");
    char path[4096];
    struct stat st;

    snprintf(path, sizeof path, "%s/systemd/units/invocation:%s", user != NULL ? user : "/run", unit);
    return lstat(path, &st) == 0 ? ms_of(st.st_mtim) : 0;
}

/* The unit's control group, below the place where version 2 is mounted. */
static void read_group(char *ret, size_t size)
{
    FILE *f = fopen("/proc/self/cgroup", "re");
    char line[4096], *end;

    ret[0] = '\0';
    while (f != NULL && fgets(line, sizeof line, f) != NULL)
        if (strncmp(line, "0::", 3) == 0)
            snprintf(ret, size, "%.*s", (int)strcspn(line + 3, "\n"), line + 3);
    if (f != NULL)
        fclose(f);
    end = strstr(ret, "/.control"); /* systemd's processes in a unit with Delegate=yes. */
    if (end != NULL && strcmp(end, "/.control") == 0)
        *end = '\0';
}

/* The number in a file of the control group, behind 'word'; 0: unknown. */
static uint64_t read_number(const char *group, const char *file, const char *word)
{
    static const char *const places[] = {"/sys/fs/cgroup", "/sys/fs/cgroup/unified"};
    char path[8192], line[256];
    uint64_t number = 0;

    for (size_t i = 0; i < sizeof places / sizeof places[0]; i++) {
        FILE *f;

        snprintf(path, sizeof path, "%s%s/%s", places[i], group, file);
        f = fopen(path, "re");
        if (f == NULL)
            continue;
        while (number == 0 && fgets(line, sizeof line, f) != NULL)
            if (strncmp(line, word, strlen(word)) == 0)
                number = strtoull(line + strlen(word), NULL, 10);
        fclose(f);
        return number;
    }
    return 0;
}

/* Writes the file under another name first, so that it is never incomplete. It is not synced: that would
 * delay every job. fleetd does it if the leader does not hear of the success soon (runs.h). */
static int write_note(const char *directory, const struct agent_run *run)
{
    char path[4096], new_path[4096 + 8], text[RUN_NOTE_SIZE];
    size_t size = run_note_format(run, text);
    int fd, error = 0;

    snprintf(path, sizeof path, "%s/%s", directory, run->invocation);
    snprintf(new_path, sizeof new_path, "%s.new", path);
    fd = open(new_path, O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
    if (fd < 0)
        return errno;
    if (write(fd, text, size) != (ssize_t)size)
        error = errno != 0 ? errno : ENOSPC;
    if (close(fd) < 0 && error == 0)
        error = errno;
    if (error == 0 && rename(new_path, path) < 0)
        error = errno;
    if (error != 0)
        unlink(new_path);
    return error;
}

int main(int argc, char **argv)
{
    const struct rlimit unlimited = {RLIM_INFINITY, RLIM_INFINITY};
    const char *invocation = getenv("INVOCATION_ID");
    struct agent_run run = {.result = RUN_SUCCEEDED};
    struct timespec now;
    char group[4096], **started; /* The generation and the content. */
    int error;

    if ((argc != 5 && argc != 8) || invocation == NULL ||
        !run_note_is_hex(invocation, RUN_INVOCATION_SIZE - 1)) {
        fprintf(stderr,
                "usage: %s DIRECTORY UNIT GENERATION HASH [EARLIER_RUN GENERATION HASH], by systemd\n",
                argv[0]);
        return 2;
    }
    /* systemd may have loaded new content, with new arguments, since the run began. */
    started = argc == 8 && strcmp(argv[5], invocation) == 0 ? &argv[6] : &argv[3];
    setrlimit(RLIMIT_FSIZE, &unlimited); /* The unit's LimitFSIZE= is for the unit. */
    clock_gettime(CLOCK_REALTIME, &now);
    snprintf(run.unit, sizeof run.unit, "%s", argv[2]);
    snprintf(run.invocation, sizeof run.invocation, "%s", invocation);
    snprintf(run.hash, sizeof run.hash, "%s", started[1]);
    run.generation = strtoull(started[0], NULL, 10);
    run.begin_ms = begin_ms(run.unit);
    run.end_ms = ms_of(now);
    read_group(group, sizeof group);
    run.cpu_usec = read_number(group, "cpu.stat", "usage_usec ");
    run.memory_peak = read_number(group, "memory.peak", "");
    (void)mkdir(argv[1], 0700); /* This may be the first note here. */
    error = write_note(argv[1], &run);
    if (error != 0)
        fprintf(stderr, "cannot note the success of %s in %s: %s\n", run.unit, argv[1], strerror(error));
    return error != 0;
}
