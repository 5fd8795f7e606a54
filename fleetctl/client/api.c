/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/client/api.h"

#include <assert.h>
#include <curl/curl.h>
#include <errno.h>
#include <grp.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/random.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/hex.h"
#include "base/log.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetctl/client/certificates.h"
#include "fleetctl/client/endpoint.h"
#include "fleetctl/client/expected.h"
#include "fleetctl/client/old_texts.h"
#include "fleetctl/client/routes.h"
#include "fleetctl/client/tunnel.h"
#include "fleetctl/client/upgrade.h"
#include "fleetctl/wait/retry.h"
#include "protocol/api_headers.h"
#include "protocol/api_reasons.h"
#include "protocol/bundle.h"
#include "protocol/pipe.h"

#define API_PREFIX "fleet/v1/"
#define LOGIN_MS   60000 /* Added for the first request through a tunnel: for a password. */
#define CONNECT_MS 5000  /* For each of several routes. */

#define POLL_MS     1000
#define SOCKETS_MAX 4     /* Of one request. */
#define DIAL_MS     10000 /* Added for a stream: fleetd connects to another machine. */

#define KEY_SIZE 16 /* Random bytes in an idempotency key. */

/* One request, which may need several attempts. */
struct call {
    const char *method, *path;
    const json_t *body;
    const struct ctl_api_bytes *bytes; /* NULL: both bodies are only JSON. */
    uint64_t extra_ms;
    char key[2 * KEY_SIZE + 1]; /* By it fleetd recognises a repeated change; "": there is none. */
    json_int_t since;           /* The registry's version before the first attempt. */
    bool is_retry;              /* An earlier attempt may have been applied. */
    bool tries_route;           /* The host may belong to another cluster. */
    bool peeks;                 /* The response stays for another call. */
};

enum bundles { BUNDLES_UNTRIED, BUNDLES_WORK, BUNDLES_ABSENT };

struct ctl_api {
    CURL *easy;
    CURLM *multi; /* Makes a wait interruptible. */
    struct curl_slist *headers;
    const char *unsent; /* The rest of the body; borrowed until the call ends. */
    size_t unsent_size;
    struct api_routes routes;
    size_t route;                     /* The index of the present one. */
    bool is_chosen;                   /* It leads to the cluster, and has not failed since. */
    struct endpoint endpoint;         /* Borrowed from it. */
    struct certificates certificates; /* For https. */
    struct tunnel *tunnel;            /* NULL: none. */
    bool logged_in;                   /* The tunnel has worked. */
    bool answered;                    /* An earlier request has got an answer. */
    const struct ctl_options *options;
    int interrupt_fd, stream_fd;
    ctl_api_waiter *waiter;
    void *waiter_data;
    struct strbuf reply; /* For the present call. */
    bool reply_too_large;
    long status;           /* Of the last response; 0: there was none. */
    char *reason, *detail; /* Of the last call's error; NULL: it had none. */
    char error[CURL_ERROR_SIZE];
    enum bundles bundles; /* On the present route. */
    struct expected expected;
    char *last_path; /* Of the previous call: the same one again is a poll. */
};

/* ---- set-up ---- */

static bool given(const char *text)
{
    return text != NULL && text[0] != '\0';
}

static size_t on_reply(char *bytes, size_t size, size_t count, void *data)
{
    struct ctl_api *api = data;

    size *= count;
    if (size > API_REPLY_MAX - api->reply.size) {
        api->reply_too_large = true;
        return CURL_WRITEFUNC_ERROR;
    }
    strbuf_add_bytes(&api->reply, bytes, size);
    return size;
}

static void prepare_handles(struct ctl_api *api)
{
    curl_global_init(CURL_GLOBAL_DEFAULT);
    api->easy = curl_easy_init();
    api->multi = curl_multi_init();
    assert(api->easy != NULL && api->multi != NULL);
}

/* No connection may be open. */
static int use_route(struct ctl_api *api, size_t index, struct err *err)
{
    struct ctl_options options = *api->options;
    const struct api_route *route = &api->routes.items[index];
    struct tunnel *tunnel = NULL;
    int r;

    options.tunnel = route->tunnel;
    if (api->routes.count > 1 && options.ssh_timeout_ms == 0)
        options.ssh_timeout_ms = CONNECT_MS;
    r = route->tunnel != NULL ? tunnel_new(&options, &route->endpoint, &tunnel, err) : 0;
    if (r < 0)
        return r;
    tunnel_free(api->tunnel);
    api->tunnel = tunnel;
    api->route = index;
    api->endpoint = route->endpoint;
    api->logged_in = api->answered = false;
    api->bundles = tunnel == NULL && route->endpoint.socket != NULL ? BUNDLES_ABSENT : BUNDLES_UNTRIED;
    return 0;
}

int ctl_api_new(const struct ctl_options *o, struct ctl_api **ret, struct err *err)
{
    _cleanup_(ctl_api_freep) struct ctl_api *api = NEW0(struct ctl_api);
    int r;

    api->options = o;
    api->interrupt_fd = api->stream_fd = -1;
    api->certificates = (struct certificates){.fds = {-1, -1, -1}};
    if (!streq(o->driver, OPTIONS_DRIVER))
        return err_set(err, -EINVAL, "unrecognized driver \"%s\" (the only driver is API)", o->driver);
    r = api_routes_find(o, &api->routes, err);
    if (r == 0 && api->routes.has_tls)
        r = certificates_load(o, &api->certificates, err);
    if (r == 0)
        r = use_route(api, api_routes_first(&api->routes), err);
    if (r < 0)
        return r;
    prepare_handles(api);
    *ret = TAKE_PTR(api);
    return 0;
}

void ctl_api_free(struct ctl_api *api)
{
    if (api == NULL)
        return;
    if (api->easy != NULL) {
        curl_easy_cleanup(api->easy);
        curl_multi_cleanup(api->multi); /* Closes the connection. */
        curl_slist_free_all(api->headers);
        curl_global_cleanup();
    }
    free(api->reason);
    free(api->detail);
    free(api->last_path);
    expected_done(&api->expected);
    tunnel_free(api->tunnel);
    certificates_done(&api->certificates);
    strbuf_done(&api->reply);
    api_routes_done(&api->routes);
    free(api);
}

