/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "programs/stream/exec.h"

#include <errno.h>
#include <fcntl.h>
#include <pty.h>
#include <signal.h>
#include <sys/prctl.h>
#include <sys/signalfd.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/times.h"
#include "programs/pipe/fd_store.h"
#include "programs/stream/container.h"
#include "programs/stream/enter.h"
#include "programs/stream/guard.h"

#define EXIT_CANNOT_RUN 126
#define EXIT_NOT_FOUND  127
#define EXIT_SIGNAL     128
#define BACKGROUND_MS   2000u

struct exec {
    struct channel *channel;
    const Fleet__StreamRequest *request;
    struct exec_unit unit;
    int terminal;         /* The master; -1: the command has pipes. */
    int ends[FLOW_COUNT]; /* The command's standard streams. */
    struct pollfd signals, main_process;
    pid_t child;       /* The command. */
    int status;        /* -1: the child has not ended. */
    bool is_signalled; /* The client then sends no more input. */
};

/* ---- the start ---- */

/* The slave stays open, so the master reports no hang-up. */
static int use_terminal(struct exec *exec, int master, int slave)
{
    struct flow *flows = exec->channel->flows;

    if (slave < 0 || fcntl(master, F_SETFL, O_NONBLOCK) < 0)
        return -errno;
    exec->terminal = master;
    fd_store_add(master, false);
    exec->ends[FLOW_INPUT] = exec->ends[FLOW_OUTPUT] = exec->ends[FLOW_ERROR] = slave;
    flows[FLOW_INPUT].fd = flows[FLOW_OUTPUT].fd = exec->terminal;
    flows[FLOW_OUTPUT].window = CHANNEL_WINDOW_MIN; /* So the output stops soon after Ctrl-C. */
    return guard_arm(slave, 0);
}

static int open_terminal(struct exec *exec)
{
    const struct winsize size = {.ws_row = exec->request->rows, .ws_col = exec->request->columns};
    int master, slave;

    return openpty(&master, &slave, NULL, NULL, &size) < 0 ? -errno : use_terminal(exec, master, slave);
}

static int open_pipes(struct exec *exec)
{
    for (int id = 0; id < FLOW_COUNT; id++) {
        const int own = id == FLOW_INPUT;
        int ends[2];

        if (pipe(ends) < 0 || fcntl(ends[own], F_SETFL, O_NONBLOCK) < 0)
            return -errno;
        exec->channel->flows[id].fd = ends[own];
        exec->ends[id] = ends[1 - own];
        fd_store_add(ends[own], id == FLOW_INPUT);
    }
    return guard_arm(exec->ends[FLOW_INPUT], 0);
}

static void add_command(const struct exec *exec, struct strlist *argv)
{
    for (size_t i = 0; i < exec->request->n_command; i++)
        strlist_add(argv, exec->request->command[i]);
    if (exec->request->n_command == 0)
        strlist_add_split(argv, "/bin/sh,-c,command -v bash >/dev/null && exec bash; exec /bin/sh", ',');
    strlist_take(argv, NULL);
}

_Noreturn static void run_child(struct exec *exec)
{
    struct strlist argv = {0};
    struct err err = {0};
    int error;

    enter_session(exec->ends);
    if (exec->terminal >= 0)
        ioctl(STDIN_FILENO, TIOCSCTTY, 0);
    add_command(exec, &argv);
    if (enter_unit(&exec->unit, &err) < 0) {
        dprintf(STDERR_FILENO, "%s: %s\n", exec->request->unit, err.text);
        _exit(CHANNEL_EXIT_FAILED);
    }
    enter_environment(&exec->unit.environment);
    if (exec->terminal >= 0)
        setenv("TERM", exec->request->terminal, 1);
    for (size_t i = 0; i < exec->request->n_environment; i++)
        putenv(exec->request->environment[i]);
    execvp(argv.items[0], argv.items);
    error = errno;
    dprintf(STDERR_FILENO, "%s: cannot run %s: %s\n", exec->request->unit, argv.items[0], strerror(error));
    _exit(error == ENOENT ? EXIT_NOT_FOUND : EXIT_CANNOT_RUN);
}

