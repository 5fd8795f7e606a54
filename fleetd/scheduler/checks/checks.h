/* SPDX-License-Identifier: Apache-2.0 */
/* The table of checks that every new unit file passes, whichever way it comes (docs/design/rollouts.md). The
 * checks compare a transaction (changes.h) with the stored units. Whether a file is valid by itself is
 * decided in units/check.h. Pure. */
#pragma once

#include "base/err.h"
#include "fleetd/scheduler/checks/changes.h"

enum check_verdict {
    CHECK_SKIP,
    CHECK_WARN,   /* A failure becomes a warning of the change. */
    CHECK_REFUSE, /* An automatic rollback pauses its rollout instead. */
    CHECK_FORCE,  /* The same, but with --force a failure is only a warning. */
    /* Only for WAY_STORED: the result depends on the cluster, which may change under a stored unit. */
    CHECK_UNFIT,
};

/* A check returns a negative errno with a text, or calls change_warn() for what is never refused. */
/* Checks one change that has a unit file. */
typedef int check_each(struct unit_changes *changes, struct unit_change *change, struct err *err);
/* Checks the whole transaction. Before it fails, it sets *culprit to the change at fault, if there is one. */
typedef int check_all(struct unit_changes *changes, struct unit_change **culprit, struct err *err);

struct check {
    const char *name;
    check_each *each; /* Either this, or 'all'. */
    check_all *all;
    enum check_verdict verdicts[WAY_COUNT];
};

/* The row at this index; NULL behind the last one. */
const struct check *check_row(size_t index);

/* Runs the checks in their order, up to the first refusal, and sets the changes' warnings. Returns -EINVAL: a
 * change is wrong; -EBUSY: it is wrong at present; or -E2BIG: it exceeds a limit. */
int changes_check(struct unit_changes *changes, struct err *err);

/* What a unit's rows with CHECK_UNFIT depend on. Without a change of these, their results stay. */
enum fit_input {
    FIT_MACHINES = 1 << 0,
    FIT_SETTINGS = 1 << 1, /* Also the leader's agent_ttl. */
    FIT_CREDENTIALS = 1 << 2,
};

/* The inputs that matter to a stored unit; 0: no cluster is unfit for it. */
unsigned check_fit_inputs(const struct registry *registry, const struct registry_unit *unit);

/* Fails with the reason for which "apply" would refuse the stored unit's file in the cluster as it is now. */
int check_fit(const struct registry *registry, const struct scheduler *scheduler,
              const struct registry_unit *unit, struct err *err);

/* Whether only UpdateOrder=start-first keeps the setting sticky_state from making the unit sticky. */
bool check_escapes_sticky_state(const struct registry *registry, const struct requirements *requirements);
#define CHECK_START_FIRST_WARNING                                                                         \
    "is not sticky, because it has UpdateOrder=start-first, and its state stays behind if it moves: use " \
    "stop-first, or add Sticky=no"

/* Returns -E2BIG if the unit could not start once the credential 'name' has 'size' bytes. */
int check_credentials_fit(const struct registry *registry, const struct credential_uses *uses,
                          const char *name, size_t size, struct err *err);
