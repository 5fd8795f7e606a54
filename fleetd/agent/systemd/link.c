/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/systemd/link.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "base/str.h"
#include "fleetd/agent/files/host_unit.h"
#include "fleetd/agent/files/on_disk.h"
#include "fleetd/agent/local_unit.h"
#include "fleetd/agent/systemd/call.h"
#include "units/name.h"

/* The retry pause after the second failure. From then on a unit is removed without systemd's help. */
#define DISABLE_RETRY_LIMIT_MS (2 * AGENT_RETRY_MIN_MS)

static void unit_linked(struct agent *agent, struct local_unit *unit)
{
    unit->link.exists = true;
    unit->link.is_new = true;
    if (unit->state.load == LOAD_STATE_NOT_FOUND) /* That was read before the link existed. */
        agent_unit_forget_load_state(unit);
    agent_unit_set_idle(agent, unit);
    if (unit->link.stale == AGENT_STALE_NO)
        agent_unit_prepared(agent, unit);
}

static void send_link(struct agent *agent, struct local_unit *const *units, size_t count);
static void send_enable(struct agent *agent, struct local_unit *const *units, size_t count);

/* Reports a failed link or enablement: the unit cannot be loaded. The operation is repeated, but clients
 * that wait for the unit get the error. */
static void note_unprepared(struct agent *agent, struct local_unit *unit)
{
    if (revision_has_hash(unit->written, unit->hash)) /* Otherwise a newer content is tried at once. */
        agent_unit_set_result(agent, unit, unit->generation, "error");
}

static sd_bus_message *new_for_files(struct agent *agent, const char *method, struct local_unit *const *units,
                                     size_t count)
{
    sd_bus_message *m = systemd_new_call(agent, method, "");

    if (m == NULL)
        return NULL;
    sd_bus_message_open_container(m, 'a', "s");
    for (size_t i = 0; i < count; i++) {
        _cleanup_(freep) char *path = xasprintf("%s/%s", agent->directory, units[i]->name);

        sd_bus_message_append(m, "s", path);
    }
    sd_bus_message_close_container(m);
    sd_bus_message_append(m, "bb", true, true);
    return m;
}

static void on_enabled(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    if (error != NULL) {
        if (call->count == 1)
            note_unprepared(call->agent, call->units[0]);
        systemd_retry_alone(call, "enable", error, send_enable);
        return;
    }
    for (size_t i = 0; i < call->count; i++) {
        /* Other units depend on it now; systemd learns that by a reload. */
        call->units[i]->link.stale = AGENT_STALE_YES;
        unit_linked(call->agent, call->units[i]);
    }
}

static void send_enable(struct agent *agent, struct local_unit *const *units, size_t count)
{
    for (size_t i = 0; i < count && agent->links != NULL; i++)
        agent_aliases_link(agent->links, units[i]->name, revision_file(units[i]->written));
    systemd_send(agent, new_for_files(agent, "EnableUnitFiles", units, count), on_enabled, units, count);
}

/* As in the first fleet (tests/COMPATIBILITY.md §2.7), a unit with an [Install] section must be one that
 * can be enabled. */
static void refuse_empty_install(struct agent *agent, struct local_unit *unit)
{
    agent_unit_set_idle(agent, unit);
    note_unprepared(agent, unit);
    agent_unit_fail(agent, unit, "enable",
                    "its [Install] section has none of WantedBy=, RequiredBy=, UpheldBy=, Alias= and Also=");
}

static void on_linked(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    _cleanup_(freep) struct local_unit **enable = xcalloc(call->count, sizeof *enable);
    size_t count = 0;

    call->agent->linking = false;
    if (error != NULL) {
        if (call->count == 1) {
            agent_unit_repair(call->agent, call->units[0]);
            note_unprepared(call->agent, call->units[0]);
        }
        systemd_retry_alone(call, "link", error, send_link);
        return;
    }
    for (size_t i = 0; i < call->count; i++) {
        if (call->units[i]->file.install == AGENT_INSTALL_SOME)
            enable[count++] = call->units[i];
        else if (call->units[i]->file.install == AGENT_INSTALL_EMPTY)
            refuse_empty_install(call->agent, call->units[i]);
        else
            unit_linked(call->agent, call->units[i]);
    }
    if (count > 0)
        send_enable(call->agent, enable, count);
}