static int start_in_service(struct exec *exec, struct err *err)
{
    int r = enter_prepare(&exec->unit, err);

    if (r >= 0)
        r = exec->request->terminal[0] != '\0' ? open_terminal(exec) : open_pipes(exec);
    if (r < 0)
        return r;
    exec->child = fork();
    if (exec->child == 0)
        run_child(exec);
    return exec->child < 0 ? -errno : 0;
}

/* Only the message of crun or runc tells why the command has not started. Returns the exit status. */
static int report_runtime_error(const struct exec *exec)
{
    char text[1024] = "";

    if (read(exec->channel->flows[FLOW_ERROR].fd, text, sizeof text - 1) <= 0)
        snprintf(text, sizeof text, "its container's runtime has failed without a message\n");
    dprintf(exec->ends[FLOW_ERROR], "%s: %s", exec->request->unit, text);
    if (strstr(text, "executable") == NULL && strstr(text, "exec: ") == NULL &&
        strstr(text, "regular file") == NULL)
        return CHANNEL_EXIT_FAILED;
    return strstr(text, "not found") != NULL || strcasestr(text, "no such file") != NULL ? EXIT_NOT_FOUND
                                                                                         : EXIT_CANNOT_RUN;
}

static int start_in_container(struct exec *exec, struct err *err)
{
    _cleanup_(strlist_done) struct strlist argv = {0};
    struct container_command command = {
        .ends = exec->ends,
        .terminal_type = exec->request->terminal,
        .size = {.ws_row = exec->request->rows, .ws_col = exec->request->columns},
        .user = exec->request->user,
        .variables =
            &(struct strlist){.items = exec->request->environment, .count = exec->request->n_environment},
        .terminal = -1};
    int r = open_pipes(exec);

    add_command(exec, &argv);
    command.argv = argv.items;
    if (r >= 0)
        r = container_start(&exec->unit, &command, err);
    if (r == -ENOEXEC) {
        exec->status = report_runtime_error(exec);
        return 0;
    }
    exec->child = command.pid;
    if (r < 0 || command.terminal < 0)
        return r;
    return use_terminal(exec, command.terminal, ioctl(command.terminal, TIOCGPTPEER, O_RDWR | O_NOCTTY));
}

static int start(struct exec *exec, struct err *err)
{
    int r = exec_unit_read(exec->request->unit, exec->request->user, &exec->unit, err);

    if (r < 0)
        return r;
    exec->main_process =
        (struct pollfd){.fd = (int)syscall(SYS_pidfd_open, exec->unit.pid, 0), .events = POLLIN};
    prctl(PR_SET_CHILD_SUBREAPER, 1); /* Orphans remain descendants. */
    r = exec->unit.container != NULL ? start_in_container(exec, err) : start_in_service(exec, err);
    if (r < 0 || exec->child <= 0)
        return r;
    return guard_arm(exec->ends[FLOW_INPUT],
                     exec->unit.container != NULL ? getsid(exec->child) : exec->child);
}

/* ---- while the command runs ---- */

/* Reaps children. Returns whether systemd stops this process. */
static bool take_signals(struct exec *exec)
{
    struct signalfd_siginfo info;
    bool stops = false;
    int status;

    while (read(exec->signals.fd, &info, sizeof info) > 0)
        stops = stops || info.ssi_signo == SIGTERM;
    for (pid_t pid; (pid = waitpid(-1, &status, WNOHANG)) > 0;)
        if (pid == exec->child)
            exec->status = WIFSIGNALED(status) ? EXIT_SIGNAL + WTERMSIG(status) : WEXITSTATUS(status);
    return stops;
}

