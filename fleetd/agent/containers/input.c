/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/input.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/podman_runtime.h"
#include "fleetd/agent/ports/port_map.h"
#include "protocol/console.h"
#include "units/name.h"
#include "units/quadlet/ports.h"
#include "units/quadlet/restriction.h"
#include "units/quadlet/shipped_mounts.h"
#include "units/quadlet/version.h"
#include "units/xfleet.h"

/* The variables that fleet passes into a container. The unit's own Environment= and EnvironmentFile= win. */
#define VARIABLES_FILE "fleet.env"

#define DISCARD_PORT 9 /* RFC 863 */

bool generator_reads_section(const char *section)
{
    static const char *const names[] = {"Container", "Network", "Pod", "Quadlet", "Service", "Volume"};

    return STR_INDEX(names, section) >= 0;
}

/* The name is a part of the service's command, so a change of FleetVariables= restarts the container. */
static const char *variables_file(const struct input_request *request)
{
    return request->requirements->service.hides_variables ? "empty.env" : VARIABLES_FILE;
}

static void __attribute__((format(printf, 4, 5)))
add(struct unit_file *file, const char *section, const char *name, const char *format, ...)
{
    _cleanup_(freep) char *value = NULL;
    va_list ap;

    va_start(ap, format);
    value = xvasprintf(format, ap);
    va_end(ap);
    unit_file_add(file, section, name, value);
}

static struct input_file *add_file(struct generator_input *input, const char *name, char *text)
{
    GROW(input->files, input->capacity, input->count + 1);
    input->files[input->count] = (struct input_file){.name = xstrdup(name), .text = text};
    return &input->files[input->count++];
}

static int serialize(const struct unit_file *file, char **ret, struct err *err)
{
    const int r = unit_file_check(file, err);

    if (r >= 0)
        *ret = unit_file_serialize(file, NULL);
    return r;
}

/* ---- the names of files ---- */

/* "data@.volume" becomes "data", 'infix', the instance and ".volume". The caller owns the name. */
static char *companion_name(const struct quadlet_companion *companion, const char *infix,
                            const char *instance)
{
    if (companion->instance == NULL)
        return xstrdup(companion->file);
    return xasprintf("%.*s%s%s%s", (int)strcspn(companion->file, "@"), companion->file, infix, instance,
                     quadlet_suffix(companion->kind));
}

/* Versions of the generator differ in what they make of an instance, so its file gets a plain name. */
static char *plain_name(const struct quadlet_companion *companion)
{
    return companion_name(companion, "-", companion->instance);
}

static char *stem_of(const char *name)
{
    return xstrndup(name, (size_t)(strrchr(name, '.') - name));
}

static void replace(char **text, const char *old, const char *new)
{
    struct strbuf result = {0};
    const char *rest = *text, *found;

    for (; (found = strstr(rest, old)) != NULL; rest = found + strlen(old))
        strbuf_addf(&result, "%.*s%s", (int)(found - rest), rest, new);
    strbuf_add(&result, rest);
    free(*text);
    *text = strbuf_take(&result);
}

static char *with_plain_names(const struct input_request *request, const char *value)
{
    const struct quadlet *quadlet = request->requirements->quadlet;
    _cleanup_(freep) char *own_instance = unit_name_expand(request->unit, "%i");
    char *line = strchr(value, '@') != NULL ? unit_name_expand(request->unit, value) : xstrdup(value);

    for (size_t i = 0; i < quadlet->companion_count; i++) {
        const struct quadlet_companion *companion = &quadlet->companions[i];
        _cleanup_(freep) char *plain = plain_name(companion),
                              *named = companion_name(companion, "@", companion->instance);

        replace(&line, named, plain);
        if (companion->instance != NULL && streq(companion->instance, own_instance))
            replace(&line, companion->file, plain);
    }
    return line;
}

/* ---- networks, volumes and the pod ---- */