int ctl_api_check_private(const struct ctl_api *api, struct err *err)
{
    for (size_t i = 0; i < api->routes.count; i++) {
        const struct endpoint *endpoint = &api->routes.items[i].endpoint;

        if (endpoint_is_plain(endpoint))
            return err_set(
                err, -EACCES,
                "credentials are refused over plain HTTP (%s): use the local socket, --tunnel or HTTPS",
                endpoint->where);
    }
    return 0;
}

void ctl_api_set_interrupt(struct ctl_api *api, int fd)
{
    api->interrupt_fd = fd;
}

void ctl_api_set_waiter(struct ctl_api *api, ctl_api_waiter *waiter, void *data)
{
    api->waiter = waiter;
    api->waiter_data = data;
}

/* ---- errors ---- */

/* A query that belongs to a change or a reading of journals, which a lost response must not end. It is
 * repeated like a change, but needs no key. */
static bool is_persistent_query(const char *method, const char *path, const json_t *body)
{
    if (streq(method, "PUT"))
        return json_object_get(body, "trialValue") != NULL;
    return streq(method, "POST") && (streq(path, "missing-files") || streq(path, "urls") ||
                                     str_has_prefix(path, "urls/") || str_has_prefix(path, "journals?"));
}

static bool is_write(const char *method, const char *path, const json_t *body)
{
    /* They read, although they have a body. */
    static const char *const reads[] = {"wait", "statuses",   "journals",      "output",
                                        "pipe", "file-store", "uploads",       "properties",
                                        "plan", "streams",    "viewer-streams"};

    if (streq(method, "GET") || ctl_api_flag(body, "dryRun"))
        return false;
    return STR_INDEX(reads, path) < 0 && !is_persistent_query(method, path, body);
}

/* Explains which group may use the socket. systemd-sysusers creates it, but may not have run since fleet
 * was installed. */
static char *who_may(const char *socket)
{
    struct stat st;
    const struct group *group = stat(socket, &st) == 0 && st.st_gid != 0 ? getgrgid(st.st_gid) : NULL;

    if (group == NULL)
        return xstrdup("Only root and the socket's group may use it, and the group does not exist yet: run "
                       "systemd-sysusers, then systemctl reload fleetd");
    return xasprintf("Only root and the socket's group may use it: usermod -aG %s USER", group->gr_name);
}

static int no_connection(struct ctl_api *api, struct err *err)
{
    _cleanup_(freep) char *who = NULL;
    const char *advice = api->endpoint.socket != NULL ? "Is fleetd running? (systemctl status fleetd)"
                                                      : "Is fleetd running there, and is api_listen set?";
    const char *why = api->error[0] != '\0' ? api->error : "no connection";
    long code = 0;

    curl_easy_getinfo(api->easy, CURLINFO_OS_ERRNO, &code);
    if (code != 0)
        why = strerror((int)code);
    if (code == ENOENT && api->endpoint.socket != NULL &&
        (given(api->options->cert_file) || given(getenv(CERTIFICATES_VARIABLE))))
        advice = "A client certificate needs the cluster's address: set FLEETCTL_ENDPOINT=https://HOST:49153";
    if ((code == EACCES || code == EPERM) && api->endpoint.socket != NULL)
        advice = who = who_may(api->endpoint.socket);
    return err_set(err, -ENOTCONN, "cannot reach fleetd at %s: %s. %s", api->endpoint.where, why, advice);
}

/* The text for a broken connection. If ssh was the cause, it has written the reason to stderr. */
static int broken_connection(struct ctl_api *api, CURLcode code, const char *unknown, struct err *err)
{
    const char *why = api->tunnel != NULL ? tunnel_trouble(api->tunnel) : NULL;

    if (why != NULL && !api->logged_in)
        return err_set(err, -ENOTCONN, "cannot reach fleetd at %s: %s%s", api->endpoint.where, why, unknown);
    if (why == NULL)
        why = api->error[0] != '\0' ? api->error : curl_easy_strerror(code);
    return err_set(err, -ENOTCONN, "the connection to fleetd at %s was lost before a response arrived (%s)%s",
                   api->endpoint.where, why, unknown);
}

/* The server's certificate is another cluster's or has another name, or somebody intercepts the
 * connection. */
static int not_trusted(struct ctl_api *api, struct err *err)
{
    const struct certificates *certificates = &api->certificates;

    if (certificates->authorities != NULL && !given(api->options->ca_file))
        return err_set(err, -ENOTCONN,
                       "the certificate of %s cannot be verified with the CA certificates in %s: %s. Does "
                       "the machine belong to another cluster, or have another name in its cluster?",
                       api->endpoint.where, certificates->file, api->error);
    return err_set(err, -ENOTCONN,
                   "the certificate of %s cannot be verified: %s (pass its CA certificate with --ca-file%s)",
                   api->endpoint.where, api->error,
                   certificates->file != NULL
                       ? ""
                       : ", or a client certificate with --cert-file or $" CERTIFICATES_VARIABLE);
}

/* The server has refused the client's certificate. In TLS 1.3 it checks the certificate after the client's
 * part of the handshake, so its alert arrives instead of an answer. */
static int turned_away(struct ctl_api *api, struct err *err)
{
    const struct certificates *certificates = &api->certificates;

    if (certificates->file == NULL)
        return err_set(err, -ENOTCONN,
                       "fleetd at %s closed the connection (%s): it requires a client certificate. Pass one "
                       "with --cert-file; an administrator creates it with \"fleetctl client-cert\"",
                       api->endpoint.where, api->error);
    return err_set(err, -ENOTCONN,
                   "fleetd at %s closed the connection (%s): it rejected the certificate in %s. Is the "
                   "certificate from another cluster? The journal of fleetd has the reason",
                   api->endpoint.where, api->error, certificates->file);
}

