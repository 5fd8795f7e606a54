/* SPDX-License-Identifier: Apache-2.0 */
/* Writes text into unit files so that systemd reads back exactly this text (systemd.syntax(7), "Quoting", and
 * systemd.service(5), "Command lines"): no quotes, escapes, variables or specifiers are interpreted. Pure. */
#pragma once

#include <stdbool.h>

#include "base/err.h"
#include "base/str.h"

/* One word, as in ExecStart= and Environment=. 'instance': "%i" stays a specifier, which systemd replaces by
 * the name of the instance. The caller owns the result. */
char *exec_line_quote(const char *word, bool instance);

/* Doubles the percent signs of a value that systemd takes as it stands otherwise, as in Description=. */
char *exec_line_escape(const char *value, bool instance);

/* The value of ExecStart= for a command with its arguments. Fails with -EINVAL if systemd cannot run a
 * program of such a name. */
int exec_line_new(const struct strlist *command, bool instance, char **ret, struct err *err);

/* Whether the value has several commands: a ";" as a word of its own, outside of quotes. */
bool exec_line_has_separator(const char *command);

/* Whether the value is a single command with the prefix "+". */
bool exec_line_is_privileged(const char *command);
