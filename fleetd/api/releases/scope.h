/* SPDX-License-Identifier: Apache-2.0 */
/* What the role "releaser" reaches: only the units that name its client in ReleasedBy=
 * (docs/design/releases.md). To a releaser, every other unit does not exist. Other roles pass all these
 * functions. */
#pragma once

#include "fleetd/api/request.h"

bool api_is_releaser(const struct api_request *request);

/* The requirements of the unit's newest revision. Their ReleasedBy= counts. Borrowed. */
const struct requirements *api_wanted_requirements(const struct registry_unit *unit);

/* Whether the newest revision is marked for automatic updates. That gives a releaser no right. */
bool api_is_marked(const struct registry_unit *unit);

/* Whether the caller may know of this unit. An instance that does not exist counts like its template. */
bool api_sees(const struct api_request *request, const char *name);

/* Whether an application has this ID, and the caller may know of one of its units. */
bool api_sees_application(const struct api_request *request, const char *id);

/* Fails with -ENOENT unless api_sees(). */
int api_check_seen(const struct api_request *request, const char *name, struct err *err);

/* The same for the units that a request names, by the enum api_scope of its method. */
int api_check_scope(const struct api_request *request, const Fleet__ApiRequest *message, struct err *err);
