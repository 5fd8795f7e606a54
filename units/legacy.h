/* SPDX-License-Identifier: Apache-2.0 */
/* Since feature level 11, ExecPrepare= runs in the unit's sandbox, and large files are read-only for services
 * of root. A revision that was stored before may depend on the opposite, and would fail at its next reboot.
 * So it keeps the legacy rules (raftstore/registry/legacy.h). Pure. */
#pragma once

/* Bits. They are stored, and sent to machines. */
enum legacy_rule {
    LEGACY_PREPARE = 1, /* ExecPrepare= gets neither the unit's sandbox nor the host's drop-ins. */
    LEGACY_FILES = 2,   /* The service may write to its files, and shares its mounts with the host. */
    LEGACY_ALL = LEGACY_PREPARE | LEGACY_FILES,
    /* Of a revision from before feature level 15: a host may run its own file of the unit's name instead.
     * Machines get ShareUnit.refuses_host_file for its absence, which an older leader cannot send. */
    LEGACY_HOST_FILE = 4,
};
