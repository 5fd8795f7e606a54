/* SPDX-License-Identifier: Apache-2.0 */
/* The credentials in a share. Only here and in images/registry_auth.h does a value leave the registry for a
 * machine. A machine gets a value only if the registry says that it runs a revision that needs it, or if the
 * leader has chosen it to prepare one: its reports do not count. */
#pragma once

#include "raftstore/registry/registry.h"

struct registry_credential;
struct scheduler;
struct scheduler_report;

/* The messages borrow from the registry until its next command. */
struct share_credentials {
    Fleet__ShareCredential *messages, **list;
    size_t count;
};

/* For a unit that the machine is assigned. 'sent': the requirements of the revision in the share. */
void share_credentials_of_unit(const struct registry *registry, const char *machine_id,
                               const struct registry_unit *unit, const struct requirements *sent,
                               struct share_credentials *ret);
/* For a revision that the leader lets the machine prepare ahead of its assignment. Only ExecPrepare= needs
 * the values that early. */
void share_credentials_to_prepare(const struct registry *registry, const char *machine_id,
                                  const struct registry_unit *unit, const struct requirements *ahead,
                                  struct share_credentials *ret);
/* For a template that systemd instantiates for a unit that the machine is assigned. */
void share_credentials_of_template(const struct registry *registry, const char *machine_id,
                                   const struct registry_unit *template, struct share_credentials *ret);

void share_credentials_done(struct share_credentials *credentials);

/* Why a revision cannot start on another machine: a credential has no value. NULL: all have one. The caller
 * owns the text. */
char *credentials_missing_for(const struct registry *registry, const struct requirements *requirements);

#define LOST_VALUE_TEXT                                                                                  \
    "it runs with a credential that was set after the backup, and would start with the older value (to " \
    "keep "                                                                                              \
    "the newer one: fleetctl set-credential)"

/* Whether the copy runs with a value that a restore or recovery has lost. Its report does not say of which
 * credential. 'report' may be NULL in these three functions. */
bool report_has_lost_value(const struct registry *registry, const struct registry_unit *unit,
                           const struct scheduler_report *report);
/* Whether the copy has begun while a credential was removed, and a restore or recovery has lost that removal.
 */
bool report_misses_restored_value(const struct registry *registry, const struct registry_unit *unit,
                                  const struct scheduler_report *report);
/* Whether the copy's values are older than the credential's. */
bool report_lacks_value(const struct scheduler_report *report, const struct registry_credential *credential);
/* Whether the unit runs with another value on any machine, or systemd would start it so on an unreachable
 * one. */
bool scheduler_lacks_value(const struct scheduler *scheduler, const struct registry *registry,
                           const struct registry_unit *unit, const struct registry_credential *credential);

/* Whether a revision with this text restarts the running unit. Every revision brings the current values of
 * its credentials, so even a change of [X-Fleet] restarts a unit that lacks one. */
bool scheduler_revision_restarts(const struct scheduler *scheduler, const struct registry *registry,
                                 const struct registry_unit *unit, const char *text, size_t size);
