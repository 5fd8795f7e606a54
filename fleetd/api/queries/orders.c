/* SPDX-License-Identifier: Apache-2.0 */
/* POST /orders, which makes hosts act on units: reload, kill and others. An order is sent to every host
 * exactly once, or not at all. */
#include <config.h>

#include <errno.h>

#include "fleetd/api/queries/one_unit.h"
#include "fleetd/api/routes.h"
#include "fleetd/http/json.h"
#include "protocol/limits.h"

#define SIGNAL_MAX    64u
#define OUTCOME_UNITS 8 /* So many units of an order are named in the journal. */

static const char *const order_words[] = {
    [FLEET__UNIT_ORDER__UNIT_ORDER_RELOAD] = "reload",
    [FLEET__UNIT_ORDER__UNIT_ORDER_TRY_RESTART] = "try-restart",
    [FLEET__UNIT_ORDER__UNIT_ORDER_KILL] = "kill",
    [FLEET__UNIT_ORDER__UNIT_ORDER_RESET_FAILED] = "reset-failed",
};

/* Describes the order for the journal, which does not have the request's body. */
static char *describe_order(const struct api_hosts *hosts, const char *word)
{
    struct strbuf text = {0};

    strbuf_addf(&text, "%s", word);
    if (hosts->question.order == FLEET__UNIT_ORDER__UNIT_ORDER_KILL)
        strbuf_addf(&text, " with signal %u", hosts->question.signal);
    for (size_t i = 0; i < hosts->units.count && i < OUTCOME_UNITS; i++)
        strbuf_addf(&text, "%s%s", i == 0 ? " " : ", ", hosts->units.items[i]);
    if (hosts->units.count > OUTCOME_UNITS)
        strbuf_addf(&text, " and %zu more", hosts->units.count - OUTCOME_UNITS);
    return strbuf_take(&text);
}

static int read_kill(struct api_hosts *hosts, struct err *err)
{
    const char *whom;
    uint64_t signal;
    int r = http_json_get_count(hosts->body, "signal", 15, &signal, err);

    if (r >= 0)
        r = http_json_get_string(hosts->body, "whom", &whom, err);
    if (r < 0)
        return r;
    if (signal < 1 || signal > SIGNAL_MAX)
        return err_set(err, -EINVAL, "\"signal\" must be a number from 1 to %u", SIGNAL_MAX);
    if (whom[0] == '\0')
        whom = "all";
    if (!streq(whom, "main") && !streq(whom, "control") && !streq(whom, "all"))
        return err_set(err, -EINVAL, "\"whom\" must be one of main, control, all");
    hosts->question.signal = (uint32_t)signal;
    hosts->question.whom = (char *)whom;
    return 0;
}

static int read_order(struct api_hosts *hosts, struct err *err)
{
    struct api_request *request = hosts->request;
    uint64_t wait_ms;
    const char *word;
    int i, r = http_json_get_string(hosts->body, "order", &word, err);

    if (r >= 0)
        r = http_json_get_count(hosts->body, "waitMs", API_ORDER_WAIT_MS_MAX, &wait_ms, err);
    if (r < 0)
        return r;
    i = STR_INDEX(order_words, word);
    if (i < 0)
        return err_set(err, -EINVAL, "\"order\" must be one of reload, try-restart, kill, reset-failed");
    hosts->question.order = (Fleet__UnitOrder)i;
    hosts->question.wait_ms = wait_ms < API_ORDER_WAIT_MS_MAX ? wait_ms : API_ORDER_WAIT_MS_MAX;
    if (hosts->question.order == FLEET__UNIT_ORDER__UNIT_ORDER_KILL) {
        r = read_kill(hosts, err);
        if (r < 0)
            return r;
    }
    request->outcome = describe_order(hosts, word);
    return 0;
}

int api_orders_begin(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    return api_hosts_begin(request, message, API_UNITS_ASKED_MAX, FLEET__HOST_QUESTION__HOST_QUESTION_ORDER,
                           api_hosts_units_json, read_order, err);
}
