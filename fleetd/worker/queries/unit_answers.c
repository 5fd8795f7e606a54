/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/worker/queries/unit_answers.h"

#include <errno.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/file.h"
#include "base/hex.h"
#include "base/pattern.h"
#include "base/str.h"
#include "base/times.h"
#include "fleetd/agent/credentials/credstore.h"
#include "fleetd/agent/ports/listener.h"
#include "fleetd/http/json.h"
#include "fleetd/worker/contacts/contacts.h"
#include "fleetd/worker/move/needs.h"
#include "fleetd/worker/queries/connect.h"
#include "fleetd/worker/queries/journal_streams.h"
#include "fleetd/worker/queries/podman_state.h"
#include "fleetd/worker/queries/run_streams.h"
#include "fleetd/worker/queries/unit_actions.h"
#include "fleetd/worker/queries/unit_journal.h"
#include "fleetd/worker/queries/unit_properties.h"
#include "fleetd/worker/queries/unit_state.h"
#include "fleetd/worker/queries/unit_status.h"
#include "fleetd/worker/queries/url_probe.h"
#include "fleetd/worker/shutdown/reboot.h"
#include "fleetd/worker/usage/host_state.h"
#include "protocol/limits.h"
#include "raftstore/registry/runs.h"
#include "units/addon.h"
#include "units/name.h"
#include "units/publish.h"
#include "units/quadlet/quadlet.h"
#include "units/text.h"

/* The least size of an answer that the leader asks for. */
#define ANSWER_MIN 8192u

/* The time for the status of several units. The leader asks again for the rest. */
#define STATUSES_MS       3000u
#define STATUS_JOURNAL_MS 1000u  /* The time to read the last log lines of one unit. */
#define STATUS_BYTES      32768u /* The maximum size of one unit's status. */
#define STATUS_BYTES_MIN  12288u /* With less room than this, a unit's status waits for the next answer. */

struct asked {
    const Fleet__HostRequest *request;
    char *const *units;
    size_t unit_count;
    size_t max; /* The maximum size of the answer. */
    bool user;
    int cancel_fd;
};

static size_t max_bytes(const Fleet__HostRequest *request)
{
    if (request->max_bytes < ANSWER_MIN)
        return ANSWER_MIN;
    return request->max_bytes < UNIT_ANSWER_MAX ? request->max_bytes : UNIT_ANSWER_MAX;
}

/* ---- journals ---- */

static struct unit_journal_query journal_query(const struct asked *asked, size_t max, uint64_t wait_ms)
{
    const Fleet__HostRequest *request = asked->request;
    const uint64_t now = now_ms();

    return (struct unit_journal_query){
        .units = asked->units,
        .unit_count = asked->unit_count,
        .user = asked->user,
        .lines = request->lines < API_JOURNAL_LINES_MAX ? request->lines : API_JOURNAL_LINES_MAX,
        .cursor = request->cursor,
        .until_ms = wait_ms > 0 ? now + wait_ms : 0,
        .give_up_ms = now + wait_ms + UNIT_QUERY_MS,
        .max_bytes = max,
        .all_fields = request->all_fields,
        .cancel_fd = asked->cancel_fd,
    };
}

/* Returns the InvocationIDs as hex digits. */
static int read_invocations(const Fleet__HostRequest *request, struct strlist *ret, struct err *err)
{
    const Fleet__JournalSearch *search = request->search;
    const size_t count = search != NULL ? search->n_invocations : 0;
    char hex[2 * INVOCATION_SIZE + 1];

    if (count == 0 && request->question == FLEET__HOST_QUESTION__HOST_QUESTION_RUNS)
        return err_set(err, -EINVAL, "the query names no run");
    for (size_t i = 0; i < count; i++) {
        if (search->invocations[i].len != INVOCATION_SIZE)
            return err_set(err, -EINVAL, "the query has an invalid invocation ID");
        id_to_hex(search->invocations[i].data, INVOCATION_SIZE, hex);
        strlist_add(ret, hex);
    }
    return 0;
}

