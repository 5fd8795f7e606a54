/* SPDX-License-Identifier: Apache-2.0 */
/* list-applications. */
#include <config.h>

#include "base/alloc.h"
#include "fleetctl/applications/arguments.h"
#include "fleetctl/compose/application.h"
#include "fleetctl/notices/notices.h"
#include "fleetctl/verbs.h"

static char *cell_active(struct ctl *ctl, const json_t *entity)
{
    return xasprintf("%" JSON_INTEGER_FORMAT "/%" JSON_INTEGER_FORMAT, ctl_api_number(entity, "active"),
                     ctl_api_number(entity, "wanted"));
}

/* The cluster appends a Compose project's name to the path of its file. */
static char *cell_directory(struct ctl *ctl, const json_t *entity)
{
    const char *directory = ctl_api_text(entity, "directory");

    return xstrndup(directory, strlen(directory) - strlen(compose_suffix_of(directory) ?: ""));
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

static char *cell_notices(struct ctl *ctl, const json_t *entity)
{
    _cleanup_(strlist_done) struct strlist texts = {0};

    JSON_FOREACH (notice, json_object_get(entity, "notices"))
        strlist_take(&texts, notice_text(notice));
    return strlist_join(&texts, ", ");
}

static const struct listing_field fields[] = {
    {"name", CELL_TEXT, .key = "name"},
    {"state", CELL_TEXT, .key = "state"},
    {"units", CELL_NUMBER, .key = "unitCount"},
    {"active", .compute = cell_active},
    {"directory", .compute = cell_directory},
    {"urls", .compute = cell_urls},
    {"reason", CELL_TEXT, .key = "reason"},
    {"id", CELL_TEXT, .key = "id"},
    {"notices", .compute = cell_notices, .remark = "shown if there are any"},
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

/* Only a cluster with notices has their column, so older scripts get their usual output. */
int verb_list_applications(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *applications = NULL;
    struct listing listing = applications_listing;
    const int code = listing_read(ctl, &listing, args, &applications);

    JSON_FOREACH (application, applications)
        if (json_object_get(application, "notices") != NULL) {
            listing.default_fields = "name,state,units,active,directory,urls,reason,notices";
            listing.terminal_fields = "name,state,units?,active,directory?,urls,notices,reason";
        }
    return code == CTL_EXIT_DONE ? listing_print(ctl, &listing, applications) : code;
}