/* Whether the server has closed the connection during the handshake, because of the client's certificate. */
static bool was_closed(struct ctl_api *api)
{
    long code = 0;

    curl_easy_getinfo(api->easy, CURLINFO_OS_ERRNO, &code);
    return code == EPIPE || code == ECONNRESET;
}

/* Translates curl's errors. */
static int transport_error(struct ctl_api *api, CURLcode code, const char *method, const char *path,
                           const json_t *body, uint64_t timeout_ms, struct err *err)
{
    const char *where = api->endpoint.where;
    const char *unknown = is_write(method, path, body) ? "; the outcome is unknown" : "";

    if (api->reply_too_large)
        return err_set(err, -EBADMSG, "the response from fleetd at %s is larger than %d MiB", where,
                       API_REPLY_MAX / 1024 / 1024);
    switch (code) {
    case CURLE_COULDNT_CONNECT:
    case CURLE_COULDNT_RESOLVE_HOST: return no_connection(api, err);
    case CURLE_URL_MALFORMAT: return err_set(err, -EINVAL, "\"%s\" is not a URL: %s", where, api->error);
    case CURLE_PEER_FAILED_VERIFICATION: return not_trusted(api, err);
    case CURLE_SSL_CACERT_BADFILE:
    case CURLE_SSL_CERTPROBLEM:
    case CURLE_SSL_CONNECT_ERROR:
        if (code == CURLE_SSL_CONNECT_ERROR && was_closed(api) && api->tunnel == NULL)
            return turned_away(api, err);
        return err_set(err, -ENOTCONN, "cannot establish TLS with %s: %s", where, api->error);
    case CURLE_RECV_ERROR:
    case CURLE_SEND_ERROR:
        if (api->endpoint.tls && !api->answered && api->tunnel == NULL)
            return turned_away(api, err);
        return broken_connection(api, code, unknown, err);
    case CURLE_OPERATION_TIMEDOUT:
        if (api->routes.count > 1 && !api->answered)
            return err_set(err, -ETIMEDOUT, "no response from fleetd at %s%s", where, unknown);
        return err_set(err, -ETIMEDOUT, "no response from fleetd at %s within %.1f s%s", where,
                       (double)timeout_ms / 1000, unknown);
    case CURLE_WEIRD_SERVER_REPLY:
    case CURLE_UNSUPPORTED_PROTOCOL:
    case CURLE_HTTP2:
        return err_set(err, -EBADMSG, "the server at %s does not speak HTTP: %s", where, api->error);
    default: return broken_connection(api, code, unknown, err);
    }
}

bool ctl_api_is_unanswered(int r)
{
    return r == -EINPROGRESS || r == -ENOTCONN || r == -ETIMEDOUT;
}

bool ctl_api_is_transient(int r)
{
    return r == -EAGAIN || r == -ENOLINK || r == -EBUSY || ctl_api_is_unanswered(r);
}

static int status_errno(long status)
{
    switch (status) {
    case 404: return -ENOENT;
    case 409: return -EEXIST;
    case 429: return -EBUSY;
    case 503: return -EAGAIN;
    case 504: return -EINPROGRESS;
    default: return status >= 400 && status < 500 ? -EINVAL : -EIO;
    }
}

static void keep_reason(struct ctl_api *api, long status, const json_t *error)
{
    const char *reason = ctl_api_text(error, "reason"), *detail = ctl_api_text(error, "detail");

    if (reason[0] == '\0')
        reason = old_texts_error_reason(status, ctl_api_text(error, "message"), &detail);
    api->reason = xstrdup(reason);
    api->detail = xstrdup(detail);
}

const char *ctl_api_where(const struct ctl_api *api)
{
    return api->endpoint.where;
}

const char *ctl_api_tunnel(const struct ctl_api *api)
{
    return api->routes.items[api->route].tunnel;
}

unsigned ctl_api_status(const struct ctl_api *api)
{
    return (unsigned)api->status;
}

const char *ctl_api_reason(const struct ctl_api *api)
{
    return api->reason != NULL ? api->reason : "";
}

const char *ctl_api_detail(const struct ctl_api *api)
{
    return api->detail != NULL ? api->detail : "";
}

static int status_error(struct ctl_api *api, long status, const json_t *reply, const char *method,
                        const char *path, struct err *err)
{
    const char *message = ctl_api_text(json_object_get(reply, "error"), "message");

    keep_reason(api, status, json_object_get(reply, "error"));
    if (streq(api->reason, API_REASON_NO_CLUSTER))
        return err_set(err, -ENOLINK, "%s", message);
    if (status == 405 && streq(method, "POST") && streq(path, "units"))
        return err_set(err, status_errno(status),
                       "the server at %s runs the first fleet (coreos/fleet), from which this fleetctl can "
                       "only read: use that version's fleetctl to change units",
                       api->endpoint.where);
    if (message[0] != '\0')
        return err_set(err, status_errno(status), "%s", message);
    if (status == 404 && json_object_get(reply, "error") != NULL)
        return err_set(err, status_errno(status),
                       "fleetd at %s or its leader is older than this fleetctl, and does not support %s "
                       "/" API_PREFIX "%.*s: upgrade all machines to fleet " PACKAGE_VERSION,
                       api->endpoint.where, method, (int)strcspn(path, "?"), path);
    return err_set(err, status_errno(status),
                   "fleetd at %s responded to %s /" API_PREFIX "%s with status %ld", api->endpoint.where,
                   method, path, status);
}

/* ---- calls ---- */

