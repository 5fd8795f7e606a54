/* SPDX-License-Identifier: Apache-2.0 */
/* Passes the output of a tunnel's ssh on, from the first HTTP response. Before that, the login's shell may
 * have printed something, such as a greeting from .bashrc. The other host need not mark the end of that text,
 * so this works with each version there, and with a forced command. */
#pragma once

#include <pthread.h>

/* Starts a thread that copies to the socket 'connection', until either side ends. If no response comes, the
 * text goes to stderr, because it may say why. Returns the descriptor for the output of ssh, which the caller
 * owns, or a negative errno. */
int relay_start(int connection);

/* Starts a thread that gets no signals, so that none of its calls is interrupted. */
int relay_start_thread(void *(*work)(void *data), void *data, pthread_t *ret);
