/* SPDX-License-Identifier: Apache-2.0 */
/* The index of the API: which handler serves which path and method, and the role that a caller needs. */
#pragma once

#include <stdbool.h>

#include "fleetd/api/request.h"

/* Returns the method for the request, or NULL: then *ret_status and the text in 'err', which may stay empty,
 * are the response. *ret_name is the item's name, borrowed from 'path', or NULL. */
const struct api_method *api_route(const char *path, const char *method, const char **ret_name,
                                   unsigned *ret_status, struct err *err);

/* The option with which a unit may make the request. */
enum api_grant api_route_grant(const char *path, const char *method);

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
api_step api_authority_get;
api_begin api_authority_post;

/* backup.c */
api_step api_backup_get;
api_begin api_backup_piece;

/* client_certificates.c */
api_step api_clients_get;
api_begin api_clients_post;
api_begin api_client_delete;

/* machines/port_checks.c */
api_begin api_port_checks_begin;
api_step api_port_checks_get;

/* homes/ */
api_step api_homes_get;
api_step api_data_get;
api_step api_mirrors_get;
api_begin api_homes_post;
api_begin api_clean_begin;
api_step api_clean_ask;
api_step api_moves_get;
api_begin api_moves_post;
api_begin api_restores_post;
api_begin api_clean_moved_begin;
api_step api_clean_moved_ask;

/* queries/streams.c */
api_begin api_streams_begin, api_viewer_streams_begin;
api_step api_streams_open;

/* images/pull.c */
api_begin api_pull_begin;
api_step api_pull_ask;

/* releases/releases.c */
api_begin api_releases_post;

/* releases/record.c */
api_step api_releases_list;

/* releases/rollbacks.c */
api_begin api_rollbacks_post;

/* restore_points/points.c */
api_step api_restore_points_get;

/* events/events.c */
api_step api_events_get;

/* cluster.c */
api_begin api_cluster_begin;
api_step api_cluster_get;

/* discovery_document.c */
api_begin api_discovery_get;

/* openapi.c */
api_begin api_openapi_get;

/* feature_level.c */
api_step api_level_get;

/* file_store.c */
api_step api_file_store_get;
api_begin api_file_store_reserve_begin;
api_step api_file_store_reserve;

/* output.c */
api_begin api_output_begin;
api_step api_output_ask;

/* pipe.c */
api_begin api_pipe_begin;
api_step api_pipe_ask;

/* queries/many_units.c */
api_begin api_journals_begin;
api_begin api_statuses_begin;
api_begin api_properties_begin;
api_begin api_orders_begin;
api_step api_units_ask; /* The answer() of these four. */

/* join_tokens.c */
api_step api_join_tokens_get;
api_begin api_join_tokens_post;
api_begin api_join_token_delete;

/* machines/changes.c */
api_begin api_members_post;
api_begin api_machines_availability;
api_begin api_machines_confirm_lost;

/* machines/metadata.c */
api_begin api_machines_patch;

/* machines/removal.c */
api_begin api_machine_delete;

/* machines.c */
api_step api_machines_get;
api_step api_explain_get;

/* members.c */
api_step api_members_get;
api_begin api_leadership_post;

/* placements.c */
api_begin api_placements_post;

/* plan/plan.c */
api_begin api_plan_begin;
api_step api_plan_start;
api_step api_survival_get;

/* rebalance.c */
api_step api_rebalance_get;
api_begin api_rebalance_post;

/* reboots/list.c, reboots/change.c */
api_step api_reboots_get;
api_begin api_reboots_post;

/* rollouts.c */
api_step api_rollouts_get;
api_step api_rollout_get;
api_begin api_rollouts_post;
api_step api_history_get;
/* During a rollout: which content the unit has, and what the rollout waits for. NULL: there is none. The
 * caller owns it. */
char *api_rollout_text(const struct registry *registry, const struct scheduler *scheduler,
                       const struct registry_unit *unit);

/* runs.c */
api_step api_runs_get;

/* timers.c */
api_step api_timers_get;

/* services.c */
api_step api_services_get;
api_begin api_urls_post;
api_step api_urls_get, api_delivery_get;

/* url_survey.c */
api_begin api_urls_survey;

/* settings.c */
api_step api_settings_get;
api_begin api_settings_patch;

/* queries/one_unit.c */
api_step api_status_get;
api_step api_journal_get;

/* units/states.c */
api_step api_state_list;
api_step api_state_get;

/* units.c */
api_step api_units_list;
api_step api_unit_get;
api_begin api_unit_put;
api_begin api_unit_delete;

/* units/batch.c */
api_begin api_units_post;

/* usage.c */
api_step api_usage_get;

/* wait.c */
api_begin api_wait_begin;
api_step api_wait_start;

/* files/small_files.c */
api_begin api_files_post;
api_step api_file_get;
api_begin api_missing_files_begin;
api_step api_missing_files_get;

/* credentials/list.c, credentials/change.c */
api_step api_credentials_get;
api_begin api_credential_put;
api_begin api_credential_delete;

/* monitoring/ */
api_step api_problems_get;
api_step api_notices_get;
api_begin api_notice_put;
api_begin api_claim_put;
api_step api_cluster_metrics_get;
api_step api_targets_get;

/* applications/ */
api_step api_applications_list;
api_step api_application_get;
api_step api_application_status_get;

/* overview/ */
api_step api_overview_get;
