/* SPDX-License-Identifier: Apache-2.0 */
/* Looks for the devices that the leader has named, again and again, and makes the machine's metadata from the
 * results (units/quadlet/devices.h). A file keeps them, so the metadata does not change with a restart. */
#pragma once

#include <stdint.h>

#include "base/name_map.h"
#include "base/str.h"
#include "units/quadlet/devices.h"

struct agent;

struct device_watch {
    char *directory;                   /* Of the file; NULL: there is none. */
    struct name_map devices;           /* Name -> struct device */
    char checked[DEVICES_DIGEST_SIZE]; /* Of the last names that were all checked. */
    struct podman_task *task;          /* NULL: none. */
    struct strlist checking;           /* The names of the task. */
    uint64_t round_ms;                 /* When the next round is due. */
    uint64_t cdi_ms, cdi_stamp;        /* When CDI names are checked anyway; the state of the CDI files. */
    char *saved;                       /* The text of the file. */
};

void device_watch_load(struct agent *agent, const char *directory);

/* Does what is due. Returns when more is due at the latest; UINT64_MAX: never. */
uint64_t device_watch_advance(struct agent *agent);

void device_watch_close(struct agent *agent);
