/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/messages.h"

#include <ctype.h>

#include "fleetctl/convert/draft.h"
#include "fleetctl/convert/placeholders.h"
#include "units/options.h"

static const char *replace(struct project *p, const char *text, const char *old, const char *new)
{
    _cleanup_(strbuf_done) struct strbuf result = {0};

    for (const char *found; (found = strstr(text, old)) != NULL; text = found + strlen(old))
        strbuf_addf(&result, "%.*s%s", (int)(found - text), text, new);
    return result.text != NULL ? project_text(p, "%s%s", result.text, text) : text;
}

static const char *name_service(struct draft *d, const char *text)
{
    struct project *p = d->project;
    const char *stem = project_text(p, "%s%s", d->name, d->has_replicas ? "@" : ""),
               *path = project_text(p, "%s%s.container", p->output, stem),
               *line = project_text(p, "%s: line ", path), *found = strstr(text, line),
               *where =
                   project_text(p, "%s: service %s", project_where(p, draft_locate(d, text)), d->node->key);

    if (found != NULL)
        text = project_text(p, "%.*s%s%s", (int)(found - text), text, path,
                            found + strlen(line) + strspn(found + strlen(line), DIGITS));
    text = replace(p, text, path, where);
    text = replace(p, text, project_text(p, "WARNING: unit %s.service on ", stem),
                   project_text(p, "WARNING: %s on ", where));
    text = replace(p, text, project_text(p, "WARNING: %s.service: ", stem),
                   project_text(p, "WARNING: %s: ", where));
    text = replace(p, text, project_text(p, ": unit %s.service: ", stem), project_text(p, ": %s: ", where));
    return replace(p, text, project_text(p, " %s.container", stem), project_text(p, " %s", d->node->key));
}

/* "Sticky=no" becomes "x-fleet: {Sticky: no}". */
static char *name_keys(const char *text)
{
    struct strbuf result = {0};
    bool needs_files = false;

    for (size_t size; *text != '\0'; text += size) {
        _cleanup_(freep) char *word = xstrndup(text, size = strspn(text, WORD_CHARACTERS) ?: 1);
        const bool is_option =
            text[size] == '=' && isupper((unsigned char)word[0]) && strpbrk(word, LOWER_CASE) != NULL;
        const char *value = text + size + is_option;
        size_t value_size = strcspn(value, " ,;)");
        enum xfleet_option option;

        while (value_size > 0 && strchr(":.", value[value_size - 1]) != NULL)
            value_size--;
        if (is_option && xfleet_find(word, &option)) {
            strbuf_addf(&result, "x-fleet: {%s: %.*s%s}", word, (int)value_size, value,
                        value_size > 0 ? "" : "...");
            size += 1 + value_size;
        } else {
            needs_files |= is_option && (str_has_suffix(result.text ?: "", " use ") ||
                                         str_has_suffix(result.text ?: "", " add "));
            strbuf_add(&result, word);
        }
    }
    if (needs_files)
        strbuf_add(&result, " (in the unit files of fleetctl convert)");
    return strbuf_take(&result);
}

char *compose_reword(const char *message, struct project *p)
{
    static const char *const phrases[][2] = {
        {", and convert again", ""},
        {" to convert it", " to apply it"},
        {", or convert where Docker has its container", ""},
        {" to [X-Fleet]", ""},
        {" in [X-Fleet]", ""},
        {"PublishPort=", "ports"},
        {"keep VolumeName=", "keep the name"},
        {"add PidsLimit=", "add pids_limit"},
        {"in HostName=", "in hostname"},
        {"with the unit", "to the machines"},
        {" files/", " ./"},
        {", or see podman-systemd.unit(5)", ""},
        {"add Volume=", "add to volumes "},
        {"or Tmpfs=", "or to tmpfs "},
        {"fleetctl set-credential and LoadCredential=", "the key secrets"},
        {"add %i to its name, or ", "add "},
    };
    const char *text = message;

    NAME_MAP_FOREACH (struct draft, d, &p->services)
        if (strstr(text, d->name) != NULL)
            text = name_service(d, text);
    text = replace(p, text, project_text(p, "%sfiles/", p->output), "./");
    text = replace(p, text, p->output, p->file_name ?: "");
    if (strstr(text, ": service ") == NULL &&
        strstr(text, project_text(p, "%s: ", p->file_name ?: "")) == NULL)
        return xstrdup(placeholders_show(p, text));
    for (size_t i = 0; i < ARRAY_SIZE(phrases); i++)
        text = replace(p, text, phrases[i][0], phrases[i][1]);
    return name_keys(placeholders_show(p, text));
}
