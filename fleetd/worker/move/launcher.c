/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/move/launcher.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <sys/param.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/wait.h>

#include "base/alloc.h"
#include "base/cleanup.h"

#define PACKET_SIZE_MAX (192u * 1024)

union control {
    struct cmsghdr header;
    char bytes[CMSG_SPACE(LAUNCHER_FD_COUNT * sizeof(int))];
};

int launcher_send(int socket, const struct strlist *argv, const int fds[static LAUNCHER_FD_COUNT])
{
    _cleanup_(strbuf_done) struct strbuf words = {0};
    const size_t size = (LAUNCHER_FD_COUNT - (fds[LAUNCHER_INPUT] < 0)) * sizeof(int);
    union control control = {.bytes = ""};
    struct iovec packet;
    const struct msghdr message = {
        .msg_iov = &packet, .msg_iovlen = 1, .msg_control = &control, .msg_controllen = CMSG_SPACE(size)};

    for (size_t i = 0; i < argv->count; i++)
        strbuf_add_bytes(&words, argv->items[i], strlen(argv->items[i]) + 1);
    if (words.size > PACKET_SIZE_MAX)
        return -E2BIG;
    packet = (struct iovec){words.text, words.size};
    control.header =
        (struct cmsghdr){.cmsg_len = CMSG_LEN(size), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    memcpy(CMSG_DATA(&control.header), fds, size);
    return sendmsg(socket, &message, MSG_NOSIGNAL | MSG_DONTWAIT) < 0 ? -errno : 0;
}

struct task {
    pid_t pid;
    int error, output; /* The output has the task's lock. */
};

struct launcher {
    char **argv; /* Its own arguments. */
    launcher_command *command;
    int no_input;
    struct task *tasks;
    size_t count, capacity;
};

/* An upgrade or a downgrade may have replaced the file. */
static bool is_this_program(const char *path)
{
    struct stat own, installed;

    return stat("/proc/self/exe", &own) == 0 && stat(path, &installed) == 0 &&
           own.st_dev == installed.st_dev && own.st_ino == installed.st_ino;
}

/* ps(1) shows as much of the task's arguments as fits in the place of the launcher's. */
static void set_title(char **argv, const char *words, size_t size)
{
    const size_t space = (size_t)(strchr(argv[2], '\0') - argv[0]);

    memset(argv[0], 0, space);
    memcpy(argv[0], words, MIN(size, space));
}

/* Runs in the task's process. To load the program again would cost a quarter of a round without a change. */
static _Noreturn void run_task(const struct launcher *launcher, char *words, size_t size, const int *fds)
{
    const char *program = launcher->argv[2];
    static struct strlist argv;
    sigset_t none;

    for (size_t at = 0; at < size; at += strlen(words + at) + 1)
        strlist_add(&argv, words + at);
    strlist_take(&argv, NULL);
    setpgid(0, 0);
    dup2(fds[LAUNCHER_INPUT], STDIN_FILENO);
    dup2(fds[LAUNCHER_OUTPUT], STDOUT_FILENO);
    dup2(fds[LAUNCHER_ERROR], STDERR_FILENO);
    closefrom(STDERR_FILENO + 1);
    sigemptyset(&none);
    sigprocmask(SIG_SETMASK, &none, NULL);
    if (is_this_program(program)) {
        set_title(launcher->argv, words, size);
        exit(launcher->command((int)argv.count - 1, argv.items));
    }
    execv(program, argv.items);
    (void)fprintf(stderr, "cannot run %s: %s\n", program, strerror(errno));
    _exit(EXIT_FAILURE);
}

/* Returns whether fleetd may send another packet. */
static bool begin_task(struct launcher *launcher)
{
    static char words[PACKET_SIZE_MAX + 1];
    union control control;
    struct msghdr message = {.msg_iov = &(struct iovec){words, PACKET_SIZE_MAX},
                             .msg_iovlen = 1,
                             .msg_control = &control,
                             .msg_controllen = CMSG_LEN(LAUNCHER_FD_COUNT * sizeof(int))};
    const ssize_t size = recvmsg(STDIN_FILENO, &message, MSG_CMSG_CLOEXEC);
    int fds[LAUNCHER_FD_COUNT] = {-1, -1, launcher->no_input};
    pid_t pid;

    if (size <= 0 || CMSG_FIRSTHDR(&message) == NULL)
        return false;
    memcpy(fds, CMSG_DATA(&control.header), control.header.cmsg_len - CMSG_LEN(0));
    pid = fork();
    if (pid == 0)
        run_task(launcher, words, (size_t)size, fds);
    if (pid < 0) {
        dprintf(fds[LAUNCHER_ERROR], "cannot start a process: %s\n", strerror(errno));
    } else {
        GROW(launcher->tasks, launcher->capacity, launcher->count + 1);
        launcher->tasks[launcher->count++] =
            (struct task){pid, TAKE_FD(fds[LAUNCHER_ERROR]), TAKE_FD(fds[LAUNCHER_OUTPUT])};
    }
    for (size_t i = 0; i < LAUNCHER_FD_COUNT; i++)
        if (fds[i] != launcher->no_input)
            closep(&fds[i]);
    return true;
}

/* Like systemd, it kills the processes that the task leaves behind. Returns whether the task has ended. */
static bool end_task(struct task *task)
{
    siginfo_t end = {0};

    if (waitid(P_PID, (id_t)task->pid, &end, WEXITED | WNOWAIT | WNOHANG) < 0 || end.si_pid == 0)
        return false;
    kill(-task->pid, SIGKILL);
    waitpid(task->pid, NULL, 0);
    closep(&task->output);
    if (end.si_code != CLD_EXITED)
        dprintf(task->error, "fleet-move has ended by a signal: %s\n", strsignal(end.si_status));
    else if (end.si_status == EXIT_SUCCESS)
        dprintf(task->error, "%c", LAUNCHER_SUCCESS);
    closep(&task->error);
    return true;
}

/* One signal may stand for several tasks. */
static void end_tasks(struct launcher *launcher, int signals)
{
    struct signalfd_siginfo signal;

    if (read(signals, &signal, sizeof signal) < 0)
        return;
    for (size_t i = launcher->count; i-- > 0;)
        if (end_task(&launcher->tasks[i]))
            launcher->tasks[i] = launcher->tasks[--launcher->count];
}

int launcher_serve(char **argv, launcher_command *command, struct err *err)
{
    _cleanup_(closep) int no_input = open("/dev/null", O_RDONLY | O_CLOEXEC), signals = -1;
    struct launcher launcher = {argv, command, .no_input = no_input};
    sigset_t children;

    sigemptyset(&children);
    sigaddset(&children, SIGCHLD);
    sigprocmask(SIG_BLOCK, &children, NULL);
    if (no_input < 0 || (signals = signalfd(-1, &children, SFD_CLOEXEC)) < 0)
        return err_set(err, -errno, "cannot start the launcher: %s", strerror(errno));
    for (struct pollfd fds[] = {{.fd = STDIN_FILENO, .events = POLLIN}, {.fd = signals, .events = POLLIN}};
         fds[0].fd >= 0 || launcher.count > 0;) {
        if (poll(fds, ARRAY_SIZE(fds), -1) < 0)
            continue;
        if (fds[1].revents != 0)
            end_tasks(&launcher, signals);
        if (fds[0].revents != 0 && !begin_task(&launcher))
            fds[0].fd = -1;
    }
    free(launcher.tasks);
    return 0;
}
