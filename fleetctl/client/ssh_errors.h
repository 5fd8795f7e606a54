/* SPDX-License-Identifier: Apache-2.0 */
/* The stderr of an ssh that runs beside fleetctl.
 *
 * ssh makes its stderr non-blocking, unless that is a terminal. The mode belongs to the open file, and not to
 * the descriptor. So on a shared pipe or socket, the writes of fleetctl and of its other programs would fail
 * whenever the reader is slow; after "2>&1", also those to stdout. Then ssh gets a pipe of its own, and a
 * thread passes the text on. */
#pragma once

#include "base/cleanup.h"

struct ssh_errors;

/* The caller owns *ret. */
int ssh_errors_new(struct ssh_errors **ret);
/* Passes on what ssh has written so far. It does not wait for a process that ssh has left behind. */
void ssh_errors_free(struct ssh_errors *errors);
DEFINE_FREEP(struct ssh_errors, ssh_errors)

/* The descriptor that ssh is to have as its stderr. Borrowed. */
int ssh_errors_fd(const struct ssh_errors *errors);
