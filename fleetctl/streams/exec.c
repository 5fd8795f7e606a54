/* SPDX-License-Identifier: Apache-2.0 */
/* exec: runs a command in a unit's container, or beside its main process. */
#include <config.h>

#include "fleetctl/streams/exec.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/signalfd.h>
#include <termios.h>

#include "base/times.h"
#include "fleetctl/applications/arguments.h"
#include "fleetctl/changes/apply_request.h"
#include "fleetctl/output/output.h"
#include "fleetctl/quadlet/stored_names.h"
#include "fleetctl/streams/stream.h"
#include "fleetctl/verbs.h"

#define EXIT_SIGNAL 128
#define EXIT_MAX    255u
#define GRACE_MS    3000u
#define LEVEL_USER  13

static struct winsize terminal_size(void)
{
    struct winsize size = {.ws_row = 24, .ws_col = 80};

    if (ioctl(STDIN_FILENO, TIOCGWINSZ, &size) < 0)
        ioctl(STDOUT_FILENO, TIOCGWINSZ, &size);
    return size;
}

/* An older leader would ignore both members, and run the command as the unit's user. */
static int add_user_and_variables(struct ctl *ctl, json_t *body, struct err *err)
{
    const struct strlist *users = &ctl->options.users, *given = &ctl->options.run.environment;
    json_t *variables;
    json_int_t level;
    int r;

    if (users->count + given->count == 0)
        return 0;
    variables = json_array();
    json_object_set_new(body, "environment", variables);
    for (size_t i = 0; i < given->count; i++) {
        const char *word = given->items[i], *value = strchr(word, '=') == NULL ? getenv(word) : NULL;

        if (value == NULL && strchr(word, '=') == NULL)
            return err_set(err, -EINVAL, "--env names a variable that is not set here; write NAME=VALUE");
        if (json_array_append_new(variables,
                                  value != NULL ? json_sprintf("%s=%s", word, value) : json_string(word)) < 0)
            return err_set(err, -EINVAL,
                           "a variable is not valid UTF-8; pass such data on the standard input");
    }
    if (users->count > 0 &&
        (users->items[users->count - 1][0] == '\0' ||
         json_object_set_new(body, "user", json_string(users->items[users->count - 1])) < 0))
        return err_set(err, -EINVAL, "--user needs USER or USER:GROUP, as names or numbers");
    r = apply_request_read_level(ctl, &level, err);
    if (r < 0 || level >= LEVEL_USER)
        return r;
    return err_set(err, -EPROTO,
                   "--user and --env require fleet 3.1.0 or newer on all machines (fleetctl list-machines "
                   "shows the older ones)");
}

static int describe(const char *unit, const struct strlist *command, bool has_terminal, json_t **ret,
                    struct err *err)
{
    const struct winsize size = terminal_size();
    const char *term = getenv("TERM");

    if (term == NULL || term[0] == '\0')
        term = "xterm";
    *ret = json_pack("{s:s, s:o, s:s, s:i, s:i}", "unit", unit, "command", ctl_api_array(command), "terminal",
                     has_terminal ? term : "", "rows", size.ws_row, "columns", size.ws_col);
    if (*ret == NULL || json_array_size(json_object_get(*ret, "command")) != command->count)
        return err_set(err, -EINVAL, "an argument is not valid UTF-8; pass such data on the standard input");
    return 0;
}

/* A signal that is ignored, as under nohup(1), stays so. */
static int catch_signals(void)
{
    static const int numbers[] = {SIGHUP, SIGINT, SIGQUIT, SIGTERM, SIGWINCH};
    struct sigaction action;
    sigset_t set;

    sigemptyset(&set);
    for (size_t i = 0; i < ARRAY_SIZE(numbers); i++)
        if (sigaction(numbers[i], NULL, &action) == 0 && action.sa_handler != SIG_IGN)
            sigaddset(&set, numbers[i]);
    sigprocmask(SIG_BLOCK, &set, NULL);
    return signalfd(-1, &set, SFD_CLOEXEC | SFD_NONBLOCK);
}

/* Passes a signal on. Returns its number, or 0 if it asks no process to end. */
static int pass_signal(struct channel *channel, int fd)
{
    const struct winsize size = terminal_size();
    struct signalfd_siginfo info;

    if (read(fd, &info, sizeof info) < 0)
        return 0;
    if (info.ssi_signo == SIGWINCH) {
        channel_send_note(channel, NOTE_RESIZE, (uint64_t)size.ws_row << 16 | size.ws_col);
        return 0;
    }
    channel_send_note(channel, NOTE_SIGNAL, info.ssi_signo);
    channel->flows[FLOW_INPUT].fd = -1; /* The signal may have cut the input short. */
    return (int)info.ssi_signo;
}

