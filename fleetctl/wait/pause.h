/* SPDX-License-Identifier: Apache-2.0 */
/* The one way for fleetctl to sleep. */
#pragma once

#include <stdint.h>

/* Sleeps for 'ms'. Returns -EINTR after Ctrl-C, if interrupt_begin() keeps that from ending the process. */
int pause_ms(uint64_t ms);
