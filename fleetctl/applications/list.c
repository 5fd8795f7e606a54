/* SPDX-License-Identifier: Apache-2.0 */
/* list-applications. */
#include <config.h>

#include "base/alloc.h"
#include "fleetctl/applications/arguments.h"
#include "fleetctl/verbs.h"

static char *cell_active(struct ctl *ctl, const json_t *entity)
{
    return xasprintf("%" JSON_INTEGER_FORMAT "/%" JSON_INTEGER_FORMAT, ctl_api_number(entity, "active"),
                     ctl_api_number(entity, "wanted"));
}

static char *cell_urls(struct ctl *ctl, const json_t *entity)
{
    struct strbuf text = {0};

    JSON_FOREACH (url, json_object_get(entity, "urls")) {
        const char *reason = ctl_api_text(url, "reason"), *certificate = ctl_api_text(url, "certificate");

        strbuf_addf(&text, "%s%s", text.size > 0 ? ", " : "", ctl_api_text(url, "url"));
        if (reason[0] != '\0')
            strbuf_addf(&text, " (%s)", reason);
        else if (!streq(certificate, "none"))
            strbuf_addf(&text, " (certificate %s)", certificate);
    }
    return strbuf_take(&text);
}

static const struct listing_field fields[] = {
    {"name", CELL_TEXT, .key = "name"},           {"state", CELL_TEXT, .key = "state"},
    {"units", CELL_NUMBER, .key = "unitCount"},   {"active", .compute = cell_active},
    {"directory", CELL_TEXT, .key = "directory"}, {"urls", .compute = cell_urls},
    {"reason", CELL_TEXT, .key = "reason"},       {"id", CELL_TEXT, .key = "id"},
};

const struct listing applications_listing = {
    LISTING_FIELDS(fields),
    .default_fields = "name,state,units,active,directory,urls,reason",
    .terminal_fields = "name,state,units?,active,directory?,urls,reason",
    .resource = "applications",
    .key = "applications",
    .subject = "applications",
    .too_old = APPLICATIONS_TOO_OLD,
};
