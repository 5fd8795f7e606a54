/* SPDX-License-Identifier: Apache-2.0 */
/* One ssh connection to each host, on which host.sh runs as root and serves requests, one at a time.
 *
 * Each field ends with a NUL. A request is the number of its words, and the words: a step and its arguments.
 * A response is the step's exit status, output and errors. A request without words is a heartbeat, and gets
 * no response. No shell parses a word, and no process has it on its command line. */
#pragma once

#include <stdint.h>
#include <sys/types.h>

#include "base/str.h"
#include "fleetctl/options.h"

#define SESSION_BROKEN (-1)

/* The text of host.sh. make generates the definition. */
extern const char setup_script[];

struct session {
    const char *destination;
    int status;            /* Of the last step, or SESSION_BROKEN from the end of the connection on. */
    char *output, *errors; /* Of the last step, or why the connection has ended. Never NULL, and without a
                              final newline. */

    pid_t pid;
    int fd, error_fd;
    bool is_serving;
    unsigned prompts; /* By sudo, for a password. */
    uint64_t end_ms;  /* The deadline of the awaited response; 0: none is awaited. */
    struct strbuf to_send, received, ssh_errors;
    size_t sent;
};

struct sessions {
    struct session *items;
    size_t count;
    struct strbuf password;
    uint64_t heartbeat_ms;
};

/* Logs in to all destinations, which must outlive 'all'. A failed login leaves a broken session. */
void sessions_open(struct sessions *all, const struct ctl_options *o, const struct strlist *destinations);
void sessions_done(struct sessions *all);

/* Queue a request, unless the session is broken. 'words' ends with NULL. */
void session_request(struct session *s, const char *const *words);
#define SESSION_REQUEST(s, ...) session_request(s, (const char *const[]){__VA_ARGS__, NULL})
void session_upload(struct session *s, const struct strbuf *bytes);

/* Waits until each request has its response, or its session is broken. Only this function sends heartbeats.
 */
void sessions_wait(struct sessions *all);
