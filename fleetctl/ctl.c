/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/ctl.h"

#include <errno.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "base/utf8.h"
#include "fleetctl/output/output.h"
#include "protocol/api_reasons.h"

/* For one collection: a server that sends more pages than that is broken. */
#define LIST_ITEMS_MAX 10000000

/* The rest of a long list is read in larger pages. Versions before 2.9.0 ignore the parameter. */
#define LONG_LIST_ITEMS 500
#define LONG_LIST_QUERY "&pageSize=2000"

void ctl_done(struct ctl *ctl)
{
    json_decref(ctl->hostnames);
    json_decref(ctl->machines);
    json_decref(ctl->removed_machines);
    json_decref(ctl->applications);
    json_decref(ctl->urls_before);
    strlist_done(&ctl->uploaded);
    read_meter_done(&ctl->read_meter);
    selector_done(&ctl->selector);
    ctl_api_free(ctl->api);
    ctl_options_done(&ctl->options);
}

/* ---- reading ---- */

static int read_now(struct ctl *ctl, const char *path, json_t **ret, struct err *err)
{
    _cleanup_(freep) char *stale_path = NULL;
    int r;

    if (ctl->stale)
        path = stale_path = xasprintf("%s%cstale=yes", path, strchr(path, '?') != NULL ? '&' : '?');
    r = ctl_api_call(ctl->api, "GET", path, NULL, 0, ret, err);
    if (r == 0 && *ret == NULL)
        return err_set(err, -EBADMSG, "fleetd sent an empty response to GET /fleet/v1/%s", path);
    return r;
}

/* Whether to read this host's registry instead. Only if the cluster has no leader: a host without a
 * cluster knows nothing, and its message says what to do. */
static bool turn_stale(struct ctl *ctl, int r, const struct err *err)
{
    if (r != -EAGAIN || ctl->stale || !streq(ctl_api_reason(ctl->api), API_REASON_NO_LEADER))
        return false;
    print_warning("%s; showing this machine's local data, which may be out of date", err->text);
    ctl->stale = true;
    return true;
}

int ctl_read(struct ctl *ctl, const char *path, json_t **ret, struct err *err)
{
    struct err first = {0};
    int r = read_now(ctl, path, ret, &first);

    if (turn_stale(ctl, r, &first))
        return read_now(ctl, path, ret, err);
    return r < 0 ? err_set(err, r, "%s", err_text(&first, r)) : 0;
}

/* Returns 1 if 'take' has switched to this host's registry, or if the list goes on after 'max' items. */
static int read_pages(struct ctl *ctl, const char *resource, const char *key, size_t max, ctl_page_fn *take,
                      void *data, struct err *err)
{
    const bool was_stale = ctl->stale;
    _cleanup_(freep) char *token = xstrdup("");
    const json_t *items;
    const char *next;
    size_t count = 0;
    int r;

    do {
        _cleanup_(freep) char *escaped = ctl_api_escape(token);
        _cleanup_(freep) char *path =
            token[0] == '\0'
                ? xstrdup(resource)
                : xasprintf("%s%snextPageToken=%s%s", resource, strchr(resource, '?') != NULL ? "&" : "?",
                            escaped, count >= LONG_LIST_ITEMS ? LONG_LIST_QUERY : "");
        _cleanup_(json_decrefp) json_t *page = NULL;

        r = read_now(ctl, path, &page, err);
        if (r < 0)
            return r;
        items = json_object_get(page, key);
        if (items != NULL && !json_is_array(items))
            return err_set(err, -EBADMSG, "fleetd's response to GET /fleet/v1/%s has no list of %s", path,
                           key);
        next = ctl_api_text(page, "nextPageToken");
        if (next[0] != '\0' && streq(next, token))
            return err_set(err, -EBADMSG, "fleetd repeats the same page of /fleet/v1/%s", resource);
        count += json_array_size(items);
        if (count > LIST_ITEMS_MAX)
            return err_set(err, -EBADMSG, "fleetd's list /fleet/v1/%s is too long", resource);
        take(items, token[0] == '\0', data);
        if (next[0] != '\0' && (ctl->stale != was_stale || count >= max))
            return 1;
        free(token);
        token = xstrdup(next);
    } while (token[0] != '\0');
    return 0;
}

