/* SPDX-License-Identifier: Apache-2.0 */
/* The units that use a credential, and what a new value means for them. */
#pragma once

#include "fleetd/api/request.h"
#include "raftstore/registry/credentials.h"

/* Whether the unit uses the credential now, or will after its rollout. */
bool credential_is_used_by(const struct registry_unit *unit, const char *name);

/* Adds the names of those units, sorted. A template stands for its replicas. */
void credential_add_users(const struct registry *registry, const char *name, struct strlist *ret);

/* Whether a process of the unit runs without the credential's current value. */
bool credential_is_outdated(const struct api_request *request, const struct registry_credential *credential,
                            const struct registry_unit *unit);

/* Adds the names of the machines that cannot be sent the value, while their systemd may start the unit. */
void credential_add_unreachable(const struct api_request *request,
                                const struct registry_credential *credential,
                                const struct registry_unit *unit, bool is_new_value, struct strlist *ret);

/* What is wrong with the credentials of the unit's copy on a machine, as an array of texts. The caller owns
 * it. */
json_t *credential_warnings(const struct api_request *request, const char *unit, const char *machine_id);
