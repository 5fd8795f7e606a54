/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "constraints/fit.h"

#include <assert.h>
#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "units/credentials/missing.h"
#include "units/quadlet/devices.h"

#define SHORT_ID_SIZE 8

static const char *const words[FIT_COUNT] = {
    [FIT_YES] = "fits",
    [FIT_LOST] = "lost",
    [FIT_LEFT] = "being vacated",
    [FIT_NOT_AVAILABLE] = "taking no new units",
    [FIT_HOME] = "not its home",
    [FIT_MACHINE_ID] = "MachineID",
    [FIT_PODMAN] = "no Podman",
    [FIT_PODMAN_VERSION] = "Podman too old",
    [FIT_METADATA] = "MachineMetadata",
    [FIT_DEVICE] = "device missing",
    [FIT_CREDENTIAL] = "credential not allowed",
    [FIT_MACHINE_OF] = "MachineOf",
    [FIT_CONFLICTS] = "Conflicts",
    [FIT_REPLACES] = "Replaces",
    [FIT_PORT] = "port taken",
    [FIT_MAX_PER] = "MaxPer",
    [FIT_GATHER_BY] = "GatherBy",
    [FIT_MEMORY] = "too little memory",
    [FIT_CPU] = "too little CPU",
    [FIT_JOBS] = "at the job limit",
    [FIT_KEPT] = "kept for an earlier job",
};

const char *fit_to_string(enum fit fit)
{
    assert(fit < FIT_COUNT);
    return words[fit];
}

static bool other_has_prefix(const struct cluster *c, uint32_t machine, const char *prefix)
{
    const uint32_t rank = c->ranks[machine], *by_id = c->by_id.items;

    /* Another machine with the same prefix is next to this one. */
    return (rank > 0 && str_has_prefix(c->machines[by_id[rank - 1]]->id, prefix)) ||
           (rank + 1 < c->machine_count && str_has_prefix(c->machines[by_id[rank + 1]]->id, prefix));
}

static enum fit fit_id(const struct cluster *c, const char *wanted, uint32_t machine, bool placed,
                       struct strbuf *why)
{
    const struct plan_machine *m = c->machines[machine];
    size_t size = strlen(wanted);
    bool prefix = size > 0 && str_has_prefix(m->id, wanted);

    if (streq(m->id, wanted) || (m->hostname != NULL && size > 0 && streq(m->hostname, wanted)))
        return FIT_YES;
    /* The first fleet accepted 8 characters, even if several ids begin with them. */
    if (prefix && size == SHORT_ID_SIZE)
        return FIT_YES;
    if (prefix && (placed || !other_has_prefix(c, machine, wanted)))
        return FIT_YES;
    if (why == NULL)
        return FIT_MACHINE_ID;
    if (prefix)
        strbuf_addf(why, "MachineID=%s is ambiguous: the id of another machine has the same prefix", wanted);
    else
        strbuf_addf(why, "MachineID=%s is not this machine", wanted);
    return FIT_MACHINE_ID;
}

const char *fit_find_label(const struct plan_machine *m, const char *key)
{
    size_t low = 0, high = m->label_count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;
        int r = strcmp(m->labels[middle].key, key);

        if (r == 0)
            return m->labels[middle].value;
        if (r < 0)
            low = middle + 1;
        else
            high = middle;
    }
    if (streq(key, "hostname"))
        return m->hostname;
    return streq(key, "machine-id") ? m->id : NULL;
}

bool fit_has_same_labels(const struct plan_machine *a, const struct plan_machine *b)
{
    for (size_t i = 0; i < a->label_count && a->label_count == b->label_count; i++)
        if (!streq(a->labels[i].key, b->labels[i].key) || !streq(a->labels[i].value, b->labels[i].value))
            return false;
    return a->label_count == b->label_count && a->reports_devices == b->reports_devices &&
           (a->hostname != NULL && b->hostname != NULL ? streq(a->hostname, b->hostname)
                                                       : a->hostname == b->hostname);
}

static void add_values(struct strbuf *text, const char *key, const char *relation, const char *word,
                       const struct strlist *values)
{
    for (size_t i = 0; i < values->count; i++)
        strbuf_addf(text, "%s%s%s%s", text->size > 0 ? word : "", key, relation, values->items[i]);
}

char *fit_metadata_text(const struct requirements_metadata *wanted)
{
    struct strbuf text = {0};

    add_values(&text, wanted->key, "=", " or ", &wanted->values);
    add_values(&text, wanted->key, "~=", " or ", &wanted->patterns);
    add_values(&text, wanted->key, "!=", " and ", &wanted->excluded);
    return strbuf_take(&text);
}

