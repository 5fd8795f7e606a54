/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/run/like.h"

#include <errno.h>
#include <inttypes.h>

#include "base/alloc.h"
#include "units/dynamic_user.h"
#include "units/name.h"
#include "units/options.h"
#include "units/quadlet/compose_lines.h"
#include "units/quadlet/flags.h"
#include "units/quadlet/release.h"
#include "units/quadlet/rules.h"
#include "units/text.h"

/* The options of [Container], and Podman's flags, about the model's names, ports, life and output. Those
 * about its health have a common beginning. */
#define OWN_OPTIONS                                                                                 \
    "AutoUpdate ContainerName Exec ExposeHostPort IP IP6 LogDriver LogOpt NetworkAlias Notify Pod " \
    "PublishPort ReloadCmd ReloadSignal ServiceName StartWithPod"
#define OWN_FLAGS                                                                                    \
    "cidfile conmon-pidfile detach expose ip ip6 log-driver log-opt mac-address name network-alias " \
    "pidfile pod pod-id-file publish publish-all restart sdnotify timeout tty"
#define OWN_SWITCHES    "diPt"
#define OWN_ATTACHMENTS "alias ip ip6 mac" /* In Network=NAME:alias=db,... */

/* What a pod gives to its containers. */
#define POD_OPTIONS                                                                                      \
    "AddHost DNS DNSOption DNSSearch GIDMap HostName Network ShmSize SubGIDMap SubUIDMap UIDMap UserNS " \
    "Volume"

/* Of [X-Fleet]. add_needs() and run_like_place() have further ones. */
#define FLEET_OPTIONS \
    "FleetVariables MountCredentials OnDisconnect PrepareTimeoutSec RestrictServices WaitsFor"

void run_model_done(struct run_model *model)
{
    free(model->name);
    unit_file_free(model->file);
    free(model->pod_name);
    unit_file_free(model->pod);
    free(model->digest);
    strlist_done(&model->resolvers);
    free(model->machine_id);
    free(model->hostname);
    *model = (struct run_model){0};
}

bool run_model_is_container(const struct run_model *model)
{
    return model->file != NULL &&
           quadlet_kind_of(quadlet_stored_name(model->file) ?: "") == QUADLET_CONTAINER;
}

/* ---- values ---- */

/* Replaces the specifiers that would mean the job's name. unit_name_expand() does not know "%%". The caller
 * owns the text. */
static char *expand(const char *unit, const char *value)
{
    struct strbuf text = {0};

    for (const char *c = value; *c != '\0'; c++) {
        _cleanup_(freep) char *part = xstrndup(c, *c == '%' && c[1] != '\0' ? 2 : 1),
                              *expanded = unit_name_expand(unit, streq(part, "%I") ? "%i" : part);

        for (char *dash = expanded; streq(part, "%I") && (dash = strchr(dash, '-')) != NULL;)
            *dash = '/';
        strbuf_add(&text, expanded);
        c += strlen(part) - 1;
    }
    return strbuf_take(&text);
}

static void add_expanded(struct unit_file *job, const char *unit, const char *section, const char *name,
                         const char *value)
{
    _cleanup_(freep) char *expanded = expand(unit, value);

    unit_file_add(job, section, name, expanded);
}

static void add_words(struct unit_file *job, const char *unit, const struct unit_option *option,
                      const struct strlist *words)
{
    _cleanup_(freep) char *line = quadlet_join(option, words);

    if (words->count > 0)
        add_expanded(job, unit, "Container", option->name, line);
}

/* ---- services ---- */

/* The job gets no option about the model's commands, its life or its output. The end of the job would remove
 * a shared RuntimeDirectory=. */
static bool is_own_service_option(const char *name)
{
    static const char *const prefixes[] = {"BusName",
                                           "ExecCondition",
                                           "ExecReload",
                                           "ExecStart",
                                           "ExecStop",
                                           "ExitType",
                                           "FileDescriptorStore",
                                           "KillMode",
                                           "Log",
                                           "NotifyAccess",
                                           "OpenFile",
                                           "PIDFile",
                                           "ReloadSignal",
                                           "RemainAfterExit",
                                           "Restart",
                                           "Runtime",
                                           "Sockets",
                                           "Standard",
                                           "SuccessExitStatus",
                                           "Syslog",
                                           "TTY",
                                           "Timeout",
                                           "Type",
                                           "Watchdog"};

    for (size_t i = 0; i < ARRAY_SIZE(prefixes); i++)
        if (str_has_prefix(name, prefixes[i]))
            return !streq(name, "LogsDirectory");
    return false;
}

