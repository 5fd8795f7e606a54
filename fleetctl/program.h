/* SPDX-License-Identifier: Apache-2.0 */
/* Runs another program of this host, and reads what it prints. */
#pragma once

#include <stdint.h>

#include "base/str.h"

#define PROGRAM_OUTPUT_MAX ((size_t)32 * 1024 * 1024) /* Bytes. */

/* Searches argv[0] in $PATH. Appends its standard output to 'output', and its standard error to 'errors',
 * which may be the same. Returns the exit status, or -ENOENT: there is no such program; -ETIMEDOUT: it was
 * killed after 'limit_ms'; or another negative errno. */
int program_run(const char *const *argv, const char *const *environment, uint64_t limit_ms,
                struct strbuf *output, struct strbuf *errors);
