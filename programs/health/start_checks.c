/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "programs/health/start_checks.h"

#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/wait.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "base/parse.h"
#include "base/socket_table.h"
#include "base/str.h"
#include "base/times.h"
#include "programs/health/probe.h"
#include "units/health/first_check.h"
#include "units/quadlet/flag_words.h"

#define PAUSE_MIN_MS    50u
#define PAUSE_MAX_MS    2000u
#define LOOKS_PER_PAUSE 10u
/* A longer check gets a fifth of the time, because it shares the container's limits. */
#define COSTLY_MS          500u
#define STEADY_MS          1000
#define TIMEOUT_DEFAULT_MS 30000u
#define LOOK_MAX_MS        60000u /* Between two looks at a container, on a kernel without pidfd_open(2). */
#define TEXT_MAX           ((size_t)1 << 20)

#define ARGUMENTS(...) ((char *const[]){__VA_ARGS__, NULL})

/* Each field has a NUL behind it. The check has one for each of its words. */
enum { FIELD_PID, FIELD_STATUS, FIELD_TIMEOUT, FIELD_INTERVAL, FIELD_PERIOD, FIELD_CHECK };
static char inspect_format[] =
    "--format={{printf \"%d%c\" .State.Pid 0}}{{with .State.Health}}{{.Status}}{{end}}{{printf \"%c\" 0}}"
    "{{with .Config.Healthcheck}}{{printf \"%d%c%d%c%d%c\" .Timeout.Milliseconds 0 .Interval.Milliseconds 0 "
    ".StartPeriod.Milliseconds 0}}{{range .Test}}{{printf \"%s%c\" . 0}}{{end}}{{end}}";

struct container {
    char *id;
    uint64_t main_pid, pid; /* Of conmon, and of the container's first process. */
    int main_fd;            /* It becomes readable when conmon ends; -1: the kernel has no such thing. */
    struct strlist podman;  /* The program, with the global options of this container, such as --root. */
    uint64_t timeout_ms;
    struct check_times times;
    struct strlist check; /* The command, with a NULL at its end. Empty: the container has none. */
    bool has_passed;      /* Since its start. */
    bool has_failed;      /* In the last check that Podman has recorded. */
    uint64_t due_ms;      /* Of the next check that Podman records; UINT64_MAX: never. */
};

static void container_done(struct container *c)
{
    free(c->id);
    closep(&c->main_fd);
    strlist_done(&c->podman);
    strlist_done(&c->check);
}

/* Appends the fields that end with 'end'. */
static void read_fields(int fd, char end, struct strlist *ret)
{
    _cleanup_(freep) char *text = NULL;
    size_t size = 0;

    if (file_read_fd(fd, TEXT_MAX, &text, &size) < 0)
        return;
    for (const char *rest = text, *found; (found = memchr(rest, end, size - (size_t)(rest - text))) != NULL;
         rest = found + 1)
        strlist_take(ret, xstrndup(rest, (size_t)(found - rest)));
}

static void read_proc(uint64_t pid, const char *name, char end, struct strlist *ret)
{
    _cleanup_(freep) char *path = xasprintf("/proc/%u/%s", (unsigned)pid, name);
    _cleanup_(closep) int fd = open(path, O_RDONLY | O_CLOEXEC);

    if (fd >= 0)
        read_fields(fd, end, ret);
}

/* Returns whether the command succeeds. */
static bool run(char *const argv[], char end, struct strlist *output)
{
    int ends[2], status;
    pid_t pid;

    if (pipe2(ends, O_CLOEXEC) < 0)
        return false;
    pid = fork();
    if (pid == 0) {
        if (output != NULL)
            dup2(ends[1], STDOUT_FILENO);
        execvp(argv[0], argv);
        _exit(127);
    }
    close(ends[1]);
    if (output != NULL)
        read_fields(ends[0], end, output);
    close(ends[0]);
    return pid > 0 && waitpid(pid, &status, 0) == pid && status == 0;
}

/* ---- the unit and its container ---- */

