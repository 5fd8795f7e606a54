/* SPDX-License-Identifier: Apache-2.0 */
/* Writes Prometheus' text format 0.0.4. All samples of a family must follow its heading. */
#pragma once

#include <stdint.h>

#include "base/str.h"

void exposition_family(struct strbuf *out, const char *name, const char *type, const char *help);

/* The labels of a sample: name, value, name, value, ... Any text may be a value. */
#define LABELS(...) ((const char *const[]){__VA_ARGS__, NULL})

/* 'labels' may be NULL. */
void exposition_sample(struct strbuf *out, const char *name, const char *const *labels, uint64_t value);
/* The same for a value that is given in thousandths. */
void exposition_sample_milli(struct strbuf *out, const char *name, const char *const *labels, uint64_t value);
