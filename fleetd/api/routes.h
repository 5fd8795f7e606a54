/* SPDX-License-Identifier: Apache-2.0 */
/* The index of the API: which handler serves which path and method, and the role that a caller needs. */
#pragma once

#include <stdbool.h>

#include "fleetd/api/request.h"

/* Returns the method for the request, or NULL: then *ret_status and the text in 'err', which may stay empty,
 * are the response. *ret_name is the item's name, borrowed from 'path', or NULL. */
const struct api_method *api_route(const char *path, const char *method, const char **ret_name,
                                   unsigned *ret_status, struct err *err);

/* The path and method number 'index', from 0. Returns false behind the last one. */
struct api_route {
    const char *resource;
    bool item;
    const struct api_method *method;
};
bool api_route_each(size_t index, struct api_route *ret);

/* Whether the request may be answered from this host's registry, without a barrier (stale=yes). */
bool api_asks_stale(const struct api_method *method, const Fleet__ApiRequest *request);

/* ---- handlers, by file ---- */

/* authority.c */
void api_authority_get(struct api_request *request);
void api_authority_post(struct api_request *request, const Fleet__ApiRequest *message);

/* backup.c */
void api_backup_begin(struct api_request *request, const Fleet__ApiRequest *message);
void api_backup_get(struct api_request *request);
void api_backup_piece(struct api_request *request, const Fleet__ApiRequest *message);

/* client_certificates.c */
void api_clients_get(struct api_request *request);
void api_clients_post(struct api_request *request, const Fleet__ApiRequest *message);
void api_client_delete(struct api_request *request, const Fleet__ApiRequest *message);

/* machines/port_checks.c */
void api_port_checks_begin(struct api_request *request, const Fleet__ApiRequest *message);
void api_port_checks_get(struct api_request *request);

/* homes/ */
void api_homes_get(struct api_request *request);
void api_homes_post(struct api_request *request, const Fleet__ApiRequest *message);
void api_clean_begin(struct api_request *request, const Fleet__ApiRequest *message);
void api_clean_ask(struct api_request *request);

/* images/pull.c */
void api_pull_begin(struct api_request *request, const Fleet__ApiRequest *message);
void api_pull_ask(struct api_request *request);

/* events/events.c */
void api_events_get(struct api_request *request);

/* cluster.c */
void api_cluster_begin(struct api_request *request, const Fleet__ApiRequest *message);
void api_cluster_get(struct api_request *request);

/* discovery_document.c */
void api_discovery_get(struct api_request *request, const Fleet__ApiRequest *message);

/* openapi.c */
void api_openapi_get(struct api_request *request, const Fleet__ApiRequest *message);

/* feature_level.c */
void api_level_get(struct api_request *request);

/* file_store.c */
void api_file_store_begin(struct api_request *request, const Fleet__ApiRequest *message);
void api_file_store_get(struct api_request *request);
void api_file_store_reserve_begin(struct api_request *request, const Fleet__ApiRequest *message);
void api_file_store_reserve(struct api_request *request);

/* output.c */
void api_output_begin(struct api_request *request, const Fleet__ApiRequest *message);
void api_output_ask(struct api_request *request);

/* pipe.c */
void api_pipe_begin(struct api_request *request, const Fleet__ApiRequest *message);
void api_pipe_ask(struct api_request *request);

/* queries/many_units.c */
void api_journals_begin(struct api_request *request, const Fleet__ApiRequest *message);
void api_statuses_begin(struct api_request *request, const Fleet__ApiRequest *message);
void api_properties_begin(struct api_request *request, const Fleet__ApiRequest *message);
void api_orders_begin(struct api_request *request, const Fleet__ApiRequest *message);
void api_units_ask(struct api_request *request); /* The answer() of these four. */

/* join_tokens.c */
void api_join_tokens_get(struct api_request *request);
void api_join_tokens_post(struct api_request *request, const Fleet__ApiRequest *message);
void api_join_token_delete(struct api_request *request, const Fleet__ApiRequest *message);