/* Whether the followed run of the unit has not ended. systemd may fail to respond, as while it reloads. */
static bool is_running(const char *unit, uint64_t *ret_main_pid)
{
    static const char *const states[] = {"start-pre", "start", "start-post", "running", "reload"};
    _cleanup_(strlist_done) struct strlist lines = {0};
    _cleanup_(freep) char *invocation = xasprintf("InvocationID=%s", getenv("FOLLOWED_INVOCATION") ?: "");
    bool is_up = false;

    if (!run(ARGUMENTS("systemctl", "show", "--property=MainPID,SubState,InvocationID", "--", (char *)unit),
             '\n', &lines))
        return true;
    for (size_t i = 0; i < lines.count; i++)
        if (str_has_prefix(lines.items[i], "MainPID="))
            *ret_main_pid = strtoull(lines.items[i] + strlen("MainPID="), NULL, 10);
        else if (str_has_prefix(lines.items[i], "SubState="))
            is_up = STR_INDEX(states, lines.items[i] + strlen("SubState=")) >= 0;
    return is_up && strlist_has(&lines, invocation);
}

/* Podman makes conmon the main process when the container has started. NULL: it is not. The caller owns the
 * id. */
static char *container_id(uint64_t main_pid)
{
    _cleanup_(strlist_done) struct strlist words = {0};

    read_proc(main_pid, "cmdline", '\0', &words);
    for (size_t i = 1; i + 1 < words.count && str_has_suffix(words.items[0], "conmon"); i++)
        if (streq(words.items[i], "-c"))
            return xstrdup(words.items[i + 1]);
    return NULL;
}

/* conmon has the command that cleans up after the container: Podman's global options, then "container
 * cleanup". */
static void find_podman(struct container *c)
{
    _cleanup_(strlist_done) struct strlist words = {0};

    read_proc(c->main_pid, "cmdline", '\0', &words);
    strlist_done(&c->podman);
    strlist_add(&c->podman, "podman");
    for (size_t i = 1; i + 1 < words.count; i++) {
        if (!streq(words.items[i], "--exit-command-arg"))
            continue;
        if (streq(words.items[++i], "container"))
            break;
        strlist_add(&c->podman, words.items[i]);
    }
}

/* As run(), with the container's id behind the arguments. */
static bool run_podman(const struct container *c, char *const arguments[], char end, struct strlist *output)
{
    _cleanup_(strlist_done) struct strlist command = {0};

    strlist_copy(&command, &c->podman);
    for (char *const *argument = arguments; *argument != NULL; argument++)
        strlist_add(&command, *argument);
    strlist_add(&command, "--");
    strlist_add(&command, c->id);
    strlist_take(&command, NULL);
    return run(command.items, end, output);
}

/* Only Podman knows the check: it may be the image's, or have variables. Returns whether Podman has told. */
static bool inspect(struct container *c)
{
    _cleanup_(strlist_done) struct strlist fields = {0};
    struct strlist words; /* Borrowed. */
    bool is_script;
    size_t first;

    find_podman(c);
    if (!run_podman(c, ARGUMENTS("container", "inspect", inspect_format), '\0', &fields))
        return false;
    if (fields.count <= FIELD_CHECK || streq(fields.items[FIELD_CHECK], "NONE"))
        return true;
    if (parse_uint64(fields.items[FIELD_PID], 1, INT_MAX, &c->pid) < 0)
        return false;
    /* A negative time in an image is no time. */
    parse_uint64(fields.items[FIELD_TIMEOUT], 0, INT64_MAX, &c->timeout_ms);
    parse_uint64(fields.items[FIELD_INTERVAL], 0, INT64_MAX, &c->times.interval_ms);
    parse_uint64(fields.items[FIELD_PERIOD], 0, INT64_MAX, &c->times.start_period_ms);
    c->has_passed = streq(fields.items[FIELD_STATUS], "healthy"); /* This program has been restarted. */
    is_script = streq(fields.items[FIELD_CHECK], "CMD-SHELL");
    first = FIELD_CHECK + (is_script || streq(fields.items[FIELD_CHECK], "CMD"));
    words = (struct strlist){.items = fields.items + first, .count = fields.count - first};
    strlist_copy(&c->check, &c->podman);
    strlist_add_split(&c->check, "--events-backend=none exec --", ' ');
    strlist_add(&c->check, c->id);
    if (is_script) {
        strlist_add_split(&c->check, "/bin/sh -c", ' ');
        strlist_take(&c->check, strlist_join(&words, " "));
    }
    for (size_t i = 0; i < words.count && !is_script; i++)
        strlist_add(&c->check, words.items[i]);
    strlist_take(&c->check, NULL);
    return true;
}

