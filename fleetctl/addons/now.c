/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/addons/now.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/addons/directory.h"
#include "fleetctl/addons/job.h"
#include "fleetctl/credentials/set.h"
#include "fleetctl/credentials/value.h"
#include "fleetctl/output/output.h"
#include "fleetctl/output/terminal.h"
#include "fleetctl/verbs.h"
#include "units/xfleet.h"

/* A new repository accepts any password, so a typing error would show only at a restore. */
static int ask_for_password(const char *name, struct strbuf *ret, struct err *err)
{
    _cleanup_(credential_value_done) struct strbuf again = {0};
    int r;

    print_error(
        "Enter the existing password, or choose one if there is none. Keep a copy outside the cluster.");
    r = credential_value_read(NULL, name, ret, err);
    if (r >= 0)
        r = credential_value_ask("The same again", &again, err);
    if (r >= 0 && !streq(ret->text ?: "", again.text ?: ""))
        return err_set(err, -EINVAL, "the two passwords differ, so none was stored: repeat the command");
    return r;
}

/* 'value' NULL: asks for it. Replaces no value: another password would lock the cluster out of its backups.
 */
static int store_secret(struct ctl *ctl, const struct addon *addon, const char *key, const char *value)
{
    _cleanup_(freep) char *name = xasprintf("%s.%s", addon->name, key);
    _cleanup_(credential_value_done) struct strbuf password = {0};
    struct err err = {0};
    int code;

    if (value == NULL && !terminal_has_person())
        return ctl_error("Error: -E %s: the variable is not set here; export it, or use a terminal", key);
    if (value == NULL && str_has_suffix(key, "_PASSWORD") && ask_for_password(name, &password, &err) < 0)
        return ctl_error("Error: %s", err.text);
    ctl->options.only_new = true;
    code = credential_set(ctl, name, value ?: password.text);
    if (code != CTL_EXIT_DONE && ctl_api_status(ctl->api) == 409)
        return ctl_error("add replaces no secret: use \"fleetctl set-credential %s\" for that", name);
    return code;
}

static int ask_for_required(struct ctl *ctl, const struct addon *addon, const char *directory)
{
    _cleanup_(strlist_done) struct strlist keys = {0};
    struct err err = {0};
    int code = CTL_EXIT_DONE;

    if (terminal_has_person() && addon_directory_find_secrets(ctl, directory, addon, &keys, &err) < 0)
        return ctl_error("Error: %s", err.text);
    for (size_t i = 0; i < keys.count && code == CTL_EXIT_DONE; i++)
        code = store_secret(ctl, addon, keys.items[i], NULL);
    return code;
}

static int run_hook(struct ctl *ctl, const struct addon *addon)
{
    const char *line = unit_file_last(addon->manifest, ADDON_SECTION, "RunAfterAdd");
    _cleanup_(strlist_done) struct strlist words = {0}, machines = {0};
    struct err err = {0};

    xfleet_split_words(line, &words);
    if (words.count == 0)
        return CTL_EXIT_DONE;
    if (addon_job_choose_machine(ctl, &machines, &err) < 0)
        ctl_error("Error: %s", err.text);
    else if (addon_job_run(ctl, (struct run_options){.like = words.items[0]}, &machines,
                           &(struct strlist){.items = words.items + 1, .count = words.count - 1}) ==
             CTL_EXIT_DONE)
        return CTL_EXIT_DONE;
    return ctl_error("Add-on %s is applied, but its last step has failed: fleetctl run --like=%s",
                     addon->name, line);
}

int addon_apply_now(struct ctl *ctl, const struct addon *addon, char *directory,
                    const struct strlist *secrets)
{
    struct err err = {0};
    const int r = ctl_api_new(&ctl->options, &ctl->api, &err);
    int code = r < 0 ? ctl_fail(&err, r, "Unable to initialize client") : CTL_EXIT_DONE;

    for (size_t i = 0; i < secrets->count && code == CTL_EXIT_DONE; i++)
        code = store_secret(ctl, addon, secrets->items[i], getenv(secrets->items[i]));
    if (code == CTL_EXIT_DONE)
        code = ask_for_required(ctl, addon, directory);
    ctl->options.install = true;
    if (code == CTL_EXIT_DONE)
        code = verb_apply(ctl, &(struct strlist){.items = &directory, .count = 1});
    return code == CTL_EXIT_DONE ? run_hook(ctl, addon) : code;
}