static void set_way(struct ctl_api *api)
{
    const struct certificates *certificates = &api->certificates;
    CURL *easy = api->easy;

    if (api->routes.count > 1 && api->tunnel == NULL)
        curl_easy_setopt(easy, CURLOPT_CONNECTTIMEOUT_MS, (long)CONNECT_MS);
    if (api->tunnel != NULL)
        curl_easy_setopt(easy, CURLOPT_UNIX_SOCKET_PATH, tunnel_path(api->tunnel));
    else if (api->endpoint.socket != NULL)
        curl_easy_setopt(easy, CURLOPT_UNIX_SOCKET_PATH, api->endpoint.socket);
    if (certificates->authorities != NULL) { /* Only these, not the system's. */
        curl_easy_setopt(easy, CURLOPT_CAINFO, certificates->authorities);
        curl_easy_setopt(easy, CURLOPT_CAPATH, NULL);
    } else if (curl_version_info(CURLVERSION_NOW)->cainfo == NULL) { /* The portable build. */
        curl_easy_setopt(easy, CURLOPT_CAINFO, certificates_system_path());
    }
    if (certificates->certificate != NULL) {
        curl_easy_setopt(easy, CURLOPT_SSLCERT, certificates->certificate);
        curl_easy_setopt(easy, CURLOPT_SSLKEY, certificates->key);
    }
}

/* Gives the body to libcurl once. libcurl repeats a request itself if a kept connection ends without an
 * answer, but not if it cannot read the body again. This is right, because the request may have changed
 * something. */
static size_t on_body(char *buffer, size_t size, size_t count, void *data)
{
    struct ctl_api *api = data;
    const size_t part = api->unsent_size < size * count ? api->unsent_size : size * count;

    memcpy(buffer, api->unsent, part);
    api->unsent += part;
    api->unsent_size -= part;
    return part;
}

static void add_header(struct ctl_api *api, char *header)
{
    api->headers = curl_slist_append(api->headers, header);
    assert(api->headers != NULL);
    free(header);
}

static void set_headers(struct ctl_api *api, const struct call *call)
{
    const char *type = call->bytes != NULL ? PIPE_CONTENT_TYPE : "application/json";

    curl_slist_free_all(TAKE_PTR(api->headers));
    add_header(api, xasprintf("Content-Type: %s", type));
    add_header(api, xasprintf("Accept: %s", type));
    add_header(api, xstrdup("Expect:"));
    if (call->key[0] != '\0')
        add_header(api, xasprintf(API_HEADER_KEY ": %s", call->key));
    if (call->is_retry)
        add_header(api, xasprintf(API_HEADER_RETRY ": %" JSON_INTEGER_FORMAT, call->since));
}

static void forget_response(struct ctl_api *api)
{
    api->error[0] = '\0';
    api->reply_too_large = false;
    api->status = 0;
    free(TAKE_PTR(api->reason));
    free(TAKE_PTR(api->detail));
    strbuf_done(&api->reply);
}

static void set_request(struct ctl_api *api, const struct call *call, const char *url,
                        const struct strbuf *body, uint64_t timeout_ms)
{
    CURL *easy = api->easy;

    curl_easy_reset(easy); /* This keeps the connection. */
    set_headers(api, call);
    curl_easy_setopt(easy, CURLOPT_URL, url);
    curl_easy_setopt(easy, CURLOPT_PROTOCOLS_STR, "http,https");
    curl_easy_setopt(easy, CURLOPT_PROXY, "");
    curl_easy_setopt(easy, CURLOPT_NOSIGNAL, 1L);
    curl_easy_setopt(easy, CURLOPT_USERAGENT, "fleetctl/" PACKAGE_VERSION);
    curl_easy_setopt(easy, CURLOPT_HTTPHEADER, api->headers);
    curl_easy_setopt(easy, CURLOPT_TIMEOUT_MS, (long)timeout_ms);
    curl_easy_setopt(easy, CURLOPT_ERRORBUFFER, api->error);
    curl_easy_setopt(easy, CURLOPT_WRITEFUNCTION, on_reply);
    curl_easy_setopt(easy, CURLOPT_WRITEDATA, api);
    curl_easy_setopt(easy, CURLOPT_CUSTOMREQUEST, call->method);
    set_way(api);
    if (body->size > 0) {
        api->unsent = body->text;
        api->unsent_size = body->size;
        curl_easy_setopt(easy, CURLOPT_POST, 1L);
        curl_easy_setopt(easy, CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t)body->size);
        curl_easy_setopt(easy, CURLOPT_READFUNCTION, on_body);
        curl_easy_setopt(easy, CURLOPT_READDATA, api);
    }
    forget_response(api);
}

static int call_waiter(struct ctl_api *api, struct err *err)
{
    struct pollfd fds[1 + SOCKETS_MAX] = {{.fd = api->interrupt_fd, .events = POLLIN}};
    fd_set reads = {0}, writes = {0}, others = {0};
    long wait_ms = -1;
    size_t count = 1;
    int last = -1;

    curl_multi_fdset(api->multi, &reads, &writes, &others, &last);
    curl_multi_timeout(api->multi, &wait_ms);
    for (int fd = 0; fd <= last && count < ARRAY_SIZE(fds); fd++)
        if (FD_ISSET(fd, &reads) || FD_ISSET(fd, &writes))
            fds[count++] = (struct pollfd){.fd = fd, .events = FD_ISSET(fd, &writes) ? POLLOUT : POLLIN};
    return api->waiter(fds, count, wait_ms >= 0 && wait_ms < POLL_MS ? wait_ms : POLL_MS, api->waiter_data,
                       err);
}

/* ssh reads its input only after the login. */
static bool ssh_has_read_request(struct ctl_api *api)
{
    fd_set reads = {0}, writes = {0}, others = {0};
    int fd = -1, unread = 0;

    curl_multi_fdset(api->multi, &reads, &writes, &others, &fd);
    return fd >= 0 && FD_ISSET(fd, &reads) && ioctl(fd, TIOCOUTQ, &unread) == 0 && unread == 0;
}

/* If there are other routes, a hung fleetd does not get the time that the login has left over. */
static bool is_hung(struct ctl_api *api, uint64_t *login_end_ms)
{
    const uint64_t limit_ms = api->options->request_timeout_ms;

    if (api->tunnel == NULL || api->logged_in || api->routes.count == 1 || limit_ms == 0)
        return false;
    if (!ssh_has_read_request(api))
        *login_end_ms = now_ms();
    return now_ms() - *login_end_ms > limit_ms + POLL_MS;
}