static uint64_t pause_after(uint64_t begin_ms)
{
    return MIN(PAUSE_MIN_MS + (now_ms() - begin_ms) / 20, PAUSE_MAX_MS);
}

/* Returns false if the unit's run ends first. */
static bool await_container(const char *unit, struct container *c)
{
    const uint64_t begin_ms = now_ms();

    while (is_running(unit, &c->main_pid)) {
        free(c->id);
        c->id = container_id(c->main_pid);
        if (c->id != NULL && inspect(c)) {
            c->main_fd = (int)syscall(SYS_pidfd_open, (pid_t)c->main_pid, 0);
            return true;
        }
        poll(NULL, 0, (int)pause_after(begin_ms));
    }
    return false;
}

/* Sleeps until that time. Returns false as soon as the container has ended. */
static bool lives_until(const struct container *c, uint64_t end_ms)
{
    do {
        const uint64_t now = now_ms(), left_ms = end_ms > now ? end_ms - now : 0;
        _cleanup_(freep) char *id = NULL;

        if (poll(&(struct pollfd){.fd = c->main_fd, .events = POLLIN}, 1, (int)MIN(left_ms, LOOK_MAX_MS)) > 0)
            return false;
        if (c->main_fd >= 0)
            continue;
        id = container_id(c->main_pid);
        if (!streq(id ?: "", c->id))
            return false;
    } while (now_ms() < end_ms);
    return true;
}

/* ---- its sockets ---- */

/* A container in a pod or in the host's network still has its own mount namespace. 0: there is no such
 * process. */
static ino_t namespace_of(uint64_t pid)
{
    _cleanup_(freep) char *path = xasprintf("/proc/%u/ns/mnt", (unsigned)pid);
    struct stat st;

    return stat(path, &st) == 0 ? st.st_ino : 0;
}

static bool holds_any(const char *pid, const struct strlist *sockets)
{
    _cleanup_(freep) char *path = xasprintf("/proc/%s/fd", pid);
    _cleanup_(closedirp) DIR *fds = opendir(path);

    DIRECTORY_FOREACH (entry, fds) {
        char target[32] = "";

        if (readlinkat(dirfd(fds), entry->d_name, target, sizeof target - 1) > 0 &&
            strlist_has(sockets, target))
            return true;
    }
    return false;
}

/* The images of databases begin with a temporary server on a local socket, which passes the usual checks. */
static bool listens(const struct container *c)
{
    _cleanup_(strlist_done) struct strlist sockets = {0};
    _cleanup_(closedirp) DIR *proc = NULL;
    const ino_t own = namespace_of(c->pid);

    socket_table_add_listeners((pid_t)c->pid, &sockets);
    proc = sockets.count > 0 && own != 0 ? opendir("/proc") : NULL;
    DIRECTORY_FOREACH (entry, proc)
        if (namespace_of(strtoull(entry->d_name, NULL, 10)) == own && holds_any(entry->d_name, &sockets))
            return true;
    return false;
}

/* A look at the sockets starts no process, so it can be more frequent than a check. */
static bool await_listener(const struct container *c, uint64_t pause_ms)
{
    for (uint64_t look_ms = now_ms(), until_ms = look_ms + pause_ms; look_ms < until_ms; look_ms = now_ms()) {
        if (listens(c))
            return true;
        poll(NULL, 0, (int)(pause_ms / LOOKS_PER_PAUSE + now_ms() - look_ms));
    }
    return false;
}

/* ---- checking ---- */

static bool passes(const struct container *c)
{
    return probe_command(c->check.items, c->timeout_ms ?: TIMEOUT_DEFAULT_MS, &(struct err){0}) == 0;
}

/* Podman counts this check, and writes its output to the journal. */
static bool passes_on_record(struct container *c)
{
    c->has_failed = !run_podman(c, ARGUMENTS("healthcheck", "run"), '\0', NULL);
    c->has_passed = c->has_passed || !c->has_failed;
    c->due_ms = c->times.interval_ms > 0 ? now_ms() + c->times.interval_ms : UINT64_MAX;
    return !c->has_failed;
}