/* The time of the system journal's oldest entry, in milliseconds since 1970; the present if it has none.
 * Other journals do not count: an idle one keeps its entries while journald deletes newer ones. */
static uint64_t journal_begin_ms(void)
{
    _cleanup_(unit_journal_closep) sd_journal *journal = NULL;
    uint64_t usec;

    if (sd_journal_open(&journal, SD_JOURNAL_LOCAL_ONLY | SD_JOURNAL_SYSTEM) < 0 ||
        sd_journal_get_cutoff_realtime_usec(journal, &usec, NULL) <= 0)
        return wall_ms();
    return usec / 1000;
}

static int read_journal(const struct asked *asked, json_t **ret, struct err *err)
{
    const Fleet__HostRequest *request = asked->request;
    const Fleet__JournalSearch *search = request->search;
    struct unit_journal_query query = journal_query(
        asked, asked->max,
        request->wait_ms < API_JOURNAL_WAIT_MS_MAX ? request->wait_ms : API_JOURNAL_WAIT_MS_MAX);
    _cleanup_(unit_journal_closep) sd_journal *journal = NULL;
    _cleanup_(pattern_freep) struct pattern *pattern = NULL;
    _cleanup_(strlist_done) struct strlist invocations = {0}, streams = {0};
    uint64_t begin_ms = 0;
    bool busy = false;
    int r = 0;

    if (strlen(request->cursor) > HOST_CURSOR_MAX)
        return err_set(err, -EINVAL, "the journal cursor is longer than %u bytes", HOST_CURSOR_MAX);
    if (search != NULL) {
        query.since_usec = search->since_usec;
        query.until_usec = search->until_usec;
        query.priorities = search->priorities;
        query.oldest_first = search->oldest_first;
        query.output = search->output[0] != '\0' ? search->output : NULL;
        busy = search->sync && journal_sync(search->output) == -EAGAIN;
        if (search->pattern[0] != '\0')
            r = pattern_new(search->pattern, &pattern, err);
        query.pattern = pattern;
    }
    if (r >= 0)
        r = read_invocations(request, &invocations, err);
    if (request->question == FLEET__HOST_QUESTION__HOST_QUESTION_RUNS)
        query.unit_count = 0;
    query.invocations = invocations.items;
    query.invocation_count = invocations.count;
    if (r >= 0)
        r = unit_journal_open(&journal, err);
    /* After the journal was opened: its files stay readable if journald deletes them. */
    if (r >= 0 && query.output != NULL && query.cursor[0] == '\0' && !query.user)
        begin_ms = journal_begin_ms();
    if (r >= 0 && invocations.count > 0)
        run_streams_find(journal, invocations.items, invocations.count, &streams);
    query.streams = streams.items;
    query.stream_count = streams.count;
    if (r >= 0)
        r = unit_journal_read(journal, &query, ret, err);
    if (r >= 0 && begin_ms > 0)
        http_json_set_count(*ret, "journalBegin", begin_ms);
    if (r >= 0 && busy)
        json_object_set_new(*ret, "more", json_true());
    return r;
}

/* ---- what systemd says ---- */

/* Reads a unit's state and its last log lines. If the journal cannot be read, the state is still shown. */
static int read_status(const struct asked *asked, sd_bus *bus, sd_journal **journal, char *unit, size_t max,
                       json_t **ret, struct err *err)
{
    _cleanup_(http_json_decrefp) json_t *words = NULL;
    struct unit_journal_query query = journal_query(asked, max / 2, 0);
    struct err why = {0};
    int r = unit_status_read(bus, unit, max / 2, ret, err);

    if (r < 0 || asked->request->lines == 0)
        return r;
    query.units = &unit;
    query.unit_count = 1;
    if (asked->unit_count > 1)
        query.give_up_ms = now_ms() + STATUS_JOURNAL_MS;
    if (*journal == NULL)
        r = unit_journal_open(journal, &why);
    if (r >= 0)
        r = unit_journal_read(*journal, &query, &words, &why);
    if (r == -ECANCELED) {
        json_decref(*ret);
        return r;
    }
    if (r < 0)
        http_json_set_text(*ret, "journalError", err_text(&why, r));
    else
        json_object_set(*ret, "journal", json_object_get(words, "entries"));
    return 0;
}

