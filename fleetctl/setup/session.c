/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/setup/session.h"

#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <spawn.h>
#include <sys/socket.h>
#include <sys/wait.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/times.h"
#include "fleetctl/client/ssh.h"
#include "fleetctl/credentials/value.h"
#include "fleetctl/output/terminal.h"
#include "fleetctl/program.h"

#define LOGIN_MS     UINT64_C(300000)  /* A person may have to check a host key. */
#define STEP_MS      UINT64_C(3600000) /* ssh notices a dead host much earlier. */
#define HEARTBEAT_MS 3000
#define LOGINS_MAX   8 /* At once. By default, the sshd of a jump host drops some of more than 10. */

#define PROMPT   "fleet-setup-password:"
#define GREETING "fleet-setup-begins"
/* One line that csh and fish read like sh. The script follows the greeting, or sudo would take it as a
 * password. */
#define COMMAND                                                                                    \
    "sh -c '[ \"$(id -u)\" = 0 ] || set -- sudo -S -p " PROMPT " \"$@\"; exec \"$@\"' sh bash -c " \
    "'printf " GREETING "; IFS= read -r -d \"\" script && eval \"$script\"' fleet-setup serve"

static void set_result(struct session *s, int status, const char *output, const char *errors)
{
    free(s->output);
    free(s->errors);
    s->status = status;
    s->output = xstrdup(output);
    s->errors = xstrdup(errors);
    s->end_ms = 0;
}

static void disconnect(struct session *s, const char *why)
{
    closep(&s->fd);
    closep(&s->error_fd);
    s->fd = s->error_fd = -1;
    if (s->pid > 0) {
        kill(s->pid, SIGTERM);
        waitpid(s->pid, NULL, 0);
    }
    s->pid = 0;
    strbuf_addf(&s->ssh_errors, "\n%s", why);
    set_result(s, SESSION_BROKEN, "", s->ssh_errors.text);
}

static int spawn(struct session *s, char **argv)
{
    _cleanup_(closep) int its_fd = -1, its_error_fd = -1;
    posix_spawn_file_actions_t files;
    int ends[2], r;

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0)
        return -errno;
    s->fd = ends[0];
    its_fd = ends[1];
    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) < 0)
        return -errno;
    s->error_fd = ends[0];
    its_error_fd = ends[1];
    posix_spawn_file_actions_init(&files);
    posix_spawn_file_actions_adddup2(&files, its_fd, STDIN_FILENO);
    posix_spawn_file_actions_adddup2(&files, its_fd, STDOUT_FILENO);
    posix_spawn_file_actions_adddup2(&files, its_error_fd, STDERR_FILENO);
    r = posix_spawnp(&s->pid, argv[0], &files, NULL, argv, environ);
    posix_spawn_file_actions_destroy(&files);
    return -r;
}

/* The connection is not shared, because later commands need a login that has the group "fleet". */
static void log_in(struct session *s, const struct ctl_options *o)
{
    static const char *const extra[] = {"-Tax",
                                        "-oControlPath=none",
                                        "-oClearAllForwardings=yes",
                                        "-oRemoteCommand=none",
                                        "-oConnectTimeout=15",
                                        "-oServerAliveInterval=10",
                                        NULL};
    _cleanup_(strlist_done) struct strlist argv = {0};
    struct err err = {0};
    int r = ssh_add_words(o, extra, s->destination, &argv, &err);

    set_result(s, 0, "", "");
    s->end_ms = now_ms() + LOGIN_MS;
    strlist_add(&argv, "--");
    strlist_add(&argv, COMMAND);
    strlist_take(&argv, NULL);
    if (r == 0 && (r = spawn(s, argv.items)) < 0)
        r = err_set(&err, r, "cannot run ssh: %s", strerror(-r));
    if (r < 0)
        disconnect(s, err.text);
}

/* Any host can print the prompt, so only the person decides which host gets a password. */
static void give_password(struct sessions *all, struct session *s)
{
    _cleanup_(freep) char *question = xasprintf("Password for sudo on %s", s->destination);
    _cleanup_(freep) char *reuse = xasprintf("Send the same password to sudo on %s?", s->destination);
    struct err err = {0};

    strbuf_done(&s->ssh_errors);
    if (str_has_prefix(s->destination, "root@")) {
        disconnect(s, "the host asks for a sudo password, which root does not need: check its login scripts");
        return;
    }
    if (!terminal_has_person()) {
        disconnect(s, "sudo asks for a password: use a terminal, log in as root, or give the user NOPASSWD");
        return;
    }
    if (s->prompts++ > 0 || all->password.text == NULL || !terminal_confirm(reuse)) {
        credential_value_done(&all->password);
        if (credential_value_ask(question, &all->password, &err) < 0) {
            disconnect(s, err.text);
            return;
        }
    }
    send(s->fd, all->password.text, all->password.size, MSG_NOSIGNAL);
    send(s->fd, "\n", 1, MSG_NOSIGNAL);
    s->end_ms = now_ms() + LOGIN_MS;
}

static void add_field(struct session *s, const char *text)
{
    strbuf_add_bytes(&s->to_send, text, strlen(text) + 1);
}

static bool contains(const struct strbuf *bytes, const char *text)
{
    return bytes->size > 0 && memmem(bytes->text, bytes->size, text, strlen(text)) != NULL;
}

