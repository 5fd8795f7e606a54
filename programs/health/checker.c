/* SPDX-License-Identifier: Apache-2.0 */
/* fleet-health checks a service for readiness and liveness (docs/design/agent.md). It needs no fleetd.
 *
 * It is the unit's last ExecStartPost=, with the unit's user and sandbox. It returns after the first good
 * check, and goes on in the background. When the retries have failed, it makes systemd fail the unit.
 *
 * It is linked statically, so it also runs in the unit's RootDirectory=. */
#include <config.h>

#include <errno.h>
#include <getopt.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/random.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetd/agent/health/status.h"
#include "fleetd/agent/ports/listener.h"
#include "programs/health/console.h"
#include "programs/health/probe.h"
#include "programs/health/signal_trial.h"
#include "programs/health/start_checks.h"
#include "protocol/console.h"
#include "protocol/container_trial.h"
#include "units/notation.h"

/* Priorities for the journal (sd-daemon(3)). */
#define ERROR   "<3>"
#define WARNING "<4>"

#define FIRST_PAUSE_MS  10u
#define READY_PAUSE_MS  500u  /* The longest pause between checks during the start. */
#define QUIET_START_MS  2000u /* Until then, failed checks of a starting service are not worth a line. */
#define STOP_SIGNALS_MS 2000u /* The longest time between the two signals of a stop. */
#define PROC_TEXT_MAX   1024

struct checker {
    char *url; /* With its variables replaced; NULL: none. */
    struct health_target target;
    char **command; /* NULL: none. */
    uint64_t interval_ms, timeout_ms;
    unsigned long retries;
    bool owns_port;      /* Only the service itself may respond at the address. */
    bool ends_with_main; /* systemd does not end the unit's other processes. */
    pid_t main_pid;      /* 0: the unit has no main process. */
    int main_fd;         /* Readable when it has ended; -1: none. */
};

/* Standard error may also be a file or a socket of the service. Then nothing is written. */
static bool may_write(void)
{
    const char *stream = getenv("JOURNAL_STREAM");
    _cleanup_(freep) char *identity = NULL;
    struct stat st;

    if (getenv("INVOCATION_ID") == NULL)
        return true;
    if (stream == NULL || fstat(STDERR_FILENO, &st) < 0)
        return false;
    identity = xasprintf("%llu:%llu", (unsigned long long)st.st_dev, (unsigned long long)st.st_ino);
    return streq(stream, identity);
}

__attribute__((format(printf, 1, 2))) static void say(const char *format, ...)
{
    _cleanup_(freep) char *text = NULL;
    va_list ap;

    va_start(ap, format);
    text = xvasprintf(format, ap);
    va_end(ap);
    if (may_write())
        dprintf(STDERR_FILENO, "%s\n", text);
}

/* What is written if systemd ends the start. The agent reports it as the reason of the failure. */
static char last_words[2 * ERR_TEXT_MAX];
static volatile sig_atomic_t last_words_size;

static void say_last_words(int number)
{
    if (write(STDERR_FILENO, last_words, (size_t)last_words_size) < 0)
        last_words_size = 0;
    signal(number, SIG_DFL);
    raise(number);
}

/* NULL: there are none. */
static void set_last_words(const char *reason)
{
    last_words_size = 0;
    if (reason != NULL && may_write())
        last_words_size = snprintf(last_words, sizeof last_words, ERROR "Health check has not passed: %.*s\n",
                                   ERR_TEXT_MAX, reason);
}

/* The protocol of sd_notify(3). libsystemd has no static library. */
static bool notify(const char *text)
{
    const char *path = getenv("NOTIFY_SOCKET");
    _cleanup_(closep) int fd = socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    struct sockaddr_un address = {.sun_family = AF_UNIX};

    if (fd < 0 || path == NULL || strlen(path) >= sizeof address.sun_path)
        return false;
    memcpy(address.sun_path, path, strlen(path));
    if (path[0] == '@')
        address.sun_path[0] = '\0';
    return sendto(fd, text, strlen(text), MSG_NOSIGNAL, (struct sockaddr *)&address,
                  (socklen_t)(offsetof(struct sockaddr_un, sun_path) + strlen(path))) >= 0;
}

/* ---- checking ---- */

/* Returns NULL if all checks pass. Otherwise the caller owns the reason. */
static char *check(const struct checker *c)
{
    struct err err;

    if (c->url != NULL && probe_target(&c->target, c->timeout_ms, &err) < 0)
        return xasprintf("%s: %s", c->url, err.text);
    if (c->owns_port && port_listener(c->target.port, NULL) == LISTENER_STRANGER)
        return xasprintf("%s: a process outside of the service listens on this port", c->url);
    if (c->command != NULL && probe_command(c->command, c->timeout_ms, &err) < 0)
        return xasprintf("%s: %s", c->command[0], err.text);
    return NULL;
}