/* A failover waits for the job's stop, too, and the model's limit has room only for its own. */
static bool keeps_stop_time(const struct run_model *model)
{
    return run_model_is_container(model) || unit_file_get(model->file, NULL, "FailoverMaxLossSec") != NULL;
}

/* fleet's further sections, such as that of the unit's files, describe what the processes get. */
static bool is_inherited(const struct run_model *model, const struct unit_option *option)
{
    if (streq(option->section, "Service"))
        return streq(option->name, "TimeoutStopSec") ? keeps_stop_time(model)
                                                     : !is_own_service_option(option->name);
    return str_has_prefix(option->section, XFLEET_SECTION "-") && !streq(option->section, QUADLET_SECTION);
}

static void copy_lines(struct unit_file *job, const struct run_model *model, enum xfleet_option wanted)
{
    enum xfleet_option found;

    UNIT_OPTION_FOREACH (option, model->file, XFLEET_SECTION, NULL)
        if (xfleet_find(option->name, &found) && found == wanted)
            add_expanded(job, model->name, XFLEET_SECTION, option->name, option->value);
}

static void inherit_service(struct unit_file *job, const struct run_model *model)
{
    _cleanup_(freep) char *user = dynamic_user_name(model->name);

    if (dynamic_user_is_implied(model->file) && user != NULL)
        unit_file_add(job, "Service", "User", user);
}

/* ---- containers ---- */

/* "-itv" becomes "-v", and "-it" becomes "". The caller owns the word. */
static char *without_own_switches(const char *word)
{
    const char *rest = word + 1 + strspn(word + 1, OWN_SWITCHES);

    return rest == word + 1 ? xstrdup(word) : xasprintf("%s%s", rest[0] != '\0' ? "-" : "", rest);
}

static bool is_own_flag(const char *flag)
{
    _cleanup_(freep) char *name = xstrndup(flag, strcspn(flag, "="));

    return text_has_word(OWN_FLAGS, name) || str_has_prefix(name, "health-");
}

/* A flag and its value may be in two lines, so the job gets one line for all. */
static void add_flags(struct unit_file *job, const struct run_model *model)
{
    _cleanup_(strlist_done) struct strlist words = {0}, kept = {0};

    quadlet_list(model->file, "Container", "PodmanArgs", &words);
    for (size_t i = 0; i < words.count; i++) {
        const bool is_flag = words.items[i][0] == '-' && words.items[i][1] != '\0';
        _cleanup_(freep) char *word =
            is_flag ? without_own_switches(words.items[i]) : xstrdup(words.items[i]);
        _cleanup_(strlist_done) struct strlist flag = {0};
        const char *next = i + 1 < words.count ? words.items[i + 1] : "--";
        const bool takes_next = is_flag && word[0] != '\0' && quadlet_read_flag(word, next, &flag);

        i += takes_next;
        if (word[0] == '\0' || (flag.count > 0 && is_own_flag(flag.items[0])))
            continue;
        strlist_add(&kept, word);
        if (takes_next)
            strlist_add(&kept, next);
    }
    add_words(job, model->name, &(struct unit_option){.name = "PodmanArgs"}, &kept);
}

/* The caller owns the value. */
static char *without_own_attachments(const char *network)
{
    _cleanup_(strlist_done) struct strlist options = {0};
    const char *colon = strchrnul(network, ':'), *separator = ":";
    struct strbuf value = {0};

    strbuf_add_bytes(&value, network, (size_t)(colon - network));
    strlist_add_split(&options, colon + (*colon == ':'), ',');
    for (size_t i = 0; i < options.count; i++) {
        _cleanup_(freep) char *name = xstrndup(options.items[i], strcspn(options.items[i], "="));

        if (strchr(options.items[i], '=') != NULL && text_has_word(OWN_ATTACHMENTS, name))
            continue;
        strbuf_addf(&value, "%s%s", separator, options.items[i]);
        separator = ",";
    }
    return strbuf_take(&value);
}

/* "data@.volume" means the instance of the unit that names it. The caller owns the value. */
static char *with_instance(const char *value)
{
    const char *at = strstr(value, "@.volume") ?: strstr(value, "@.network");

    return at != NULL ? xasprintf("%.*s@%%i%s", (int)(at - value), value, at + 1) : xstrdup(value);
}

