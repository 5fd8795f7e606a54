/* SPDX-License-Identifier: Apache-2.0 */
/* Restore points as a caller may see them (GET /restore-points), and in other responses. */
#pragma once

#include "fleetd/api/request.h"
#include "raftstore/registry/releases/releases.h"
#include "raftstore/registry/restore_points/points.h"

/* A releaser sees a point only if its release has changed one of the releaser's units. */
bool api_sees_point(const struct api_request *request, const struct registry_point *point);

/* 'application' is an ID. */
bool api_point_is_of(const struct registry_point *point, const char *application);

/* The caller owns the object. */
json_t *api_point_json(const struct api_request *request, const struct registry_point *point);

/* The number of the revision whose unit file a return brings back; 0: there is none. */
unsigned api_point_earlier_revision(const struct registry_point *point, const struct registry_unit *unit);

/* Each sets "restorePoint", if there is one. */

/* For an item of POST /units: the point that the command with this version has begun, or else the open one
 * that decides about the unit's present file. */
void api_point_describe_change(json_t *json, const struct api_request *request, const char *unit,
                               uint64_t version);
void api_point_describe_release(json_t *json, const struct api_request *request,
                                const struct registry_release *release);
/* The open point, or else the newest kept one. */
void api_point_describe_application(json_t *json, const struct api_request *request, const char *id);