/* Creates the links before systemd is asked to. If systemd 257 creates or removes a link itself, all its
 * units report NeedDaemonReload until the next reload. Returns whether systemd would have nothing to add or
 * to refuse. */
static bool make_links(struct agent *agent, struct local_unit *const *units, size_t count)
{
    size_t made = 0;

    for (size_t i = 0; i < count && agent->links != NULL; i++)
        made += agent_files_link(agent->links, agent->directory, units[i]->name) &&
                unit_name_check(units[i]->name, NULL) >= 0;
    return made == count && agent->direct;
}

static void send_link(struct agent *agent, struct local_unit *const *units, size_t count)
{
    /* LinkUnitFiles costs systemd about 300 system calls. Any other reply comes after the earlier ones, too.
     */
    if (make_links(agent, units, count))
        systemd_send(agent, systemd_new_get_own(agent, "Version"), on_linked, units, count);
    else
        systemd_send(agent, new_for_files(agent, "LinkUnitFiles", units, count), on_linked, units, count);
}

static void send_disable(struct agent *agent, systemd_reply *reply, struct local_unit *const *units,
                         size_t count)
{
    sd_bus_message *m = systemd_new_for_units(agent, "DisableUnitFiles", units, count);

    if (m != NULL)
        sd_bus_message_append(m, "b", true);
    systemd_send(agent, m, reply, units, count);
}

static void on_older_unit(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    if (error == NULL && call->units[0]->link.stale == AGENT_STALE_NO)
        call->units[0]->link.stale = AGENT_STALE_UNKNOWN;
}

/* systemd may know a name that is new to the agent: a unit of the host, or a removed unit of the cluster
 * that another unit still names. Then the unit's content must be checked after the link. */
static void check_older_unit(struct agent *agent, struct local_unit *unit)
{
    if (unit->link.stale != AGENT_STALE_NO)
        return;
    if (!agent->direct) { /* The system bus would refuse so many calls. */
        unit->link.stale = AGENT_STALE_UNKNOWN;
        return;
    }
    /* The answer arrives before that for the link. */
    systemd_send(agent, systemd_new_call(agent, "GetUnit", "s", unit->name), on_older_unit, &unit, 1);
}

void systemd_link_units(struct agent *agent, struct local_unit **units, size_t count)
{
    _cleanup_(freep) struct local_unit **disable = xcalloc(count, sizeof *disable);
    size_t disable_count = 0;

    agent_units_set_busy(agent, units, count, true);
    for (size_t i = 0; i < count; i++) {
        if (units[i]->link.must_disable)
            disable[disable_count++] = units[i];
        units[i]->link.must_disable = false;
        check_older_unit(agent, units[i]);
    }
    /* For the older content. systemd handles calls in their order. */
    if (disable_count > 0)
        send_disable(agent, systemd_ignore_reply, disable, disable_count);
    agent->linking = true;
    send_link(agent, units, count);
}

static void on_need_reload(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct local_unit *unit = call->units[0];
    int stale = true;

    agent_unit_set_idle(call->agent, unit);
    if (error == NULL)
        sd_bus_message_read(m, "v", "b", &stale);
    unit->link.stale = stale ? AGENT_STALE_YES : AGENT_STALE_NO;
    if (!stale)
        agent_unit_prepared(call->agent, unit);
}

static void on_fragment_path(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct agent *agent = call->agent;
    struct local_unit *unit = call->units[0];
    const char *path;

    if (error == NULL && sd_bus_message_read(m, "v", "s", &path) >= 0 && path[0] != '\0' &&
        !agent_files_is(agent->directory_fd, unit->name, path)) {
        /* systemd has loaded the unit from another file, before ours took precedence. A running process is
         * one of that file. */
        agent_unit_set_idle(agent, unit);
        unit->link.stale = AGENT_STALE_YES;
        unit->state.known = false;
        agent_unit_distrust_runs(agent, unit);
        if (!host_unit_is_same(path, revision_file(unit->written)))
            unit->record.restart = true;
        agent_unit_save_record(agent, unit);
        return;
    }
    systemd_send(agent, systemd_new_get(agent, unit->name, "NeedDaemonReload"), on_need_reload, &unit, 1);
}

