/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/client/tunnel.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/log.h"
#include "base/str.h"
#include "fleetctl/client/relay.h"
#include "fleetctl/client/ssh.h"
#include "fleetctl/client/ssh_errors.h"

/* One is in use; an earlier one may still be ending. */
#define PROCESSES_MAX 4
/* The time for ssh to end by itself, and again after SIGTERM. */
#define END_MS 2000

#define SSH_FAILED   255 /* ssh's own exit code. */
#define NO_SUCH_FILE 127 /* The exit code of the remote shell. */

#define REPORT_FD (STDERR_FILENO + 1)

struct process {
    pid_t pid;
    struct ssh_errors *errors;
};

struct tunnel {
    char *host;
    struct strlist argv;
    bool forwards; /* "fleetctl fd-forward" runs on the other host. */
    bool ignores_keys;
    int listener, handle; /* 'path' names 'handle'. */
    char *path;
    struct process processes[PROCESSES_MAX]; /* The oldest first. */
    size_t process_count;
    char *trouble; /* Why the last ssh has failed. */
};

/* Listens on a socket whose file is removed at once: no other process finds it, and nothing is left
 * behind. An abstract socket would not do: libcurl (as of 7.88) makes a new connection for every request
 * to such a socket. */
static int listen_unseen(struct tunnel *t, struct err *err)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    char directory[] = P_tmpdir "/fleetctl-XXXXXX";
    int r = 0;

    if (mkdtemp(directory) == NULL)
        return err_set(err, -errno, "%s: %s", directory, strerror(errno));
    snprintf(address.sun_path, sizeof address.sun_path, "%s/socket", directory);
    t->listener = socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (t->listener < 0 || bind(t->listener, (struct sockaddr *)&address, sizeof address) < 0 ||
        listen(t->listener, PROCESSES_MAX) < 0 ||
        (t->handle = open(address.sun_path, O_PATH | O_CLOEXEC)) < 0)
        r = err_set(err, -errno, "%s: %s", address.sun_path, strerror(errno));
    unlink(address.sun_path);
    rmdir(directory);
    t->path = xasprintf("/proc/self/fd/%d", t->handle);
    return r;
}

int tunnel_new(const struct ctl_options *o, const struct endpoint *endpoint, struct tunnel **ret,
               struct err *err)
{
    /* Disable the user's settings for logins: a terminal, the agent, forwardings, a command. */
    const char *const words[] = {"-T",
                                 "-a",
                                 "-o",
                                 "ClearAllForwardings=yes",
                                 "-o",
                                 "RemoteCommand=none",
                                 endpoint->socket == NULL ? "-W" : NULL,
                                 endpoint->host_port,
                                 NULL};
    _cleanup_(tunnel_freep) struct tunnel *t = NEW0(struct tunnel);
    int r;

    t->listener = t->handle = -1;
    t->host = xstrdup(o->tunnel);
    t->forwards = endpoint->socket != NULL;
    r = ssh_add_words(o, words, o->tunnel, &t->argv, err);
    if (r < 0)
        return err_prefix(err, r, "--tunnel");
    if (t->forwards) {
        _cleanup_(freep) char *path = ssh_quote(endpoint->socket);

        strlist_add(&t->argv, "--");
        strlist_take(&t->argv, xasprintf("fleetctl fd-forward %s", path));
    }
    strlist_take(&t->argv, NULL); /* execvp() needs it. */
    r = listen_unseen(t, err);
    if (r < 0)
        return r;
    *ret = TAKE_PTR(t);
    return 0;
}

const char *tunnel_path(const struct tunnel *t)
{
    return t->path;
}

void tunnel_ignore_keys(struct tunnel *t)
{
    /* Not for another thread than the main one: PR_SET_PDEATHSIG would end ssh with that thread. */
    t->ignores_keys = gettid() == getpid();
}

/* ---- ending ---- */

/* Whether the process ends within 'timeout_ms'. */
static bool ends_within(int pidfd, int timeout_ms)
{
    struct pollfd p = {.fd = pidfd, .events = POLLIN};
    int r;

    do
        r = poll(&p, 1, timeout_ms);
    while (r < 0 && errno == EINTR);
    return r > 0;
}

/* Waits for the process. Returns false if it had to be terminated: then its exit status means nothing. */
static bool reap(pid_t pid, int *ret_status)
{
    _cleanup_(closep) int pidfd = (int)syscall(SYS_pidfd_open, pid, 0); /* The wrapper needs glibc 2.36. */
    bool by_itself = pidfd >= 0 && ends_within(pidfd, END_MS);

    if (!by_itself) {
        kill(pid, SIGTERM);
        if (pidfd < 0 || !ends_within(pidfd, END_MS))
            kill(pid, SIGKILL);
    }
    while (waitpid(pid, ret_status, 0) < 0 && errno == EINTR)
        ;
    return by_itself;
}