/* Like curl_easy_perform(), but also ends with -EINTR for an interrupt, or with the error of the tunnel or
 * the waiter. The caller removes the handle from api->multi. */
static int perform(struct ctl_api *api, CURLcode *ret, struct err *err)
{
    struct curl_waitfd interrupt = {.fd = api->interrupt_fd, .events = CURL_WAIT_POLLIN};
    uint64_t login_end_ms = now_ms();
    CURLMsg *message;
    int running = 1, left, r = 0;

    *ret = CURLE_OK;
    curl_multi_add_handle(api->multi, api->easy);
    while (r == 0) {
        interrupt.revents = 0;
        if (curl_multi_perform(api->multi, &running) != CURLM_OK || running == 0)
            break;
        if (api->tunnel != NULL)
            r = tunnel_serve(api->tunnel, err);
        if (is_hung(api, &login_end_ms))
            *ret = CURLE_OPERATION_TIMEDOUT;
        if (r < 0 || *ret != CURLE_OK)
            break;
        if (api->waiter != NULL)
            r = call_waiter(api, err);
        else
            curl_multi_poll(api->multi, &interrupt, api->interrupt_fd >= 0, POLL_MS, NULL);
        if (interrupt.revents != 0)
            r = -EINTR;
    }
    while ((message = curl_multi_info_read(api->multi, &left)) != NULL)
        if (message->msg == CURLMSG_DONE)
            *ret = message->data.result;
    return r;
}

static int take_reply(struct ctl_api *api, const struct call *call, json_t **ret, struct err *err)
{
    const char *method = call->method, *path = call->path;
    const char *newline =
        call->bytes != NULL && api->reply.size > 0 ? memchr(api->reply.text, '\n', api->reply.size) : NULL;
    const size_t json_size = newline != NULL ? (size_t)(newline + 1 - api->reply.text) : api->reply.size;
    _cleanup_(json_decrefp) json_t *reply = NULL;
    const long status = api->status;

    if (api->reply.size > 0)
        reply = json_loadb(api->reply.text, json_size, 0, NULL);
    if (status < 200 || status > 299)
        return status_error(api, status, reply, method, path, err);
    if (api->reply.size > 0 && !json_is_object(reply))
        return err_set(err, -EBADMSG,
                       "the response from fleetd at %s to %s /" API_PREFIX "%s is not a JSON object",
                       api->endpoint.where, method, path);
    if (newline != NULL)
        strbuf_add_bytes(call->bytes->received, newline + 1, api->reply.size - json_size);
    if (ret != NULL)
        *ret = TAKE_PTR(reply);
    return 0;
}

/* Replaces the handle after a request whose body libcurl 8 could not send again: it remembers that, even
 * after curl_easy_reset(), and every further request would fail. The multi handle keeps the connections. */
static void renew_handle(struct ctl_api *api)
{
    curl_easy_cleanup(api->easy);
    api->easy = curl_easy_init();
    assert(api->easy != NULL);
}

static void disconnect(struct ctl_api *api)
{
    renew_handle(api);
    curl_multi_cleanup(api->multi);
    api->multi = curl_multi_init();
    api->stream_fd = -1;
}

static void write_body(const struct call *call, struct strbuf *body)
{
    _cleanup_(freep) char *text = call->body != NULL ? json_dumps(call->body, JSON_COMPACT) : NULL;

    if (text != NULL)
        strbuf_add(body, text);
    if (call->bytes == NULL)
        return;
    strbuf_add(body, "\n");
    strbuf_add_bytes(body, call->bytes->data, call->bytes->size);
}

/* One round trip, with the time and the errors of 'call'. 'sent' is that call, or its bundle. The response is
 * in api->status and api->reply. */
static int round_trip(struct ctl_api *api, const struct call *call, const struct call *sent, struct err *err)
{
    _cleanup_(freep) char *url = xasprintf("%s" API_PREFIX "%s", api->endpoint.base, sent->path);
    _cleanup_(strbuf_done) struct strbuf body = {0};
    const uint64_t login_ms = api->tunnel != NULL && !api->logged_in ? LOGIN_MS : 0;
    const uint64_t timeout_ms = api->options->request_timeout_ms + call->extra_ms + login_ms;
    CURLcode code;
    int r;

    write_body(sent, &body);
    set_request(api, sent, url, &body, timeout_ms);
    r = perform(api, &code, err);
    curl_multi_remove_handle(api->multi, api->easy);
    if (r == 0 && code != CURLE_OK) {
        r = transport_error(api, code, call->method, call->path, call->body, timeout_ms, err);
        renew_handle(api);
        api->is_chosen = false;
        expected_outdate(&api->expected);
        if (api->bundles == BUNDLES_WORK)
            api->bundles = BUNDLES_UNTRIED;
    }
    if (r < 0)
        return r;
    api->logged_in = api->answered = true;
    curl_easy_getinfo(api->easy, CURLINFO_RESPONSE_CODE, &api->status);
    return 0;
}

static void log_round_trip(struct ctl_api *api, const struct call *call, size_t further_count)
{
    _cleanup_(freep) char *further = xasprintf(", with %zu further responses", further_count);
    curl_off_t took_us = 0;

    curl_easy_getinfo(api->easy, CURLINFO_TOTAL_TIME_T, &took_us);
    log_debug("%s /" API_PREFIX "%s: %ld, %zu bytes, %lld ms%s", call->method, call->path, api->status,
              api->reply.size, (long long)took_us / 1000, further_count > 0 ? further : "");
}

/* ---- bundles ---- */

/* The bundle itself has failed. A busy host or proxy says nothing of later bundles. The wanted requests are
 * given up, so that they do not meet the same trouble with each call. */
static void note_failed_bundle(struct ctl_api *api)
{
    api->bundles = api->status == 429 || api->status >= 500 ? BUNDLES_UNTRIED : BUNDLES_ABSENT;
    expected_receive(&api->expected, NULL, now_ms());
}

