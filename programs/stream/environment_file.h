/* SPDX-License-Identifier: Apache-2.0 */
/* The syntax of EnvironmentFile= (systemd.exec(5)). Pure. */
#pragma once

#include "base/str.h"

/* Adds "NAME=VALUE" for each assignment. Like systemd, skips other lines. */
void environment_file_parse(const char *text, struct strlist *variables);
