/* SPDX-License-Identifier: Apache-2.0 */
/* The functions in the table of checks.c, by their files. Only this directory includes it. */
#pragma once

#include "fleetd/scheduler/checks/checks.h"

/* addons.c */
check_each check_addon_version;
check_all check_programs;
/* applications.c */
check_each check_guarded_services, check_other_services, check_foreign_names, check_shared_data,
    check_left_data, check_shared_networks, check_same_credential;
/* copies.c */
check_each check_copy_urls;
check_all check_copy_secrets;

/* credentials.c */
check_all check_credentials;
/* cycles.c */
check_each check_machine_of_cycle, check_needs_cycle;
/* data.c */
check_each check_lost_data, check_foreign_data, check_renamed_data;
check_all check_second_writers;
/* entry_ports.c */
check_each check_tcp_advice, check_moving_port;
check_all check_entry_ports, check_free_ports;
/* found_data.c */
check_all check_found_data;
/* homes.c */
check_each check_open_move, check_sticky_order, check_moved_data, check_absent_data, check_stays_sticky,
    check_state_advice;
/* instances.c */
check_each check_global_template, check_schedule;
/* loose_data.c */
check_each check_loose_data;
check_all check_instances, check_container_names;
/* mirrors.c */
check_each check_mirror, check_mirror_advice;
/* needs.c */
check_each check_needs, check_service_network;
check_all check_missing_needs;
/* places.c */
check_each check_spare_machine, check_replication, check_machines, check_in_place, check_shared_port;
check_all check_capacity, check_global_ports, check_overfills;
/* restore_points.c */
check_each check_open_point, check_migrated_data;
check_all check_restore_point, check_point_reach;
/* rollbacks.c */
check_each check_other_data, check_other_form, check_lost_additions;
/* takeovers.c */
check_each check_takeover;
/* ties.c */
check_all check_ties;
/* urls.c */
check_each check_url_network, check_older_proxy, check_passwords, check_lost_guards;
check_all check_urls, check_proxy_rules;

/* Refuses a cluster without a service network, with the command that sets a free range. 'feature' needs the
 * network, as in "Publish=". */
int check_require_network(const struct unit_changes *changes, const char *feature, struct err *err);