/* An error means that systemd does not have the unit any more: a start reads the file. */
static void on_halfway_unit(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct agent *agent = call->agent;
    struct local_unit *unit = call->units[0];

    if (error == NULL) {
        systemd_send(agent, systemd_new_get(agent, unit->name, "FragmentPath"), on_fragment_path, &unit, 1);
        return;
    }
    agent_unit_set_idle(agent, unit);
    unit->link.stale = AGENT_STALE_NO;
    agent_unit_prepared(agent, unit);
}

void systemd_check_loaded(struct agent *agent, struct local_unit *unit)
{
    agent_unit_set_busy(agent, unit, true);
    if (!unit->record.halfway) {
        systemd_send(agent, systemd_new_get(agent, unit->name, "FragmentPath"), on_fragment_path, &unit, 1);
        return;
    }
    if (unit->state.active == ACTIVE_STATE_FAILED) /* systemd keeps a failed unit loaded. */
        systemd_reset_failed(agent, unit->name);
    systemd_send(agent, systemd_new_call(agent, "GetUnit", "s", unit->name), on_halfway_unit, &unit, 1);
}

static void on_reloaded(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct agent *agent = call->agent;

    agent->reload_asked = false;
    for (size_t i = 0; i < call->count; i++) {
        agent_unit_set_idle(agent, call->units[i]);
        if (error != NULL) {
            agent_unit_fail(agent, call->units[i], "reload systemd for", systemd_error_text(error));
        } else {
            call->units[i]->link.stale = AGENT_STALE_NO;
            agent_unit_prepared(agent, call->units[i]);
        }
    }
}

/* systemd has kept a unit that is halfway. If it runs, now or after the reload, somebody else may have
 * started it with its older content: any run must end. After the agent's own start, NeedDaemonReload= proves
 * nothing: systemd 257 sets it for all units when one is disabled. */
static void note_reload(struct agent *agent, struct local_unit *unit)
{
    unit->unload = UNLOAD_UNEXAMINED;
    if (!unit->record.start_sent)
        agent_unit_distrust_runs(agent, unit);
}

void systemd_reload(struct agent *agent, struct local_unit **units, size_t count)
{
    log_info("reloading systemd for %zu changed unit%s", count, count == 1 ? "" : "s");
    agent_units_set_busy(agent, units, count, true);
    for (size_t i = 0; i < count; i++)
        note_reload(agent, units[i]);
    agent->reload_asked = true;
    systemd_send(agent, systemd_new_call(agent, "Reload", ""), on_reloaded, units, count);
}

static void send_remove(struct agent *agent, struct local_unit *const *units, size_t count);

static void on_displaced_started(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    struct local_unit *unit = call->units[0];

    if (error != NULL)
        agent_log(unit->name, LOG_WARNING, "cannot start the host's own unit: %s", systemd_error_text(error));
    agent_unit_set_idle(call->agent, unit);
    unit->record.displaced = false;
    agent_records_note(&call->agent->records, unit->name, NULL);
}

/* Starts the host's own unit of this name again, if it was running before the cluster's. */
static void start_displaced_unit(struct agent *agent, struct local_unit *unit)
{
    if (!unit->record.displaced || unit->written != NULL)
        return;
    agent_log(unit->name, LOG_NOTICE, "the host's own unit of this name is started again");
    agent_unit_set_busy(agent, unit, false);
    systemd_send(agent, systemd_new_job(agent, "StartUnit", unit->name), on_displaced_started, &unit, 1);
}

static void on_removal_loaded(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    call->agent->removing = false;
    for (size_t i = 0; i < call->count; i++) {
        agent_unit_set_idle(call->agent, call->units[i]);
        start_displaced_unit(call->agent, call->units[i]);
        if (error != NULL)
            agent_log(call->units[i]->name, LOG_WARNING, "systemd still depends on it: %s",
                      systemd_error_text(error));
    }
}

/* Reloads systemd after a removal, as systemctl(1) does after a disable: other units must forget the
 * removed one, and systemd must find the host's own unit again. */
static void reload_after_removal(struct agent *agent, struct local_unit *const *units, size_t count)
{
    log_info("reloading systemd for %zu removed unit%s", count, count == 1 ? "" : "s");
    agent_units_set_busy(agent, units, count, false);
    agent->removing = true; /* Units that are removed meanwhile share the next reload. */
    systemd_send(agent, systemd_new_call(agent, "Reload", ""), on_removal_loaded, units, count);
}

