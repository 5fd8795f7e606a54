/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/output/terminal.h"

#include <errno.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#include "base/cleanup.h"
#include "base/str.h"

#define HIDE_CURSOR "\033[?25l"
#define SHOW_CURSOR "\033[?25h"
#define HOME        "\033[H"
#define CLEAR_LINE  "\033[K"
#define CLEAR_BELOW "\033[J"

static struct termios saved;
static int both_fd = -1, ctrl_c_fd = -1;

bool terminal_has_person(void)
{
    return isatty(STDIN_FILENO) && isatty(STDOUT_FILENO) && getenv("CI") == NULL;
}

bool terminal_confirm(const char *question)
{
    char answer[8] = "";

    fflush(stdout);
    fprintf(stderr, "%s [y/N] ", question);
    return fgets(answer, sizeof answer, stdin) != NULL &&
           (strcasecmp(answer, "y\n") == 0 || strcasecmp(answer, "yes\n") == 0);
}

bool terminal_is_there(void)
{
    const char *kind = getenv("TERM");

    return isatty(STDIN_FILENO) && isatty(STDOUT_FILENO) && kind != NULL && !streq(kind, "dumb");
}

/* Also called by a signal handler. */
static void put_back(void)
{
    static const char show[] = SHOW_CURSOR;

    tcsetattr(STDIN_FILENO, TCSADRAIN, &saved);
    if (write(STDOUT_FILENO, show, sizeof show - 1) < 0)
        return; /* The terminal has gone. */
}

static void on_end(int number)
{
    put_back();
    raise(number); /* SA_RESETHAND: ends the process now. */
}

static int watch(int epoll, int fd)
{
    struct epoll_event event = {.events = EPOLLIN, .data.fd = fd};

    return epoll_ctl(epoll, EPOLL_CTL_ADD, fd, &event) < 0 ? -errno : 0;
}

int terminal_begin(int interrupt_fd)
{
    struct sigaction action = {.sa_handler = on_end, .sa_flags = (int)SA_RESETHAND};
    struct termios raw;
    int r;

    if (tcgetattr(STDIN_FILENO, &saved) < 0)
        return -errno;
    both_fd = epoll_create1(EPOLL_CLOEXEC);
    if (both_fd < 0)
        return -errno;
    r = watch(both_fd, interrupt_fd);
    if (r >= 0)
        r = watch(both_fd, STDIN_FILENO);
    if (r < 0) {
        closep(&both_fd);
        return r;
    }
    ctrl_c_fd = interrupt_fd;
    sigaction(SIGTERM, &action, NULL);
    sigaction(SIGHUP, &action, NULL);
    raw = saved;
    raw.c_lflag &= ~(tcflag_t)(ICANON | ECHO);
    raw.c_cc[VMIN] = 1;
    raw.c_cc[VTIME] = 0;
    raw.c_cc[VSUSP] = _POSIX_VDISABLE; /* The shell would get the terminal as it is. */
    tcsetattr(STDIN_FILENO, TCSADRAIN, &raw);
    fputs(HIDE_CURSOR, stdout);
    return both_fd;
}

void terminal_end(void)
{
    fflush(stdout);
    put_back();
    signal(SIGTERM, SIG_DFL);
    signal(SIGHUP, SIG_DFL);
    closep(&both_fd);
    both_fd = -1;
}

int terminal_key(uint64_t ms)
{
    struct pollfd fds[] = {{.fd = ctrl_c_fd, .events = POLLIN}, {.fd = STDIN_FILENO, .events = POLLIN}};
    char key;

    if (poll(fds, ARRAY_SIZE(fds), (int)ms) <= 0)
        return 0;
    if (fds[0].revents != 0)
        return -EINTR;
    return read(STDIN_FILENO, &key, 1) == 1 ? (unsigned char)key : -EINTR; /* The terminal has gone. */
}

void terminal_size(size_t *ret_lines, size_t *ret_columns)
{
    struct winsize size = {0};

    if (ioctl(STDOUT_FILENO, TIOCGWINSZ, &size) < 0 || size.ws_row == 0 || size.ws_col == 0)
        size = (struct winsize){.ws_row = 24, .ws_col = 80};
    *ret_lines = size.ws_row;
    *ret_columns = size.ws_col;
}

size_t terminal_output_width(void)
{
    const char *variable = getenv("COLUMNS");
    size_t lines, columns = variable != NULL ? strtoul(variable, NULL, 10) : 0;

    if (!isatty(STDOUT_FILENO))
        return SIZE_MAX;
    if (columns == 0)
        terminal_size(&lines, &columns);
    return columns;
}

/* How many bytes of a line of valid UTF-8 have so many characters. */
static size_t cut(const char *line, size_t size, size_t columns)
{
    size_t i = 0;

    for (size_t count = 0; i < size; i++) {
        count += (line[i] & 0xc0) != 0x80;
        if (count > columns)
            break;
    }
    return i;
}

void terminal_draw(const char *text)
{
    size_t lines, columns;

    terminal_size(&lines, &columns);
    fputs(HOME, stdout);
    for (size_t i = 0; i < lines && *text != '\0'; i++) {
        const size_t size = strcspn(text, "\n");

        /* The last line has no newline behind it, which would move all up. */
        printf("%s%.*s" CLEAR_LINE, i > 0 ? "\n" : "", (int)cut(text, size, columns), text);
        text += size + (text[size] == '\n');
    }
    fputs(CLEAR_BELOW, stdout);
    fflush(stdout);
}
