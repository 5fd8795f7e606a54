/* SPDX-License-Identifier: Apache-2.0 */
/* The part of the step that keeps two units from having one name in Podman (state.h). */
#include <config.h>

#include "fleetd/agent/containers/state.h"

#include <ctype.h>

#include "base/alloc.h"
#include "fleetd/agent/containers/generator.h"
#include "fleetd/agent/containers/notes.h"
#include "fleetd/agent/local_unit.h"
#include "units/quadlet/flags.h"

#define NAME_POLL_MS 250u

enum name_use {
    NAME_UNUSED,
    NAME_BRIEFLY, /* Until the unit has stopped, or has its next revision. */
    NAME_IN_RUNS, /* Type=oneshot. A timer starts it without a preparation. */
    NAME_ALWAYS,
};

static enum name_use planned_use(const struct preparation *p)
{
    if (p->requirements->job.ends)
        return NAME_IN_RUNS;
    return p->unit == NULL || assignment_launches(p->assignment) ? NAME_ALWAYS : NAME_UNUSED;
}

static enum name_use use_of(const struct local_unit *unit, const char *token)
{
    struct revision *newest = unit->wanted != NULL ? unit->wanted : unit->written;
    const struct preparation *next = unit->pending;
    const bool changes = next != NULL && !next->is_carried_out;

    if (changes && strlist_has(&next->tokens, token) && planned_use(next) != NAME_UNUSED)
        return planned_use(next);
    if (!changes && unit->desired != AGENT_DESIRED_ABSENT && strlist_has(revision_tokens(newest), token)) {
        if (revision_contains(newest, "\nType=oneshot\n"))
            return NAME_IN_RUNS;
        if (unit->desired == AGENT_DESIRED_LAUNCHED)
            return NAME_ALWAYS;
    }
    return strlist_has(revision_tokens(unit->written), token) && agent_unit_is_up(unit) ? NAME_BRIEFLY
                                                                                        : NAME_UNUSED;
}

/* The generator passes --replace, so a start removes any container of the same name. */
static enum prepare_result check_name(struct preparation *p, const char *name, const char *token)
{
    const struct local_unit *own = agent_find(p->agent, p->name);
    const char *section = quadlet_section(p->requirements->quadlet->kind);

    if (p->is_carried_out || planned_use(p) == NAME_UNUSED ||
        (own != NULL && strlist_has(revision_tokens(own->written), token) && agent_unit_is_up(own)))
        return PREPARE_DONE;
    for (const struct local_unit *other = p->agent->units; other != NULL; other = other->hh.next) {
        enum name_use use = other != own ? use_of(other, token) : NAME_UNUSED;

        if (use == NAME_IN_RUNS && planned_use(p) == NAME_IN_RUNS)
            use = other->state.active == ACTIVE_STATE_ACTIVATING ? NAME_BRIEFLY : NAME_UNUSED;
        if (use == NAME_BRIEFLY) {
            prepare_wake_in(p, NAME_POLL_MS);
            return prepare_wait(p, "waiting until %s no longer uses the name %s", other->name, name);
        }
        if (use != NAME_UNUSED)
            return prepare_fail(p,
                                "%s has the name %s in this host's Podman, and a start would remove it: "
                                "choose another %sName=, or keep the units apart with Conflicts=",
                                other->name, name, section);
    }
    return PREPARE_DONE;
}

static enum prepare_result take_name(struct preparation *p, const char *name, bool replaces)
{
    _cleanup_(freep) char *note = container_note(
                              p->requirements->quadlet->kind == QUADLET_POD ? NOTE_POD : NOTE_NAME, name),
                          *token = xasprintf(CONTAINER_STEP ":%s", note);
    enum prepare_result result;

    /* A token cuts a long name. */
    if (name[0] == '\0' || !str_has_suffix(note, name))
        return PREPARE_DONE;
    result = replaces ? check_name(p, name, token) : PREPARE_DONE;
    if (result == PREPARE_DONE)
        prepare_use(p, note);
    return result;
}

/* Only systemd knows the values of variables and specifiers, so a task prints the name. It prints none if it
 * lacks a variable, such as $PORT. Specifiers of the unit's name would be those of the task. */
static enum prepare_result resolve_name(struct preparation *p, struct container_state *state,
                                        const char *name)
{
    _cleanup_(unit_file_freep) struct unit_file *service = podman_service_new(&state->options);
    _cleanup_(strbuf_done) struct strbuf command = {0};
    _cleanup_(strlist_done) struct strlist names = {0};
    enum prepare_result result;

    strbuf_add(&command, "-/bin/sh -uc 'echo \"name ");
    for (const char *c = name; *c != '\0'; c++) {
        if (*c == '%' ? c[1] == '\0' || strchr("Hlm", c[1]) == NULL
                      : !isalnum((unsigned char)*c) && strchr("_.-${}", *c) == NULL)
            return PREPARE_DONE;
        strbuf_addf(&command, "%s%c", *c == '$' ? "$" : "", *c);
    }
    strbuf_add(&command, "\"'");
    unit_file_add(service, "Service", "ExecStart", command.text);
    result = container_run(p, state, service, "resolving its name", "resolve its name");
    if (result != PREPARE_DONE)
        return result;
    podman_output_values(state->output, "name", &names);
    state->resolved_name = xstrdup(names.count > 0 ? names.items[0] : "");
    return PREPARE_DONE;
}

enum prepare_result container_take_name(struct preparation *p, struct container_state *state)
{
    _cleanup_(unit_file_freep) struct unit_file *generated = NULL;
    _cleanup_(strlist_done) struct strlist flags = {0};
    struct err err = {0};
    enum prepare_result result;
    const char *name;

    if (container_read_generated(p, state, p->name, &generated, &err) < 0)
        return prepare_fail(p, "%s", err.text);
    quadlet_generated_flags(generated, p->name, &flags);
    name = quadlet_flag_last(&flags, "name");
    if (name == NULL || strpbrk(name, "%$") == NULL)
        return take_name(p, name ?: "", true);
    result = state->resolved_name == NULL ? resolve_name(p, state, name) : PREPARE_DONE;
    if (result != PREPARE_DONE)
        return result;
    /* Such a container starts without --replace (amend.c). */
    return take_name(p, state->resolved_name ?: "", p->requirements->quadlet->kind == QUADLET_POD);
}
