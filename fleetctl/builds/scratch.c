/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/builds/scratch.h"

#include <fcntl.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/wait.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "fleetctl/files/confinement.h"

#define STATUS_NOT_STARTED 127
#define STATUS_SIGNAL      128

/* /tmp is often in memory. */
static const char *directory(void)
{
    const char *given = getenv("TMPDIR") ?: "";

    return given[0] != '\0' ? given : "/var/tmp";
}

static int refuse(int r, struct err *err)
{
    return err_set(err, -EIO, "cannot write a temporary file in %s: %s; make room there, or set TMPDIR",
                   directory(), strerror(-r));
}

int scratch_write(int fd, const void *bytes, size_t size, struct err *err)
{
    const int r = file_write_all(fd, bytes, size);

    return r < 0 ? refuse(r, err) : 0;
}

int scratch_open(const char *text, struct err *err)
{
    _cleanup_(freep) char *path = xasprintf("%s/fleetctl-XXXXXX", directory());
    _cleanup_(closep) int fd = mkostemp(path, O_CLOEXEC);

    if (fd < 0 || unlink(path) < 0)
        return refuse(-errno, err);
    return scratch_write(fd, text, strlen(text), err) ?: TAKE_FD(fd);
}

/* A secret or an option of a build can name any variable of the builder. */
static void unset_own_variables(void)
{
    char **kept = environ;

    for (char **entry = environ; *entry != NULL; entry++)
        if (!str_has_prefix(*entry, OWN_VARIABLES_PREFIX))
            *kept++ = *entry;
    *kept = NULL;
}

pid_t scratch_start(const char *const *argv, const struct strlist *environment, int input_fd, int output_fd)
{
    const pid_t pid = fork();

    if (pid != 0)
        return pid < 0 ? -errno : pid;
    prctl(PR_SET_PDEATHSIG, SIGTERM);
    unset_own_variables();
    for (size_t i = 0; environment != NULL && i < environment->count; i++)
        putenv(environment->items[i]);
    if (input_fd < 0)
        input_fd = open("/dev/null", O_RDONLY | O_CLOEXEC);
    if (lseek(input_fd, 0, SEEK_SET) == 0 && dup2(input_fd, STDIN_FILENO) >= 0 &&
        dup2(output_fd, STDOUT_FILENO) >= 0)
        execvp(argv[0], (char *const *)argv);
    perror(argv[0]);
    _exit(STATUS_NOT_STARTED);
}

int scratch_wait(pid_t pid)
{
    int status;

    if (pid < 0 || TEMP_FAILURE_RETRY(waitpid(pid, &status, 0)) < 0)
        return STATUS_NOT_STARTED;
    return WIFEXITED(status) ? WEXITSTATUS(status) : STATUS_SIGNAL + WTERMSIG(status);
}

void scratch_remove_at_end(const char *path)
{
    sigset_t all, old;
    int ends[2];

    if (pipe2(ends, O_CLOEXEC) < 0)
        return;
    sigfillset(&all);
    sigprocmask(SIG_BLOCK, &all, &old);
    if (fork() == 0) {
        dup2(ends[0], STDIN_FILENO);
        closefrom(STDERR_FILENO + 1);
        if (read(STDIN_FILENO, &(char){0}, 1) == 0 && access(path, F_OK) == 0)
            execlp("rm", "rm", "-rf", "--", path, NULL);
        _exit(EXIT_SUCCESS);
    }
    sigprocmask(SIG_SETMASK, &old, NULL);
    close(ends[0]); /* The other end closes with fleetctl. */
}
