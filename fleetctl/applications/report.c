/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/applications/report.h"

#include "base/alloc.h"
#include "base/name_set.h"
#include "fleetctl/client/ssh.h"
#include "fleetctl/output/output.h"
#include "units/requirements.h"

int applications_report_states(const struct ctl *ctl)
{
    int code = CTL_EXIT_DONE;
    const char *arg;
    json_t *application;

    json_object_foreach (ctl->applications, arg, application) {
        const char *state = ctl_api_text(application, "state"), *reason = ctl_api_text(application, "reason");

        if (!streq(state, "running"))
            code = CTL_EXIT_NOT_ACTIVE;
        if (ctl->options.output != OUTPUT_TEXT)
            continue;
        putchar('\n');
        print_line("Application %s is %s%s%s", ctl_api_text(application, "name"), state,
                   reason[0] != '\0' ? ": " : "", reason);
    }
    return code;
}

/* Gives no command for data that others may need, and no command twice: a second "clean" would fail.
 * 'cleaned' has the units whose command was given. The caller owns the text. */
static char *data_advice(const json_t *data, struct name_set *cleaned)
{
    const char *name = ctl_api_text(data, "name"), *user = ctl_api_text(data, "usedBy");
    const bool is_volume = str_has_prefix(name, QUADLET_VOLUME_PREFIX);
    _cleanup_(freep) char *unit = ssh_quote(ctl_api_text(data, "unit")),
                          *word = ssh_quote(is_volume ? name + strlen(QUADLET_VOLUME_PREFIX) : name);

    if (user[0] != '\0')
        return xasprintf("%s uses it, too", user);
    if (name[0] == '/' || streq(name, "fleet") || streq(name, "fleet-files"))
        return xstrdup("the host may use it, too: delete the unit's files by hand");
    if (ctl_api_flag(data, "canClean"))
        return name_set_add(cleaned, unit) ? xasprintf("to delete it: fleetctl clean --what=state %s", unit)
                                           : xasprintf("the command for %s deletes it, too", unit);
    if (is_volume)
        return xasprintf("to delete it there: podman volume rm %s", word);
    return xasprintf("to delete it there: rm -rf " STATE_ROOT "%s " STATE_PRIVATE_ROOT "%s", word, word);
}

static void print_data(const json_t *data, struct name_set *cleaned)
{
    const char *host = ctl_api_text(data, "hostname");
    _cleanup_(freep) char *what = state_describe_data(ctl_api_text(data, "name")),
                          *advice = data_advice(data, cleaned);

    if (host[0] != '\0')
        print_line("Kept %s on %s; %s", what, host, advice);
    else
        print_line("Kept %s on each machine that has run %s; %s", what, ctl_api_text(data, "unit"), advice);
}

static void print_credential(const json_t *credential)
{
    const char *user = ctl_api_text(credential, "usedBy");
    _cleanup_(freep) char *name = ssh_quote(ctl_api_text(credential, "name"));

    if (user[0] != '\0')
        print_line("Kept the credential %s; %s uses it, too", name, user);
    else
        print_line("Kept the credential %s; to delete it: fleetctl remove-credential %s", name, name);
}

/* Units that share data have an entry each. One that "clean" can delete comes first. */
static void print_all_data(const json_t *list, struct name_set *listed, struct name_set *cleaned)
{
    for (int can_clean = 1; can_clean >= 0; can_clean--)
        JSON_FOREACH (data, list) {
            _cleanup_(freep) char *key =
                xasprintf("%s %s", ctl_api_text(data, "hostname"), ctl_api_text(data, "name"));

            if (ctl_api_flag(data, "canClean") == can_clean && name_set_add(listed, key))
                print_data(data, cleaned);
        }
}

void applications_report_remains(const struct ctl *ctl)
{
    _cleanup_(name_set_done) struct name_set listed = {0}, cleaned = {0};
    const char *arg;
    json_t *application;

    json_object_foreach (ctl->applications, arg, application) {
        print_all_data(json_object_get(application, "data"), &listed, &cleaned);
        JSON_FOREACH (credential, json_object_get(application, "credentials"))
            print_credential(credential);
    }
}
