/* SPDX-License-Identifier: Apache-2.0 */
/* Connects to a fleetd through another host, by the user's own ssh (tests/COMPATIBILITY.md §1.3): to a Unix
 * socket with "fleetctl fd-forward SOCKET" on that host, to HTTP with "ssh -W".
 *
 * A tunnel is a Unix socket without a file, to which only this process can connect. For each connection
 * one ssh is started; its stdin and stdout are the other end (see relay.h). The user sees its stderr
 * (ssh_errors.h), and its questions on the terminal. It ends with its connection. */
#pragma once

#include "base/cleanup.h"
#include "base/err.h"
#include "fleetctl/client/endpoint.h"
#include "fleetctl/options.h"

struct tunnel;

/* Fails with -EINVAL if the tunnel's host, or an option for ssh, is unsafe. The caller owns *ret. */
int tunnel_new(const struct ctl_options *o, const struct endpoint *endpoint, struct tunnel **ret,
               struct err *err);
/* Waits for a short time until every ssh has ended. All connections must be closed. */
void tunnel_free(struct tunnel *t);
DEFINE_FREEP(struct tunnel, tunnel)

/* Returns the path of the tunnel's socket. Borrowed. */
const char *tunnel_path(const struct tunnel *t);

/* Each later ssh survives the signals of the terminal's keys, so that they can be passed on through it. */
void tunnel_ignore_keys(struct tunnel *t);

/* Starts an ssh for each new connection, without waiting. To be called after a connection was made. Fails
 * with -ENOTCONN and a text. */
int tunnel_serve(struct tunnel *t, struct err *err);

/* After a connection broke and was closed: returns why, if ssh or its command was the cause ("ssh to HOST
 * failed"), otherwise NULL. Waits for a short time until ssh ends. Borrowed. */
const char *tunnel_trouble(struct tunnel *t);