static void add_container_option(struct unit_file *job, const char *unit, const struct unit_option *option)
{
    _cleanup_(strlist_done) struct strlist values = {0};

    if (!text_has_word("Mount Network Volume", option->name) || option->value[0] == '\0') {
        add_expanded(job, unit, "Container", option->name, option->value);
        return;
    }
    quadlet_split(option, &values);
    for (size_t i = 0; i < values.count; i++) {
        _cleanup_(freep) char *written = values.items[i], *named = with_instance(written);

        values.items[i] = streq(option->name, "Network") ? without_own_attachments(named) : TAKE_PTR(named);
    }
    add_words(job, unit, option, &values);
}

/* A job that has failed, such as a migration, may be what the command is to repair. So it needs none. */
static void add_needs(struct unit_file *job, const char *unit, const struct unit_file *from)
{
    UNIT_OPTION_FOREACH (option, from, XFLEET_SECTION, xfleet_row(XFLEET_NEEDS)->name) {
        _cleanup_(strlist_done) struct strlist words = {0};

        xfleet_split_words(option->value, &words);
        for (size_t i = 0; i < words.count; i++)
            if (!service_need_is_job(words.items[i]))
                add_expanded(job, unit, XFLEET_SECTION, option->name, words.items[i]);
    }
}

/* 'from' is the model or its pod. The specifiers in the name of a volume are those of the volume's file. */
static void add_surroundings(struct unit_file *job, const char *unit, const struct unit_file *from)
{
    UNIT_OPTION_FOREACH (option, from, XFLEET_SECTION, NULL)
        if (text_has_word(FLEET_OPTIONS, option->name))
            add_expanded(job, unit, XFLEET_SECTION, option->name, option->value);
    add_needs(job, unit, from);
    UNIT_OPTION_FOREACH (option, from, QUADLET_SECTION, QUADLET_VOLUME_OPTION)
        unit_file_add(job, QUADLET_SECTION, option->name, option->value);
}

/* The job has no ports, but the model's settings may read the variables with their numbers. */
static void add_port_variables(struct unit_file *job, const struct service_rules *rules)
{
    for (size_t i = 0; i < rules->port_count && rules->dynamic; i++) {
        _cleanup_(freep) char *name = service_port_variable(&rules->ports[i]),
                              *line = i == 0 && !streq(name, "PORT")
                                          ? xasprintf("PORT=%u %s=%u", rules->ports[i].port, name,
                                                      rules->ports[i].port)
                                          : xasprintf("%s=%u", name, rules->ports[i].port);

        unit_file_add(job, "Service", "Environment", line);
        if (!rules->hides_variables)
            unit_file_add(job, "Container", "Environment", line);
    }
}

/* With the machines that have named it, a digest of one untrusted machine binds no other. */
static void add_digest(struct unit_file *job, const struct run_model *model, const struct quadlet *quadlet)
{
    if (!quadlet_has_tag(quadlet) || model->digest[0] == '\0')
        return;
    release_set(job, model->digest, quadlet->release, "");
    for (size_t i = 0; i < model->resolvers.count; i++)
        unit_file_add(job, QUADLET_SECTION, QUADLET_RESOLVER_OPTION, model->resolvers.items[i]);
}

/* systemd stops a job only by a signal, which the first process of a container may ignore. */
static void limit_stop(struct unit_file *job)
{
    _cleanup_(freep) char *seconds = xasprintf("%" PRIu64, quadlet_stop_ms(job) / 1000);

    if (unit_file_get(job, "Service", "TimeoutStopSec") == NULL)
        unit_file_add(job, "Service", "TimeoutStopSec", seconds);
}

/* For a command with a password, the converter replaces the entry point by a shell, which then runs both. */
static bool has_added_shell(const struct unit_file *file)
{
    return unit_file_is_from_compose(file) &&
           streq(unit_file_last(file, "Container", "Entrypoint"), "/bin/sh") &&
           str_has_prefix(unit_file_last(file, "Container", "Exec"), "-c \"exec ");
}

static bool is_own_option(const struct run_model *model, const char *name, bool keeps_command)
{
    if (streq(name, "Exec"))
        return !keeps_command;
    if (streq(name, "Entrypoint"))
        return !keeps_command && has_added_shell(model->file);
    return text_has_word(OWN_OPTIONS, name) || str_has_prefix(name, "Health");
}

