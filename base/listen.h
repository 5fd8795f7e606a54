/* SPDX-License-Identifier: Apache-2.0 */
/* Creates listening stream sockets that do not block. The functions return a descriptor that the caller owns,
 * or a negative errno with a text. */
#pragma once

#include <stdbool.h>

#include "base/err.h"

/* Binds a Unix socket at 'path' with mode 0660, or 0666 if 'others' may connect too. A stale socket file is
 * replaced. Fails with -EADDRINUSE if a process serves the path, and with -EEXIST if it is another kind of
 * file. The file stays when the descriptor is closed: the next start replaces it. */
int listen_unix(const char *path, bool others, struct err *err);

/* 'address' is "a.b.c.d:port" or "[v6]:port"; "[::]" serves IPv4 as well. Callers tell -EADDRINUSE and
 * -EADDRNOTAVAIL apart. */
int listen_tcp(const char *address, struct err *err);
