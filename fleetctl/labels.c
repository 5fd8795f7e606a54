/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/labels.h"

#include "base/alloc.h"
#include "base/cleanup.h"

char *labels_path(const struct ctl *ctl, const char *resource)
{
    struct strbuf path = {0};

    strbuf_add(&path, resource);
    for (size_t i = 0; i < ctl->options.labels.count; i++) {
        _cleanup_(freep) char *escaped = ctl_api_escape(ctl->options.labels.items[i]);

        strbuf_addf(&path, "%clabel=%s", strchr(path.text, '?') == NULL ? '?' : '&', escaped);
    }
    return strbuf_take(&path);
}

static const char *find(const void *labels, const char *key)
{
    return json_string_value(json_object_get(labels, key));
}

bool labels_fit(const struct ctl *ctl, const json_t *labels)
{
    return selector_selects(&ctl->selector, find, labels);
}

char *labels_text(const struct ctl *ctl)
{
    struct strbuf text = {0};

    for (size_t i = 0; i < ctl->options.labels.count; i++)
        strbuf_addf(&text, "%s--label=%s", i > 0 ? " " : "", ctl->options.labels.items[i]);
    return strbuf_take(&text);
}
