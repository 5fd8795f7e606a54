/* SPDX-License-Identifier: Apache-2.0 */
/* Confines a program that must be root, but handles a service's files and another machine's bytes. */
#pragma once

#include <stdbool.h>

#define JAIL_DATA "/data/"

/* Call it in a child process. It returns in a further child, whose root has only the host's programs,
 * read-only, and 'directory' as JAIL_DATA. After an exec, that process has only the capabilities for the
 * owners and modes of files. The caller exits with its status, or with a message on standard error. */
void jail_enter(int directory, bool may_write);
