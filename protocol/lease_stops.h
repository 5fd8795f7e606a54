/* SPDX-License-Identifier: Apache-2.0 */
/* The limits of the message LeaseStops. */
#pragma once

#include <stdint.h>

#define LEASE_STOPS_PER_MESSAGE_MAX 64u
#define LEASE_STOP_MS_MAX           (UINT64_C(1) << 47) /* Of its time, and of its duration. */