static int read_one_status(const struct asked *asked, json_t **ret, struct err *err)
{
    _cleanup_(sd_bus_flush_close_unrefp) sd_bus *bus = NULL;
    _cleanup_(unit_journal_closep) sd_journal *journal = NULL;
    int r = unit_status_connect(asked->user, &bus, err);

    if (r >= 0)
        r = read_status(asked, bus, &journal, asked->units[0], asked->max, ret, err);
    if (r >= 0 && asked->request->n_state_directories > 0 && !asked->user)
        json_object_set_new(*ret, "stateDirectories", unit_state_find(bus, asked->request, asked->cancel_fd));
    return r;
}

/* Reads the status of each unit while there is time and room, but at least of the first one. */
static int read_each(const struct asked *asked, sd_bus *bus, json_t *answers, struct err *err)
{
    const uint64_t start = now_ms();
    const Fleet__HostRequest *request = asked->request;
    _cleanup_(unit_journal_closep) sd_journal *journal = NULL;
    size_t size = strlen("{\"units\":{}}");

    for (size_t i = 0; i < asked->unit_count; i++) {
        const size_t room = asked->max > size ? asked->max - size : 0;
        struct err why = {0};
        json_t *answer = NULL;
        size_t answer_size;
        int r;

        if (i > 0 && (room < STATUS_BYTES_MIN || now_ms() - start > STATUSES_MS))
            break;
        if (request->question == FLEET__HOST_QUESTION__HOST_QUESTION_STATUSES)
            r = read_status(asked, bus, &journal, asked->units[i], room < STATUS_BYTES ? room : STATUS_BYTES,
                            &answer, &why);
        else
            r = unit_properties_read(bus, asked->units[i], request->properties, request->n_properties,
                                     &answer, &why);
        if (r == -ECANCELED)
            return r;
        if (r < 0) {
            answer = json_object();
            http_json_set_text(answer, "error", err_text(&why, r));
        }
        free(http_json_print(answer, &answer_size));
        size += answer_size + strlen(asked->units[i]) + strlen("\"\":,");
        if (i > 0 && size > asked->max) {
            json_decref(answer);
            break;
        }
        json_object_set_new(answers, asked->units[i], answer);
    }
    return 0;
}

static int give_order(const struct asked *asked, sd_bus *bus, json_t **ret, struct err *err)
{
    const Fleet__HostRequest *request = asked->request;
    const uint64_t wait_ms =
        request->wait_ms < API_ORDER_WAIT_MS_MAX ? request->wait_ms : API_ORDER_WAIT_MS_MAX;
    const struct unit_order order = {
        .order = request->order,
        .units = asked->units,
        .unit_count = asked->unit_count,
        .whom = request->whom,
        .signal = (int)request->signal,
        .until_ms = wait_ms > 0 ? now_ms() + wait_ms : 0,
        .cancel_fd = asked->cancel_fd,
    };

    if (request->order < FLEET__UNIT_ORDER__UNIT_ORDER_RELOAD ||
        request->order > FLEET__UNIT_ORDER__UNIT_ORDER_RESET_FAILED)
        return err_set(err, -ENOTSUP, "its fleetd is too old for this action");
    return unit_order_run(bus, &order, ret, err);
}