/* 'file_name' is "shop.pod" or "shop@1.pod". Podman refuses a pod name with an "@". */
static void name_pod(struct unit_file *to, const struct unit_file *from, const char *file_name,
                     const char *service)
{
    _cleanup_(freep) char *own = quadlet_last(from, "Pod", "PodName"), *name = stem_of(file_name),
                          *expanded = unit_name_expand(service, own), *service_stem = stem_of(service);

    replace(&name, "@", "-");
    if (own[0] != '\0')
        add(to, "Pod", "PodName", "%s", expanded);
    else
        add(to, "Pod", "PodName", "%s%s", strchr(file_name, '@') != NULL ? "" : "systemd-", name);
    add(to, "Pod", "ServiceName", "%s", service_stem);
}

/* A container needs only the names of its pod. */
static int add_pod(struct generator_input *input, const struct input_request *request, size_t index,
                   struct err *err)
{
    const struct quadlet_companion *companion = &request->requirements->quadlet->companions[index];
    _cleanup_(freep) char *named = companion_name(companion, "@", companion->instance),
                          *service = quadlet_service_name(named, request->companions[index]),
                          *name = plain_name(companion),
                          *starts = quadlet_last(request->file, "Container", "StartWithPod");
    _cleanup_(unit_file_freep) struct unit_file *file = unit_file_new();

    name_pod(file, request->companions[index], named, service);
    if (starts[0] == '\0' || !xfleet_is_false(starts))
        input->pod_service = TAKE_PTR(service);
    return serialize(file, &add_file(input, name, NULL)->text, err);
}

/* Since Podman 6, bridges are isolated by default, so a service address would fail between two of them. Other
 * drivers refuse the option. */
static bool has_default_isolation(const struct unit_file *network, const char *text)
{
    _cleanup_(freep) char *driver = quadlet_last(network, "Network", "Driver");

    return (driver[0] == '\0' || streq(driver, "bridge")) && strstr(text, "isolate=") == NULL &&
           strstr(text, "--driver") == NULL && strstr(text, "-d ") == NULL;
}

/* Podman's name of a network or volume. The caller owns it. */
static char *resource_name(const struct quadlet_companion *companion, const struct unit_file *from)
{
    const char *section = quadlet_section(companion->kind);
    _cleanup_(freep) char *named = companion_name(companion, "@", companion->instance),
                          *service = quadlet_service_name(named, from), *name = plain_name(companion),
                          *stem = stem_of(name), *option = xasprintf("%sName", section),
                          *own = quadlet_last(from, section, option);

    return own[0] != '\0' ? unit_name_expand(service, own) : xasprintf("systemd-%s", stem);
}

static int add_resource(struct generator_input *input, const struct quadlet_companion *companion,
                        const struct unit_file *from, struct err *err)
{
    const char *section = quadlet_section(companion->kind);
    _cleanup_(freep) char *named = companion_name(companion, "@", companion->instance),
                          *name = plain_name(companion), *name_option = xasprintf("%sName", section),
                          *properties = NULL;
    _cleanup_(unit_file_freep) struct unit_file *file = unit_file_new();
    struct input_file *added = add_file(input, name, NULL);

    added->kind = companion->kind;
    added->source = xstrdup(companion->file);
    added->service = quadlet_service_name(name, NULL);
    added->own_service = quadlet_service_name(named, from);
    added->resource = resource_name(companion, from);
    for (size_t i = 0; i < from->count; i++) {
        const struct unit_option *option = &from->options[i];
        _cleanup_(freep) char *value = xfleet_join_lines(option->value);

        if (streq(option->section, section) && !streq(option->name, "ServiceName"))
            unit_file_add(file, section, option->name, value);
    }
    properties = unit_file_serialize(file, NULL);
    unit_hash(properties, strlen(properties), added->checksum);
    if (companion->kind == QUADLET_NETWORK && has_default_isolation(file, properties))
        add(file, section, "Options", "isolate=false");
    add(file, section, name_option, "%s", added->resource);
    add(file, section, "Label", INPUT_CHECKSUM_LABEL "=%s", added->checksum);
    for (size_t i = 0; i < from->count; i++)
        if (streq(from->options[i].section, "Service"))
            unit_file_add(file, "Service", from->options[i].name, from->options[i].value);
    return serialize(file, &added->text, err);
}

