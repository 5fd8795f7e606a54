/* SPDX-License-Identifier: Apache-2.0 */
/* The option --priority, as in journalctl(1). */
#pragma once

#include "base/err.h"

/* Parses "err" or "3", this priority and more serious ones, or a range "warning..err". Bit N of *ret
 * stands for priority N. */
int priorities_parse(const char *text, unsigned *ret, struct err *err);
