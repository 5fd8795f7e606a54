/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/program.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>

#include "base/cleanup.h"
#include "base/times.h"

static int start(const char *const *argv, const char *const *environment, int output_fd, int error_fd,
                 pid_t *ret)
{
    posix_spawn_file_actions_t files;
    int r;

    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_addopen(&files, STDIN_FILENO, "/dev/null", O_RDONLY, 0);
    posix_spawn_file_actions_adddup2(&files, output_fd, STDOUT_FILENO);
    posix_spawn_file_actions_adddup2(&files, error_fd, STDERR_FILENO);
    r = posix_spawnp(ret, argv[0], &files, NULL, (char *const *)argv, (char *const *)environment);
    posix_spawn_file_actions_destroy(&files);
    return -r;
}

/* Reads both pipes to their ends. */
static int read_all(struct pollfd pipes[2], struct strbuf *texts[2], uint64_t end_ms)
{
    char bytes[4096];

    while (pipes[0].fd >= 0 || pipes[1].fd >= 0) {
        const uint64_t now = now_ms();

        if (now >= end_ms || poll(pipes, 2, (int)(end_ms - now)) <= 0)
            return -ETIMEDOUT;
        for (size_t i = 0; i < 2; i++) {
            const ssize_t size = pipes[i].revents != 0 ? read(pipes[i].fd, bytes, sizeof bytes) : 0;

            if (size > 0)
                strbuf_add_bytes(texts[i], bytes, (size_t)size);
            else if (pipes[i].revents != 0)
                pipes[i].fd = -1;
            if (texts[i]->size > PROGRAM_OUTPUT_MAX)
                return -E2BIG;
        }
    }
    return 0;
}

static int open_pipe(int *ret_read, int *ret_write)
{
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) < 0)
        return -errno;
    *ret_read = ends[0];
    *ret_write = ends[1];
    return 0;
}

int program_run(const char *const *argv, const char *const *environment, uint64_t limit_ms,
                struct strbuf *output, struct strbuf *errors)
{
    _cleanup_(closep) int output_fd = -1, error_fd = -1;
    int its_output = -1, its_errors = -1, status, r = open_pipe(&output_fd, &its_output);
    pid_t pid = 0;

    if (r == 0)
        r = open_pipe(&error_fd, &its_errors);
    if (r == 0)
        r = start(argv, environment, its_output, its_errors, &pid);
    closep(&its_output);
    closep(&its_errors);
    if (r < 0)
        return r;
    r = read_all((struct pollfd[]){{.fd = output_fd, .events = POLLIN}, {.fd = error_fd, .events = POLLIN}},
                 (struct strbuf *[]){output, errors}, now_ms() + limit_ms);
    if (r < 0)
        kill(pid, SIGKILL);
    if (waitpid(pid, &status, 0) < 0)
        return -errno;
    return r < 0 ? r : WIFEXITED(status) ? WEXITSTATUS(status) : -EINTR;
}
