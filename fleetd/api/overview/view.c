/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/overview/view.h"

#include <errno.h>
#include <string.h>

#include "base/cleanup.h"
#include "fleetd/api/labels.h"
#include "fleetd/http/json.h"
#include "units/name.h"

static int read_lists(const struct api_request *request, struct overview_view *view, struct err *err)
{
    const bool all = api_query_count(request, "list") == 0;

    view->lists_problems = view->lists_machines = view->lists_units = all;
    for (size_t i = 0; i + 1 < request->query.count; i += 2) {
        const char *value = request->query.items[i + 1];

        if (!streq(request->query.items[i], "list") || value[0] == '\0')
            continue;
        if (streq(value, "problems"))
            view->lists_problems = true;
        else if (streq(value, "machines"))
            view->lists_machines = true;
        else if (streq(value, "units"))
            view->lists_units = true;
        else
            return err_set(err, -EINVAL, "\"list\" must be problems, machines or units");
    }
    return 0;
}

static bool has_wildcards(const char *pattern)
{
    return strpbrk(pattern, "*?[") != NULL;
}

static int read_filter(const struct api_request *request, struct overview_view *view, struct err *err)
{
    const char *state = api_query(request, "state");

    view->pattern = api_query(request, "pattern");
    view->unit = api_query(request, "unit");
    view->machine_id = api_query(request, "machineID");
    view->application_id = api_query(request, "applicationID");
    view->condition = condition_from_string(state);
    if (view->condition < 0 && state[0] != '\0')
        return err_set(err, -EINVAL, "\"%.64s\" is not a unit state (see UnitCondition in openapi.json)",
                       state);
    if (strlen(view->pattern) > UNIT_NAME_MAX)
        return err_set(err, -EINVAL, "the pattern is longer than %d bytes", UNIT_NAME_MAX);
    if (has_wildcards(view->pattern) && !requirements_glob_is_valid(view->pattern))
        return err_set(err, -EINVAL, "\"%.64s\" is not a valid pattern", view->pattern);
    return api_query_number(request, "offset", 0, &view->offset, err);
}

int overview_view_read(const struct api_request *request, struct overview_view *view, struct err *err)
{
    view->request = request;
    if (read_filter(request, view, err) < 0 || read_lists(request, view, err) < 0)
        return -EINVAL;
    return api_labels_read(request, &view->labels, err);
}

void overview_view_done(struct overview_view *view)
{
    selector_done(&view->labels);
}

bool overview_matches(const struct overview_view *view, const char *name)
{
    return has_wildcards(view->pattern) ? requirements_glob(view->pattern, name)
                                        : strcasestr(name, view->pattern) != NULL;
}

bool overview_list_has_room(const struct overview_list *list)
{
    return json_array_size(list->items) < list->max && list->bytes < OVERVIEW_LIST_BYTES_MAX;
}

void overview_list_add(struct overview_list *list, json_t *item)
{
    size_t size;

    free(http_json_print(item, &size));
    list->bytes += size;
    if (list->bytes < OVERVIEW_LIST_BYTES_MAX)
        json_array_append(list->items, item);
    json_decref(item);
}

json_t *overview_counts_json(const size_t counts[CONDITION_COUNT])
{
    json_t *list = json_array();

    for (enum condition condition = 0; condition < CONDITION_COUNT; condition++)
        if (counts[condition] > 0)
            json_array_append_new(list, json_pack("{s:s, s:I}", "state", condition_to_string(condition),
                                                  "count", (json_int_t)counts[condition]));
    return list;
}