static int add_companions(struct generator_input *input, const struct input_request *request, struct err *err)
{
    const struct quadlet *quadlet = request->requirements->quadlet;
    _cleanup_(strlist_done) struct strlist names = {0};
    int r = 0;

    for (size_t i = 0; i < quadlet->companion_count && r >= 0; i++) {
        const struct quadlet_companion *companion = &quadlet->companions[i];
        _cleanup_(freep) char *name = plain_name(companion);

        if (strlist_has(&names, name))
            continue;
        r = companion->kind == QUADLET_POD ? add_pod(input, request, i, err)
                                           : add_resource(input, companion, request->companions[i], err);
        strlist_take(&names, TAKE_PTR(name));
    }
    return r;
}

/* ---- the unit's own file ---- */

/* The container still sees the name that the user has written. */
static void add_secret(struct unit_file *to, const struct input_request *request, const char *written)
{
    _cleanup_(freep) char *named = unit_name_expand(request->unit, written),
                          *value = quadlet_secret_name_first(named);
    const int size = (int)strcspn(value, ",");
    _cleanup_(freep) char *key = xasprintf("%.*s=", size, value);

    for (size_t i = 0; i < request->secrets->count; i++) {
        const char *secret = request->secrets->items[i];

        if (!str_has_prefix(secret, key))
            continue;
        if (strstr(value, ",target=") != NULL)
            add(to, "Container", "Secret", "\"%s%s\"", secret + strlen(key), value + size);
        else
            add(to, "Container", "Secret", "\"%s,target=%s\"", secret + strlen(key), value);
        return;
    }
    add(to, "Container", "Secret", "\"%s\"", written);
}

static void copy_option(struct unit_file *to, const struct input_request *request,
                        const struct unit_option *option)
{
    static const char *const dropped[] = {"AutoUpdate", "PodName", "ServiceName"};
    static const char *const references[] = {"Mount", "Network", "Pod", "Volume"};
    const bool is_own = streq(option->section, quadlet_section(request->requirements->quadlet->kind));
    _cleanup_(freep) char *line = quadlet_anchor_paths(option), *renamed = NULL;
    _cleanup_(strlist_done) struct strlist values = {0};

    if (is_own && (STR_INDEX(dropped, option->name) >= 0 ||
                   (streq(option->name, "Image") && request->image != NULL) || streq(option->name, "Pull")))
        return;
    if (is_own && streq(option->name, "Secret") && option->value[0] != '\0') {
        quadlet_split(option, &values);
        for (size_t i = 0; i < values.count; i++)
            add_secret(to, request, values.items[i]);
        return;
    }
    if (line == NULL)
        line = xfleet_join_lines(option->value);
    if (is_own && STR_INDEX(references, option->name) >= 0)
        renamed = with_plain_names(request, line);
    unit_file_add(to, option->section, option->name, renamed != NULL ? renamed : line);
    /* An empty line resets the list, with fleet's own file in it. */
    if (streq(option->section, "Container") && streq(option->name, "EnvironmentFile") && line[0] == '\0')
        unit_file_add(to, "Container", "EnvironmentFile", variables_file(request));
}

static void correct_mounts(struct unit_file *file, const struct input_request *request)
{
    const struct quadlet *quadlet = request->requirements->quadlet;
    _cleanup_(strlist_done) struct strlist volumes = {0};

    for (size_t i = 0; i < quadlet->companion_count; i++)
        if (shipped_mounts_has_device(request->companions[i])) {
            strlist_take(&volumes, plain_name(&quadlet->companions[i]));
            strlist_take(&volumes, resource_name(&quadlet->companions[i], request->companions[i]));
        }
    shipped_mounts_protect(file, &volumes);
}