static void explain_metadata(const struct requirements_metadata *wanted, const char *value,
                             struct strbuf *why)
{
    _cleanup_(freep) char *text = fit_metadata_text(wanted);

    if (value != NULL)
        strbuf_addf(why, "MachineMetadata %s not met (this machine has %s=%s)", text, wanted->key, value);
    else
        strbuf_addf(why, "MachineMetadata %s not met (this machine has no metadata key \"%s\")", text,
                    wanted->key);
}

struct plan_denial fit_denied_credential(const struct plan_machine *m, const struct requirements *r,
                                         bool placed)
{
    if (r->credentials.count == 0 || m->denied_credential == NULL)
        return (struct plan_denial){0};
    return m->denied_credential(m->credential_data, r, m->id, placed || r->global);
}

static enum fit fit_credentials(const struct cluster *c, const struct requirements *r, uint32_t machine,
                                bool placed, struct strbuf *why)
{
    const struct plan_denial denial = fit_denied_credential(c->machines[machine], r, placed);
    _cleanup_(freep) char *text = NULL;

    if (denial.credential == NULL)
        return FIT_YES;
    if (why != NULL) {
        text = denial.is_lapsed ? credential_lapsed_text(denial.credential, cluster_machine_name(c, machine))
                                : credential_missing_text(denial.credential, CREDENTIAL_NOT_ALLOWED);
        strbuf_add(why, text);
    }
    return FIT_CREDENTIAL;
}

static enum fit fit_podman(const struct plan_machine *m, const struct quadlet *quadlet, struct strbuf *why)
{
    const char *version;

    if (quadlet == NULL)
        return FIT_YES;
    version = fit_find_label(m, QUADLET_MACHINE_KEY);
    if (version == NULL) {
        if (why != NULL)
            strbuf_add(why,
                       "no Podman with the Quadlet generator (install the package podman, 4.9 or newer)");
        return FIT_PODMAN;
    }
    if (!podman_is_older(version, quadlet->podman.version))
        return FIT_YES;
    if (why != NULL)
        strbuf_addf(why, "%s needs Podman %s or newer (this machine has %s)", quadlet->podman.cause,
                    quadlet->podman.version, version);
    return FIT_PODMAN_VERSION;
}

/* The plan does not know where a global unit runs already. So only a machine's own word takes it away. */
const char *fit_absent_device(const struct plan_machine *m, const struct requirements *r)
{
    const struct strlist *devices = quadlet_devices(r->quadlet);

    if (devices->count == 0 || !m->reports_devices ||
        (r->global && fit_find_label(m, DEVICES_CHECKED_KEY) == NULL))
        return NULL;
    for (size_t i = 0; i < devices->count; i++) {
        char key[sizeof DEVICE_KEY_PREFIX + DEVICE_NAME_MAX];
        const char *state;

        snprintf(key, sizeof key, DEVICE_KEY_PREFIX "%s", devices->items[i]);
        state = fit_find_label(m, key) ?: "";
        if (!streq(state, DEVICE_PRESENT) && !(r->global && streq(state, DEVICE_GONE)))
            return devices->items[i];
    }
    return NULL;
}

const char *fit_missing_device(const struct plan_machine *m, const struct requirements *r)
{
    return quadlet_may_create_devices(r->quadlet) ? NULL : fit_absent_device(m, r);
}

bool fit_has_metadata(const struct plan_machine *m, const struct requirements *r)
{
    for (size_t i = 0; i < r->metadata_count; i++)
        if (!requirements_metadata_allows(&r->metadata[i], fit_find_label(m, r->metadata[i].key)))
            return false;
    return fit_podman(m, r->quadlet, NULL) == FIT_YES && fit_missing_device(m, r) == NULL;
}

enum fit fit_machine(const struct cluster *c, const struct requirements *r, uint32_t machine, bool placed,
                     struct strbuf *why)
{
    enum fit fit = r->has_machine_id ? fit_id(c, r->machine_id, machine, placed, why) : FIT_YES;
    const char *device;

    if (fit == FIT_YES)
        fit = fit_podman(c->machines[machine], r->quadlet, why);
    if (fit != FIT_YES)
        return fit;
    for (size_t i = 0; i < r->metadata_count; i++) {
        const char *value = fit_find_label(c->machines[machine], r->metadata[i].key);

        if (requirements_metadata_allows(&r->metadata[i], value))
            continue;
        if (why != NULL)
            explain_metadata(&r->metadata[i], value, why);
        return FIT_METADATA;
    }
    device = placed ? NULL : fit_missing_device(c->machines[machine], r);
    if (device == NULL)
        return fit_credentials(c, r, machine, placed, why);
    if (why != NULL)
        strbuf_addf(why, "the machine lacks the device %s", device);
    return FIT_DEVICE;
}
