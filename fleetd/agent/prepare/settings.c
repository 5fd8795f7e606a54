/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/prepare/settings.h"

#include "base/cleanup.h"
#include "fleetd/agent/files/host_dropins.h"
#include "fleetd/agent/files/host_unit.h"
#include "fleetd/agent/prepare/helper_io.h"
#include "fleetd/agent/systemd/call.h"
#include "units/name.h"
#include "units/xfleet.h"

#define ASK_AGAIN_MS 200u /* Without a connection to systemd, or with too many calls under way. */

/* ---- the query ---- */

/* After an error the search on the disk decides alone, as for a unit that systemd does not know. */
static void on_paths(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct preparation *p;
    const char *path;

    DL_SEARCH_SCALAR(call->agent->prepare.all, p, dropins.call, call->tag);
    if (p == NULL)
        return;
    strlist_done(&p->dropins.paths);
    p->dropins = (struct dropin_query){.is_answered = true};
    if (error == NULL && sd_bus_message_enter_container(m, 'v', "as") >= 0 &&
        sd_bus_message_enter_container(m, 'a', "s") >= 0)
        while (sd_bus_message_read(m, "s", &path) > 0)
            strlist_add(&p->dropins.paths, path);
    prepare_wake(p);
}

static enum prepare_result ask(struct preparation *p)
{
    struct agent *agent = p->agent;

    if (p->dropins.call == 0 && (agent->sd == NULL || systemd_calls_full(agent))) {
        prepare_wake_in(p, ASK_AGAIN_MS);
    } else if (p->dropins.call == 0) {
        p->dropins.call = ++agent->helpers.call_count;
        systemd_send_tagged(agent, systemd_new_get(agent, p->name, "DropInPaths"), on_paths, NULL,
                            p->dropins.call);
    }
    return prepare_wait(p, "asking systemd for the unit's drop-ins");
}

void settings_connection_lost(struct agent *agent)
{
    for (struct preparation *p = agent->prepare.all; p != NULL; p = p->next)
        if (p->dropins.call != 0) {
            p->dropins.call = 0;
            prepare_wake(p);
        }
}

/* ---- the settings ---- */

static int read_dropins(const struct preparation *p, const struct unit_file *file, struct host_dropins *ret,
                        struct err *err)
{
    _cleanup_(strlist_done) struct strlist directories = {0}, aliases = {0};
    _cleanup_(freep) char *instance = unit_name_instance_of(p->name);
    const struct dropin_search search = {&directories, p->name, &aliases, &p->dropins.paths};

    if (!host_unit_search_path(p->agent->user, &directories))
        return err_set(err, -ENOENT, "systemd's search path is unknown");
    for (size_t i = 0; i < file->count; i++)
        if (streq(file->options[i].section, "Install") && streq(file->options[i].name, "Alias"))
            xfleet_split_words(file->options[i].value, &aliases);
    for (size_t i = 0; i < aliases.count; i++) {
        _cleanup_(freep) char *written = aliases.items[i], *expanded = unit_name_expand(p->name, written);

        aliases.items[i] = unit_name_instance(expanded, instance);
    }
    return host_dropins_read(&search, ret, err);
}

/* Leaves out [X-Fleet], which counts in no drop-in of a host. */
static void add_options(struct unit_file *file, const struct unit_file *from)
{
    for (size_t i = 0; i < from->count; i++) {
        const struct unit_option *option = &from->options[i];

        if (!streq(option->section, XFLEET_SECTION))
            unit_file_add(file, option->section, option->name, option->value);
    }
}

/* The instances of a template have a slice of their own, to which the host may give limits. */
static void add_default_slice(struct unit_file *file, const char *unit)
{
    _cleanup_(strbuf_done) struct strbuf slice = {0};

    if (!unit_name_is_instance(unit) || unit_file_last(file, "Service", "Slice")[0] != '\0')
        return;
    strbuf_add(&slice, "system-");
    for (const char *c = unit; *c != '@'; c++)
        if (*c == '-' || *c == '\\' || (*c == '.' && c == unit))
            strbuf_addf(&slice, "\\x%02x", (unsigned)*c);
        else
            strbuf_add_bytes(&slice, c, 1);
    strbuf_add(&slice, ".slice");
    unit_file_add(file, "Service", "Slice", slice.text);
}

/* The drop-ins for all services are among the settings, at their place. systemd would apply them to a helper
 * once more, after all others. */
static char *masks_of(const char *unit, const struct host_dropins *dropins)
{
    struct strbuf lines = {0};

    for (size_t i = 0; i < dropins->general.count && str_has_suffix(unit, ".service"); i++)
        if (strpbrk(dropins->general.items[i], "\r\n") == NULL)
            strbuf_addf(&lines, HELPER_MASK "%s\n", dropins->general.items[i]);
    return strbuf_take(&lines);
}

enum prepare_result settings_get_own(struct preparation *p, struct unit_settings *ret)
{
    const struct local_unit *unit = agent_find(p->agent, p->name);
    _cleanup_(freep) char *text = NULL;
    struct err err = {0};
    int r = prepare_render(p, &text, &err);

    if (r >= 0)
        r = unit_file_parse(text, strlen(text), &ret->file, &err);
    if (r < 0)
        return prepare_fail(p, "%s", err_text(&err, r));
    if (unit != NULL && revision_file(unit->written) != NULL) {
        ret->present = unit_file_new();
        add_options(ret->present, revision_file(unit->written));
    }
    return PREPARE_DONE;
}

enum prepare_result settings_get(struct preparation *p, struct unit_settings *ret)
{
    const struct local_unit *unit = agent_find(p->agent, p->name);
    _cleanup_(host_dropins_done) struct host_dropins dropins = {0};
    struct err err = {0};

    if (unit != NULL && unit->written != NULL && !p->dropins.is_answered)
        return ask(p);
    if (settings_get_own(p, ret) != PREPARE_DONE)
        return PREPARE_FAILED;
    if (read_dropins(p, ret->file, &dropins, &err) < 0)
        return prepare_fail(p, "the host's drop-ins may set its user or sandbox, but fleetd %s", err.text);
    add_options(ret->file, dropins.options);
    if (!p->agent->user)
        add_default_slice(ret->file, p->name);
    if (ret->present != NULL)
        add_options(ret->present, dropins.options);
    ret->masks = masks_of(p->name, &dropins);
    return PREPARE_DONE;
}

struct unit_file *settings_peek(const struct preparation *p)
{
    _cleanup_(host_dropins_done) struct host_dropins dropins = {0};
    struct unit_file *file = unit_file_new();

    add_options(file, p->file);
    read_dropins(p, file, &dropins, NULL);
    if (dropins.options != NULL)
        add_options(file, dropins.options);
    return file;
}

void unit_settings_done(struct unit_settings *settings)
{
    unit_file_free(settings->file);
    unit_file_free(settings->present);
    free(settings->masks);
}