/* Sends the call and the expected requests. Returns 1 with the call's response, or 0 if it must go alone. */
static int send_bundle(struct ctl_api *api, const struct call *call, const struct expected_request *request,
                       struct err *err)
{
    /* The further requests must not use up the call's own time. */
    const uint64_t share_ms = api->options->request_timeout_ms / 2 ?: BUNDLE_MS_DEFAULT;
    const uint64_t timeout_ms = MIN(call->extra_ms + share_ms, BUNDLE_MS_MAX);
    json_t *requests = expected_bundle(&api->expected, request, call->tries_route, now_ms());
    _cleanup_(json_decrefp) json_t *body = NULL, *reply = NULL;
    struct call bundle = {.method = "POST", .path = BUNDLE_RESOURCE};
    const json_t *responses, *first;
    int r;

    if (requests == NULL)
        return 0;
    bundle.body = body = json_pack("{s:o, s:I}", "requests", requests, "timeoutMs", (json_int_t)timeout_ms);
    r = round_trip(api, call, &bundle, err);
    if (r < 0)
        return r;
    reply = api->status == 200 ? json_loadb(api->reply.text ?: "", api->reply.size, 0, NULL) : NULL;
    responses = json_object_get(reply, "responses");
    first = json_array_get(responses, 0);
    if (ctl_api_count(first, "status") == 0) {
        log_round_trip(api, &bundle, 0);
        note_failed_bundle(api);
        return 0;
    }
    api->bundles = BUNDLES_WORK;
    expected_receive(&api->expected, responses, now_ms());
    forget_response(api);
    api->status = (long)ctl_api_count(first, "status");
    strbuf_add(&api->reply, ctl_api_text(first, "body"));
    log_round_trip(api, call, json_array_size(responses) - 1);
    return 1;
}

static int send_alone(struct ctl_api *api, const struct call *call, struct err *err)
{
    const int r = round_trip(api, call, call, err);

    if (r == 0)
        log_round_trip(api, call, 0);
    return r;
}

/* The caller owns the text. */
static char *print_body(const json_t *body)
{
    return (body != NULL ? json_dumps(body, JSON_COMPACT) : NULL) ?: xstrdup("");
}

/* Gets the response of a call that changes nothing: from an earlier bundle, in a new one, or alone. */
static int get_response(struct ctl_api *api, const struct call *call, bool is_poll, struct err *err)
{
    _cleanup_(freep) char *body = print_body(call->body);
    const struct expected_request request = {call->method, call->path, body};
    int r;

    forget_response(api);
    if (!call->tries_route)
        api->status = expected_take(&api->expected, &request, call->peeks, now_ms(), &api->reply);
    if (api->status != 0) {
        log_debug("read ahead: %s /" API_PREFIX "%s: %ld, %zu bytes", call->method, call->path, api->status,
                  api->reply.size);
        return 0;
    }
    if (is_poll || call->extra_ms > 0)
        expected_outdate(&api->expected);
    r = send_bundle(api, call, &request, err);
    if (r == 0)
        r = send_alone(api, call, err);
    if (r < 0)
        return r;
    expected_settle(&api->expected, &request, call->peeks, (unsigned)api->status, api->reply.text ?: "",
                    now_ms());
    return 0;
}

static int call_once(struct ctl_api *api, const struct call *call, json_t **ret, struct err *err)
{
    const bool is_poll = !call->peeks && streq(call->path, api->last_path ?: "");
    int r;

    free(api->last_path);
    api->last_path = call->peeks ? NULL : xstrdup(call->path);
    if (call->bytes != NULL || is_write(call->method, call->path, call->body)) {
        expected_drop(&api->expected);
        r = send_alone(api, call, err);
    } else if (api->bundles == BUNDLES_ABSENT || api->expected.count == 0) {
        r = send_alone(api, call, err);
    } else {
        r = get_response(api, call, is_poll, err);
    }
    if (r == 0)
        r = take_reply(api, call, ret, err);
    strbuf_done(&api->reply);
    return r;
}

/* The pause that the last response asks for with Retry-After. */
static uint64_t retry_after_ms(struct ctl_api *api)
{
    curl_off_t seconds = 0;

    curl_easy_getinfo(api->easy, CURLINFO_RETRY_AFTER, &seconds);
    return seconds <= 0 ? RETRY_PAUSE_MS : seconds < INT_MAX ? (uint64_t)seconds * 1000 : UINT64_MAX;
}

static int call_patiently(struct ctl_api *api, const struct call *call, json_t **ret, struct err *err)
{
    struct retry retry = {.limit_ms = api->options->request_timeout_ms};

    /* A request that got status 429 has had no effect, so even a change may be sent again. */
    for (;;) {
        struct err why = {0};
        int r = call_once(api, call, ret, &why);

        if (r == 0)
            return 0;
        retry.pause_ms = retry_after_ms(api);
        if (r == -EBUSY && retry.pause_ms <= retry.limit_ms)
            r = retry_wait(&retry, r);
        if (r < 0)
            return r == -EINTR ? r : err_set(err, r, "%s", err_text(&why, r));
    }
}

/* ---- routes ---- */

/* Returns 1 if the route leads to a member that has a leader, and 0 for a member without one. */
static int try_route(struct ctl_api *api, size_t index, struct err *err)
{
    _cleanup_(json_decrefp) json_t *status = NULL;
    int r = 0;

    if (index != api->route) {
        disconnect(api);
        r = use_route(api, index, err);
    }
    if (r < 0)
        return r;
    r = call_patiently(api, &(struct call){.method = "GET", .path = "status", .tries_route = true}, &status,
                       err);
    if ((r == -ENOENT || r == -EINVAL) && api->status != 0 && api->routes.cluster_id == NULL)
        return 1; /* The first fleet has no such path, and a refusal is the next request's to report. */
    if (r == 0)
        r = api_routes_check_member(&api->routes, api->endpoint.where, status, err);
    if (r < 0)
        expected_distrust(&api->expected);
    if (r < 0 && api->bundles == BUNDLES_WORK)
        api->bundles = BUNDLES_UNTRIED;
    return r < 0 ? r : !json_is_false(json_object_get(status, "session"));
}

