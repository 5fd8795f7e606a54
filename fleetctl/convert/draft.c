/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/draft.h"

#include <assert.h>

#include "base/utf8.h"
#include "fleetctl/convert/passwords.h"
#include "fleetctl/convert/redact.h"
#include "units/exec_line.h"
#include "units/quadlet/names.h"
#include "units/quadlet/values.h"
#include "units/xfleet.h"

#define NOTE_MAX 1000u

void draft_done(void *draft)
{
    struct draft *d = draft;

    for (size_t i = 0; i < DRAFT_SECTION_COUNT; i++)
        name_set_done(&d->lines[i]);
    name_map_done(&d->places, NULL);
    name_map_done(&d->accesses, NULL);
    name_set_done(&d->note_names);
    name_map_done(&d->environment, NULL);
    name_set_done(&d->host_names);
    name_set_done(&d->ports);
    name_set_done(&d->guessed_ports);
    name_set_done(&d->targets);
    name_set_done(&d->links);
    name_set_done(&d->scoped_names);
    name_set_done(&d->needed_names);
    name_set_done(&d->networks);
    name_set_done(&d->words);
    name_map_done(&d->routes, NULL);
    name_set_done(&d->replaced_ports);
    strbuf_done(&d->mentions);
    name_map_done(&d->neighbours, NULL);
    json_decref(d->image);
    name_map_done(&d->stored_secrets, NULL);
    name_set_done(&d->implied);
    strlist_done(&d->private.paths);
    name_set_done(&d->private.absent);
    name_set_done(&d->private.names);
    variables_file_done(&d->private.own);
    variables_file_done(&d->private.stored);
    strlist_done(&d->inputs);
    strlist_done(&d->given);
    strlist_done(&d->lacking);
}

struct node *draft_fleet_key(const struct draft *d, const char *name)
{
    return node_child(node_child(d->node, "x-fleet"), name);
}

void draft_add_input(struct draft *d, const char *path, const char *value)
{
    if (d->project->is_direct && project_spend(d->project, d->node->at, strlen(path)))
        strlist_take(&d->inputs, xasprintf("%zu:%s %zu:%s\n", strlen(path), path, strlen(value), value));
}

/* What the user is told of one line, for all services that have it. */
struct noted_line {
    const char *service, *text;
    struct sharers sharers;
};

/* 'service' is NULL if the note names none. */
static const char *place_note(struct project *p, struct position at, const char *service, const char *text)
{
    if (service != NULL)
        text = project_text(p, "service %s: %s", service, text);
    return project_keep(p, utf8_plain(project_text(p, "%s: %s", project_where(p, at), text), NOTE_MAX));
}

static void tell(struct project *p, enum note_kind kind, struct position at, const char *service,
                 const char *text)
{
    struct name_set *notes = kind == NOTE_BLOCKER  ? &p->blockers
                             : kind == NOTE_REMARK ? &p->remarks
                                                   : &p->warnings;
    struct noted_line *line =
        NAME_MAP_ENSURE(&p->noted_lines, project_text(p, "%d %s %s", (int)kind, project_where(p, at), text),
                        struct noted_line);

    if (line->service != NULL && service != NULL) {
        name_set_remove(notes, line->text);
        service = project_text(p, "%s%s", line->service, project_share(p, &line->sharers, service));
    } else {
        line->service = service;
    }
    line->text = place_note(p, at, service, text);
    name_set_add(notes, line->text);
    if (kind == NOTE_OMISSION)
        name_set_add(&p->omissions, line->text);
}

void draft_add_note(struct draft *d, enum note_kind kind, struct position at, const char *text)
{
    struct project *p = d->project;
    const bool names_service =
        p->is_direct && d->node != NULL && name_map_get(&p->services, d->node->key) == d;
    const char *service = names_service ? d->node->key : NULL;
    const bool is_new =
        name_set_add(&d->lines[IN_COMMENT], project_text(p, "# %s%s.", kind == NOTE_BLOCKER ? "ERROR: " : "",
                                                         place_note(p, at, service, text)));

    if (kind != NOTE_COMMENT && (is_new || service == NULL))
        tell(p, kind, at, service, text);
}

void draft_name_note(struct draft *d, const char *name)
{
    name_set_add(&d->note_names, name);
}

void draft_note(struct draft *d, enum note_kind kind, struct position at, const char *format, ...)
{
    struct project *p = d->project;
    const char *text;
    va_list ap;

    va_start(ap, format);
    text = project_keep(p, notation_vformat(p->notation, format, ap));
    va_end(ap);
    text = passwords_mask(p, text);
    draft_add_note(d, kind, at, kind == NOTE_BLOCKER ? redact_text(p, text) : text);
}

static bool reveals_password(struct draft *d, struct position at, const char *option, const char *text)
{
    if (!passwords_are_in(d->project, text, strlen(text)))
        return false;
    draft_note(d, NOTE_BLOCKER, at,
               "`%s=` is left out, because it would show a password; pass that in a variable or a secret",
               option);
    return true;
}