/* A container that Podman may call unhealthy must not become active before Podman knows better. */
static bool passes_start_check(struct container *c)
{
    if (now_ms() >= c->due_ms)
        return passes_on_record(c);
    return passes(c) && (!c->has_failed || passes_on_record(c));
}

/* Whether the process is the "podman run" beside conmon, whose control groups are these. */
static bool is_launcher(uint64_t pid, const char *groups)
{
    _cleanup_(strlist_done) struct strlist lines = {0}, words = {0}, flags = {0};
    _cleanup_(freep) char *own = NULL;

    read_proc(pid, "cgroup", '\n', &lines);
    own = strlist_join(&lines, "\n");
    if (!streq(own, groups))
        return false;
    read_proc(pid, "cmdline", '\0', &words);
    return words.count > 0 && str_has_suffix(words.items[0], "podman") && quadlet_run_flags(&words, &flags) &&
           streq(quadlet_flag_last(&flags, "sdnotify") ?: "", "healthy");
}

/* "podman run" waits until Podman has recorded a success. If the container is stopped before that, it removes
 * the container, which then gets its stop signal twice. It has nothing left to do once systemd has left the
 * state "start". Any other signal than SIGKILL could make it clean up. */
static void end_launcher(const char *unit, const struct container *c)
{
    _cleanup_(strlist_done) struct strlist state = {0}, lines = {0};
    _cleanup_(closedirp) DIR *proc = NULL;
    _cleanup_(freep) char *groups = NULL;

    if (!run(ARGUMENTS("systemctl", "show", "--property=SubState", "--", (char *)unit), '\n', &state) ||
        strlist_has(&state, "SubState=start"))
        return;
    read_proc(c->main_pid, "cgroup", '\n', &lines);
    groups = strlist_join(&lines, "\n");
    proc = lines.count > 0 ? opendir("/proc") : NULL;
    DIRECTORY_FOREACH (entry, proc) {
        uint64_t pid;

        if (parse_uint64(entry->d_name, 1, INT_MAX, &pid) >= 0 && is_launcher(pid, groups))
            kill((pid_t)pid, SIGKILL);
    }
}

/* Tells systemd in conmon's name. Podman would count a failure, so it gets an extra check only if the result
 * is steady. */
static void report_ready(const char *unit, struct container *c)
{
    _cleanup_(freep) char *sender = xasprintf("--pid=%u", (unsigned)c->main_pid);
    const bool is_recorded = c->has_passed;

    run(ARGUMENTS("env", "NOTIFY_SOCKET=/run/systemd/notify", "systemd-notify", "--ready", sender), '\0',
        NULL);
    end_launcher(unit, c);
    c->has_passed = true;
    if (is_recorded)
        return;
    c->due_ms = c->times.interval_ms > 0 ? now_ms() + c->times.interval_ms : UINT64_MAX;
    if (lives_until(c, now_ms() + STEADY_MS) && passes(c))
        passes_on_record(c);
}

static void check_start(const char *unit, struct container *c)
{
    const uint64_t begin_ms = now_ms(), first_ms = c->due_ms;

    for (uint64_t next_ms = begin_ms; lives_until(c, next_ms);) {
        const uint64_t pause_ms = pause_after(begin_ms);
        const bool may_check = now_ms() >= first_ms || await_listener(c, pause_ms);
        const uint64_t check_ms = now_ms();
        uint64_t took_ms;

        if (may_check && passes_start_check(c)) {
            report_ready(unit, c);
            return;
        }
        took_ms = now_ms() - check_ms;
        /* systemd skips ExecStop= for a unit that is starting, and with it the container's signal and time.
         */
        if (!is_running(unit, &(uint64_t){0})) {
            run_podman(c, ARGUMENTS("stop", "--ignore"), '\0', NULL);
            return;
        }
        if (may_check)
            next_ms = now_ms() + pause_ms + (took_ms > COSTLY_MS ? 4 * took_ms : took_ms);
    }
}

