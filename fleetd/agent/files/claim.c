/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/files/claim.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetd/agent/files/host_unit.h"
#include "fleetd/agent/local_unit.h"
#include "units/name.h"
#include "units/requirements.h"

static bool overrides(const struct local_unit *unit)
{
    const struct unit_file *file = revision_file(unit->wanted);
    _cleanup_(requirements_freep) struct requirements *requirements =
        file != NULL ? requirements_new(file, unit->name) : NULL;

    return requirements != NULL && requirements->override_host_unit;
}

static void refuse(struct agent *agent, struct local_unit *unit, const char *why)
{
    agent_unit_set_result(agent, unit, unit->generation, "error");
    agent_unit_fail(agent, unit, "load", why);
}

/* The caller owns the text. */
static char *explain(const struct local_unit *unit, const struct host_unit *host_unit)
{
    if (host_unit->masked)
        return xasprintf("it is masked on this host until the next boot (systemctl unmask --runtime %s)",
                         unit->name);
    if (host_unit->wins && host_unit->alias)
        return xasprintf(
            "on this host, %s makes this name an alias of another unit: give yours another name, "
            "or remove the alias with systemctl disable %s",
            host_unit->path, unit->name);
    if (host_unit->wins)
        return xasprintf("this host has a unit of this name already, %s, which systemd prefers: remove that "
                         "file, or give yours another name",
                         host_unit->path);
    return xasprintf("this host has a unit of this name already, %s: give yours another name, or set "
                     "OverrideHostUnit=yes in [X-Fleet] to override the host's",
                     host_unit->path);
}

static void refuse_beside(struct agent *agent, struct local_unit *unit, const struct host_unit *host_unit)
{
    _cleanup_(freep) char *why = explain(unit, host_unit);

    /* The states so far are those of the host's unit. */
    agent_unit_set_inactive(agent, unit);
    agent_unit_forget_load_state(unit);
    unit->job.type = AGENT_JOB_NONE;
    unit->claim.state = CLAIM_REFUSED; /* Check the host's unit again next time. */
    unit->record = (struct agent_record){0};
    refuse(agent, unit, why);
}

/* Whether the cluster's unit may replace the host's unit, whose state is known. */
static bool gives_way(struct agent *agent, struct local_unit *unit, const struct host_unit *host_unit)
{
    const bool up = agent_unit_is_up(unit);

    if (host_unit->wins && host_unit->alias) /* systemd would run the other unit, under that unit's name. */
        return false;
    unit->claim.is_same = host_unit_is_same(host_unit->path, revision_file(unit->wanted));
    if (!unit->claim.is_same && host_unit->wins && unit->loaded.refuses_host_file)
        return false;
    if (!unit->claim.is_same && (host_unit->wins || !overrides(unit)) &&
        (host_unit->used || host_unit->masked || up))
        return false;
    if (up) {
        unit->record.displaced = true;
        agent_unit_save_record(agent, unit);
    }
    return true;
}

/* For a unit that is here already: whether systemd would run this revision, or it need not. systemd refuses
 * a masked unit by itself. */
static bool keeps_claim(struct agent *agent, struct local_unit *unit, struct revision *revision)
{
    _cleanup_(freep) char *why = NULL;
    struct host_unit host_unit;

    if (!unit->loaded.refuses_host_file || revision == NULL || agent->links == NULL)
        return true;
    host_unit = host_unit_find(agent->links, agent->directory, unit->name, agent->user);
    if (host_unit.path != NULL && host_unit.wins && !host_unit.masked &&
        !host_unit_is_same(host_unit.path, revision_file(revision)))
        why = explain(unit, &host_unit);
    host_unit_done(&host_unit);
    if (why != NULL)
        refuse(agent, unit, why);
    return why == NULL;
}

bool agent_claim_start(struct agent *agent, struct local_unit *unit)
{
    return keeps_claim(agent, unit, unit->written);
}

bool agent_claim(struct agent *agent, struct local_unit *unit)
{
    struct host_unit host_unit;
    bool is_ours = false;

    if (agent->own_unit != NULL && streq(unit->name, agent->own_unit)) {
        refuse(agent, unit, "fleetd itself runs in the unit of this name");
        return false;
    }
    if (unit->written != NULL || (unit->file.is_missing && !unit->record.displaced) || unit->wanted == NULL ||
        agent->links == NULL)
        return keeps_claim(agent, unit, unit->wanted);
    if (unit_name_is_own(
            unit->name)) { /* An older fleet has stored it: that fleet had no unit of this name. */
        refuse(agent, unit, "the unit of this name is fleet's own on this host: give yours another name");
        return false;
    }
    host_unit = host_unit_find(agent->links, agent->directory, unit->name, agent->user);
    if (host_unit.path != NULL && unit->claim.state != CLAIM_CHECKING) {
        /* First ask systemd whether the host's unit runs. */
        unit->claim.state = CLAIM_CHECKING;
        unit->state.known = false;
        agent_unit_mark_dirty(agent, unit);
    } else if (host_unit.path != NULL && !gives_way(agent, unit, &host_unit)) {
        refuse_beside(agent, unit, &host_unit);
    } else {
        if (agent_templates_has_for(agent, unit->name)) /* A running instance may have another content. */
            unit->link.stale = AGENT_STALE_UNKNOWN;
        unit->claim.state = CLAIM_CLEAR;
        is_ours = true;
    }
    host_unit_done(&host_unit);
    return is_ours;
}
