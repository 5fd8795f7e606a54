/* SPDX-License-Identifier: Apache-2.0 */
/* The end of this host's lease, in one page of shared memory. fleetd writes it, and the lease's keeper
 * (keeper.c) reads it. The end is an absolute time on CLOCK_BOOTTIME. So it is right however late it
 * is written or read, also by a process that was frozen. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/err.h"

#define LEASE_PAGE_FILE "/run/fleet/lease"

struct lease_page;

/* With 'write' a missing file is created. Its lease ended long ago. */
int lease_page_open(const char *path, bool write, struct lease_page **ret, struct err *err);
void lease_page_close(struct lease_page *page);

uint64_t lease_page_until_ms(const struct lease_page *page);

/* Extends the lease to 'until_ms'. Does nothing if it already ends later: a granted lease cannot be
 * shortened. */
void lease_page_prolong(struct lease_page *page, uint64_t until_ms);