/* Waits, and returns early and true if the main process has ended. */
static bool main_ends_within(const struct checker *c, uint64_t ms)
{
    struct pollfd item = {.fd = c->main_fd, .events = POLLIN};
    uint64_t now = now_ms();
    const uint64_t end = now + ms;
    int r;

    do {
        r = poll(&item, 1, (int)(end - now));
        now = now_ms();
    } while (r < 0 && errno == EINTR && now < end);
    return r > 0 || (c->main_pid > 0 && kill(c->main_pid, 0) < 0 && errno == ESRCH);
}

/* TimeoutStartSec= limits the wait. systemd waits for this program even if the main process has ended. */
static bool await_readiness(const struct checker *c)
{
    const uint64_t begin = now_ms();
    _cleanup_(freep) char *said = NULL;

    signal(SIGTERM, say_last_words);
    signal(SIGINT, say_last_words);
    set_last_words("no result yet");
    for (uint64_t pause = FIRST_PAUSE_MS;; pause = pause < READY_PAUSE_MS ? pause + pause / 2 : pause) {
        _cleanup_(freep) char *reason = check(c);

        set_last_words(reason);
        if (reason == NULL)
            return !main_ends_within(c, 0);
        if (now_ms() - begin >= QUIET_START_MS && (said == NULL || !streq(said, reason))) {
            say(HEALTH_WAITING "%s", reason);
            free(said);
            said = TAKE_PTR(reason);
        }
        if (main_ends_within(c, pause))
            return false;
    }
}

static void fail_unit(const struct checker *c, const char *reason)
{
    _cleanup_(freep) char *message = xasprintf("STATUS=" HEALTH_FAILED_STATUS "%s\nWATCHDOG=trigger", reason);

    /* systemd finds the sender's unit by its process, so the process must still be there. */
    if (notify(message)) {
        main_ends_within(c, c->timeout_ms + 10000);
    } else if (c->main_pid > 0) {
        say("Killing the service, because its sandbox blocks notifications to systemd");
        kill(c->main_pid, SIGKILL);
    }
}

/* Pauses vary by a tenth, and the first one by a half, so that replicas do not fail at the same moment. */
static uint64_t vary(uint64_t ms, unsigned divisor)
{
    uint64_t chance;

    if (getrandom(&chance, sizeof chance, GRND_NONBLOCK) < 0)
        return ms;
    return ms - ms / divisor + chance % (2 * (ms / divisor) + 1);
}

static void watch_liveness(struct checker *c)
{
    unsigned long failures = 0;

    for (uint64_t pause = vary(c->interval_ms, 2);; pause = vary(c->interval_ms, 10)) {
        _cleanup_(freep) char *reason = NULL;

        if (main_ends_within(c, pause)) {
            if (c->ends_with_main)
                return;
            c->main_pid = 0; /* Either systemd ends this program now, or the unit has a new main process. */
            c->main_fd = -1;
            continue;
        }
        reason = check(c);
        if (reason == NULL) {
            if (failures > 0)
                say("Health check passes again");
            failures = 0;
        } else if (!main_ends_within(c, 0)) {
            failures++;
            say("%sHealth check failed (%lu of %lu): %s", failures == c->retries ? ERROR : WARNING, failures,
                c->retries, reason);
            if (failures == c->retries) {
                fail_unit(c, reason);
                return;
            }
        }
    }
}

/* ---- staying alive ---- */

/* "systemctl kill" and many reload commands signal all processes of the unit, with any signal. Only a stop
 * sends SIGCONT, too (systemd.kill(5)). The two may arrive in either order. */
static void on_signal(int number, siginfo_t *info, void *context)
{
    static uint64_t until_ms[2];
    const bool is_continue = number == SIGCONT;

    if (info->si_code > 0) /* The kernel reports a fault. */
        _exit(EXIT_FAILURE);
    if (now_ms() < until_ms[!is_continue])
        _exit(EXIT_SUCCESS);
    until_ms[is_continue] = now_ms() + STOP_SIGNALS_MS;
}

static void catch_signals(void)
{
    struct sigaction action = {.sa_sigaction = on_signal, .sa_flags = SA_SIGINFO | SA_RESTART};

    sigfillset(&action.sa_mask);
    for (int number = 1; number <= SIGRTMAX; number++)
        if (number == SIGHUP || number == SIGUSR1 || number == SIGUSR2 || number == SIGPIPE)
            signal(number, SIG_IGN); /* The check's command inherits this. */
        else if (number != SIGCHLD)
            sigaction(number, &action, NULL);
}

/* Returns in a child, and in a new one whenever that is killed. If it cannot fork, it returns itself. */
static void guard(void)
{
    int status;

    prctl(PR_SET_NAME, "fleet-guard");
    while (fork() > 0) {
        if (wait(&status) < 0 || status == 0)
            exit(EXIT_SUCCESS);
        sleep(1);
        say(WARNING "The health checker was killed, and starts again");
    }
    prctl(PR_SET_NAME, HEALTH_PROCESS);
}