/* Removes the units' files and the remaining links to them. */
static void remove_files(struct agent *agent, struct local_unit *const *units, size_t count)
{
    _cleanup_(freep) struct local_unit **named = xcalloc(count, sizeof *named);
    size_t named_count = 0;

    for (size_t i = 0; i < count; i++) {
        struct local_unit *unit = units[i];
        bool is_known = unit->file.install == AGENT_INSTALL_SOME || unit->record.displaced;

        agent_unit_set_idle(agent, unit);
        agent_unit_removed(agent, unit);
        is_known = is_known || host_unit_exists(agent->links, agent->directory, unit->name, agent->user);
        if (is_known && unit->written == NULL)
            named[named_count++] = unit;
    }
    if (named_count > 0)
        reload_after_removal(agent, named, named_count);
}

static void on_disabled(struct systemd_call *call, sd_bus_message *m, const sd_bus_error *error)
{
    /* The unit is disabled already if an earlier fleetd was stopped between this call and the removal of
     * the file. A name that systemd does not accept, such as ".service", was never linked. */
    bool is_done = error != NULL && call->count == 1 &&
                   (streq(error->name, SYSTEMD ".NoSuchUnit") || sd_bus_error_get_errno(error) == ENOENT ||
                    (streq(error->name, SYSTEMD ".BadUnitSetting") && !call->units[0]->link.exists));

    /* systemd 255 and later reads the file first, and fails if it cannot read it: it will never disable
     * this unit. agent_unit_removed() removes the links instead. */
    if (error != NULL && call->count == 1 && !is_done &&
        call->units[0]->work.retry_ms >= DISABLE_RETRY_LIMIT_MS) {
        agent_log(call->units[0]->name, LOG_WARNING,
                  "systemd cannot disable it: %s; its links are removed without it",
                  systemd_error_text(error));
        is_done = true;
    }

    call->agent->removing = false;
    if (error != NULL && !is_done) {
        systemd_retry_alone(call, "disable", error, send_remove);
        return;
    }
    remove_files(call->agent, call->units, call->count);
}

static void send_remove(struct agent *agent, struct local_unit *const *units, size_t count)
{
    agent->removing = true;
    send_disable(agent, on_disabled, units, count);
}

/* Whether the unit was never enabled. Then it has only its link, which is removed with its file. systemd
 * is not asked, because it would need a reload afterwards (see make_links()). */
static bool is_only_linked(const struct agent *agent, const struct local_unit *unit)
{
    return agent->links != NULL && unit->file.install == AGENT_INSTALL_NONE && !unit->link.must_disable;
}

/* Whether a timer that is leaving may still start the unit. systemd would run it without its files. */
static bool awaits_timer(const struct agent *agent, const struct local_unit *unit)
{
    for (const struct local_unit *timer = agent->timers; timer != NULL; timer = timer->timer.next) {
        struct agent_facts facts;

        if (timer == unit || timer->desired != AGENT_DESIRED_ABSENT ||
            !streq(timer->timer.starts, unit->name))
            continue;
        facts = agent_facts(timer);
        if (facts.file != AGENT_FILE_NONE && (!facts.known || agent_facts_up(&facts)))
            return true;
    }
    return false;
}

void systemd_remove_units(struct agent *agent, struct local_unit **units, size_t count)
{
    _cleanup_(freep) struct local_unit **linked = xcalloc(count, sizeof *linked),
                                       **enabled = xcalloc(count, sizeof *enabled);
    size_t linked_count = 0, enabled_count = 0;

    for (size_t i = 0; i < count; i++) {
        if (awaits_timer(agent, units[i]))
            continue; /* It stays dirty. */
        agent_unit_set_busy(agent, units[i], false);
        if (units[i]->state.active == ACTIVE_STATE_FAILED)
            systemd_reset_failed(agent, units[i]->name);
        if (is_only_linked(agent, units[i]))
            linked[linked_count++] = units[i];
        else
            enabled[enabled_count++] = units[i];
    }
    if (enabled_count > 0)
        send_remove(agent, enabled, enabled_count);
    remove_files(agent, linked, linked_count);
}
