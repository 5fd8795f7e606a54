/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/amend.h"

#include "base/alloc.h"
#include "base/times.h"
#include "units/quadlet/flags.h"
#include "units/quadlet/ports.h"
#include "units/text.h"

#define PODMAN_STOP_S    10u   /* Podman's default. */
#define SYSTEMD_STOP_S   90u   /* systemd's default. */
#define UNLIMITED_STOP_S 3600u /* Many containers ignore SIGTERM, and would never stop. */
#define REMOVAL_S        3u    /* The time to kill and remove a container. */

/* A stop ends many containers with status 137 or 143, which would start the units of OnFailure=. After this
 * command, conmon is no longer the main process. systemd refuses its own child as one, hence the shell. */
#define DISOWN_COMMAND "-/bin/sh -c 'systemd-notify --pid=self; exit'"

#define BY_ID "--cidfile=%t/%N.cid"

void container_add_preliminary(struct unit_file *service, const char *command)
{
    _cleanup_(freep) char *line = xasprintf("-/bin/sh -c 'exec \"$$@\" >/dev/null' sh %s", command);

    unit_file_add(service, "Service", "ExecStartPre", line);
}

/* ---- dynamic ports ---- */

/* The announced port of the variable with this name; 0: it is another variable. */
static unsigned port_of(const struct service_rules *rules, const char *start, size_t size)
{
    _cleanup_(freep) char *name = xstrndup(start, size);

    for (size_t i = 0; i < rules->port_count; i++) {
        _cleanup_(freep) char *variable = service_port_variable(&rules->ports[i]);

        if (streq(name, variable) || (i == 0 && streq(name, "PORT")))
            return rules->ports[i].port;
    }
    return 0;
}

/* systemd replaces "${NAME}" anywhere, and "$NAME" as a word. "$$" is a dollar sign. */
static void add_with_inner_ports(struct strbuf *line, const char *word, const struct service_rules *rules,
                                 bool *is_quoted)
{
    for (const char *c = word; *c != '\0';) {
        const char *end = str_has_prefix(c, "${") ? strchr(c, '}') : NULL;
        const size_t plain_size = str_has_prefix(c, "$$") || (c[0] == '\\' && c[1] != '\0') ? 2 : 1;
        unsigned port = 0;

        *is_quoted = *is_quoted != (*c == '"');
        if (end != NULL)
            port = port_of(rules, c + 2, (size_t)(end - c) - 2);
        else if (c == word && *c == '$' && !*is_quoted)
            port = port_of(rules, c + 1, strlen(c + 1));
        if (port != 0) {
            strbuf_addf(line, "%u", port);
            c = end != NULL ? end + 1 : "";
        } else {
            strbuf_add_bytes(line, c, plain_size);
            c += plain_size;
        }
    }
}

/* The service's variables have the host's ports. Only --publish may get those. The caller owns the command.
 */
static char *with_inner_ports(const char *command, const struct strlist *flags,
                              const struct service_rules *rules)
{
    _cleanup_(strlist_done) struct strlist published = {0};
    _cleanup_(freep) char *copy = xstrdup(command);
    struct strbuf line = {0};
    bool is_quoted = false;

    quadlet_flag_values(flags, "publish", &published);
    for (char *rest = copy; rest != NULL;) {
        const char *word = strsep(&rest, " ");
        bool publishes = false;

        for (size_t i = 0; i < published.count; i++)
            publishes = publishes ||
                        (strchr(published.items[i], ':') != NULL && str_has_suffix(word, published.items[i]));
        if (publishes)
            strbuf_add(&line, word);
        else
            add_with_inner_ports(&line, word, rules, &is_quoted);
        strbuf_add(&line, rest != NULL ? " " : "");
    }
    return strbuf_take(&line);
}

/* ---- stops ---- */

/* The service's own limit for a stop; 0: it sets none. */
static uint64_t stop_limit_s(const struct unit_file *service)
{
    const char *text = "";
    uint64_t ms = 0;

    UNIT_OPTION_FOREACH (option, service, "Service", NULL)
        if (streq(option->name, "TimeoutStopSec") || streq(option->name, "TimeoutSec"))
            text = option->value;
    if (text[0] == '\0' || (!streq(text, "infinity") && duration_parse(text, &ms, NULL) < 0))
        return 0;
    return ms == 0 ? UNLIMITED_STOP_S : (ms + 999) / 1000;
}

/* Podman and systemd each kill the container after a time. If the unit raises one of them, the other follows.
 */
static void align_stop_times(struct unit_file *service, char **command, const struct strlist *flags,
                             const struct requirements *r)
{
    const char *own = quadlet_flag_last(flags, "stop-timeout"), *name = strstr(*command, " --name");
    const unsigned long long limit_s = stop_limit_s(service);
    unsigned own_s;

    if (own == NULL && name != NULL && limit_s > PODMAN_STOP_S + REMOVAL_S) {
        _cleanup_(freep) char *old = *command;

        *command = xasprintf("%.*s --stop-timeout=%llu%s", (int)(name - old), old, limit_s - REMOVAL_S, name);
    } else if (own != NULL && limit_s == 0 && r->stop_ms == 0 &&
               text_number(own, own + strlen(own), UINT16_MAX, &own_s) &&
               own_s + REMOVAL_S > SYSTEMD_STOP_S) {
        _cleanup_(freep) char *value = xasprintf("%u", own_s + REMOVAL_S);

        unit_file_add(service, "Service", "TimeoutStopSec", value);
    }
}