int ctl_read_pages(struct ctl *ctl, const char *resource, const char *key, bool may_be_stale,
                   ctl_page_fn *take, void *data, struct err *err)
{
    struct err first = {0};
    int r = read_pages(ctl, resource, key, SIZE_MAX, take, data, &first);

    /* Pages of the leader and of this host do not fit together. */
    if (r > 0 || (may_be_stale && turn_stale(ctl, r, &first)))
        r = read_pages(ctl, resource, key, SIZE_MAX, take, data, &first);
    return r < 0 ? err_set(err, r, "%s", err_text(&first, r)) : 0;
}

static void keep_page(const json_t *items, bool is_first, void *all)
{
    if (is_first)
        json_array_clear(all);
    if (items != NULL)
        json_array_extend(all, (json_t *)items);
}

int ctl_read_all(struct ctl *ctl, const char *resource, const char *key, bool may_be_stale, json_t **ret,
                 struct err *err)
{
    _cleanup_(json_decrefp) json_t *items = json_array();
    const int r = ctl_read_pages(ctl, resource, key, may_be_stale, keep_page, items, err);

    if (r < 0)
        return r;
    *ret = TAKE_PTR(items);
    return 0;
}

int ctl_read_short(struct ctl *ctl, const char *resource, const char *key, size_t max, json_t **ret,
                   struct err *err)
{
    _cleanup_(json_decrefp) json_t *items = json_array();
    const int r = read_pages(ctl, resource, key, max, keep_page, items, err);

    *ret = r == 0 ? TAKE_PTR(items) : NULL;
    return r < 0 ? r : 0;
}

/* ---- machines ---- */

char *ctl_id_legend(const struct ctl *ctl, const char *machine_id, const char *ip)
{
    const char *slash = ip[0] != '\0' ? "/" : "";
    char *legend = ctl->options.full ? xasprintf("%s%s%s", machine_id, slash, ip)
                                     : xasprintf("%.8s...%s%s", machine_id, slash, ip);

    utf8_make_plain(legend);
    return legend;
}

static void add_machine(struct ctl *ctl, const json_t *machine)
{
    const char *hostname = ctl_api_text(machine, "hostname");

    json_object_set(ctl->machines, ctl_api_text(machine, "id"), (json_t *)machine);
    json_object_set_new(ctl->hostnames, hostname, json_integer(ctl_api_number(ctl->hostnames, hostname) + 1));
}

static void read_machines(struct ctl *ctl)
{
    _cleanup_(json_decrefp) json_t *list = NULL;

    if (ctl->machines != NULL)
        return;
    ctl->machines = json_object();
    ctl->hostnames = json_object();
    /* If this fails, only names and addresses are missing: the list itself was read. */
    if (ctl_read_all(ctl, "machines?lost=yes", "machines", true, &list, NULL) == 0)
        JSON_FOREACH (machine, list)
            add_machine(ctl, machine);
}

const json_t *ctl_machine(struct ctl *ctl, const char *machine_id)
{
    read_machines(ctl);
    return json_object_get(ctl->machines, machine_id);
}

bool ctl_has_member_named(struct ctl *ctl, const char *hostname)
{
    read_machines(ctl);
    return json_object_get(ctl->hostnames, hostname) != NULL;
}

const json_t *ctl_removed_machines(struct ctl *ctl)
{
    _cleanup_(json_decrefp) json_t *list = NULL;

    if (ctl->removed_machines != NULL)
        return ctl->removed_machines;
    ctl->removed_machines = json_object();
    /* An older leader lists its members instead. */
    if (ctl_read_all(ctl, "machines?removed=only", "machines", true, &list, NULL) == 0)
        JSON_FOREACH (machine, list)
            if (ctl_api_flag(machine, "removed"))
                json_object_set(ctl->removed_machines, ctl_api_text(machine, "id"), (json_t *)machine);
    return ctl->removed_machines;
}