static void add_line(struct draft *d, struct position at, enum draft_section section, const char *line)
{
    if (name_set_add(&d->lines[section], line))
        *NAME_MAP_ENSURE(&d->places, line, struct position) = at;
}

void draft_add(struct draft *d, struct position at, enum draft_section section, const char *option,
               const char *value)
{
    _cleanup_(freep) char *plain = utf8_plain(value, SIZE_MAX);

    if (!streq(plain, value) || value[0] == '\0' || strchr("\\ ", value[strlen(value) - 1]) != NULL)
        project_fail(d->project, at,
                     "the value for `%s=` is empty, has a control character, or ends in a blank or backslash",
                     option);
    else if (project_spend(d->project, at, strlen(value)))
        add_line(d, at, section, project_text(d->project, "%s=%s", option, value));
}

/* The generator copies values into ExecStart=, where systemd would expand variables. Takes over 'text'. */
static const char *double_dollars(struct project *p, char *text)
{
    struct strbuf result = {0};

    for (const char *c = text; *c != '\0'; c++)
        strbuf_add_bytes(&result, *c == '$' ? "$$" : c, *c == '$' ? 2 : 1);
    free(text);
    return project_keep(p, strbuf_take(&result));
}

const char *draft_quote(struct draft *d, const char *word)
{
    if (word[0] != '\0' && !streq(word, ";"))
        return double_dollars(d->project, exec_line_quote(word, false));
    /* Podman's generator ends the command at an empty word, and systemd ends it at a semicolon. */
    draft_add(d, d->node->at, IN_SERVICE, "Environment", "EMPTY=");
    return project_text(d->project, "%s${EMPTY}", word);
}

void draft_add_text(struct draft *d, struct position at, const char *option, const char *text)
{
    if (text[0] != '\0' && !reveals_password(d, at, option, text))
        draft_add(d, at, IN_OWN, option, double_dollars(d->project, exec_line_escape(text, false)));
}

void draft_add_word(struct draft *d, struct position at, const char *option, const char *word)
{
    if (word[0] != '\0' && !reveals_password(d, at, option, word))
        draft_add(d, at, IN_OWN, option, draft_quote(d, word));
}

struct draft *draft_anchor(struct draft *d)
{
    while (d->peer != NULL)
        d = d->peer;
    return d;
}

/* MachineOf= needs a single unit, and best one that keeps running. A unit with MachineID= cannot follow
 * another one, and a stored unit must not follow a new one. */
static int anchor_rank(const struct draft *d)
{
    if (d->has_replicas || d->is_job)
        return !d->has_replicas;
    if (draft_fleet_key(d, "MachineID") != NULL)
        return 6;
    if (draft_fleet_key(d, "MachineOf") != NULL)
        return 2;
    if (d->stored != NULL && unit_file_get(d->stored, XFLEET_SECTION, "MachineOf") == NULL)
        return 4 + (unit_file_get(d->stored, "Container", "Volume") != NULL);
    return 2 + (d->project->is_direct && d->keeps_data);
}

void draft_colocate(struct draft *a, struct draft *b)
{
    a = draft_anchor(a);
    b = draft_anchor(b);
    if (a == b || a->is_global || b->is_global)
        return;
    if (anchor_rank(a) >= anchor_rank(b))
        b->peer = a;
    else
        a->peer = b;
}

const struct strbuf *draft_write(struct draft *d, const char *file_name)
{
    static const enum draft_section order[] = {IN_COMMENT, IN_UNIT, IN_OWN, IN_QUADLET, IN_SERVICE, IN_FLEET};
    const char *const headers[] = {[IN_OWN] = str_has_suffix(file_name, ".timer")
                                                  ? "Timer"
                                                  : quadlet_section(quadlet_kind_of(file_name)),
                                   [IN_UNIT] = "Unit",
                                   [IN_SERVICE] = "Service",
                                   [IN_FLEET] = "X-Fleet",
                                   [IN_QUADLET] = QUADLET_SECTION};
    struct project_file *file = NAME_MAP_ENSURE(&d->project->files, file_name, struct project_file);

    assert(strchr(file_name, '/') == NULL);
    file->mode = 0644;
    strbuf_done(&file->content);
    for (size_t i = 0; i < ARRAY_SIZE(order); i++) {
        if (order[i] == IN_OWN || (order[i] != IN_COMMENT && name_set_count(&d->lines[order[i]]) > 0))
            strbuf_addf(&file->content, "%s[%s]\n", file->content.size > 0 ? "\n" : "", headers[order[i]]);
        NAME_SET_FOREACH (line, &d->lines[order[i]])
            strbuf_addf(&file->content, "%s\n", line->name);
    }
    return &file->content;
}

const char *draft_image_name(const struct draft *d)
{
    return basename(
        project_keep(d->project, quadlet_repository(node_get_text(d->project, d->node, "image"))));
}