/* Only reads, so that no change goes to a host that is then given up. */
static int choose_route(struct ctl_api *api, struct err *err)
{
    const size_t count = api->routes.count, before = api->route,
                 first = api->route + api->answered; /* A failed route is the last. */
    size_t leaderless = count;
    int r = 0;

    if (api->is_chosen || (count == 1 && api->routes.cluster_id == NULL))
        return 0;
    for (size_t i = 0; i < count && r <= 0; i++) {
        struct err why = {0};

        r = try_route(api, (first + i) % count, &why);
        if (r == -EINTR)
            return r;
        if (r == 0)
            leaderless = api->route;
        else if (r < 0 && i + 1 == count && leaderless == count)
            return err_set(err, r, "%s", err_text(&why, r));
        else if (r < 0)
            log_warn("trying another host: %s", err_text(&why, r));
    }
    if (r < 0)
        r = try_route(api, leaderless, err);
    if (r < 0)
        return r;
    api->is_chosen = true;
    if (api->route != before)
        api_routes_prefer(&api->routes, api->route);
    return 0;
}

/* ---- changes ---- */

/* Whether the registry records the request, and so recognises a repetition. */
static bool is_recorded(const struct call *call)
{
    static const char *const unrecorded[] = {"clean", "clean-moved", "init", "join", "leadership", "orders"};

    return is_write(call->method, call->path, call->body) && STR_INDEX(unrecorded, call->path) < 0;
}

/* Asks whether fleetd knows idempotency keys; an older one would ignore the header. Returns 1 and the
 * registry's version, or 0, or the error of a fleetd that does not respond. */
static int ask_for_keys(struct ctl_api *api, json_int_t *ret_version, struct err *err)
{
    _cleanup_(json_decrefp) json_t *status = NULL;
    struct err why = {0};
    const int r = call_patiently(api, &(struct call){.method = "GET", .path = "status"}, &status, &why);
    const json_t *version = json_object_get(status, "retrySince");

    if (r < 0 && (api->status == 0 || r == -EAGAIN)) /* With -EAGAIN it is stopping. */
        return err_set(err, r, "%s", err_text(&why, r));
    *ret_version = json_integer_value(version);
    return json_is_integer(version);
}

/* Whether the response to a retry tells the outcome of all attempts. Other errors arise before the leader
 * looks for an earlier attempt. */
static bool tells_outcome(const struct ctl_api *api, int r)
{
    return r == 0 || (api->status >= 400 && api->status != 403 && !ctl_api_is_transient(r));
}

/* Repeats a change whose outcome is unknown, until a response tells it or the request timeout has passed.
 * Then it fails with 'unknown' and leaves 'err' alone. */
static int repeat(struct ctl_api *api, struct call *call, int unknown, json_t **ret, struct err *err)
{
    struct retry retry = {.limit_ms = api->options->request_timeout_ms, .pause_ms = RETRY_PAUSE_MS};

    call->is_retry = call->key[0] != '\0';
    while (retry_wait(&retry, unknown) == 0) {
        struct err why = {0};
        json_int_t version;
        int r = ask_for_keys(api, &version, &why); /* fleetd may have been replaced. */

        if (r == 0)
            break;
        if (r > 0) {
            r = call_patiently(api, call, ret, &why);
            if (tells_outcome(api, r))
                return r < 0 ? err_set(err, r, "%s", err_text(&why, r)) : 0;
        }
        if (!ctl_api_is_transient(r) || r == -ENOLINK)
            break;
    }
    return unknown;
}

static bool may_ask_for_keys(const struct ctl_api *api)
{
    return api->endpoint.socket == NULL || !streq(api->endpoint.socket, UNITS_SOCKET);
}

/* A fleetd that has never responded is reported at once. */
static int call_persistently(struct ctl_api *api, struct call *call, json_t **ret, struct err *err)
{
    struct err why = {0};
    int r = call_patiently(api, call, ret, &why);

    if (ctl_api_is_unanswered(r) && api->answered && may_ask_for_keys(api))
        r = repeat(api, call, r, ret, &why);
    return r < 0 && r != -EINTR ? err_set(err, r, "%s", err_text(&why, r)) : r;
}

static int call_change(struct ctl_api *api, struct call *call, json_t **ret, struct err *err)
{
    uint8_t key[KEY_SIZE];
    struct err why = {0};
    int r = may_ask_for_keys(api) ? ask_for_keys(api, &call->since, err) : 0;

    if (r <= 0)
        return r < 0 ? r : call_patiently(api, call, ret, err);
    if (getrandom(key, sizeof key, 0) != (ssize_t)sizeof key)
        return err_set(err, -EIO, "cannot get random numbers: %s", strerror(errno));
    id_to_hex(key, sizeof key, call->key);
    r = call_patiently(api, call, ret, &why);
    if (ctl_api_is_unanswered(r))
        r = repeat(api, call, r, ret, &why);
    return r < 0 && r != -EINTR ? err_set(err, r, "%s", err_text(&why, r)) : r;
}

int ctl_api_call(struct ctl_api *api, const char *method, const char *path, const json_t *body,
                 uint64_t extra_ms, json_t **ret, struct err *err)
{
    struct call call = {.method = method, .path = path, .body = body, .extra_ms = extra_ms};
    const int r = choose_route(api, err);

    if (r < 0)
        return r;
    if (is_persistent_query(method, path, body))
        return call_persistently(api, &call, ret, err);
    return is_recorded(&call) ? call_change(api, &call, ret, err) : call_patiently(api, &call, ret, err);
}

int ctl_api_exchange(struct ctl_api *api, const char *path, const json_t *body,
                     const struct ctl_api_bytes *bytes, uint64_t extra_ms, json_t **ret, struct err *err)
{
    const struct call call = {
        .method = "POST", .path = path, .body = body, .bytes = bytes, .extra_ms = extra_ms};

    return choose_route(api, err) ?: call_patiently(api, &call, ret, err);
}

/* ---- reading ahead ---- */