static char *describe(const struct tunnel *t, int status)
{
    if (WIFSIGNALED(status))
        return xasprintf("ssh to %s was killed by signal %d", t->host, WTERMSIG(status));
    if (WEXITSTATUS(status) == 0)
        return NULL;
    if (WEXITSTATUS(status) == SSH_FAILED)
        return xasprintf("ssh to %s failed", t->host);
    if (t->forwards && WEXITSTATUS(status) == NO_SUCH_FILE)
        return xasprintf("fleetctl is not installed on %s", t->host);
    if (t->forwards)
        return xasprintf("fleetctl fd-forward on %s failed", t->host);
    return xasprintf("ssh to %s exited with status %d", t->host, WEXITSTATUS(status));
}

/* Its connection is closed, so it has read the end of its input. */
static void reap_oldest(struct tunnel *t)
{
    const struct process oldest = t->processes[0];
    int status = 0;

    free(t->trouble);
    t->trouble = reap(oldest.pid, &status) ? describe(t, status) : NULL;
    ssh_errors_free(oldest.errors);
    memmove(t->processes, t->processes + 1, --t->process_count * sizeof *t->processes);
}

/* ---- starting ---- */

/* Runs ssh with this stdin, stdout and stderr, or writes the errno to 'report'. */
_Noreturn static void run_ssh(const struct tunnel *t, int input, int output, int errors, int report)
{
    sigset_t blocked;

    sigemptyset(&blocked);
    if (t->ignores_keys) {
        sigaddset(&blocked, SIGINT);
        sigaddset(&blocked, SIGQUIT);
        prctl(PR_SET_PDEATHSIG, SIGTERM); /* Ctrl-C still ends a prompt for a password. */
    }
    sigprocmask(SIG_SETMASK, &blocked, NULL);
    signal(SIGPIPE, SIG_DFL);
    signal(SIGINT, SIG_DFL);
    dup2(input, STDIN_FILENO);
    dup2(output, STDOUT_FILENO);
    dup2(errors, STDERR_FILENO);
    dup3(report, REPORT_FD, O_CLOEXEC);
    /* curl's sockets are inherited. With our end of its own connection, ssh would never read the end of
     * its input. */
    closefrom(REPORT_FD + 1);
    execvp(t->argv.items[0], t->argv.items);
    file_write_all(REPORT_FD, &(int){errno}, sizeof(int));
    _exit(SSH_FAILED);
}

/* "ssh -W" runs no shell, so its output needs no relay. */
static int spawn(const struct tunnel *t, int fd, struct process *ret)
{
    _cleanup_(ssh_errors_freep) struct ssh_errors *errors = NULL;
    _cleanup_(closep) int relayed = -1;
    int report[2], error, r = ssh_errors_new(&errors);
    pid_t pid;

    if (r < 0)
        return r;
    if (t->forwards && (relayed = relay_start(fd)) < 0)
        return relayed;
    if (pipe2(report, O_CLOEXEC) < 0)
        return -errno;
    pid = fork();
    if (pid == 0)
        run_ssh(t, fd, t->forwards ? relayed : fd, ssh_errors_fd(errors), report[1]);
    error = pid < 0 ? errno : 0;
    close(report[1]);
    if (read(report[0], &error, sizeof error) > 0)
        waitpid(pid, NULL, 0);
    close(report[0]);
    if (error != 0)
        return -error;
    *ret = (struct process){.pid = pid, .errors = TAKE_PTR(errors)};
    return 0;
}

static void log_words(const struct tunnel *t)
{
    _cleanup_(strbuf_done) struct strbuf line = {0};

    for (size_t i = 0; t->argv.items[i] != NULL; i++)
        strbuf_addf(&line, "%s[%s]", i > 0 ? " " : "", t->argv.items[i]);
    log_debug("runs %s", line.text);
}

int tunnel_serve(struct tunnel *t, struct err *err)
{
    for (;;) {
        _cleanup_(closep) int fd = accept4(t->listener, NULL, NULL, SOCK_CLOEXEC);
        int r;

        if (fd < 0)
            return 0;
        if (t->process_count == PROCESSES_MAX)
            reap_oldest(t);
        log_words(t);
        r = spawn(t, fd, &t->processes[t->process_count]);
        if (r < 0)
            return err_set(err, -ENOTCONN, "cannot run ssh: %s", strerror(-r));
        t->process_count++;
    }
}

const char *tunnel_trouble(struct tunnel *t)
{
    while (t->process_count > 0)
        reap_oldest(t);
    return t->trouble;
}

void tunnel_free(struct tunnel *t)
{
    if (t == NULL)
        return;
    while (t->process_count > 0)
        reap_oldest(t);
    closep(&t->listener);
    closep(&t->handle);
    free(t->path);
    strlist_done(&t->argv);
    free(t->host);
    free(t->trouble);
    free(t);
}
