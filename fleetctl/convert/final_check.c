/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/final_check.h"

#include "fleetctl/convert/passwords.h"
#include "units/check.h"
#include "units/options.h"
#include "units/quadlet/quadlet.h"

/* The unit as the cluster would get it; NULL with a text. The caller owns it. */
static struct unit_file *read_unit(struct project *p, const char *name, struct err *err)
{
    const struct project_file *written = name_map_get(&p->files, name);
    struct unit_file *file = NULL;

    if (unit_file_parse(written->content.text, written->content.size, &file, err) < 0)
        return NULL;
    file->notation = p->notation;
    unit_file_add(file, QUADLET_SECTION, QUADLET_FILE_OPTION, name);
    return file;
}

static int check_unit(const char *name, const struct unit_file *file, struct err *err)
{
    _cleanup_(freep) char *unit = quadlet_service_name(name, NULL);

    return file != NULL ? unit_check(unit, file, err) : -EINVAL;
}

/* Tries the file without each key of x-fleet. The cause of the refusal is the key without which the file
 * passes, or else one without which it has another fault. NULL: no key is. */
static const struct node *find_cause(struct draft *d, const char *name, const struct err *refusal)
{
    const struct node *cures = NULL, *alters = NULL;

    NODE_FOREACH (key, node_child(d->node, "x-fleet")) {
        _cleanup_(unit_file_freep) struct unit_file *file = read_unit(d->project, name, NULL);
        struct err err = {0};

        if (file == NULL)
            return NULL;
        unit_file_remove(file, XFLEET_SECTION, key->key);
        if (check_unit(name, file, &err) == 0)
            cures = key;
        else if (!streq(err.text, refusal->text))
            alters = key;
    }
    return cures ?: alters;
}

static void mask_option(struct project *p, struct unit_file *file, const char *name)
{
    for (struct unit_option *option = file->options; option < file->options + file->count; option++) {
        const char *masked;

        if (!streq(option->section, XFLEET_SECTION) || !streq(option->name, name))
            continue;
        masked = strchr(passwords_mask(p, project_text(p, "%s=%s", name, option->value)), '=');
        free(option->value);
        option->value = xstrdup(masked != NULL ? masked + 1 : "***");
    }
}

/* A valid value of [X-Fleet] is public, but an invalid one may be a password in the wrong place. So those are
 * masked before the check quotes them, and its examples stay whole. Returns whether it has refused the
 * result. */
static bool refuse_masked(struct project *p, const char *name, struct unit_file *file, struct err *err)
{
    _cleanup_(requirements_freep) struct requirements *r = requirements_new(file, NULL);

    for (size_t i = 0; i < r->error_count; i++)
        mask_option(p, file, xfleet_row(r->errors[i].option)->name);
    return check_unit(name, file, err) < 0;
}

bool final_check(struct draft *d, const char *name)
{
    struct project *p = d->project;
    struct err err = {0};
    _cleanup_(unit_file_freep) struct unit_file *file = read_unit(p, name, &err);
    const char *prefix = p->is_direct ? "" : project_text(p, "%s needs an edit: ", name);
    const struct node *cause;

    if (check_unit(name, file, &err) == 0)
        return true;
    cause = find_cause(d, name, &err);
    if (cause != NULL && refuse_masked(p, name, file, &err))
        draft_add_note(d, NOTE_BLOCKER, cause->at, project_text(p, "%s%s", prefix, err.text));
    else
        draft_note(d, NOTE_BLOCKER, (cause ?: d->node)->at, "%s%s", prefix, err.text);
    return false;
}
