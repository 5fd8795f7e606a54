/* SPDX-License-Identifier: Apache-2.0 */
/* Gives a new process the place and the privileges of a service's main process: control groups, limits,
 * namespaces, directories, user, capabilities, security label and seccomp filters. The service controls the
 * files in its namespaces, so none of them is opened before all privileges are dropped. */
#pragma once

#include "programs/stream/unit.h"

/* Before fork(). */
int enter_prepare(struct exec_unit *unit, struct err *err);

/* In the child. Closes all descriptors but the standard streams. After an error, the child must exit. */
int enter_unit(struct exec_unit *unit, struct err *err);

/* In any child. The first also resets the signals, and makes the three 'ends' the standard streams. */
void enter_session(const int *ends);
void enter_environment(const struct strlist *variables);
