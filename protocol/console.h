/* SPDX-License-Identifier: Apache-2.0 */
/* How "fleetctl run --tty" runs fleet-health in a container (docs/design/streams.md, "Consoles"). */
#pragma once

/* In [X-Fleet-Quadlet]: the container's first process waits, and does not run the command. */
#define CONSOLE_OPTION "Console"

#define CONSOLE_PROGRAM "/run/podman-init" /* Where Podman mounts the program of --init-path. */
#define CONSOLE_ENTER   "--enter"          /* Becomes the container's entry point and command. */
#define CONSOLE_READY   "Waiting for the terminal of fleetctl run" /* The only line of the first process. */
