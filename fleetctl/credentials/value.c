/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/credentials/value.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <termios.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/credentials/uses.h"

#define TERMINAL_LINE_MAX 4095u /* The kernel cuts a longer line (termios(3)). */
#define PASTE_MS          100   /* Input that follows a line within this time was pasted with it. */

/* For the signal handlers. */
static int terminal_fd = -1;
static struct termios with_echo, without_echo;

void credential_value_done(struct strbuf *value)
{
    if (value->text != NULL)
        explicit_bzero(value->text, value->capacity);
    strbuf_done(value);
}

/* Reads to the end of the input, or with 'one_line' to the end of a line. The buffer never moves, so that no
 * copy is left in memory. */
static int read_value(int fd, bool one_line, struct strbuf *ret, struct err *err)
{
    ret->capacity = CREDENTIAL_SIZE_MAX + 2;
    ret->text = xcalloc(ret->capacity, 1);
    while (ret->size <= CREDENTIAL_SIZE_MAX) {
        const ssize_t n = read(fd, ret->text + ret->size, CREDENTIAL_SIZE_MAX + 1 - ret->size);

        if (n < 0 && errno == EINTR)
            continue;
        if (n < 0)
            return err_set(err, -errno, "cannot read the value: %s", strerror(errno));
        ret->size += (size_t)n;
        if (n == 0)
            return 0;
        if (one_line && ret->text[ret->size - 1] == '\n') {
            ret->text[--ret->size] = '\0';
            return 0;
        }
    }
    return err_set(err, -E2BIG, "the value is larger than the limit of %u KiB", CREDENTIAL_SIZE_MAX / 1024);
}

static void on_signal(int number)
{
    const int saved = errno;

    tcsetattr(terminal_fd, TCSAFLUSH, number == SIGCONT ? &without_echo : &with_echo);
    if (number != SIGCONT) {
        signal(number, SIG_DFL);
        raise(number);
    }
    errno = saved;
}

/* A shell switches the echo on while the program is stopped, so SIGCONT is among them. */
static void handle_signals(void (*handler)(int))
{
    static const int numbers[] = {SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGCONT};

    for (size_t i = 0; i < ARRAY_SIZE(numbers); i++)
        signal(numbers[i], handler);
}

static int read_terminal(int fd, const char *question, struct strbuf *ret, struct err *err)
{
    struct pollfd more = {.fd = fd, .events = POLLIN};
    struct termios bytewise;
    int r;

    if (tcgetattr(fd, &with_echo) < 0)
        return err_set(err, -errno, "cannot switch the terminal's echo off: %s", strerror(errno));
    without_echo = with_echo;
    without_echo.c_lflag = (without_echo.c_lflag | ICANON) & ~(tcflag_t)(ECHO | ECHONL);
    bytewise = without_echo;
    bytewise.c_lflag &= ~(tcflag_t)ICANON;
    terminal_fd = fd;
    handle_signals(on_signal);
    tcsetattr(fd, TCSANOW, &without_echo);
    fprintf(stderr, "%s (not shown): ", question);
    r = read_value(fd, true, ret, err);
    tcsetattr(fd, TCSANOW, &bytewise); /* So that poll() also sees a line without its end. */
    if (r >= 0 &&
        (ret->size >= TERMINAL_LINE_MAX || (poll(&more, 1, PASTE_MS) > 0 && more.revents == POLLIN)))
        r = err_set(err, -EINVAL,
                    "a terminal takes only one line of less than %u bytes: use --file or a pipe",
                    TERMINAL_LINE_MAX);
    tcsetattr(fd, TCSAFLUSH, &with_echo); /* The shell must not get the rest. */
    handle_signals(SIG_DFL);
    fputc('\n', stderr);
    return r;
}

int credential_value_ask(const char *question, struct strbuf *ret, struct err *err)
{
    return read_terminal(STDIN_FILENO, question, ret, err);
}

int credential_value_read(const char *path, const char *name, struct strbuf *ret, struct err *err)
{
    _cleanup_(freep) char *question = xasprintf("Value of credential %s", name);
    _cleanup_(closep) int own = -1;
    int fd = STDIN_FILENO;

    if (path != NULL && !streq(path, "-")) {
        own = open(path, O_RDONLY | O_CLOEXEC | O_NOCTTY);
        if (own < 0)
            return err_set(err, -errno, "cannot open %s: %s", path, strerror(errno));
        fd = own;
    }
    return isatty(fd) ? read_terminal(fd, question, ret, err) : read_value(fd, false, ret, err);
}
