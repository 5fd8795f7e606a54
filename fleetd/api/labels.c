/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/labels.h"

#include "fleetd/http/json.h"

int api_labels_read(const struct api_request *request, struct selector *ret, struct err *err)
{
    for (size_t i = 0; i + 1 < request->query.count; i += 2) {
        int r =
            streq(request->query.items[i], "label") ? selector_add(ret, request->query.items[i + 1], err) : 0;

        if (r < 0)
            return err_prefix(err, r, "label");
    }
    return 0;
}

static const char *find(const void *labels, const char *key)
{
    return label_find(labels, key);
}

bool api_labels_fit(const struct selector *s, const struct registry_unit *unit)
{
    return s->count == 0 ||
           (unit != NULL && selector_selects(s, find, &unit->requirements->placement.labels));
}

void api_labels_set(json_t *json, const struct registry_unit *unit)
{
    const struct label_list *labels = unit != NULL ? &unit->requirements->placement.labels : NULL;
    json_t *object;

    if (labels == NULL || labels->count == 0)
        return;
    object = json_object();
    for (size_t i = 0; i < labels->count; i++)
        json_object_set_new(object, labels->items[i].key, http_json_text(labels->items[i].value));
    json_object_set_new(json, "labels", object);
}
