/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/files/text_diff.h"

#include <errno.h>
#include <spawn.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/output/output.h"

/* A file in memory that diff(1) can read by its path. */
static int memory_file(const char *text)
{
    _cleanup_(closep) int fd = memfd_create("unit", 0);
    const size_t size = strlen(text);

    if (fd < 0 || write(fd, text, size) != (ssize_t)size || lseek(fd, 0, SEEK_SET) < 0)
        return -errno;
    return TAKE_FD(fd);
}

static int print_output(int fd)
{
    const off_t size = lseek(fd, 0, SEEK_END);
    _cleanup_(freep) char *text = xcalloc(1, (size_t)size + 1);

    if (pread(fd, text, (size_t)size, 0) != size)
        return -EIO;
    print_content(text);
    return 0;
}

int text_diff_print(const char *old_label, const char *old_text, const char *new_label, const char *new_text)
{
    _cleanup_(closep) int old_fd = memory_file(old_text), new_fd = memory_file(new_text),
                          out = memory_file("");
    _cleanup_(freep) char *old_path = xasprintf("/dev/fd/%d", old_fd),
                          *new_path = xasprintf("/dev/fd/%d", new_fd);
    char *argv[] = {"diff",   "-u",     "--label", (char *)old_label, "--label", (char *)new_label,
                    old_path, new_path, NULL};
    posix_spawn_file_actions_t actions;
    int status, r;
    pid_t pid;

    if (old_fd < 0 || new_fd < 0 || out < 0)
        return DIFF_FAILED;
    posix_spawn_file_actions_init(&actions);
    posix_spawn_file_actions_adddup2(&actions, out, STDOUT_FILENO);
    r = posix_spawnp(&pid, argv[0], &actions, NULL, argv, environ);
    posix_spawn_file_actions_destroy(&actions);
    if (r != 0) {
        print_error("fleetctl diff needs the program diff: %s", strerror(r));
        return DIFF_FAILED;
    }
    if (waitpid(pid, &status, 0) != pid || !WIFEXITED(status) || print_output(out) < 0)
        return DIFF_FAILED;
    return WEXITSTATUS(status);
}
