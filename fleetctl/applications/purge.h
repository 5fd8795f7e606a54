/* SPDX-License-Identifier: Apache-2.0 */
/* "destroy --purge": deletes the data and the credentials that only the named applications have. It is a
 * series of "clean" and "remove-credential", so their checks apply. All functions return an enum ctl_exit.
 */
#pragma once

#include "fleetctl/ctl.h"

/* Marks what is to be deleted in ctl->applications, and prints it. */
int purge_plan(struct ctl *ctl, const struct strlist *args);
/* Refuses to delete data that another application needs, and asks a person. With --dry-run, it returns the
 * exit status of the real command. */
int purge_confirm(struct ctl *ctl);

/* Follows the destruction of the units, whose wait has ended with 'code'. Removes the marks of what it does
 * not delete. */
int purge_run(struct ctl *ctl, int code);