static int ask_systemd(const struct asked *asked, json_t **ret, struct err *err)
{
    _cleanup_(sd_bus_flush_close_unrefp) sd_bus *bus = NULL;
    json_t *answers = NULL;
    int r = unit_status_connect(asked->user, &bus, err);

    if (r < 0)
        return r;
    if (asked->request->question == FLEET__HOST_QUESTION__HOST_QUESTION_ORDER) {
        r = give_order(asked, bus, &answers, err);
    } else {
        answers = json_object();
        r = read_each(asked, bus, answers, err);
    }
    if (r < 0)
        json_decref(answers);
    else
        *ret = json_pack("{s:o}", "units", answers);
    return r;
}

/* ID= and ID_LIKE= of os-release(5), with blanks between the words. */
static json_t *read_systems(void)
{
    _cleanup_(strlist_done) struct strlist lines = {0}, words = {0};
    _cleanup_(freep) char *joined = NULL;
    char text[4096];

    if (file_read_head("/etc/os-release", text, sizeof text) < 0)
        file_read_head("/usr/lib/os-release", text, sizeof text);
    strlist_add_split(&lines, text, '\n');
    strlist_sort(&lines); /* The host's own ID comes first. */
    for (size_t i = 0; i < lines.count; i++)
        if (str_has_prefix(lines.items[i], "ID=") || str_has_prefix(lines.items[i], "ID_LIKE="))
            text_split_words(strchr(lines.items[i], '=') + 1, false, &words);
    joined = strlist_join(&words, " ");
    return json_string(joined) ?: json_string("");
}

static void add_program(json_t *response, const char *name)
{
    json_object_set_new(response, name, json_boolean(needs_has_program(name + strlen(PROGRAM_QUERY_PREFIX))));
    if (json_object_get(response, PROGRAM_SYSTEM_KEY) == NULL)
        json_object_set_new(response, PROGRAM_SYSTEM_KEY, read_systems());
}

static void add_port(json_t *response, const char *name)
{
    const char *port = name + strlen(PORT_QUERY_PREFIX), *colon = strchr(port, ':');
    unsigned number;

    if (colon != NULL && text_number(port, colon, UINT16_MAX, &number))
        json_object_set_new(response, name,
                            json_boolean(port_listener_exactly(number, colon + 1) == LISTENER_STRANGER));
}

/* A host that cannot tell may have the credential or secret. */
static int read_credstore(const Fleet__HostRequest *request, int cancel_fd, json_t **ret)
{
    _cleanup_(sd_bus_flush_close_unrefp) sd_bus *bus = NULL;
    struct podman_asker asker = {
        .cancel_fd = cancel_fd, .request = request->id, .until_ms = now_ms() + PODMAN_ASK_MS};

    *ret = json_object();
    for (size_t i = 0; i < request->n_credentials; i++) {
        const char *name = request->credentials[i];
        const bool is_secret = str_has_prefix(name, QUADLET_SECRET_PREFIX);
        bool may_have;

        if (str_has_prefix(name, PROGRAM_QUERY_PREFIX)) {
            add_program(*ret, name);
            continue;
        }
        if (str_has_prefix(name, PORT_QUERY_PREFIX)) {
            add_port(*ret, name);
            continue;
        }
        may_have = is_secret || credstore_may_have(name);
        if (is_secret && (bus != NULL || unit_status_connect(false, &bus, NULL) >= 0)) {
            asker.bus = bus;
            may_have = !podman_lacks_secret(&asker, name + strlen(QUADLET_SECRET_PREFIX));
        }
        json_object_set_new(*ret, name, json_boolean(may_have));
    }
    if (request->n_state_directories > 0 && (bus != NULL || unit_status_connect(false, &bus, NULL) >= 0)) {
        asker.bus = bus;
        unit_state_add_data(&asker, request, *ret);
    }
    return 0;
}

static int clean(const struct asked *asked, json_t **ret, struct err *err)
{
    _cleanup_(sd_bus_flush_close_unrefp) sd_bus *bus = NULL;
    _cleanup_(json_decrefp) json_t *response = json_object();
    int r;

    if (asked->user)
        return err_set(err, -ENOTSUP, "it runs units in a user's manager: use systemctl --user clean there");
    r = unit_status_connect(false, &bus, err);
    if (r >= 0)
        r = unit_state_delete(bus, asked->request, asked->cancel_fd, response, err);
    if (r < 0)
        return r;
    *ret = TAKE_PTR(response);
    if (asked->request->only_displaced && !asked->request->is_former_home)
        json_object_set_new(*ret, "stateDirectories", unit_state_find(bus, asked->request, asked->cancel_fd));
    return 0;
}

