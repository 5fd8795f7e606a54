/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/secrets.h"

#include "fleetctl/convert/passwords.h"
#include "fleetctl/convert/placeholders.h"
#include "fleetctl/convert/variables.h"
#include "units/quadlet/values.h"

void secrets_list(struct project *p, const struct unit_file *unit, struct name_map *ret)
{
    _cleanup_(strlist_done) struct strlist values = {0};

    if (unit != NULL)
        quadlet_list(unit, "Container", "Secret", &values);
    for (size_t i = 0; i < values.count; i++) {
        char *rest = project_keep(p, quadlet_secret_name_first(values.items[i]));
        const char *name = strsep(&rest, ","), *target = name;

        for (const char *option; (option = strsep(&rest, ",")) != NULL;)
            if (str_has_prefix(option, "target="))
                target = option + strlen("target=");
        variable_set(ret, target, name, (struct position){0});
    }
}

const char *secrets_find_stored(const struct draft *d, const char *target)
{
    const struct variable *credential = name_map_get(&d->stored_secrets, target);

    return credential != NULL ? credential->value : NULL;
}

const char *secrets_outline(struct project *p, const char *text)
{
    const char *masked = passwords_mask(p, text);

    return streq(masked, text) ? "***" : masked;
}

const char *secrets_new_name(const struct draft *d, const char *target)
{
    struct project *p = d->project;
    const char *suffix = project_strip(p, "/run/secrets/", target, "");

    return project_text(p, "%s.%.130s", d->name,
                        suffix[strspn(suffix, WORD_CHARACTERS ".-")] == '\0' ? suffix
                                                                             : project_label(p, suffix));
}

static bool is_taken(const struct project *p, const char *name, const struct project_credential *source)
{
    const struct project_credential *other = name_map_get(&p->credentials, name);

    return other != NULL &&
           !(streq(other->value ?: "", source->value ?: "") && streq(other->file ?: "", source->file ?: ""));
}

const char *secrets_add(struct draft *d, struct position at, const char *target, const char *name,
                        struct project_credential source)
{
    struct project *p = d->project;
    const char *text = source.value, *credential = secrets_find_stored(d, target);

    if (!p->is_direct)
        return password_credential(p, name, source);
    if (text != NULL)
        source = placeholders_resolve(p, text);
    source.outline = secrets_outline(p, text ?: "");
    source.service = d;
    source.target = target;
    source.at = at;
    /* A converted application keeps its credentials, which services share while their values are equal. */
    if (credential == NULL || is_taken(p, credential, &source))
        credential = secrets_new_name(d, target);
    if (is_taken(p, credential, &source))
        project_fail(p, at, "two secrets of %s would be the credential %s: rename one", d->node->key,
                     credential);
    *NAME_MAP_ENSURE(&p->credentials, credential, struct project_credential) = source;
    return credential;
}