static void publish_private_ports(struct unit_file *file, const struct service_rules *rules,
                                  const char *section)
{
    _cleanup_(strlist_done) struct strlist published = {0};

    for (size_t i = 0; i < rules->port_count; i++) {
        _cleanup_(freep) char *value = quadlet_publish_value(rules, &rules->ports[i]);

        if (rules->ports[i].is_private && !strlist_has(&published, value))
            add(file, section, "PublishPort", "%s", value);
        strlist_add(&published, value);
    }
}

/* Podman's translation of the gate's UDP port shows fleet-ports the container's address (forward/gates.h). */
static void publish_unannounced_ports(struct unit_file *file, const struct input_request *request)
{
    for (size_t i = 0; i < request->port_key_count; i++) {
        const unsigned key = request->port_keys[i];
        _cleanup_(freep) char *variable = port_key_variable(key);

        if (key == PORT_KEY_GATE)
            add(file, "Container", "PublishPort", "127.0.0.1:${%s}:%d/udp", variable, DISCARD_PORT);
        else
            add(file, "Container", "PublishPort", "${%s}:%u/udp", variable, service_exposed_port(key));
    }
}

/* For a name without a value, Podman takes the service's variable if there is one. */
static char *variables_text(const struct input_request *request)
{
    const struct service_rules *rules = &request->requirements->service;
    _cleanup_(strlist_done) struct strlist lines = {0};
    struct strbuf text = {0};

    if (rules->hides_variables)
        return xstrdup("");
    strbuf_add(&text, "FLEET_TOKEN\nFLEET_MACHINE_ID\n");
    strlist_add_split(&lines, request->variables != NULL ? request->variables : "", '\n');
    for (size_t i = 0; i < lines.count; i++)
        strbuf_addf(&text, "%.*s\n", (int)strcspn(lines.items[i], "="), lines.items[i]);
    for (size_t i = 0; i < rules->port_count && rules->dynamic; i++) {
        _cleanup_(freep) char *variable = service_port_variable(&rules->ports[i]),
                              *value = quadlet_can_publish(request->requirements->quadlet)
                                           ? xasprintf("=%u", rules->ports[i].port)
                                           : xstrdup("");

        if (i == 0 && !streq(variable, "PORT"))
            strbuf_addf(&text, "PORT%s\n", value);
        strbuf_addf(&text, "%s%s\n", variable, value);
    }
    return strbuf_take(&text);
}

static bool has_option(const struct unit_file *file, const char *section, const char *name)
{
    return unit_file_last(file, section, name)[0] != '\0';
}

/* See base/podman_runtime.h. The user's own choice of a runtime stays. */
static void avoid_crun(struct unit_file *file)
{
    _cleanup_(freep) char *locks = quadlet_last(file, "Container", "NoNewPrivileges");

    if (!xfleet_is_true(locks))
        return;
    UNIT_OPTION_FOREACH (option, file, "Container", NULL)
        if (streq(option->name, "ContainersConfModule") ||
            (str_has_suffix(option->name, "Args") &&
             (strstr(option->value, "--runtime") != NULL || strstr(option->value, "--module") != NULL)))
            return;
    add(file, "Container", "PodmanArgs", PODMAN_RUNC_FLAG);
}

/* A secret would override the unit's own Environment=, which the other private variables do not. */
static void add_long_values(struct unit_file *file, const struct strlist *secrets)
{
    _cleanup_(strlist_done) struct strlist own = {0};

    quadlet_list(file, "Container", "Environment", &own);
    for (size_t i = 0; i < own.count; i++)
        *strchrnul(own.items[i], '=') = '\0';
    for (size_t i = 0; i < secrets->count; i++)
        if (!strlist_has(&own, strrchr(secrets->items[i], '=') + 1))
            add(file, "Container", "Secret", "\"%s\"", secrets->items[i]);
}

