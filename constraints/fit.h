/* SPDX-License-Identifier: Apache-2.0 */
/* Whether a unit fits on a machine, regardless of what else is placed; and why not, in words. Internal to
 * constraints/. */
#pragma once

#include "base/str.h"
#include "constraints/cluster.h"

enum fit {
    FIT_YES,
    FIT_LOST,
    FIT_LEFT, /* The plan treats the machine as lost, because it is being drained or shut down. */
    FIT_NOT_AVAILABLE,
    FIT_HOME, /* The unit is bound to another machine. */
    FIT_MACHINE_ID,
    FIT_PODMAN,
    FIT_PODMAN_VERSION,
    FIT_METADATA,
    FIT_DEVICE,
    FIT_CREDENTIAL,
    FIT_MACHINE_OF,
    FIT_CONFLICTS,
    FIT_REPLACES,
    FIT_PORT,
    FIT_MAX_PER,
    FIT_GATHER_BY,
    FIT_MEMORY,
    FIT_CPU,
    FIT_JOBS,
    FIT_KEPT, /* For a job that has waited longer. */
    FIT_COUNT,
};

/* The value of a metadata key; NULL: the machine has no such key. */
const char *fit_find_label(const struct plan_machine *m, const char *key);

/* Whether the two have the same metadata and host name. */
bool fit_has_same_labels(const struct plan_machine *a, const struct plan_machine *b);

/* The word for a summary: "MachineMetadata". Static. */
const char *fit_to_string(enum fit fit);

/* Checks MachineID, MachineMetadata, devices and the machines of credentials. Appends the reason to 'why',
 * which may be NULL. 'placed': the unit is there already. Then it stays without its devices, and a prefix in
 * its MachineID still counts if the id of a machine that has joined since begins with it, too. */
enum fit fit_machine(const struct cluster *c, const struct requirements *r, uint32_t machine, bool placed,
                     struct strbuf *why);

/* The first of the unit's devices that the machine lacks; NULL: none. Borrowed from 'r'. */
const char *fit_absent_device(const struct plan_machine *m, const struct requirements *r);
/* The same, unless the unit may create its devices. Such a unit only prefers the machines that have them. */
const char *fit_missing_device(const struct plan_machine *m, const struct requirements *r);

/* Checks only MachineMetadata, devices and Podman's version. */
bool fit_has_metadata(const struct plan_machine *m, const struct requirements *r);

/* Which credential keeps the unit off the machine, if any. 'placed': the unit is there. */
struct plan_denial fit_denied_credential(const struct plan_machine *m, const struct requirements *r,
                                         bool placed);

/* "zone=a or zone=b". The caller owns it. */
char *fit_metadata_text(const struct requirements_metadata *wanted);