static bool is_unhealthy(const struct container *c)
{
    _cleanup_(strlist_done) struct strlist lines = {0};

    run_podman(c, ARGUMENTS("container", "inspect", "--format={{.State.Health.Status}}"), '\n', &lines);
    return strlist_has(&lines, "unhealthy");
}

static void check_run(struct container *c, const char *action)
{
    while (c->due_ms != UINT64_MAX && lives_until(c, c->due_ms)) {
        const bool may_act = c->has_passed && !streq(action, START_CHECKS_NO_ACTION);

        if (!passes_on_record(c) && may_act && is_unhealthy(c))
            run_podman(c, ARGUMENTS((char *)action), '\0', NULL);
    }
}

int start_checks_follow(const char *unit, const char *limit, const char *action)
{
    _cleanup_(container_done) struct container c = {.main_fd = -1};
    uint64_t first_ms;

    if (parse_uint64(limit, 0, INT64_MAX, &c.times.limit_ms) < 0)
        return EXIT_FAILURE;
    if (!await_container(unit, &c) || c.check.count == 0)
        return EXIT_SUCCESS;
    first_ms = first_check_ms(&c.times);
    c.due_ms = first_ms != UINT64_MAX ? now_ms() + first_ms : UINT64_MAX;
    if (c.times.limit_ms > 0 && !c.has_passed)
        check_start(unit, &c);
    check_run(&c, action);
    return EXIT_SUCCESS;
}

/* ---- the commands of the unit ---- */

/* If conmon ends while systemd is busy, as with a reload, systemd refuses it as the main process. It then
 * sees only the success of "podman run --detach". But Podman has written the container's status to the
 * journal. */
int start_checks_confirm(void)
{
    _cleanup_(freep) char *id = container_id(strtoull(getenv("MAINPID") ?: "0", NULL, 10)),
                          *of_run = xasprintf("_SYSTEMD_INVOCATION_ID=%s", getenv("INVOCATION_ID") ?: "");
    _cleanup_(strlist_done) struct strlist lines = {0};
    unsigned status;

    if (id != NULL)
        return EXIT_SUCCESS;
    run(ARGUMENTS("journalctl", "--sync"), '\n', NULL);
    run(ARGUMENTS("journalctl", "--quiet", "--lines=1", "--output=cat", "--output-fields=PODMAN_EXIT_CODE",
                  "PODMAN_EVENT=died", "_UID=0", of_run),
        '\n', &lines);
    if (lines.count == 0 || parse_unsigned(lines.items[0], 1, UINT8_MAX, &status) < 0)
        return EXIT_SUCCESS;
    fprintf(stderr, "<3>The container has exited with status %u\n", status);
    return (int)status;
}

/* %n would not name a surge copy. systemd escapes some names with an underscore. The caller owns the name. */
static char *own_unit(void)
{
    _cleanup_(strlist_done) struct strlist lines = {0}, parts = {0};

    read_proc((uint64_t)getpid(), "cgroup", '\n', &lines);
    for (size_t i = 0; i < lines.count; i++)
        if (str_has_prefix(lines.items[i], "0::"))
            strlist_add_split(&parts, lines.items[i], '/');
    for (size_t i = parts.count; i-- > 0;)
        if (str_has_suffix(parts.items[i], ".service"))
            return xstrdup(parts.items[i] + (parts.items[i][0] == '_'));
    return NULL;
}

int start_checks_launch(const char *program, const char *service, const char *limit, const char *action)
{
    _cleanup_(freep) char *unit = own_unit(),
                          *invocation = xasprintf("FOLLOWED_INVOCATION=%s", getenv("INVOCATION_ID") ?: "");

    if (unit == NULL || geteuid() != 0) {
        fprintf(stderr, "<3>Cannot start the container's health checks: they need a service of root\n");
        return EXIT_FAILURE;
    }
    execlp("systemd-run", "systemd-run", "--quiet", "--collect", "--no-block", "--slice=system.slice",
           "--property=StandardOutput=null", "--property=LogLevelMax=notice", "--property=Restart=on-failure",
           "--property=RestartSec=1", "--property=StartLimitIntervalSec=0", "--unit", service, "--setenv",
           invocation, "--", program, START_CHECKS_FOLLOW, unit, limit, action, NULL);
    return EXIT_FAILURE;
}