static void complete_container(struct unit_file *file, const struct input_request *request)
{
    const struct requirements *r = request->requirements;

    if (request->prefers_runc && request->translation >= TRANSLATION_STARTS)
        avoid_crun(file);
    if (request->long_values != NULL)
        add_long_values(file, request->long_values);
    if (xfleet_is_true(unit_file_last(request->file, QUADLET_SECTION, CONSOLE_OPTION)))
        add(file, "Container", "PodmanArgs", "--init \"--init-path=%s/fleet-health\"", request->libexec);
    if (request->image != NULL)
        add(file, "Container", "Image", "%s", request->image);
    /* A timer starts its service without a preparation, perhaps after "podman image prune". */
    if (r->quadlet->image_kind != QUADLET_IMAGE_NONE)
        add(file, "Container", "Pull", quadlet_pulls(r->quadlet) && r->job.ends ? "missing" : "never");
    /* The container is gone when its failure is explained, but its events are in the journal. */
    if (has_option(file, "Container", "HealthCmd") &&
        !has_option(file, "Container", "HealthLogDestination") &&
        strverscmp(request->podman_version, "5.3") >= 0)
        add(file, "Container", "HealthLogDestination", "events_logger");
}

/* The unit's own AddHost= wins. */
static void add_hosts(struct unit_file *file, const char *section, const struct strlist *hosts)
{
    _cleanup_(strlist_done) struct strlist own = {0};

    quadlet_list(file, section, "AddHost", &own);
    for (size_t i = 0; i < own.count; i++)
        *strchrnul(own.items[i], ':') = '\0';
    for (size_t i = 0; i < hosts->count; i++) {
        _cleanup_(freep) char *name = xstrndup(hosts->items[i], strcspn(hosts->items[i], ":"));

        if (!strlist_has(&own, name))
            add(file, section, "PodmanArgs", "--add-host=%s", hosts->items[i]);
    }
}

/* ---- older generators ---- */

/* Before 5.3, the generator accepts only numbers in PublishPort=. */
static void publish_by_flags(struct unit_file *file)
{
    _cleanup_(strlist_done) struct strlist ports = {0};
    bool varies = false;

    quadlet_list(file, "Container", "PublishPort", &ports);
    for (size_t i = 0; i < ports.count; i++)
        varies = varies || strpbrk(ports.items[i], "$%") != NULL;
    if (!varies)
        return;
    unit_file_remove(file, "Container", "PublishPort");
    for (size_t i = 0; i < ports.count; i++)
        add(file, "Container", "PodmanArgs", "--publish %s", ports.items[i]);
}

/* The generator splits PodmanArgs= into words, and takes the values of these options whole. */
static void add_quoted_flag(struct unit_file *file, const char *flag, const char *value)
{
    _cleanup_(strbuf_done) struct strbuf escaped = {0};

    for (const char *c = value; *c != '\0'; c++)
        strbuf_addf(&escaped, "%s%c", *c == '"' || *c == '\\' ? "\\" : "", *c);
    add(file, "Container", "PodmanArgs", "\"--%s=%s\"", flag, escaped.text ?: "");
}

