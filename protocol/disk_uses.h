/* SPDX-License-Identifier: Apache-2.0 */
/* What takes the space of a low disk, as a host reports it in HostHealth.disk_uses. */
#pragma once

#define DISK_USES_MAX 4u /* A host names only the largest ones. */

/* DiskUse.kind has these numbers. */
enum disk_use_kind {
    DISK_USE_OTHER,
    DISK_USE_DATA, /* Of the unit that the message names. */
    DISK_USE_MIRRORS,
    DISK_USE_KEPT,
    DISK_USE_FILE_STORE,
    DISK_USE_UNIT_FILES,
    DISK_USE_IMAGES,
    DISK_USE_JOURNAL,
    DISK_USE_KIND_COUNT,
};