/* ---- --stop ---- */

static bool read_proc(const char *pid, const char *name, char ret[static PROC_TEXT_MAX])
{
    _cleanup_(freep) char *path = xasprintf("/proc/%s/%s", pid, name);

    return file_read_head(path, ret, PROC_TEXT_MAX) > 0;
}

static bool is_like_self(const char *pid, const char *name)
{
    char own[PROC_TEXT_MAX], other[PROC_TEXT_MAX];

    return read_proc(pid, name, other) && read_proc("self", name, own) && streq(own, other);
}

/* Ends the unit's checker, so that it does not take a slow stop for a failure. */
static int stop_checker(void)
{
    _cleanup_(closedirp) DIR *proc = opendir("/proc");

    if (proc == NULL)
        return EXIT_FAILURE;
    DIRECTORY_FOREACH (entry, proc) {
        const pid_t pid = (pid_t)strtol(entry->d_name, NULL, 10);

        if (pid > 1 && pid != getpid() && is_like_self(entry->d_name, "comm") &&
            is_like_self(entry->d_name, "cgroup") && kill(pid, SIGTERM) == 0)
            kill(pid, SIGCONT);
    }
    return EXIT_SUCCESS;
}

/* ---- the start ---- */

static int set_url(struct checker *c, const char *url, struct err *err)
{
    const int r = health_target_expand(url, getenv, &c->url, err);
    _cleanup_(freep) char *problem =
        r == 0 ? notation_text(NULL, health_target_parse(c->url, &c->target)) : NULL;

    return problem != NULL ? err_set(err, -EINVAL, "%s: %s", c->url, problem) : r;
}

static int parse_arguments(struct checker *c, int argc, char **argv, struct err *err)
{
    static const struct option options[] = {
        {"url", required_argument, NULL, 'u'},
        {"interval", required_argument, NULL, 'i'},
        {"timeout", required_argument, NULL, 't'},
        {"retries", required_argument, NULL, 'r'},
        {"end-with-main", no_argument, NULL, 'e'},
        {"own-port", no_argument, NULL, 'o'},
        {0},
    };
    int option, r = 0;

    while (r == 0 && (option = getopt_long(argc, argv, "+", options, NULL)) != -1)
        switch (option) {
        case 'u': r = set_url(c, optarg, err); break;
        case 'i': r = duration_parse(optarg, &c->interval_ms, err); break;
        case 't': r = duration_parse(optarg, &c->timeout_ms, err); break;
        case 'r': c->retries = strtoul(optarg, NULL, 10); break;
        case 'e': c->ends_with_main = true; break;
        case 'o': c->owns_port = true; break;
        default: r = err_set(err, -EINVAL, "unknown option");
        }
    c->command = optind < argc ? argv + optind : NULL;
    if (r == 0 && (c->interval_ms == 0 || c->timeout_ms == 0 || c->retries == 0 || (!c->url && !c->command)))
        return err_set(err, -EINVAL, "arguments are missing; see HealthCheck= in fleet.unit(5)");
    return r;
}

int main(int argc, char **argv)
{
    static struct checker c = {.main_fd = -1};
    struct err err;
    pid_t pid;

    if (argc >= 2 && streq(argv[0], CONSOLE_PROGRAM))
        return streq(argv[1], CONSOLE_ENTER) ? console_enter() : console_wait();
    if (argc == 2 && streq(argv[1], "--stop"))
        return stop_checker();
    if (argc == 2 && streq(argv[1], CONTAINER_TRIAL_VERB))
        return signal_trial_run();
    if (argc == 2 && streq(argv[1], START_CHECKS_CONFIRM))
        return start_checks_confirm();
    if (argc == 5 && streq(argv[1], START_CHECKS_LAUNCH))
        return start_checks_launch(argv[0], argv[2], argv[3], argv[4]);
    if (argc == 5 && streq(argv[1], START_CHECKS_FOLLOW))
        return start_checks_follow(argv[2], argv[3], argv[4]);
    if (parse_arguments(&c, argc, argv, &err) < 0) {
        say(ERROR "Cannot run the health check: %s", err.text);
        return EXIT_FAILURE;
    }
    c.main_pid = (pid_t)strtol(getenv("MAINPID") ?: "0", NULL, 10);
    if (c.main_pid > 0)
        c.main_fd = (int)syscall(SYS_pidfd_open, c.main_pid, 0);
    if (!await_readiness(&c)) {
        say("The service exited before its health check passed");
        return EXIT_FAILURE;
    }
    catch_signals();
    pid = fork();
    if (pid < 0)
        say(ERROR "Cannot run the health check in the background: %s", strerror(errno));
    if (pid != 0)
        return pid < 0 ? EXIT_FAILURE : EXIT_SUCCESS;
    guard();
    watch_liveness(&c);
    return EXIT_SUCCESS;
}