/* Podman has had these flags for much longer than its generator has had the options. */
static void replace_newer_options(struct unit_file *file, const char *version)
{
    static const struct {
        const char *option, *since, *flag;
    } options[] = {
        {"Entrypoint", "5.0", "entrypoint"},  {"StopTimeout", "5.0", "stop-timeout"},
        {"GroupAdd", "5.1", "group-add"},     {"NetworkAlias", "5.2", "network-alias"},
        {"StopSignal", "5.2", "stop-signal"}, {"AddHost", "5.3", "add-host"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(options); i++) {
        _cleanup_(strlist_done) struct strlist values = {0};

        if (!podman_is_older(version, options[i].since))
            continue;
        quadlet_list(file, "Container", options[i].option, &values);
        unit_file_remove(file, "Container", options[i].option);
        for (size_t j = 0; j < values.count; j++)
            add_quoted_flag(file, options[i].flag, values.items[j]);
    }
}

/* The input of newer generators stays as it is, and so do their services. */
static void adapt_to_generator(struct unit_file *file, const struct input_request *request)
{
    _cleanup_(freep) char *notify = quadlet_last(file, "Container", "Notify");

    replace_newer_options(file, request->podman_version);
    if (podman_is_older(request->podman_version, "5.3"))
        publish_by_flags(file);
    if (podman_is_older(request->podman_version, "5.0") && strchr(request->unit, '@') != NULL &&
        !has_option(file, "Container", "ContainerName"))
        add(file, "Container", "ContainerName", "systemd-%%p_%%i"); /* The default would have an "@". */
    /* Before 5.0, the generator reads "healthy" as "no". So does, perhaps, one of an unknown version. */
    if ((podman_is_older(request->podman_version, "5.0") || streq(request->podman_version, "unknown")) &&
        strcasecmp(notify, "healthy") == 0 && !streq(unit_file_last(file, "Service", "Type"), "oneshot"))
        add(file, "Container", "PodmanArgs", "--sdnotify=healthy");
}

/* ---- all files ---- */

static int add_unit(struct generator_input *input, const struct input_request *request, struct err *err)
{
    const struct quadlet *quadlet = request->requirements->quadlet;
    const char *section = quadlet_section(quadlet->kind);
    _cleanup_(unit_file_freep) struct unit_file *file = unit_file_new();
    _cleanup_(freep) char *stem = stem_of(request->unit),
                          *name = xasprintf("%s%s", stem, quadlet_suffix(quadlet->kind));
    struct input_file *added;

    if (quadlet->kind == QUADLET_CONTAINER)
        add(file, section, "EnvironmentFile", "%s", variables_file(request));
    for (size_t i = 0; i < request->file->count; i++)
        if (generator_reads_section(request->file->options[i].section))
            copy_option(file, request, &request->file->options[i]);
    if (request->translation >= TRANSLATION_MOUNTS)
        correct_mounts(file, request);
    if (quadlet->kind == QUADLET_CONTAINER) {
        complete_container(file, request);
    } else {
        name_pod(file, request->file, quadlet->file_name, request->unit);
        /* Otherwise the restart of its only container would stop the pod. */
        add(file, section, "PodmanArgs", "--exit-policy=continue");
    }
    if (request->requirements->service.is_restricted) {
        _cleanup_(freep) char *network = restriction_name(RESTRICTION_NETWORK, request->unit);

        add(file, section, "Network", "%s", network);
    }
    if (quadlet_has_own_network(quadlet))
        add_hosts(file, section, request->hosts);
    publish_private_ports(file, &request->requirements->service, section);
    publish_unannounced_ports(file, request);
    if (quadlet->kind == QUADLET_CONTAINER)
        adapt_to_generator(file, request);
    added = add_file(input, name, NULL);
    added->service = xstrdup(request->unit);
    return serialize(file, &added->text, err);
}

int generator_input_make(const struct input_request *request, struct generator_input *ret, struct err *err)
{
    _cleanup_(generator_input_done) struct generator_input input = {0};
    _cleanup_(strbuf_done) struct strbuf all = {0};
    int r = add_unit(&input, request, err);

    if (r >= 0)
        r = add_companions(&input, request, err);
    if (r < 0)
        return r;
    if (request->requirements->quadlet->kind == QUADLET_CONTAINER)
        add_file(&input, variables_file(request), variables_text(request));
    for (size_t i = 0; i < input.count; i++) {
        if (strchr(input.files[i].name, '/') != NULL)
            return err_set(err, -EINVAL, "\"%s\" is not a file name", input.files[i].name);
        strbuf_addf(&all, "%s %zu\n%s", input.files[i].name, strlen(input.files[i].text),
                    input.files[i].text);
    }
    unit_hash(all.text, all.size, input.key);
    *ret = input;
    input = (struct generator_input){0};
    return 0;
}

void generator_input_done(struct generator_input *input)
{
    for (size_t i = 0; i < input->count; i++) {
        free(input->files[i].name);
        free(input->files[i].text);
        free(input->files[i].service);
        free(input->files[i].source);
        free(input->files[i].own_service);
        free(input->files[i].resource);
    }
    free(input->files);
    free(input->pod_service);
    *input = (struct generator_input){0};
}