/* Returns the exit status. After a signal, the command has GRACE_MS to end. */
static int follow(struct channel *channel, struct err *err)
{
    _cleanup_(closep) int fd = catch_signals();
    struct pollfd signals = {.fd = fd, .events = POLLIN};
    uint64_t status, until_ms = UINT64_MAX;
    int ending_signal = 0;

    raise(SIGWINCH); /* The size may have changed since the request. */
    while (!ctl_stream_is_complete(channel) || !channel_take_note(channel, NOTE_EXIT, &status)) {
        int r = channel_turn(channel, &signals, 1, until_ms - MIN(until_ms, now_ms()));
        const int number = signals.revents != 0 ? pass_signal(channel, fd) : 0;

        if (number != 0 && ending_signal == 0) {
            ending_signal = number;
            until_ms = now_ms() + GRACE_MS;
        }
        if (ending_signal != 0 && (r < 0 || now_ms() >= until_ms))
            return EXIT_SIGNAL + ending_signal;
        if (r < 0)
            return err_set(err, r,
                           "the stream broke (%s), which kills the command; its output may be incomplete",
                           strerror(-r));
        r = ctl_stream_check(channel, err);
        if (r < 0)
            return r == -EPIPE ? EXIT_SIGNAL + SIGPIPE : r;
    }
    return (int)MIN(status, EXIT_MAX);
}

static int follow_on_terminal(struct channel *channel, struct err *err)
{
    struct termios before, raw;
    int r;

    if (tcgetattr(STDIN_FILENO, &before) < 0)
        return follow(channel, err);
    raw = before;
    cfmakeraw(&raw);
    tcsetattr(STDIN_FILENO, TCSADRAIN, &raw);
    r = follow(channel, err);
    tcsetattr(STDIN_FILENO, TCSADRAIN, &before);
    return r;
}

/* Returns the command's exit status, or fails. */
static int enter(const struct ctl *ctl, struct ctl_api *api, const json_t *body, struct err *err)
{
    _cleanup_(freep) struct channel *channel = ctl_stream_new(ctl_stream_io, api);
    int r;

    /* nohup(1) leaves an input that cannot be read. */
    channel->flows[FLOW_INPUT].has_ended = (fcntl(STDIN_FILENO, F_GETFL) & O_ACCMODE) == O_WRONLY;
    r = ctl_stream_open(channel, api, body, ctl->options.request_timeout_ms, err);
    if (r == 0)
        r = ctl_api_text(body, "terminal")[0] != '\0' ? follow_on_terminal(channel, err)
                                                      : follow(channel, err);
    if (channel->received[NOTE_UNIT_END].is_set)
        print_error("The command was killed, because the unit's main process has ended");
    if (r == 0 && channel->received[NOTE_WRITER_LEFT].is_set)
        print_warning("the command has left a background process, whose further output is lost");
    return r;
}

static int exit_status_of(int r, const char *unit, const struct err *err)
{
    if (r >= 0)
        return r;
    ctl_fail(err, r, "Error running a command in %s", unit);
    return CHANNEL_EXIT_FAILED;
}

int exec_on_terminal(struct ctl *ctl, const char *unit, const struct strlist *command)
{
    _cleanup_(ctl_api_freep) struct ctl_api *api = NULL;
    _cleanup_(json_decrefp) json_t *body = NULL;
    struct err err = {0};
    const int r = describe(unit, command, true, &body, &err) ?: ctl_api_new(&ctl->options, &api, &err);

    return exit_status_of(r ?: enter(ctl, api, body, &err), unit, &err);
}

int verb_exec(struct ctl *ctl, const struct strlist *args)
{
    const bool has_terminal =
        ctl->options.tty || (args->count == 1 && isatty(STDIN_FILENO) && isatty(STDOUT_FILENO));
    const struct strlist command = {.items = args->items + 1, .count = args->count - 1};
    _cleanup_(freep) char *unit = stored_names_unit(ctl, args->items[0]);
    _cleanup_(json_decrefp) json_t *body = NULL;
    struct err err = {0};
    int r = application_is_argument(args->items[0])
                ? err_set(&err, -EINVAL, "that is an application; name one of its units")
                : describe(unit, &command, has_terminal, &body, &err);

    if (r == 0 && ctl->options.machine != NULL &&
        json_object_set_new(body, "machine", json_string(ctl->options.machine)) < 0)
        r = err_set(&err, -EINVAL, "--machine is not valid UTF-8");
    if (r == 0)
        r = add_user_and_variables(ctl, body, &err);
    return exit_status_of(r ?: enter(ctl, ctl->api, body, &err), args->items[0], &err);
}
