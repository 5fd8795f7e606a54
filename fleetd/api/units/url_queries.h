/* SPDX-License-Identifier: Apache-2.0 */
/* Builds the query for one visit of a URL (protocol/url_probe.h): to a proxy, or to an instance. */
#pragma once

#include "fleetd/api/request.h"
#include "units/health/visit.h"

struct url_query {
    const struct registry_machine *machine; /* That makes the visit. */
    const char *unit;                       /* The proxy or the instance. Borrowed from the registry. */
    Fleet__UrlProbe message;

    /* The message borrows these. */
    struct visit visit;
    Fleet__UrlRoute *routes, **route_list;
    Fleet__UrlOrder order;
};

/* These return false if no proxy or instance has the URL. 'turn' chooses among them. */
bool url_query_to_proxy(const struct api_request *request, const struct registry_unit *unit,
                        const struct published_url *url, uint64_t turn, struct url_query *ret);
bool url_query_to_instance(const struct api_request *request, const struct registry_unit *unit,
                           const struct published_url *url, struct url_query *ret);

/* The instance's machine also renews the responses in its report. */
void url_query_renew_report(const struct api_request *request, struct url_query *query);
void url_query_done(struct url_query *query);
