/* SPDX-License-Identifier: Apache-2.0 */
/* Tells users which revisions have lost their files, and how far a rollback still reaches. Pure. */
#pragma once

#include "fleetd/filestore/catalog/catalog.h"

/* "a rollback still reaches revision 7 (release 12)". The caller owns the text. */
char *catalog_describe_reach(const struct catalog *catalog, const struct registry *registry,
                             const struct registry_unit *unit);

/* Calls 'tell' once for each unit whose revisions have lost files since the last call. */
void catalog_tell_drops(struct catalog *catalog, const struct registry *registry,
                        void (*tell)(const char *unit, const char *text, void *data), void *data);
