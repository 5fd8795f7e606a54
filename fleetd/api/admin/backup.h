/* SPDX-License-Identifier: Apache-2.0 */
/* Backups that clients are downloading. */
#pragma once

#include <stdint.h>

struct api;

void api_backup_tick(struct api *api, uint64_t now_ms); /* Ends downloads that clients have given up. */
uint64_t api_backup_deadline_ms(const struct api *api); /* UINT64_MAX: none. */
void api_backup_end_all(struct api *api); /* This host stops leading: its registry is about to change. */
