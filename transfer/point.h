/* SPDX-License-Identifier: Apache-2.0 */
/* The tasks of a restore point (protocol/move_task.h). Its copy of a site is made like a mirror's shadow, has
 * the place of a move's copy, and is installed like one (site.h). A site that does not exist has no copy. */
#pragma once

#include "transfer/site.h"

int point_copy(struct site *sites, size_t count, struct err *err);
int point_finish(struct site *sites, size_t count, struct err *err);
int point_sync(struct site *site, struct err *err);
int point_check(struct site *site, struct err *err);
/* 'is_newer': no mirror has copied the data since the point was finished. */
int point_exchange(struct site *sites, size_t count, bool is_newer, struct err *err);
int point_drop(struct site *site, struct err *err);