/* Reads all that has arrived. False: the input has ended, or is too large. */
static bool receive(int fd, struct strbuf *into)
{
    char bytes[16384];
    ssize_t size;

    while ((size = recv(fd, bytes, sizeof bytes, MSG_DONTWAIT)) > 0 && into->size < PROGRAM_OUTPUT_MAX)
        strbuf_add_bytes(into, bytes, (size_t)size);
    return size < 0 && errno == EAGAIN;
}

static void take_response(struct session *s)
{
    const char *fields[3];
    size_t at = 0;

    for (size_t i = 0; i < ARRAY_SIZE(fields); i++) {
        if (at >= s->received.size)
            return;
        fields[i] = s->received.text + at;
        at += strlen(fields[i]) + 1;
    }
    if (at > s->received.size)
        return;
    set_result(s, streq(fields[0], "0") ? 0 : 1, fields[1], fields[2]);
    strbuf_done(&s->received);
}

static void send_some(struct session *s)
{
    const ssize_t size =
        send(s->fd, s->to_send.text + s->sent, s->to_send.size - s->sent, MSG_DONTWAIT | MSG_NOSIGNAL);

    s->sent += size > 0 ? (size_t)size : 0;
    if (s->sent == s->to_send.size || (size < 0 && errno != EAGAIN)) {
        strbuf_done(&s->to_send);
        s->sent = 0;
    }
}

static void advance(struct sessions *all, struct session *s)
{
    const bool is_open = receive(s->fd, &s->received);

    if (!is_open && s->error_fd >= 0) /* ssh may still write its reason. */
        poll(&(struct pollfd){.fd = s->error_fd, .events = POLLRDHUP}, 1, HEARTBEAT_MS);
    if (s->error_fd >= 0 && !receive(s->error_fd, &s->ssh_errors))
        close(TAKE_FD(s->error_fd));
    if (!is_open) {
        if (!s->is_serving && s->received.size > 0) /* Cloud images print the right user there. */
            strbuf_addf(&s->ssh_errors, "\n%s", s->received.text);
        disconnect(s, s->is_serving ? "the connection has ended" : "cannot get a root shell by ssh");
    } else if (s->end_ms != 0 && now_ms() > s->end_ms) {
        disconnect(s, "the host has not responded in time");
    } else if (s->is_serving) {
        take_response(s);
        if (s->to_send.size > 0)
            send_some(s);
    } else if (contains(&s->received, GREETING)) { /* The login's own output comes before it. */
        strbuf_done(&s->received);
        strbuf_done(&s->ssh_errors);
        add_field(s, setup_script);
        s->is_serving = true;
        s->end_ms = 0;
    } else if (contains(&s->ssh_errors, PROMPT)) {
        give_password(all, s);
    }
}

void sessions_wait(struct sessions *all)
{
    _cleanup_(freep) struct pollfd *fds = xcalloc(2 * all->count, sizeof *fds);

    for (;;) {
        const bool beats = now_ms() >= all->heartbeat_ms;
        bool is_waiting = false;

        if (beats)
            all->heartbeat_ms = now_ms() + HEARTBEAT_MS;
        for (size_t i = 0; i < all->count; i++) {
            struct session *s = &all->items[i];

            if (beats && s->is_serving && s->end_ms == 0)
                add_field(s, "0");
            if (s->fd >= 0)
                advance(all, s);
            is_waiting |= s->end_ms != 0;
            fds[2 * i] =
                (struct pollfd){.fd = s->fd, .events = s->to_send.size > 0 ? POLLIN | POLLOUT : POLLIN};
            fds[2 * i + 1] = (struct pollfd){.fd = s->error_fd, .events = POLLIN};
        }
        if (!is_waiting)
            return;
        fflush(stdout);
        poll(fds, 2 * all->count, HEARTBEAT_MS);
    }
}

void sessions_open(struct sessions *all, const struct ctl_options *o, const struct strlist *destinations)
{
    all->items = xcalloc(destinations->count, sizeof *all->items);
    for (size_t i = 0; i < destinations->count; i++) {
        all->items[all->count++] =
            (struct session){.destination = destinations->items[i], .fd = -1, .error_fd = -1};
        log_in(&all->items[i], o);
        /* On a terminal, ssh may ask questions, and two would mix. */
        if (isatty(STDIN_FILENO) || all->count % LOGINS_MAX == 0)
            sessions_wait(all);
    }
    sessions_wait(all);
    credential_value_done(&all->password);
}

void sessions_done(struct sessions *all)
{
    for (size_t i = 0; i < all->count; i++) {
        struct session *s = &all->items[i];

        disconnect(s, "");
        free(s->output);
        free(s->errors);
        strbuf_done(&s->to_send);
        strbuf_done(&s->received);
        strbuf_done(&s->ssh_errors);
    }
    free(all->items);
    *all = (struct sessions){0};
}

void session_request(struct session *s, const char *const *words)
{
    size_t count = 0;

    if (s->status == SESSION_BROKEN)
        return;
    log_debug("%s: step %s", s->destination, words[0]);
    while (words[count] != NULL)
        count++;
    strbuf_addf(&s->to_send, "%zu", count);
    add_field(s, "");
    for (size_t i = 0; i < count; i++)
        add_field(s, words[i]);
    s->end_ms = now_ms() + STEP_MS;
}

void session_upload(struct session *s, const struct strbuf *bytes)
{
    _cleanup_(freep) char *size = xasprintf("%zu", bytes->size);

    SESSION_REQUEST(s, "receive", size);
    strbuf_add_bytes(&s->to_send, bytes->text, bytes->size);
}
