/* SPDX-License-Identifier: Apache-2.0 */
/* The JSON of hosts' answers about units and journals. GET /status/NAME and /journal/NAME are in
 * one_unit.c; many_units.c serves the same for several units.
 *
 * A place in the journals of several machines, a cursor, is "MACHINE:PLACE,MACHINE:PLACE...", each PLACE as
 * sd-journal writes it. */
#pragma once

#include "fleetd/api/queries/fan_out.h"

/* Begins a request whose body names up to 'max' units. 'read_more' reads the other members; NULL: there are
 * none. */
int api_hosts_begin(struct api_request *request, const Fleet__ApiRequest *message, size_t max,
                    Fleet__HostQuestion question, json_t *(*answer_json)(const struct api_hosts *hosts),
                    int (*read_more)(struct api_hosts *hosts, struct err *err), struct err *err);

/* What each host has answered about each unit. */
json_t *api_hosts_units_json(const struct api_hosts *hosts);

/* Reads the client's cursor into hosts->cursors. */
int api_hosts_read_cursor(struct api_hosts *hosts, const char *cursor, struct err *err);

/* The entries of all hosts, in the order of their time. */
json_t *api_hosts_journal_json(const struct api_hosts *hosts);

/* The cluster's view of the unit. */
json_t *api_hosts_unit_json(const struct api_request *request, const struct registry_unit *unit);

/* The machine's names and state, and why it has not answered. */
json_t *api_hosts_machine_json(const struct api_hosts *hosts, const struct asked_host *asked);

/* The unit's state on one machine. 'answer' is the machine's answer about this unit, or NULL. */
json_t *api_hosts_status_json(const struct api_hosts *hosts, const struct asked_host *asked, const char *unit,
                              const json_t *answer);
