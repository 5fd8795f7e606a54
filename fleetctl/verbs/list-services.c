/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs.h"
#include "units/requirements.h"

/* "http:80 dns:53/udp" */
static char *cell_ports(struct ctl *ctl, const json_t *entity)
{
    struct strbuf text = {0};
    json_t *port;
    size_t i;

    json_array_foreach (json_object_get(entity, "ports"), i, port) {
        const char *name = ctl_api_text(port, "name");
        _cleanup_(freep) char *number = listing_number(port, "port");

        strbuf_addf(&text, "%s%s%s%s%s", i > 0 ? " " : "", name, name[0] != '\0' ? ":" : "", number,
                    streq(ctl_api_text(port, "protocol"), "udp") ? "/udp" : "");
    }
    return strbuf_take(&text);
}

static char *cell_active(struct ctl *ctl, const json_t *entity)
{
    return xasprintf("%zu", json_array_size(json_object_get(entity, "instances")));
}

/* Each address once. */
static char *cell_addresses(struct ctl *ctl, const json_t *entity)
{
    _cleanup_(strlist_done) struct strlist seen = {0};

    JSON_FOREACH (instance, json_object_get(entity, "instances"))
        JSON_FOREACH (address, json_object_get(instance, "addresses"))
            if (json_is_string(address) && !strlist_has(&seen, json_string_value(address)))
                strlist_add(&seen, json_string_value(address));
    return strlist_join(&seen, " ");
}

/* The machines of the active instances, each once. */
static char *cell_hostnames(struct ctl *ctl, const json_t *entity)
{
    _cleanup_(strlist_done) struct strlist seen = {0};

    JSON_FOREACH (instance, json_object_get(entity, "instances"))
        if (!strlist_has(&seen, ctl_api_text(instance, "hostname")))
            strlist_add(&seen, ctl_api_text(instance, "hostname"));
    return strlist_join(&seen, " ");
}

/* All that announce the service. */
static char *cell_units(struct ctl *ctl, const json_t *entity)
{
    struct strbuf text = {0};
    json_t *unit;
    size_t i;

    json_array_foreach (json_object_get(entity, "units"), i, unit)
        strbuf_addf(&text, "%s%s", i > 0 ? " " : "", json_string_value(unit) ?: "");
    return strbuf_take(&text);
}

/* "https://a.example.com https://b.example.com (no certificate yet)" */
static char *cell_urls(struct ctl *ctl, const json_t *entity)
{
    struct strbuf text = {0};

    JSON_FOREACH (url, json_object_get(entity, "urls")) {
        strbuf_addf(&text, "%s%s", text.size > 0 ? " " : "", ctl_api_text(url, "url"));
        if (json_object_get(url, "reason") != NULL)
            strbuf_addf(&text, " (%s)", ctl_api_text(url, "reason"));
    }
    return strbuf_take(&text);
}

static const struct listing_field fields[] = {
    {"service", CELL_TEXT, .key = "name"},
    {"ports", .compute = cell_ports},
    {"active", .compute = cell_active},
    {"addresses", .compute = cell_addresses},
    {"dns", CELL_TEXT, .key = "dnsName"},
    {"units", .compute = cell_units},
    {"address", CELL_TEXT, .key = "address", .remark = "also a default if service_network is set"},
    {"hostname", .compute = cell_hostnames},
    {"urls", .compute = cell_urls, .remark = "also a default if a unit has Publish="},
};

const struct listing services_listing = {
    LISTING_FIELDS(fields),
    .default_fields = "service,ports,active,addresses,units",
    .terminal_fields = "service,ports,active,addresses?,units",
    .help_order = "hostname",
    .resource = "services",
    .key = "services",
    .subject = "services",
    .needs_leader = true,
};

/* For clusters with service addresses. */
static const struct listing addressed = {
    LISTING_FIELDS(fields),
    .default_fields = "service,address,ports,active,addresses,units",
    .terminal_fields = "service,address,ports,active,addresses?,units",
};

static const struct listing published = {
    LISTING_FIELDS(fields),
    .default_fields = "service,address,ports,active,addresses,units,urls",
    .terminal_fields = "service,address,ports,active,addresses?,units?,urls",
};

static bool has_urls(const json_t *list)
{
    JSON_FOREACH (service, list)
        if (json_object_get(service, "urls") != NULL)
            return true;
    return false;
}

static size_t count_addresses(const json_t *list)
{
    size_t count = 0;

    for (size_t i = 0; i < json_array_size(list); i++)
        count += *ctl_api_text(json_array_get(list, i), "address") != '\0';
    return count;
}

int verb_list_services(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(json_decrefp) json_t *list = NULL, *wanted = json_array();
    int r = listing_read(ctl, &services_listing, args, &list);

    if (r != CTL_EXIT_DONE)
        return r;
    JSON_FOREACH (service, list)
        if (args->count == 0 || requirements_glob_any(args, ctl_api_text(service, "name")))
            json_array_append(wanted, service);
    if (count_addresses(list) == 0)
        return listing_print(ctl, &services_listing, wanted);
    r = listing_print(ctl, has_urls(list) ? &published : &addressed, wanted);
    if (count_addresses(wanted) < json_array_size(wanted))
        print_warning(
            "a service has no address if it is very new or if service_network is exhausted; its DNS "
            "name then resolves to an instance. To use a larger network: fleetctl set service_network=...");
    return r;
}
