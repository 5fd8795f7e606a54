/* SPDX-License-Identifier: Apache-2.0 */
/* fleetctl's main program: parses the options, finds the verb, connects, and returns the exit code. */
#include <config.h>

#include <locale.h>

#include "base/log.h"
#include "fleetctl/abbreviation.h"
#include "fleetctl/applications/arguments.h"
#include "fleetctl/builds/builds.h"
#include "fleetctl/client/routes.h"
#include "fleetctl/ctl.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs.h"

static void sink_stderr(int priority, const char *message, const char *const *fields)
{
    if (priority == LOG_DEBUG)
        print_error("DEBUG: %s", message);
    else
        print_warning("%s", message);
}

static int usage(const struct verb *verb, const char *text)
{
    if (verb == NULL)
        print_error("Error: %s", text);
    else
        print_error("%s (usage: fleetctl %s [OPTION...] %s)", text, verb->name, verb->args);
    return CTL_EXIT_USAGE;
}

/* Refuses options and arguments that 'verb' does not have. */
static int check_usage(const struct ctl *ctl, const struct verb *verb, size_t count)
{
    const char *wrong = ctl_options_wrong(&ctl->options, verb->options);

    if (wrong != NULL)
        return ctl_usage("fleetctl %s: there is no option --%s", verb->name, wrong);
    if (ctl->options.has_journal_format && strstr(verb->options, "output:journal") == NULL)
        return ctl_usage("fleetctl %s: --output must be text, json or json-pretty", verb->name);
    if (count < verb->args_min && ctl->selector.count == 0)
        return usage(verb, verb->missing != NULL ? verb->missing : "too few arguments");
    if (count > verb->args_max)
        return usage(verb, verb->missing != NULL ? verb->missing : "too many arguments");
    return CTL_EXIT_DONE;
}

static int read_options(struct ctl *ctl, const struct verb *verb, struct err *err)
{
    int r = ctl_options_settle(&ctl->options, verb->options, err);

    for (size_t i = 0; i < ctl->options.labels.count && r == 0; i++) {
        r = selector_add(&ctl->selector, ctl->options.labels.items[i], err);
        if (r < 0)
            return err_prefix(err, r, "--label");
    }
    return r;
}

/* Each verb that takes patterns of units takes applications. */
static int resolve_applications(struct ctl *ctl, const struct verb *verb, const struct strlist *args)
{
    if (strstr(verb->args, "UNIT|PATTERN") == NULL)
        return CTL_EXIT_DONE;
    return applications_resolve(ctl, args, verb->use)
               ?: applications_resolve(ctl, &ctl->options.units, verb->use);
}

static int run_verb(struct ctl *ctl, const struct verb *verb, const struct strlist *args)
{
    static const char *const about_host[] = {"check-host", "init", "join", "leave"};
    const struct strlist all = {.items = (char *[]){(char *)"*"}, .count = 1};
    struct err err = {0};
    int r = read_options(ctl, verb, &err);

    if (r < 0)
        return usage(NULL, err.text);
    r = check_usage(ctl, verb, args->count);
    if (r != CTL_EXIT_DONE)
        return r;
    if (STR_INDEX(about_host, verb->name) >= 0 && api_routes_require_one(&ctl->options, &err) < 0)
        return usage(NULL, err.text);
    ctl->is_first_fleet_verb = abbreviation_is_of_first_fleet(verb->name);
    if (!verb->offline) {
        r = ctl_api_new(&ctl->options, &ctl->api, &err);
        if (r < 0)
            return ctl_fail(&err, r, "Unable to initialize client");
    }
    r = resolve_applications(ctl, verb, args);
    if (r != CTL_EXIT_DONE)
        return r;
    if (ctl->selector.count > 0 && args->count == 0 && ctl->options.units.count == 0)
        args = &all; /* A label without names means all units that have it. */
    if (verb->run != NULL)
        return verb->run(ctl, args);
    return verb->listing != NULL ? listing_show(ctl, verb->listing, args) : verb_help(ctl, args);
}

static int run(struct ctl *ctl, int argc, char **argv)
{
    const struct strlist none = {0};
    const struct verb *verb;
    struct strlist args;
    struct err err = {0};

    if (ctl_options_parse(&ctl->options, argc, argv, &err) < 0)
        return usage(NULL, err.text);
    log_set_debug(ctl->options.debug);
    if (ctl->options.version)
        return verb_version(ctl, &none);
    if (ctl->options.args.count == 0 && !ctl->options.help &&
        ctl_options_given(&ctl->options, "state failed all label") != NULL)
        return run_verb(ctl, verb_find("list-units", NULL), &none); /* Like "systemctl --failed". */
    if (ctl->options.args.count == 0)
        return ctl->options.help ? verb_help(ctl, &none) : verbs_introduce();
    if (ctl->options.help)
        return verb_help(ctl, &ctl->options.args);
    verb = verb_find(ctl->options.args.items[0], &err);
    if (verb == NULL)
        return usage(NULL, err.text);
    args = (struct strlist){.items = ctl->options.args.items + 1, .count = ctl->options.args.count - 1};
    return run_verb(ctl, verb, &args);
}

int main(int argc, char **argv)
{
    struct ctl ctl = {0};
    int code;

    setlocale(LC_MESSAGES, ""); /* Only for strerror(): numbers and sorting do not depend on the locale. */
    output_prepare();
    log_set_sink(sink_stderr);
    code = run(&ctl, argc, argv);
    builds_done(&ctl);
    ctl_done(&ctl);
    if (!output_finish() && code == CTL_EXIT_DONE)
        code = CTL_EXIT_FAILED;
    return code;
}
