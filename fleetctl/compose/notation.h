/* SPDX-License-Identifier: Apache-2.0 */
/* How the user of a Compose file spells an option. Each "x-fleet: {...}" of it can be pasted into a service.
 * Pure. */
#pragma once

#include "units/notation.h"

extern const struct notation compose_notation;

/* The key of a service from which the option is made; NULL: there is none, or it is below x-fleet. Static. */
const char *compose_key_of(const char *option);