/* machines/changes.c */
void api_members_post(struct api_request *request, const Fleet__ApiRequest *message);
void api_machines_availability(struct api_request *request, const Fleet__ApiRequest *message);
void api_machines_confirm_lost(struct api_request *request, const Fleet__ApiRequest *message);

/* machines/metadata.c */
void api_machines_patch(struct api_request *request, const Fleet__ApiRequest *message);

/* machines/removal.c */
void api_machine_delete(struct api_request *request, const Fleet__ApiRequest *message);

/* machines.c */
void api_machines_get(struct api_request *request);
void api_explain_get(struct api_request *request);

/* members.c */
void api_members_get(struct api_request *request);
void api_leadership_post(struct api_request *request, const Fleet__ApiRequest *message);

/* placements.c */
void api_placements_post(struct api_request *request, const Fleet__ApiRequest *message);

/* plan/plan.c */
void api_plan_begin(struct api_request *request, const Fleet__ApiRequest *message);
void api_plan_start(struct api_request *request);

/* rebalance.c */
void api_rebalance_get(struct api_request *request);
void api_rebalance_post(struct api_request *request, const Fleet__ApiRequest *message);

/* reboots/list.c, reboots/change.c */
void api_reboots_get(struct api_request *request);
void api_reboots_post(struct api_request *request, const Fleet__ApiRequest *message);

/* rollouts.c */
void api_rollouts_get(struct api_request *request);
void api_rollout_get(struct api_request *request);
void api_rollouts_post(struct api_request *request, const Fleet__ApiRequest *message);
void api_history_get(struct api_request *request);
/* During a rollout: which content the unit has, and what the rollout waits for. NULL: there is none. The
 * caller owns it. */
char *api_rollout_text(const struct registry *registry, const struct scheduler *scheduler,
                       const struct registry_unit *unit);

/* runs.c */
void api_runs_get(struct api_request *request);

/* timers.c */
void api_timers_get(struct api_request *request);

/* services.c */
void api_services_begin(struct api_request *request, const Fleet__ApiRequest *message);
void api_services_get(struct api_request *request);

/* settings.c */
void api_settings_get(struct api_request *request);
void api_settings_patch(struct api_request *request, const Fleet__ApiRequest *message);

/* queries/one_unit.c */
void api_status_get(struct api_request *request);
void api_journal_get(struct api_request *request);

/* units/states.c */
void api_state_list(struct api_request *request);
void api_state_get(struct api_request *request);

/* units.c */
void api_units_list(struct api_request *request);
void api_unit_get(struct api_request *request);
void api_unit_put(struct api_request *request, const Fleet__ApiRequest *message);
void api_unit_delete(struct api_request *request, const Fleet__ApiRequest *message);

/* units/batch.c */
void api_units_post(struct api_request *request, const Fleet__ApiRequest *message);

/* usage.c */
void api_usage_get(struct api_request *request);

/* wait.c */
void api_wait_begin(struct api_request *request, const Fleet__ApiRequest *message);
void api_wait_start(struct api_request *request);

/* files/small_files.c */
void api_files_post(struct api_request *request, const Fleet__ApiRequest *message);
void api_file_get(struct api_request *request);
void api_missing_files_begin(struct api_request *request, const Fleet__ApiRequest *message);
void api_missing_files_get(struct api_request *request);

/* credentials/list.c, credentials/change.c */
void api_credentials_get(struct api_request *request);
void api_credential_put(struct api_request *request, const Fleet__ApiRequest *message);
void api_credential_delete(struct api_request *request, const Fleet__ApiRequest *message);

/* monitoring/ */
void api_monitoring_begin(struct api_request *request, const Fleet__ApiRequest *message);
void api_problems_get(struct api_request *request);
void api_cluster_metrics_get(struct api_request *request);
void api_targets_get(struct api_request *request);

/* overview/ */
void api_overview_get(struct api_request *request);
