/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/machine/podman_version.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <sys/wait.h>

#include "base/cleanup.h"
#include "base/podman_generator.h"
#include "base/str.h"

#define ANSWER_MS 2000

/* Returns the generator's process, or a negative errno. */
static pid_t spawn_generator(int output_fd)
{
    char *const argv[] = {(char *)podman_generator_find(), "-version", NULL}, *const environment[] = {NULL};
    posix_spawn_file_actions_t actions;
    pid_t pid;
    int r = posix_spawn_file_actions_init(&actions);

    if (r != 0)
        return -r;
    r = posix_spawn_file_actions_adddup2(&actions, output_fd, STDOUT_FILENO);
    if (r == 0)
        r = posix_spawn(&pid, argv[0], &actions, NULL, argv, environment);
    posix_spawn_file_actions_destroy(&actions);
    return r != 0 ? -r : pid;
}

/* Leaves 'text', which is all zero, empty if there is no answer. */
static void ask_generator(char *text, size_t size)
{
    int fds[2];
    pid_t pid;

    if (pipe2(fds, O_CLOEXEC) < 0)
        return;
    pid = spawn_generator(fds[1]);
    close(fds[1]);
    if (pid > 0) {
        if (poll(&(struct pollfd){.fd = fds[0], .events = POLLIN}, 1, ANSWER_MS) > 0 &&
            read(fds[0], text, size - 1) > 0)
            text[strspn(text, "0123456789.-+abcdefghijklmnopqrstuvwxyz")] = '\0';
        kill(pid, SIGKILL);
        while (waitpid(pid, NULL, 0) < 0 && errno == EINTR)
            ;
    }
    close(fds[0]);
}

bool podman_version_refresh(struct podman_version *version)
{
    struct podman_version now = {0};
    bool changed;

    if (stat(podman_generator_find(), &now.file) < 0 && errno != ENOENT && errno != ENOTDIR)
        return false;
    if (now.file.st_ino == version->file.st_ino && now.file.st_size == version->file.st_size &&
        now.file.st_ctime == version->file.st_ctime)
        return false;
    if (S_ISREG(now.file.st_mode))
        ask_generator(now.text, sizeof now.text);
    if (S_ISREG(now.file.st_mode) && now.text[0] == '\0')
        snprintf(now.text, sizeof now.text, "unknown");
    changed = !streq(now.text, version->text);
    *version = now;
    return changed;
}
