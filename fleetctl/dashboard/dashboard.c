/* SPDX-License-Identifier: Apache-2.0 */
/* fleetctl dashboard: starts the server, prints links, and waits for a signal. */
#include <config.h>

#include <netinet/in.h>
#include <poll.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/socket.h>
#include <termios.h>

#include "base/alloc.h"
#include "base/listen.h"
#include "base/times.h"
#include "base/utf8.h"
#include "fleetctl/dashboard/server.h"
#include "fleetctl/output/output.h"
#include "fleetctl/releases/statement.h"
#include "fleetctl/verbs.h"

#define TOKEN_MS_DEFAULT (UINT64_C(2) * 60 * 1000)
#define TOKEN_MS_MAX     (UINT64_C(60) * 60 * 1000)
#define TERMINAL_BUSY_MS 200

/* Becomes readable when the dashboard ends, and stays so. It is open until the process ends. */
static int stop_fd = -1;

struct settings {
    struct dashboard_site site;
    uint64_t token_ms;
};

static void on_stop(int signal_number)
{
    const int saved = errno;

    eventfd_write(stop_fd, 1);
    errno = saved;
}

/* The signals get a handler and are not blocked, because pause_ms() would take a blocked one in any thread.
 */
static int catch_signals(struct err *err)
{
    const struct sigaction stop = {.sa_handler = on_stop};

    stop_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (stop_fd < 0)
        return err_set(err, -errno, "cannot create an eventfd: %m");
    sigaction(SIGINT, &stop, NULL);
    sigaction(SIGTERM, &stop, NULL);
    signal(SIGPIPE, SIG_IGN);
    return 0;
}

static int read_settings(const struct ctl_options *options, struct settings *ret, struct err *err)
{
    const int r = dashboard_site_parse(options->dashboard.listen, options->dashboard.origin, &ret->site, err);

    if (r < 0)
        return r;
    if (ret->site.socket != NULL && (options->dashboard.allow_changes || options->ttl != NULL))
        return err_set(err, -EINVAL, "--listen=unix:PATH has no login and only reads, so it takes no %s",
                       options->ttl != NULL ? "--ttl" : "--allow-changes");
    ret->token_ms = TOKEN_MS_DEFAULT;
    if (options->ttl != NULL && (duration_parse(options->ttl, &ret->token_ms, NULL) < 0 ||
                                 ret->token_ms == 0 || ret->token_ms > TOKEN_MS_MAX))
        return err_set(err, -EINVAL, "--ttl: \"%s\" is not a time between 1ms and 1h", options->ttl);
    return 0;
}

/* Returns the listening socket. For TCP, it also sets the port that the system has chosen. */
static int open_site(struct dashboard_site *site, struct err *err)
{
    _cleanup_(freep) char *address = xasprintf("127.0.0.1:%u", site->port);
    _cleanup_(closep) int fd =
        site->socket != NULL ? listen_unix(site->socket, false, err) : listen_tcp(address, err);
    struct sockaddr_in bound = {0};
    socklen_t size = sizeof bound;

    if (fd < 0 || site->socket != NULL)
        return TAKE_FD(fd);
    if (getsockname(fd, (struct sockaddr *)&bound, &size) < 0)
        return err_set(err, -errno, "cannot get the port of %s: %m", address);
    site->port = ntohs(bound.sin_port);
    return TAKE_FD(fd);
}

/* The token follows "#", so that the browser puts it into no request by itself. */
static int print_link(const struct dashboard *dashboard, const struct settings *settings, struct err *err)
{
    _cleanup_(freep) char *token = NULL;
    const int r = dashboard_login_invite(dashboard->login, now_ms() + settings->token_ms, &token, err);

    if (r < 0)
        return r;
    print_line("http://127.0.0.1:%u/#token=%s", settings->site.port, token);
    return fflush(stdout) == 0 ? 0 : err_set(err, -errno, "cannot print the link: %m");
}

/* Whether the input on the terminal is for another program: for the shell if fleetctl runs in the background,
 * or for an ssh that asks for a password. */
static bool terminal_is_busy(void)
{
    const pid_t foreground = tcgetpgrp(STDIN_FILENO);
    struct termios modes;

    return foreground > 0 &&
           (foreground != getpgrp() || (tcgetattr(STDIN_FILENO, &modes) == 0 && (modes.c_lflag & ECHO) == 0));
}

