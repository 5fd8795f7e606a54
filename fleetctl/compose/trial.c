/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/trial.h"

#include "fleetctl/output/terminal.h"

/* ---- external volumes ---- */

/* As in struct state_rules. */
static const char *data_of(const struct draft *volume)
{
    struct project *p = volume->project;

    return project_text(p, QUADLET_VOLUME_PREFIX "%s", project_prefixed(p, volume->docker_name));
}

static bool is_in_use(const struct edit *edit, const char *data)
{
    NAME_MAP_FOREACH (struct compose_unit, old, &edit->before)
        if (old->is_own && strlist_has(&old->rules->state.used, data))
            return true;
    return false;
}

void compose_expect_volumes(struct compose *c, json_t *units)
{
    JSON_FOREACH (unit, units) {
        _cleanup_(strlist_done) struct strlist expected = {0};

        NAME_MAP_FOREACH (struct draft, volume, &c->project.volumes)
            if (volume->is_external && streq(compose_unit_name(volume->peer), ctl_api_text(unit, "name")) &&
                !is_in_use(&c->edit, data_of(volume)))
                strlist_add(&expected, data_of(volume));
        if (expected.count > 0)
            json_object_set_new(unit, "expectedData", ctl_api_array(&expected));
    }
}

/* Scripts of 3.2.0 rely on the empty volume. A preview never gets the data of its original. */
static void find_absent(struct compose *c, const json_t *unit, struct findings *ret)
{
    struct project *p = &c->project;
    const bool refuses = p->preview == NULL && terminal_has_person();

    JSON_FOREACH (data, json_object_get(unit, "absentData")) {
        const char *name = project_strip(p, QUADLET_VOLUME_PREFIX, json_string_value(data) ?: "", "");
        struct finding finding = {
            .check = "external-volume",
            .severity = refuses ? SEVERITY_ERROR : SEVERITY_WARNING,
            .overruled_by = refuses ? CONSENT_FORCE : CONSENT_NONE,
            .unit = ctl_api_text(unit, "name"),
            .option = "Volume",
            .what =
                project_text(p, "no machine has data in the external volume %s, so it starts empty", name)};

        if (p->preview == NULL)
            finding.remedy = project_text(
                p, "bring its data with fleetctl convert and fleetctl import, or remove external%s",
                refuses ? ", or use --force" : "");
        findings_add(ret, &finding);
    }
}

/* ---- services without a machine ---- */

/* Otherwise the other services would start, and the command would fail all the same. A stored service may
 * only wait for its machine, and with --no-block, machines may join afterwards. */
static void find_unplaced(struct compose *c, const json_t *unit, struct findings *ret)
{
    const char *why = ctl_api_text(unit, "unplaced");

    if (why[0] == '\0' || !streq(ctl_api_text(unit, "action"), "created") || c->ctl->options.no_block)
        return;
    findings_add(
        ret, &(struct finding){.check = "no-machine",
                               .severity = SEVERITY_ERROR,
                               .overruled_by = CONSENT_FORCE,
                               .unit = ctl_api_text(unit, "name"),
                               .what = why,
                               .remedy = "change the file or the machines, or use --force to store it now"});
}

int compose_check_trial(struct apply_source *source, const json_t *trial, bool is_dry_run, struct err *err)
{
    struct compose *c = compose_of(source);
    _cleanup_(findings_done) struct findings findings = {0};

    JSON_FOREACH (unit, trial) {
        find_absent(c, unit, &findings);
        if (!is_dry_run) /* Its plan says the same. */
            find_unplaced(c, unit, &findings);
    }
    compose_report(c, &findings);
    return source->is_refused ? err_set(err, -EINVAL, "nothing was changed") : 0;
}
