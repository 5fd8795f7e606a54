/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "programs/health/probe.h"

#include <arpa/inet.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/times.h"

#define TEXT_MAX     4096 /* Of a response's beginning, and of the end of a command's output. */
#define QUOTED_MAX   200
#define BODY_WAIT_MS 200
#define EXIT_POLL_MS 10
#define SLICE_MS     UINT64_C(50) /* The longest single wait. */

#define FORWARDED_HTTPS "X-Forwarded-Proto: https"

/* A clock that almost stands still while the unit is frozen for a copy of its data, as this process is then.
 */
static uint64_t running_ms(void)
{
    static uint64_t clock_ms, read_ms;
    const uint64_t now = now_ms();

    clock_ms += MIN(now - read_ms, 2 * SLICE_MS);
    read_ms = now;
    return clock_ms;
}

/* Returns whether the descriptor became ready before the deadline. */
static bool await(int fd, short events, uint64_t deadline)
{
    struct pollfd item = {.fd = fd, .events = events};

    for (uint64_t now = running_ms(); now < deadline; now = running_ms())
        if (poll(&item, 1, (int)MIN(deadline - now, SLICE_MS)) > 0)
            return true;
    return false;
}

static int timed_out(uint64_t timeout_ms, const char *what, struct err *err)
{
    _cleanup_(freep) char *time = duration_format(timeout_ms);

    return err_set(err, -ETIMEDOUT, "%s within %s", what, time);
}

/* Copies one line of foreign text, in printable ASCII. */
static void quote_line(const char *line, char ret[static QUOTED_MAX])
{
    size_t size = 0;

    for (; size < QUOTED_MAX - 1 && strchr("\r\n", line[size]) == NULL; size++)
        ret[size] = (char)(line[size] >= ' ' && line[size] < 0x7f ? line[size] : '?');
    ret[size] = '\0';
}

/* ---- TCP and HTTP ---- */

/* Returns the socket, or a negative errno. */
static int connect_to(const char *host, unsigned port, uint64_t deadline)
{
    struct sockaddr_in v4 = {.sin_family = AF_INET, .sin_port = htons((uint16_t)port)};
    struct sockaddr_in6 v6 = {.sin6_family = AF_INET6, .sin6_port = v4.sin_port};
    const bool is_v6 = inet_pton(AF_INET6, host, &v6.sin6_addr) == 1;
    _cleanup_(closep) int fd =
        socket(is_v6 ? AF_INET6 : AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
    socklen_t size = sizeof(int);
    int error = 0;

    if (fd < 0)
        return -errno;
    inet_pton(AF_INET, host, &v4.sin_addr);
    if (connect(fd, is_v6 ? (struct sockaddr *)&v6 : (struct sockaddr *)&v4, is_v6 ? sizeof v6 : sizeof v4) <
            0 &&
        errno != EINPROGRESS)
        return -errno;
    if (!await(fd, POLLOUT, deadline))
        return -ETIMEDOUT;
    if (getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &size) < 0)
        return -errno;
    return error != 0 ? -error : TAKE_FD(fd);
}

static int connect_to_target(const struct health_target *target, uint64_t deadline)
{
    int first, second;

    if (!streq(target->host, "localhost"))
        return connect_to(target->host, target->port, deadline);
    first = connect_to("127.0.0.1", target->port, deadline);
    second = first < 0 ? connect_to("::1", target->port, deadline) : -1;
    return second >= 0 ? second : first;
}

/* A close with unread data resets the connection, and many servers log that as an error. */
static void read_body(int fd)
{
    const uint64_t deadline = running_ms() + BODY_WAIT_MS;
    char text[TEXT_MAX];

    while (await(fd, POLLIN, deadline) && read(fd, text, sizeof text) > 0)
        ;
}

/* Sets *ret_status if there is a response. */
static int request(int fd, const struct health_target *target, const char *headers, uint64_t deadline,
                   unsigned *ret_status, struct err *err)
{
    _cleanup_(freep) char *head = xasprintf("GET %s HTTP/1.1\r\nHost: %s\r\nUser-Agent: fleet-health\r\n"
                                            "Accept: */*\r\nConnection: close\r\n%s\r\n",
                                            target->path, target->authority, headers);
    enum health_response response = HEALTH_RESPONSE_INCOMPLETE;
    char text[TEXT_MAX] = "", quoted[QUOTED_MAX];
    const char *line = text;

    if (send(fd, head, strlen(head), MSG_NOSIGNAL) < 0)
        return err_set(err, -errno, "cannot send the request: %s", strerror(errno));
    for (size_t size = 0; response == HEALTH_RESPONSE_INCOMPLETE && size < sizeof text - 1;) {
        ssize_t n;

        if (!await(fd, POLLIN, deadline))
            return -ETIMEDOUT;
        n = read(fd, text + size, sizeof text - 1 - size);
        if (n <= 0 && size == 0)
            return err_set(err, -ECONNRESET, "the connection was closed without a response");
        if (n <= 0)
            break;
        size += (size_t)n;
        response = health_response_judge(text, &line);
    }
    read_body(fd);
    *ret_status = health_response_status(line);
    quote_line(line, quoted);
    return response == HEALTH_RESPONSE_GOOD ? 0 : err_set(err, -EPROTO, "the response is \"%s\"", quoted);
}

