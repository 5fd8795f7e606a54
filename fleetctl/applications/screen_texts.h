/* SPDX-License-Identifier: Apache-2.0 */
/* The sentences and cells of "status APP/", from an ApplicationStatus (docs/api). The caller owns the texts.
 */
#pragma once

#include <jansson.h>

#include "base/str.h"

#define SCREEN_COLUMNS 5u

const char *screen_dot(const json_t *status); /* As in systemctl. Static. */
/* "shop is up, but has 1 warning". It says "running" only if nothing is wrong. */
char *screen_headline(const json_t *status);
/* "3 by alice, commit 1a2b3c4, 5min ago" */
char *screen_release(const json_t *release);

/* Those that are not up come first. */
void screen_add_urls(const json_t *status, struct strlist *texts);
/* Services whose data has the same text share it. */
void screen_add_data(const json_t *status, struct strlist *texts);
/* The table of services with its header, row after row. */
void screen_add_service_cells(const json_t *status, struct strlist *cells);