const char *ctl_known_hostname(struct ctl *ctl, const char *machine_id)
{
    if (machine_id[0] == '\0')
        return "";
    return ctl_api_text(
        ctl_machine(ctl, machine_id) ?: json_object_get(ctl_removed_machines(ctl), machine_id), "hostname");
}

const char *ctl_hostname(struct ctl *ctl, const char *machine_id)
{
    const char *hostname = ctl_known_hostname(ctl, machine_id);

    return hostname[0] != '\0' ? hostname : machine_id;
}

/* Whether another member has the machine's host name. */
static bool is_name_taken(struct ctl *ctl, const char *machine_id)
{
    const json_int_t own = ctl_machine(ctl, machine_id) != NULL;

    return ctl_api_number(ctl->hostnames, ctl_known_hostname(ctl, machine_id)) > own;
}

const char *ctl_machine_argument(struct ctl *ctl, const char *machine_id)
{
    if (ctl_machine(ctl, machine_id) == NULL || is_name_taken(ctl, machine_id))
        return machine_id;
    return ctl_hostname(ctl, machine_id);
}

static bool is_read_by_person(const struct ctl *ctl)
{
    static int is_terminal = -1; /* Asked once: a list may have 200,000 rows. */

    if (is_terminal < 0)
        is_terminal = isatty(STDOUT_FILENO);
    return is_terminal || ctl->options.hostnames;
}

char *ctl_legend(struct ctl *ctl, const char *machine_id, const char *ip)
{
    if (ctl->options.full || !is_read_by_person(ctl))
        return ctl_id_legend(ctl, machine_id, ip);
    if (ctl_known_hostname(ctl, machine_id)[0] == '\0' || is_name_taken(ctl, machine_id))
        return ctl_id_legend(ctl, machine_id, ip);
    return utf8_plain(ctl_hostname(ctl, machine_id), SIZE_MAX);
}

char *ctl_machine_name(struct ctl *ctl, const char *machine_id, const char *ip)
{
    const bool needs_id = ctl->options.full || (ctl->is_first_fleet_verb && !is_read_by_person(ctl));
    char *name;

    if (machine_id[0] == '\0')
        return xstrdup("");
    if (needs_id || ctl_known_hostname(ctl, machine_id)[0] == '\0')
        return ctl_id_legend(ctl, machine_id, ip ?: ctl_api_text(ctl_machine(ctl, machine_id), "primaryIP"));
    if (!is_name_taken(ctl, machine_id))
        return utf8_plain(ctl_hostname(ctl, machine_id), SIZE_MAX);
    name = xasprintf("%s (%.8s)", ctl_hostname(ctl, machine_id), machine_id);
    utf8_make_plain(name);
    return name;
}

void ctl_note_left_out(const json_t *answer)
{
    const json_int_t count = ctl_api_number(answer, "machinesLeftOut");

    if (count > 0)
        print_error("%" JSON_INTEGER_FORMAT " more machines were not queried", count);
}

int ctl_fail(const struct err *err, int code, const char *format, ...)
{
    _cleanup_(freep) char *prefix = NULL;
    va_list ap;

    if (format != NULL && code != -ENOLINK) {
        va_start(ap, format);
        prefix = xvasprintf(format, ap);
        va_end(ap);
    }
    return ctl_error("%s%s%s", prefix != NULL ? prefix : "", prefix != NULL ? ": " : "", err_text(err, code));
}

int ctl_error(const char *format, ...)
{
    va_list ap;

    va_start(ap, format);
    vprint_error(format, ap);
    va_end(ap);
    return CTL_EXIT_FAILED;
}

int ctl_usage(const char *format, ...)
{
    va_list ap;

    va_start(ap, format);
    vprint_error(format, ap);
    va_end(ap);
    return CTL_EXIT_USAGE;
}