static int reboot(const struct asked *asked, json_t **ret, struct err *err)
{
    const int r =
        asked->user
            ? err_set(err, -ENOTSUP, "its fleetd runs units in a user's manager, and cannot reboot the host")
            : host_reboot(err);

    if (r >= 0)
        *ret = json_object();
    return r;
}

static int read_reboot_required(json_t **ret)
{
    *ret = json_pack("{s:b}", "required", host_state_requires_reboot());
    return 0;
}

int unit_answer(const Fleet__HostRequest *request, bool user, int cancel_fd, json_t **ret, size_t *ret_max,
                struct err *err)
{
    /* An order may name no unit. */
    const bool several =
        request->n_units > 0 || request->question == FLEET__HOST_QUESTION__HOST_QUESTION_ORDER;
    const struct asked asked = {
        .request = request,
        .units = several ? request->units : (char *const *)&request->unit,
        .unit_count = several ? request->n_units : 1,
        .max = max_bytes(request),
        .user = user,
        .cancel_fd = cancel_fd,
    };

    /* The outcome of an order is always returned in full. */
    *ret_max = request->question == FLEET__HOST_QUESTION__HOST_QUESTION_ORDER ? UNIT_ANSWER_MAX : asked.max;
    if (request->question == FLEET__HOST_QUESTION__HOST_QUESTION_CREDSTORE)
        return read_credstore(request, cancel_fd, ret);
    if (request->question == FLEET__HOST_QUESTION__HOST_QUESTION_REBOOT)
        return reboot(&asked, ret, err);
    if (request->question == FLEET__HOST_QUESTION__HOST_QUESTION_REBOOT_REQUIRED)
        return read_reboot_required(ret);
    if (request->question == FLEET__HOST_QUESTION__HOST_QUESTION_CONNECT) {
        *ret = connect_answer(request, cancel_fd);
        return 0;
    }
    if (request->question == FLEET__HOST_QUESTION__HOST_QUESTION_URL) {
        *ret = url_probe_answer(request->url, cancel_fd);
        return 0;
    }
    if (request->question == FLEET__HOST_QUESTION__HOST_QUESTION_CONTACTS)
        return contacts_answer(request, user, ret, err);
    if (asked.unit_count > API_UNITS_ASKED_MAX)
        return err_set(err, -E2BIG, "the query names %zu units, the limit is %u", asked.unit_count,
                       API_UNITS_ASKED_MAX);
    for (size_t i = 0; i < asked.unit_count; i++) {
        int r = unit_name_check_stored(asked.units[i], err);

        if (r < 0)
            return r;
    }
    switch (request->question) {
    case FLEET__HOST_QUESTION__HOST_QUESTION_STATUS: return read_one_status(&asked, ret, err);
    case FLEET__HOST_QUESTION__HOST_QUESTION_JOURNAL:
    case FLEET__HOST_QUESTION__HOST_QUESTION_SEARCH:
    case FLEET__HOST_QUESTION__HOST_QUESTION_RUNS: return read_journal(&asked, ret, err);
    case FLEET__HOST_QUESTION__HOST_QUESTION_STATUSES:
    case FLEET__HOST_QUESTION__HOST_QUESTION_PROPERTIES:
    case FLEET__HOST_QUESTION__HOST_QUESTION_ORDER: return ask_systemd(&asked, ret, err);
    case FLEET__HOST_QUESTION__HOST_QUESTION_CLEAN: return clean(&asked, ret, err);
    default: return err_set(err, -ENOTSUP, "its fleetd is too old for this question");
    }
}
