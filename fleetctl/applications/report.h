/* SPDX-License-Identifier: Apache-2.0 */
/* The lines of "destroy" about the applications among its arguments. */
#pragma once

#include "fleetctl/ctl.h"

/* This member is true in the data and credentials of ctl->applications that "destroy --purge" deletes. */
#define APPLICATION_PURGE_KEY "purge"

/* Prints the other data and credentials, with the commands that delete them. 'verb' begins each line. */
void applications_report_remains(const struct ctl *ctl, const char *verb);

/* Whether only the application has this item of its "data": neither another application nor the host. */
bool application_owns_data(const json_t *data);

/* Whether "clean" deletes this item of 'list', and only data that the application owns. It deletes all
 * directories and volumes of a unit, or none. */
bool application_may_clean(const json_t *list, const json_t *data);

/* Prints the old copies, mirrors and restore points that the destroyed applications have left. */
void applications_report_copies(struct ctl *ctl);

/* A unit of the application that has taken part in this item of GET /moves; NULL: none has. */
const char *application_find_mover(const json_t *application, const json_t *move);
/* "the restore point of /var/lib/db on node1". The caller owns the text. */
char *application_describe_copy(struct ctl *ctl, const json_t *move);
/* Prints that the copy stays, with the command that deletes it. */
void application_report_copy(struct ctl *ctl, const json_t *move, const char *unit);
