/* SPDX-License-Identifier: Apache-2.0 */
/* The dashboard's HTTP server. It bounds what browsers send, and adds the security headers to each response.
 * Each connection has a thread, because the client of the API blocks. */
#pragma once

#include "base/cleanup.h"
#include "base/err.h"
#include "fleetctl/dashboard/proxy.h"

struct dashboard_server;

/* Serves the listening socket 'fd', and owns it on success. 'dashboard' must outlive *ret, which the caller
 * owns. */
int dashboard_server_new(const struct dashboard *dashboard, int fd, struct dashboard_server **ret,
                         struct err *err);

/* Waits for the requests in progress. Make the upstream's 'stop_fd' readable first. */
void dashboard_server_free(struct dashboard_server *server);
DEFINE_FREEP(struct dashboard_server, dashboard_server)