static void inherit_container(struct unit_file *job, const struct run_model *model, bool keeps_command)
{
    _cleanup_(requirements_freep) struct requirements *rules = requirements_new(model->file, model->name);

    add_port_variables(job, &rules->service);
    if (model->pod != NULL)
        UNIT_OPTION_FOREACH (option, model->pod, "Pod", NULL)
            if (text_has_word(POD_OPTIONS, option->name))
                add_container_option(job, model->pod_name, option);
    UNIT_OPTION_FOREACH (option, model->file, "Container", NULL)
        if (!streq(option->name, "PodmanArgs") && !is_own_option(model, option->name, keeps_command))
            add_container_option(job, model->name, option);
    add_flags(job, model);
    UNIT_OPTION_FOREACH (option, model->file, "Quadlet", NULL)
        unit_file_add(job, option->section, option->name, option->value);
    add_surroundings(job, model->name, model->file);
    if (model->pod != NULL)
        add_surroundings(job, model->pod_name, model->pod);
    add_digest(job, model, rules->quadlet);
    limit_stop(job);
}

int run_like_inherit(struct unit_file *job, const struct run_model *model, bool keeps_command,
                     struct err *err)
{
    const bool is_container = run_model_is_container(model);

    if (!is_container && quadlet_stored_name(model->file) != NULL)
        return err_set(err, -EINVAL, "%s is a pod: name one of its containers", model->name);
    if (!is_container &&
        (!str_has_suffix(model->name, ".service") || unit_file_get(model->file, NULL, "ExecStart") == NULL))
        return err_set(err, -EINVAL, "%s is neither a container nor a service with ExecStart=", model->name);
    UNIT_OPTION_FOREACH (option, model->file, NULL, NULL)
        if (is_inherited(model, option))
            add_expanded(job, model->name, option->section, option->name, option->value);
    copy_lines(job, model, XFLEET_METADATA);
    if (is_container)
        inherit_container(job, model, keeps_command);
    else
        inherit_service(job, model);
    return 0;
}

/* ---- the machine and the data ---- */

bool run_like_writes_data(const struct requirements *rules)
{
    return rules->state.has_volume || rules->state.has_argument_volume;
}

/* Whether the model has something that only its present machine may have. */
static bool is_tied(const struct requirements *rules)
{
    return rules->state.used.count > 0 || run_like_writes_data(rules) || rules->machine_of.count > 0 ||
           rules->quadlet->image_kind == QUADLET_IMAGE_LOCAL;
}

/* MachineOf= follows the data through a move, and shares the model's lease. But it would interrupt the job if
 * a model without a home leaves its machine, and it binds nothing to a model that has no machine. */
void run_like_place(struct unit_file *job, const struct run_model *model)
{
    _cleanup_(requirements_freep) struct requirements *rules = requirements_new(model->file, model->name);
    _cleanup_(freep) char *preference = xasprintf("hostname=%s", model->hostname);

    if (model->has_home && model->is_placed && !rules->job.run_once) {
        unit_file_add(job, XFLEET_SECTION, "MachineOf", model->name);
    } else if (model->has_home || (model->is_placed && is_tied(rules))) {
        unit_file_add(job, XFLEET_SECTION, "MachineID", model->machine_id);
    } else {
        copy_lines(job, model, XFLEET_MACHINE_ID);
        copy_lines(job, model, XFLEET_MACHINE_OF);
        if (model->hostname[0] != '\0') /* That machine has the image and the credentials already. */
            unit_file_add(job, XFLEET_SECTION, "Prefer", preference);
    }
}

/* Whether the job writes data that only one process may have open. */
static bool needs_data_alone(const struct unit_file *job, const struct run_model *model)
{
    _cleanup_(requirements_freep) struct requirements *own = requirements_new(job, NULL),
                                                      *its = requirements_new(model->file, model->name);

    return run_like_writes_data(own) && !its->state.is_concurrent &&
           (own->state.has_unnamed || model->pod != NULL ||
            state_overlaps(&own->state.written, &its->state.written));
}

int run_like_check_data(const struct unit_file *job, const struct run_model *model, const char *machine_id,
                        struct err *err)
{
    if (model->has_home && machine_id != NULL && !streq(machine_id, model->machine_id))
        return err_set(
            err, -EINVAL,
            "%s has its data on %s, so its volumes are empty or outdated on other machines: choose "
            "no machine, or use --force",
            model->name, model->hostname[0] != '\0' ? model->hostname : model->machine_id);
    if (model->activity == MODEL_RUNNING && needs_data_alone(job, model))
        return err_set(
            err, -EINVAL,
            "%s is running, and a second container could damage the data in its volumes: use "
            "\"fleetctl exec %s\", or first \"fleetctl stop %s\"; if both may write, use --force or "
            "SharedState=yes",
            model->name, model->name, model->name);
    return 0;
}

bool run_like_may_meet(const struct unit_file *job, const struct run_model *model)
{
    return (model->activity == MODEL_WAITING || model->activity == MODEL_CRASHING) &&
           needs_data_alone(job, model);
}