static void serve_client(struct exec *exec)
{
    struct flow *input = &exec->channel->flows[FLOW_INPUT];
    uint64_t value;

    if (channel_take_note(exec->channel, NOTE_SIGNAL, &value) && value < NSIG) {
        exec->is_signalled = true;
        if (exec->status < 0 && kill(-exec->child, (int)value) < 0)
            kill(exec->child, (int)value);
    }
    if (channel_take_note(exec->channel, NOTE_RESIZE, &value) && exec->terminal >= 0)
        ioctl(exec->terminal, TIOCSWINSZ, &(struct winsize){.ws_row = value >> 16, .ws_col = value});
    if (!flow_is_complete(input) || input->fd < 0)
        return;
    if (exec->terminal < 0)
        fd_store_close_input(TAKE_FD(input->fd));
    else if (input->end == 0 || write(input->fd, "\4\4", 2) > 0) /* Ctrl-D ends a line, and then the input. */
        input->fd = -1;
}

/* Returns false if a process still uses the flow's pipe at that time. */
static bool await_pipe(struct exec *exec, enum flow_id id, uint64_t until_ms)
{
    const struct flow *flow = &exec->channel->flows[id];
    struct pollfd hang_up = {.fd = flow->fd};

    close(exec->ends[id]);
    for (serve_client(exec); flow->fd >= 0 && poll(&hang_up, 1, 0) == 0; serve_client(exec)) {
        const uint64_t now = now_ms();

        if (now >= until_ms)
            return false;
        channel_turn(exec->channel, &hang_up, 1, until_ms - now);
    }
    return true;
}

/* A filter, as in "exec > >(tee log)", writes its last bytes after the command has exited. */
static int await_background(struct exec *exec, struct err *err)
{
    const uint64_t until_ms = now_ms() + BACKGROUND_MS;

    if (!await_pipe(exec, FLOW_OUTPUT, until_ms) || !await_pipe(exec, FLOW_ERROR, until_ms))
        channel_send_note(exec->channel, NOTE_WRITER_LEFT, 0);
    if (exec->is_signalled || exec->channel->flows[FLOW_INPUT].end == 0 ||
        await_pipe(exec, FLOW_INPUT, until_ms))
        return 0;
    return err_set(err, -EPIPE,
                   "the command has exited with status %d amid its input, so the background processes that "
                   "have that input are killed; let it wait for them",
                   exec->status);
}

int exec_run(struct channel *channel, const Fleet__StreamRequest *request, struct err *err)
{
    struct exec exec = {.channel = channel, .request = request, .terminal = -1, .status = -1};
    bool has_unit_ended = false;
    sigset_t set;
    int r;

    sigemptyset(&set);
    sigaddset(&set, SIGCHLD);
    sigaddset(&set, SIGTERM);
    sigprocmask(SIG_BLOCK, &set, NULL);
    exec.signals = (struct pollfd){.fd = signalfd(-1, &set, SFD_NONBLOCK), .events = POLLIN};
    r = exec.signals.fd < 0 ? -errno : start(&exec, err);
    while (r == 0 && exec.status < 0) {
        struct pollfd fds[] = {exec.signals, exec.main_process};

        serve_client(&exec);
        r = channel_turn(channel, fds, ARRAY_SIZE(fds), UINT64_MAX);
        if (fds[0].revents != 0 && take_signals(&exec))
            r = err_set(err, -ECANCELED,
                        "the command is killed, because its host stops fleet-stream@.service");
        /* A shell ignores SIGTERM, and would hold up the unit's stop until its timeout. */
        if (fds[1].revents != 0) {
            guard_kill();
            close(TAKE_FD(exec.main_process.fd));
            has_unit_ended = true;
        }
    }
    if (has_unit_ended && exec.status > EXIT_SIGNAL)
        channel_send_note(channel, NOTE_UNIT_END, 0);
    if (r == 0 && exec.terminal < 0)
        r = await_background(&exec, err);
    if (r < 0 || exec.is_signalled) /* The input is still open: a restore must not commit half a dump. */
        guard_kill();
    guard_disarm();
    signal(SIGCHLD, SIG_IGN); /* A zombie would hold up its container's stop while the client reads. */
    take_signals(&exec);
    sigprocmask(SIG_UNBLOCK, &set, NULL);
    exec_unit_done(&exec.unit);
    return r < 0 ? r : exec.status;
}
