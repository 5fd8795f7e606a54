/* SPDX-License-Identifier: Apache-2.0 */
/* The record of releases as a caller may see it (GET /releases). */
#pragma once

#include "fleetd/api/request.h"
#include "raftstore/registry/releases/releases.h"

/* Finds the releases of the application with this ID; *ret is NULL if it has none. Fails with -ENOENT if the
 * caller sees no such application, and with -EPROTO below the feature level of the record. */
int api_record_find(const struct api_request *request, const char *id, const struct release_list **ret,
                    struct err *err);

/* The name of the release's application, or else its ID. The caller owns it. */
char *api_record_application_name(const struct registry *registry, const struct registry_release *release);

/* Adds the number of the revision's release, and what its client has stated. */
void api_record_describe_revision(json_t *json, const struct registry *registry,
                                  const struct registry_unit *unit, const struct registry_revision *revision);

/* Sets "release" to the application's newest release, and "lastGoodRelease" to the newest one that is in
 * effect and done, if that is another one. Sets nothing if there is no record. */
void api_record_describe_application(json_t *json, const struct api_request *request, const char *id);
