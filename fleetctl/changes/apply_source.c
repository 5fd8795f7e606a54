/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/changes/apply_source.h"

#include <string.h>

#include "base/alloc.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/terminal.h"

#define REFUSAL_PREFIX "unit " /* "unit NAME: why". The API's errors have no member for the unit. */

void apply_source_free(struct apply_source *source)
{
    if (source == NULL)
        return;
    json_decref(source->notes);
    source->type->free(source);
}

const char *apply_source_title(struct apply_source *source, const struct local_file *unit)
{
    return source->type->title(source, unit);
}

const char *apply_source_cite(struct apply_source *source, const char *unit)
{
    return source->type->cite(source, unit, NULL, NULL) ?: unit;
}

/* ---- findings ---- */

static unsigned consents_of(const struct ctl_options *options)
{
    unsigned consents = CONSENT_NONE;

    if (options->force)
        consents |= CONSENT_FORCE;
    if (options->prune)
        consents |= CONSENT_PRUNE;
    if (options->update_credentials)
        consents |= CONSENT_UPDATE_CREDENTIALS;
    return consents;
}

static void print_finding(struct apply_source *source, const struct finding *finding, unsigned consents)
{
    const char *place =
        source->type->cite(source, finding->unit, finding->option, finding->value) ?: finding->unit;
    const bool is_refusal = finding_refuses(finding, consents),
               has_remedy = finding->remedy != NULL && (is_refusal || finding->severity != SEVERITY_ERROR);
    _cleanup_(strbuf_done) struct strbuf line = {0};

    /* The user has asked for exactly that, and the command names each credential that it sets. */
    if ((finding->overruled_by & consents & CONSENT_UPDATE_CREDENTIALS) != 0)
        return;
    if (place != NULL && finding->severity != SEVERITY_REMARK)
        strbuf_addf(&line, "%s%s: ", place, finding->also ?: "");
    strbuf_add(&line, finding->what);
    if (has_remedy)
        strbuf_addf(&line, ": %s", finding->remedy);
    if (is_refusal)
        print_error("Error: %s", line.text);
    else if (finding->severity == SEVERITY_REMARK)
        print_error("%s", line.text);
    else
        print_warning("%s", line.text);
}

void apply_source_report(struct apply_source *source, const struct findings *findings)
{
    const unsigned consents = consents_of(&source->ctl->options);

    for (size_t i = 0; i < findings->count; i++) {
        if (findings->items[i].severity != SEVERITY_QUESTION)
            print_finding(source, &findings->items[i], consents);
        source->is_refused |= finding_refuses(&findings->items[i], consents);
    }
}

void apply_source_ask(struct apply_source *source, const struct findings *findings)
{
    bool has_question = false;

    if (source->is_refused || source->ctl->options.force || !terminal_has_person())
        return;
    for (size_t i = 0; i < findings->count; i++) {
        const struct finding *finding = &findings->items[i];

        if (finding->severity != SEVERITY_QUESTION)
            continue;
        print_error("%s: %s",
                    source->type->cite(source, finding->unit, finding->option, finding->value)
                        ?: finding->unit,
                    finding->what);
        has_question = true;
    }
    source->is_refused = has_question && !terminal_confirm("Allow that?");
}

/* ---- warnings about files ---- */

void apply_source_warn(struct apply_source *source, const struct local_file *unit, const char *format, ...)
{
    _cleanup_(freep) char *place = source->type->locate(source, unit->path, unit, 0), *text = NULL;
    va_list ap;

    va_start(ap, format);
    text = notation_vformat(source->type->notation, format, ap);
    va_end(ap);
    print_warning("%s: %s", place, text);
}

void apply_source_print_warnings(struct apply_source *source, const char *path, const struct local_file *unit,
                                 const struct unit_warnings *warnings, json_t *said)
{
    for (size_t i = 0; i < warnings->count; i++) {
        struct unit_warning warning = warnings->items[i];
        _cleanup_(freep) char *place = NULL, *text = NULL, *line = NULL;

        if (warning.suggestion == NULL) /* It is a text of the first fleet, which has named no line. */
            warning.line -= warning.line % LOCAL_FILE_PART_LINES;
        place = source->type->locate(source, path, unit, warning.line);
        warning.line = 0;
        text = unit_warning_text(&warning);
        line = xasprintf("%s: %s", place, text);
        if (json_object_get(said, line) == NULL)
            print_warning("%s", line);
        json_object_set_new_nocheck(said, line, json_true());
    }
}

void apply_source_warn_of_slips(struct apply_source *source, const char *path, const struct local_file *unit,
                                const char *name, json_t *said)
{
    _cleanup_(unit_warnings_done) struct unit_warnings warnings = {0};

    apply_source_print_warnings(source, path, unit, &unit->notes, said);
    unit_warnings_find(unit->file, name, &warnings);
    apply_source_print_warnings(source, path, unit, &warnings, said);
}

/* ---- the leader's texts ---- */

int apply_source_place_refusal(struct apply_source *source, int r, struct err *err)
{
    _cleanup_(freep) char *unit = NULL;
    const char *name, *place;

    if (r >= 0 || err == NULL || !str_has_prefix(err->text, REFUSAL_PREFIX))
        return r;
    name = err->text + strlen(REFUSAL_PREFIX);
    unit = xstrndup(name, strcspn(name, ":, "));
    place = source->type->cite(source, unit, NULL, NULL);
    return place != NULL ? err_prefix(err, r, "%s", place) : r;
}
