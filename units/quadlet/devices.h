/* SPDX-License-Identifier: Apache-2.0 */
/* The devices of a container, and the metadata by which a machine reports them (docs/design/placement.md).
 * A device's name is an absolute path, or a CDI name such as "nvidia.com/gpu=all". Pure. */
#pragma once

#include <stdbool.h>

#include "base/str.h"
#include "units/file.h"

#define DEVICE_NAME_MAX         255u  /* A longer name does not count. */
#define DEVICE_NAMES_MAX        4096u /* That the machines are asked for. */
#define DEVICES_PER_MACHINE_MAX 64u   /* That one machine reports. */

/* A machine has the key DEVICE_KEY_PREFIX + NAME for each device that it has, */
#define DEVICE_KEY_PREFIX "device:"
#define DEVICE_PRESENT    "yes"
#define DEVICE_GONE       "gone" /* and for each that it has lost while a unit runs with it. */
/* The value is the digest of the names that the machine has looked for. */
#define DEVICES_CHECKED_KEY "devices-checked"
#define DEVICES_DIGEST_SIZE 9

/* False for a name with a variable or a specifier, which only systemd can resolve. */
bool device_name_is_valid(const char *name);
bool device_name_is_path(const char *name);

/* Adds the device of a value of AddDevice= or --device, unless it is optional or 'names' has it. */
void devices_add_value(struct strlist *names, const char *value);
/* The same for a value of --gpus. */
void devices_add_gpus(struct strlist *names, const char *value);

/* False if the text of a unit names no device. That is much faster than to parse it. */
bool devices_may_be_in(const char *text, size_t size);

/* Whether the service 'unit', which the generator has made, has the device. */
bool devices_service_has(const struct unit_file *service, const char *unit, const char *name);

/* Whether one of them is a path. Programs often need such a device for themselves. */
bool devices_have_path(const struct strlist *names);

/* 'names' is sorted. The digest of no names is "". */
void devices_digest(const struct strlist *names, char ret[DEVICES_DIGEST_SIZE]);