bool ctl_api_reads_ahead(const struct ctl_api *api)
{
    return api != NULL && api->bundles != BUNDLES_ABSENT;
}

void ctl_api_expect(struct ctl_api *api, const char *method, const char *path, const json_t *body)
{
    _cleanup_(freep) char *text = ctl_api_reads_ahead(api) ? print_body(body) : NULL;

    assert(!is_write(method, path, body));
    if (text != NULL)
        expected_add(&api->expected, &(struct expected_request){method, path, text}, false);
}

void ctl_api_expect_get(struct ctl_api *api, const char *resource, const char *name)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(name), *path = xasprintf("%s/%s", resource, escaped);

    ctl_api_expect(api, "GET", path, NULL);
}

void ctl_api_expect_lasting(struct ctl_api *api, const char *path)
{
    if (ctl_api_reads_ahead(api))
        expected_add(&api->expected, &(struct expected_request){"GET", path, ""}, true);
}

void ctl_api_expect_change(struct ctl_api *api)
{
    ctl_api_expect(api, "GET", "status", NULL);
}

json_t *ctl_api_peek(struct ctl_api *api, const char *path)
{
    json_t *reply = NULL;

    if (api->bundles == BUNDLES_WORK &&
        expected_has(&api->expected, &(struct expected_request){"GET", path, ""}))
        call_once(api, &(struct call){.method = "GET", .path = path, .peeks = true}, &reply,
                  &(struct err){0});
    return reply;
}

/* ---- streams ---- */

int ctl_api_upgrade(struct ctl_api *api, const char *path, const char *protocol, const json_t *body,
                    struct err *err)
{
    _cleanup_(freep) char *url = NULL, *text = json_dumps(body, JSON_COMPACT);
    const uint64_t timeout_ms =
        api->options->request_timeout_ms + DIAL_MS + (api->tunnel != NULL ? LOGIN_MS : 0);
    _cleanup_(json_decrefp) json_t *reply = NULL;
    CURLcode code;
    int r;

    disconnect(api);
    r = choose_route(api, err);
    if (r < 0)
        return r;
    disconnect(api); /* The choice may have connected. */
    url = xasprintf("%s" API_PREFIX "%s", api->endpoint.base, path);
    set_request(api, &(struct call){.method = "POST"}, url, &(struct strbuf){0}, timeout_ms);
    curl_easy_setopt(api->easy, CURLOPT_CONNECT_ONLY, 1L);
    curl_easy_setopt(api->easy, CURLOPT_HTTP_VERSION, (long)CURL_HTTP_VERSION_1_1);
    if (api->tunnel != NULL)
        tunnel_ignore_keys(api->tunnel);
    r = perform(api, &code, err);
    if (r == 0 && api->tunnel != NULL)
        r = tunnel_serve(api->tunnel, err);
    if (r < 0)
        return r;
    if (code == CURLE_OK)
        code = upgrade_request(api->easy, url, protocol, text, timeout_ms, &api->status, &api->reply);
    api->is_chosen = code == CURLE_OK;
    if (code != CURLE_OK)
        return transport_error(api, code, "POST", path, body, timeout_ms, err);
    api->logged_in = api->answered = true;
    if (api->status == 101 &&
        curl_easy_getinfo(api->easy, CURLINFO_ACTIVESOCKET, &api->stream_fd) == CURLE_OK)
        return 0;
    reply = json_loadb(api->reply.text, api->reply.size, 0, NULL);
    return status_error(api, api->status, reply, "POST", path, err);
}

int ctl_api_stream_fd(const struct ctl_api *api)
{
    return api->stream_fd;
}

ssize_t ctl_api_stream_io(struct ctl_api *api, void *bytes, size_t size, bool writes)
{
    return upgrade_io(api->easy, bytes, size, writes);
}

/* ---- helpers ---- */

char *ctl_api_escape(const char *s)
{
    static const char plain[] = "0123456789abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ-._~";
    struct strbuf b = {0};

    for (; *s != '\0'; s++)
        if (strchr(plain, *s) != NULL)
            strbuf_add_bytes(&b, s, 1);
        else
            strbuf_addf(&b, "%%%02X", (unsigned char)*s);
    return strbuf_take(&b);
}

int ctl_api_query(struct ctl_api *api, const char *query, const char *value, json_t **ret, struct err *err)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(value), *path = xasprintf("%s%s", query, escaped);

    return ctl_api_call(api, "GET", path, NULL, 0, ret, err);
}

int ctl_api_get(struct ctl_api *api, const char *resource, const char *name, json_t **ret, struct err *err)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(name), *path = xasprintf("%s/%s", resource, escaped);

    return ctl_api_call(api, "GET", path, NULL, 0, ret, err);
}

const char *ctl_api_text(const json_t *object, const char *key)
{
    const char *text = json_string_value(json_object_get(object, key));

    return text != NULL ? text : "";
}

json_int_t ctl_api_number(const json_t *object, const char *key)
{
    return json_integer_value(json_object_get(object, key));
}

bool ctl_api_flag(const json_t *object, const char *key)
{
    return json_is_true(json_object_get(object, key));
}

json_t *ctl_api_array(const struct strlist *texts)
{
    json_t *array = json_array();

    for (size_t i = 0; i < texts->count; i++)
        json_array_append_new(array, json_string(texts->items[i]));
    return array;
}

uint64_t ctl_api_count(const json_t *object, const char *key)
{
    const json_int_t count = ctl_api_number(object, key);

    return count > 0 ? (uint64_t)count : 0;
}

const json_t *ctl_api_find(const json_t *list, const char *key, const char *text)
{
    JSON_FOREACH (item, list)
        if (streq(ctl_api_text(item, key), text))
            return item;
    return NULL;
}

bool ctl_api_contains(const json_t *list, const json_t *value)
{
    JSON_FOREACH (item, list)
        if (json_equal(item, value))
            return true;
    return false;
}

json_t *ctl_api_index(const json_t *list, const char *key)
{
    json_t *index = json_object();

    JSON_FOREACH (item, list)
        json_object_set(index, ctl_api_text(item, key), item);
    return index;
}
