/* SPDX-License-Identifier: Apache-2.0 */
/* The names of the options of [Container] and [Pod] (podman-systemd.unit(5)). Pure. */
#pragma once

#include "units/quadlet/names.h"

#define QUADLET_KEYS_VERSION "5.4" /* The Podman of Debian 13. */

enum quadlet_key_age {
    QUADLET_KEY_UNKNOWN,
    QUADLET_KEY_KNOWN, /* To QUADLET_KEYS_VERSION. */
    QUADLET_KEY_NEWER,
};

/* 'kind' is a container or a pod. */
enum quadlet_key_age quadlet_key_age(enum quadlet_kind kind, const char *name);

/* The option that a misspelled 'name' most likely means, or NULL. The caller owns it. */
char *quadlet_key_resembles(enum quadlet_kind kind, const char *name);
