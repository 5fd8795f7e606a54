/* SPDX-License-Identifier: Apache-2.0 */
/* The sandbox of each process that fleet starts for a unit (docs/design/agent.md). A process has either the
 * unit's user and sandbox, or none of the unit's settings and the least privilege for its work. Only the
 * author's "+" gives root the unit's variables.
 *
 * The health checker is a command of the unit itself. The relay of a pipe has a unit file in data/.
 * tests/lab/test_sandbox.py lists all kinds. */
#pragma once

#include <stdbool.h>

#include <systemd/sd-bus.h>

#include "base/str.h"
#include "units/file.h"

enum process_kind {
    PROCESS_PREPARE,        /* ExecPrepare=. */
    PROCESS_PREPARE_LIFTED, /* ExecPrepare=+. */
    PROCESS_PREPARE_LEGACY, /* ExecPrepare= under LEGACY_PREPARE (units/legacy.h). */
    PROCESS_SURGE,
    PROCESS_PODMAN, /* A task of Podman, which is root like the unit's own "podman run". */
    PROCESS_RECORDER,
    PROCESS_GATE,
    PROCESS_CLEAN,
    PROCESS_MOVE,  /* Confines rsync by itself. */
    PROCESS_QUERY, /* Looks where fleetd's sandbox cannot, or has Podman remove a volume. */
};

/* Whether the process gets this option of the unit. 'settings' has all of the unit's options. */
bool sandbox_inherits(enum process_kind kind, const struct unit_file *settings,
                      const struct unit_option *option);

/* Whether the service may have sockets of another control group: of its login session, or of its previous
 * run. */
bool sandbox_has_outside_sockets(const struct unit_file *settings);

/* The limits of a process that has none of the unit's settings: as lines of [Service], or as properties of a
 * transient service. 'writable' is a word in systemd's syntax, the only directory that the process writes. */
void sandbox_add_limits(struct strbuf *text, enum process_kind kind, const char *writable);
int sandbox_append_limits(sd_bus_message *m, enum process_kind kind);
