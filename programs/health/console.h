/* SPDX-License-Identifier: Apache-2.0 */
/* The two processes that "fleetctl run --tty" needs in a container (protocol/console.h). They use no file of
 * the image. Both return an exit status. */
#pragma once

/* The container's first process. It ends when it has been alone for a minute, so a client that is gone leaves
 * no job behind. */
int console_wait(void);

/* Executes the command that Podman has given to the first process. Returns only if that fails. */
int console_enter(void);