/* Returns at a signal. Until then, prints a new link for each line of input. */
static int serve(const struct dashboard *dashboard, const struct settings *settings, struct err *err)
{
    struct pollfd fds[] = {{.fd = stop_fd, .events = POLLIN},
                           {.fd = dashboard->login != NULL ? STDIN_FILENO : -1, .events = POLLIN}};
    int r = dashboard->login != NULL ? print_link(dashboard, settings, err) : 0;

    while (r == 0 && fds[0].revents == 0) {
        char input[256];
        ssize_t size;

        if (poll(fds, ARRAY_SIZE(fds), -1) <= 0 || fds[1].revents == 0)
            continue;
        if (terminal_is_busy()) {
            poll(fds, 1, TERMINAL_BUSY_MS);
            continue;
        }
        size = read(STDIN_FILENO, input, sizeof input);
        if (size == 0 || (size < 0 && errno != EINTR && errno != EAGAIN))
            fds[1].fd = -1;
        if (size > 0 && memchr(input, '\n', (size_t)size) != NULL)
            r = print_link(dashboard, settings, err);
    }
    return r;
}

static void announce(const struct dashboard *dashboard, const struct settings *settings)
{
    _cleanup_(freep) char *time = duration_format(settings->token_ms);

    print_error("The dashboard %s. Ctrl-C ends it.",
                dashboard->allows_changes ? "may restart, scale, pause, resume, roll back and drain"
                                          : "only reads");
    if (dashboard->login != NULL)
        print_error("Open this link in a browser. It works once, for %s; Enter prints a new one.", time);
    else
        print_error("It serves %s on %s without a login: your proxy must ask for one.", settings->site.origin,
                    settings->site.socket);
}

static int listen_and_serve(const struct dashboard *dashboard, struct settings *settings, struct err *err)
{
    _cleanup_(dashboard_server_freep) struct dashboard_server *server = NULL;
    const int fd = open_site(&settings->site, err);
    int r;

    if (fd < 0)
        return fd;
    r = dashboard_server_new(dashboard, fd, &server, err);
    if (r == 0) {
        announce(dashboard, settings);
        r = serve(dashboard, settings, err);
    }
    eventfd_write(stop_fd, 1);
    if (settings->site.socket != NULL)
        unlink(settings->site.socket);
    return r;
}

static int run(struct ctl *ctl, struct settings *settings, struct err *err)
{
    _cleanup_(dashboard_upstream_freep) struct dashboard_upstream *upstream = NULL;
    _cleanup_(dashboard_series_freep) struct dashboard_series *series = NULL;
    _cleanup_(dashboard_login_freep) struct dashboard_login *login = NULL;
    _cleanup_(freep) char *endpoint = utf8_plain(ctl_api_where(ctl->api), SIZE_MAX);
    _cleanup_(json_decrefp) json_t *statement = statement_new_restoring(NULL);
    int r = catch_signals(err);

    if (r == 0)
        r = dashboard_upstream_new(&ctl->options, stop_fd, &upstream, err);
    if (r == 0)
        r = dashboard_upstream_check(upstream, err);
    if (r == 0)
        r = dashboard_series_new(&ctl->options, stop_fd, &series, err);
    if (r == 0 && settings->site.socket == NULL)
        r = dashboard_login_new(&login, err);
    if (r < 0)
        return r;
    return listen_and_serve(&(struct dashboard){.site = &settings->site,
                                                .login = login,
                                                .upstream = upstream,
                                                .series = series,
                                                .allows_changes = ctl->options.dashboard.allow_changes,
                                                .endpoint = endpoint,
                                                .user = ctl_api_text(statement, "login")},
                            settings, err);
}

int verb_dashboard(struct ctl *ctl, const struct strlist *args)
{
    struct settings settings = {0};
    struct err err = {0};
    int code = CTL_EXIT_DONE, r = read_settings(&ctl->options, &settings, &err);

    if (r < 0) {
        print_error("fleetctl dashboard: %s", err.text);
        code = CTL_EXIT_USAGE;
    } else {
        r = run(ctl, &settings, &err);
        if (r < 0)
            code = r == -EINTR ? CTL_EXIT_INTERRUPTED : ctl_fail(&err, r, "Error serving the dashboard");
    }
    dashboard_site_done(&settings.site);
    return code;
}
