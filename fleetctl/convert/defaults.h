/* SPDX-License-Identifier: Apache-2.0 */
/* What Docker gives a container without being asked, and Podman does not: capabilities, kernel settings and
 * addresses. docs/reference/compose.md has the list. */
#pragma once

#include "fleetctl/convert/draft.h"

/* Comes after the service's keys. */
void defaults_add(struct draft *d);

/* Records a variable, command or file that may name other services, and notes the addresses in it that exist
 * only under Docker. 'what' names the text. */
void defaults_read_text(struct draft *d, struct position at, const char *what, const char *text);

/* TARGET[:OPTIONS] */
void defaults_add_tmpfs(struct draft *d, struct position at, const char *text);
