/* SPDX-License-Identifier: Apache-2.0 */
/* The unit files of helpers (helper.h), and their output in the journal. */
#pragma once

#include <stdint.h>

#include <uv.h>

#include "base/err.h"
#include "base/str.h"

/* The text of a helper may begin with such lines. Each names a drop-in for all services that must not apply
 * to the helper. */
#define HELPER_MASK "# mask="

/* 'directory' is a part of systemd's search path. Refuses to replace a file that is no helper's. */
int helper_file_write(const char *directory, const char *name, const char *text, const struct strlist *tokens,
                      struct err *err);
void helper_file_remove(const char *directory, const char *name);

typedef void helper_file_found(const char *name, const char *text, const struct strlist *tokens, void *data);
void helper_files_scan(const char *directory, helper_file_found *found, void *data);

/* Searches the journal, in a thread, for the exit status, the last lines and a failed health check of a
 * service that has run from 'begin_us' to 'end_us' (CLOCK_MONOTONIC). 'done' gets them as one line, or "". */
void helper_read_failure(uv_loop_t *loop, const char *name, uint64_t begin_us, uint64_t end_us,
                         void (*done)(const char *name, const char *text, void *data), void *data);
