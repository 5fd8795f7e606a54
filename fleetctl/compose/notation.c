/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/notation.h"

#include <ctype.h>

#include "fleetctl/convert/project.h"
#include "fleetctl/convert/schedule.h"
#include "units/options.h"

#define COPIES_DIRECTORY "files/"   /* The converter copies the project's files there, */
#define PARENT_DIRECTORY "_parent/" /* and writes this for "../". */

const char *compose_key_of(const char *option)
{
    static const struct {
        const char *option, *key;
    } keys[] = {
        {"Environment", "environment"}, {"HealthCmd", "healthcheck"},
        {"HostName", "hostname"},       {"Image", "image"},
        {"LoadCredential", "secrets"},  {"PidsLimit", "pids_limit"},
        {"PublishPort", "ports"},       {"Restart", "restart"},
        {"Secret", "secrets"},          {"Tmpfs", "tmpfs"},
        {"Volume", "volumes"},          {"VolumeName", "name"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
        if (streq(keys[i].option, option))
            return keys[i].key;
    return NULL;
}

/* Adds a scalar that YAML and the interpolation of variables read as this value, also within braces. */
static void add_scalar(struct strbuf *text, const char *value)
{
    if (isalnum((unsigned char)value[0]) && value[strspn(value, WORD_CHARACTERS "./=-")] == '\0' &&
        strcasecmp(value, "null") != 0) {
        strbuf_add(text, value);
        return;
    }
    strbuf_add(text, "\"");
    for (const char *c = value; *c != '\0'; c++) {
        if (*c == '"' || *c == '\\')
            strbuf_add(text, "\\");
        else if (*c == '$')
            strbuf_add(text, "$");
        strbuf_add_bytes(text, c, 1);
    }
    strbuf_add(text, "\"");
}

/* The caller owns the text. */
static char *spell_values(const struct strlist *values)
{
    struct strbuf text = {0};

    strbuf_add(&text, values->count > 1 ? "[" : "");
    for (size_t i = 0; i < values->count; i++) {
        strbuf_add(&text, i > 0 ? ", " : "");
        add_scalar(&text, values->items[i]);
    }
    strbuf_add(&text, values->count > 1 ? "]" : "");
    return strbuf_take(&text);
}

static char *spell(const char *option, const struct strlist *values)
{
    _cleanup_(freep) char *value = spell_values(values);
    const char *key = compose_key_of(option);
    enum xfleet_option kind;

    if (xfleet_find(option, &kind) || streq(option, SCHEDULE_KEY)) {
        if (values->count == 0)
            return xasprintf("%s in x-fleet", option);
        return xasprintf("x-fleet: {%s: %s}", option, value);
    }
    if (key == NULL)
        return xasprintf("%s=%s (in the unit files of fleetctl convert)", option,
                         values->count > 0 ? values->items[0] : "");
    if (values->count == 0)
        return xasprintf("the key %s", key);
    return xasprintf("%s: %s", key, value);
}

static char *name_file(const char *path)
{
    struct strbuf name = {0};

    if (!str_has_prefix(path, COPIES_DIRECTORY))
        return xstrdup(path);
    for (path += strlen(COPIES_DIRECTORY); str_has_prefix(path, PARENT_DIRECTORY);
         path += strlen(PARENT_DIRECTORY))
        strbuf_add(&name, "../");
    strbuf_addf(&name, "%s%s", name.size == 0 ? "./" : "", path);
    return strbuf_take(&name);
}

const struct notation compose_notation = {.spell = spell, .name_file = name_file};