void container_limit_abort(struct unit_file *service, const char *unit)
{
    static const char *const own[] = {"TimeoutAbortSec", "TimeoutStartFailureMode", "WatchdogSec",
                                      "WatchdogSignal", "KillSignal"};
    _cleanup_(strlist_done) struct strlist flags = {0};
    _cleanup_(freep) char *value = NULL;
    unsigned stop_s = PODMAN_STOP_S;
    const char *text;

    UNIT_OPTION_FOREACH (option, service, "Service", NULL)
        if (STR_INDEX(own, option->name) >= 0)
            return;
    quadlet_generated_flags(service, unit, &flags);
    text = quadlet_flag_last(&flags, "stop-timeout");
    if (stop_limit_s(service) > 0 ||
        (text != NULL && !text_number(text, text + strlen(text), UINT16_MAX, &stop_s)))
        return;
    value = xasprintf("%u", stop_s ?: 1);
    unit_file_add(service, "Service", "TimeoutAbortSec", value);
    unit_file_add(service, "Service", "TimeoutStartFailureMode", "abort");
    unit_file_add(service, "Service", "WatchdogSignal", "SIGTERM");
}

/* ---- names ---- */

/* Newer generators stop a container by its name, which may belong to another unit. */
static void remove_by_id(struct unit_file *service, const char *stop, const char *removal)
{
    for (size_t i = 0; i < service->count; i++) {
        struct unit_option *option = &service->options[i];
        const bool may_fail = option->value[0] == '-';

        if (str_has_prefix(option->name, "ExecStop") && streq(option->value + may_fail, stop)) {
            free(option->value);
            option->value = xasprintf("%s%s -f %s", may_fail ? "-" : "", removal, BY_ID);
        }
    }
}

/* The preparation (name.c) may not know the value of a variable, and does not precede a timer's run. Such a
 * start removes only a container that has ended, so Podman refuses a name that is in use. */
static void spare_namesake(struct unit_file *service, char **command, const char *stop, const char *name,
                           const struct requirements *r)
{
    const char *flag = strstr(*command, " --replace "), *verb = strstr(stop, " rm ");
    _cleanup_(freep) char *old = NULL, *removal = NULL, *leftover = NULL;

    if (flag == NULL || verb == NULL || name == NULL || strpbrk(name, " \t\r\n\"'\\;") != NULL ||
        (strpbrk(name, "%$") == NULL && (!r->job.ends || str_has_prefix(name, "systemd-"))))
        return;
    if (strstr(flag, " --cidfile") != NULL) /* PodmanArgs= would override BY_ID. */
        return;
    old = *command;
    *command = xasprintf("%.*s%s%s", (int)(flag - old), old, strstr(old, BY_ID) != NULL ? "" : " " BY_ID,
                         flag + strlen(" --replace"));
    removal = xasprintf("%.*s rm -v -i", (int)(verb - stop), stop);
    leftover = xasprintf("%s -- %s", removal, name);
    remove_by_id(service, stop, removal);
    container_add_preliminary(service, leftover);
}

/* The generator's commands follow those of the user, who may need $MAINPID. */
void container_amend(struct unit_file *service, const struct unit_file *generated, const char *unit,
                     const struct unit_file *stored, const struct requirements *r)
{
    const char *start = unit_file_last(generated, "Service", "ExecStart"),
               *stop = unit_file_last(generated, "Service", "ExecStop");
    const bool disowns = unit_file_get(stored, "Unit", "OnFailure") != NULL &&
                         streq(unit_file_last(generated, "Service", "Type"), "notify");
    _cleanup_(strlist_done) struct strlist flags = {0};
    size_t start_at = 0; /* Counts from 1. */
    char *command;

    UNIT_OPTION_FOREACH (option, generated, NULL, NULL) {
        if (option->value == stop && disowns)
            unit_file_add(service, "Service", "ExecStop", DISOWN_COMMAND);
        unit_file_add(service, option->section, option->name, option->value);
        if (option->value == start)
            start_at = service->count;
    }
    if (r->quadlet->kind != QUADLET_CONTAINER || start_at == 0)
        return;
    quadlet_generated_flags(generated, unit, &flags);
    command = r->service.dynamic && quadlet_can_publish(r->quadlet)
                  ? with_inner_ports(start, &flags, &r->service)
                  : xstrdup(start);
    align_stop_times(service, &command, &flags, r);
    spare_namesake(service, &command, stop, quadlet_flag_last(&flags, "name"), r);
    free(service->options[start_at - 1].value);
    service->options[start_at - 1].value = command;
}