/* A program that forces HTTPS redirects a plain request before it runs the page. So the check asks again, as
 * a proxy would. Only a server error counts: the program may refuse the check's host name there. */
static int look_behind_redirect(const struct health_target *target, uint64_t deadline, struct err *err)
{
    _cleanup_(closep) int fd = connect_to_target(target, deadline);
    struct err why = {0};
    unsigned status = 0;

    if (fd >= 0)
        request(fd, target, FORWARDED_HTTPS "\r\n", deadline, &status, &why);
    return status < 500 ? 0 : err_set(err, -EPROTO, "with " FORWARDED_HTTPS ", %s", why.text);
}

int probe_target(const struct health_target *target, uint64_t timeout_ms, struct err *err)
{
    const uint64_t deadline = running_ms() + timeout_ms;
    int r = connect_to_target(target, deadline);
    _cleanup_(closep) int fd = r >= 0 ? r : -1;
    unsigned status = 0;

    if (r == -EAFNOSUPPORT)
        return err_set(err, r, "cannot connect: RestrictAddressFamilies= needs AF_INET or AF_INET6");
    if (r < 0)
        return r == -ETIMEDOUT ? timed_out(timeout_ms, "no connection", err)
                               : err_set(err, r, "cannot connect: %s", strerror(-r));
    r = target->is_http ? request(fd, target, "", deadline, &status, err) : 0;
    if (r == 0 && status >= 300) {
        close(TAKE_FD(fd)); /* The program may serve one connection at a time. */
        return look_behind_redirect(target, deadline, err);
    }
    return r == -ETIMEDOUT ? timed_out(timeout_ms, "no response", err) : r;
}

/* ---- commands ---- */

struct output {
    char text[TEXT_MAX];
    size_t size;
};

/* Keeps the end of the output. Returns whether there was more. */
static bool output_read(struct output *output, int fd)
{
    ssize_t n;

    if (output->size > TEXT_MAX / 2) {
        memmove(output->text, output->text + output->size - QUOTED_MAX, QUOTED_MAX);
        output->size = QUOTED_MAX;
    }
    n = read(fd, output->text + output->size, TEXT_MAX - 1 - output->size);
    output->size += n > 0 ? (size_t)n : 0;
    return n > 0;
}

static void output_quote_last_line(struct output *output, char ret[static QUOTED_MAX])
{
    const char *newline;

    while (output->size > 0 && (unsigned char)output->text[output->size - 1] <= ' ')
        output->size--;
    output->text[output->size] = '\0';
    newline = memrchr(output->text, '\n', output->size);
    quote_line(newline != NULL ? newline + 1 : output->text, ret);
}

static void execute(char *const argv[], int output)
{
    setpgid(0, 0);
    dup2(output, STDOUT_FILENO);
    dup2(output, STDERR_FILENO);
    unsetenv("NOTIFY_SOCKET");
    execvp(argv[0], argv);
    dprintf(STDERR_FILENO, "cannot execute it: %s\n", strerror(errno));
    _exit(127);
}

/* The process stays a zombie, so that the number of its group stays in use. */
static bool has_ended(pid_t pid)
{
    siginfo_t info = {0};

    return waitid(P_PID, (id_t)pid, &info, WEXITED | WNOHANG | WNOWAIT) == 0 && info.si_pid != 0;
}

/* Returns false at the deadline. The end of the output says nothing: the command's children may keep it open.
 */
static bool await_exit(pid_t pid, int fd, struct output *output, uint64_t deadline)
{
    while (!has_ended(pid)) {
        if (running_ms() >= deadline)
            return false;
        if (await(fd, POLLIN, running_ms() + EXIT_POLL_MS) && !output_read(output, fd))
            fd = -1;
    }
    while (await(fd, POLLIN, running_ms() + 2) && output_read(output, fd) && running_ms() < deadline)
        ;
    return true;
}

int probe_command(char *const argv[], uint64_t timeout_ms, struct err *err)
{
    _cleanup_(closep) int reader = -1;
    struct output output = {0};
    char quoted[QUOTED_MAX];
    int ends[2], status = 0;
    bool in_time;
    pid_t pid;

    if (pipe2(ends, O_CLOEXEC) < 0)
        return err_set(err, -errno, "cannot create a pipe: %s", strerror(errno));
    reader = ends[0];
    pid = fork();
    if (pid == 0)
        execute(argv, ends[1]);
    close(ends[1]);
    if (pid < 0)
        return err_set(err, -errno, "cannot start a process: %s", strerror(errno));
    setpgid(pid, pid);
    in_time = await_exit(pid, reader, &output, running_ms() + timeout_ms);
    kill(-pid, SIGKILL);
    waitpid(pid, &status, 0);
    if (!in_time)
        return timed_out(timeout_ms, "no result", err);
    if (WIFEXITED(status) && WEXITSTATUS(status) == 0)
        return 0;
    output_quote_last_line(&output, quoted);
    return err_set(err, -EIO, "%s %d%s%s", WIFEXITED(status) ? "exit status" : "killed by signal",
                   WIFEXITED(status) ? WEXITSTATUS(status) : WTERMSIG(status), quoted[0] != '\0' ? ": " : "",
                   quoted);
}
