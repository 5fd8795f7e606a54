/* SPDX-License-Identifier: Apache-2.0 */
/* What fleetd says about itself: the status line for systemd (sd_notify(3)), and the body of GET /status. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include <jansson.h>

struct config;
struct parts;
struct status;

struct status *status_new(const struct parts *parts);
void status_free(struct status *status);

/* Tells systemd if the status line has changed; the first time also that fleetd is ready. */
void status_update(struct status *status);
/* Tells systemd that fleetd stops. status_update() does nothing then. */
void status_stop(struct status *status);
/* The same for a leader that first waits for its successors. Extends the timeout of the stop. */
void status_postpone_stop(struct status *status);
bool status_is_ready(const struct status *status);
const char *status_line(const struct status *status); /* As systemd was told last. */

char *status_json(const struct parts *parts); /* The caller owns it. */

/* The latest version of the registry that this host knows, from its own copy or the leader; 0: none. */
uint64_t status_known_version(const struct parts *parts);

/* The settings that "fleetctl check-host" judges. The caller owns the object. */
json_t *status_config_json(const struct config *config, const char *public_ip);
