/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/scheduler/urls/responses.h"

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetd/scheduler/state.h"
#include "raftstore/registry/served_ports.h"
#include "units/health/visit.h"
#include "units/port_set.h"

const struct registry_unit *urls_publisher(const struct registry *registry, const struct registry_unit *unit)
{
    const struct registry_unit *instance = registry_rollout_instance(registry, unit, 0), *publisher;

    if (instance == NULL || registry_level(registry) < FEATURE_LEVEL_URL_VERDICTS)
        return NULL;
    publisher = registry_history_owner(registry, registry_port_owner(registry, instance));
    return registry_wanted_requirements(publisher)->publish.count > 0 ? publisher : NULL;
}

static const struct requirements *requirements_on(const struct scheduler *scheduler, const struct host *host,
                                                  const struct registry_unit *instance)
{
    const struct registry_unit *owner = registry_port_owner(scheduler->registry, instance);
    const struct scheduler_report *report = host_report(host, owner->name);
    const struct registry_content *content;

    if (report == NULL || host_has_stray(host, owner->name))
        return NULL;
    content = registry_find_content(scheduler->registry, owner, report->hash);
    return content != NULL ? registry_requirements(owner, content) : NULL;
}

const struct publish_rules *urls_on(const struct scheduler *scheduler, const struct host *host,
                                    const struct registry_unit *instance)
{
    const struct requirements *requirements = requirements_on(scheduler, host, instance);

    return requirements != NULL ? &requirements->publish : NULL;
}

/* No machine connects to a TCP URL regularly, because sshd and MariaDB punish a client for empty connections.
 * The probe of the announced port stands in. */
static struct url_response tcp_response(const struct scheduler_report *report, uint32_t port)
{
    if (copy_unserved_ports(report, port) == 0)
        return (struct url_response){.status = URL_STATUS_ACCEPTED};
    if (copy_awaits_probe(report))
        return (struct url_response){.status = URL_STATUS_NONE};
    return (struct url_response){.status = URL_STATUS_REFUSED, .is_late = copy_has_stopped_serving(report)};
}

bool urls_response(const struct scheduler *scheduler, const struct host *host,
                   const struct registry_unit *instance, const struct published_url *url,
                   struct url_response *ret)
{
    const struct requirements *own = requirements_on(scheduler, host, instance);
    const struct scheduler_report *report =
        host_report(host, registry_port_owner(scheduler->registry, instance)->name);
    int index;

    if (own == NULL || !copy_serves(report))
        return false;
    if (url->entry_port != 0) {
        url = publish_find_entry_port(&own->publish, url->entry_port);
        if (url != NULL)
            *ret = tcp_response(report, port_set_of_url(url, &own->service));
        return url != NULL;
    }
    index = visit_find_url(&own->publish, url);
    if (index >= 0)
        *ret = copy_url_response(report, (size_t)index);
    return index >= 0;
}

bool urls_copy_has(const struct host *host, const struct registry_unit *instance,
                   const struct registry_content *content)
{
    const struct scheduler_report *report = host_report(host, instance->name);

    return report != NULL && streq(report->hash, content->hash);
}

struct url_copies urls_list_copies(const struct scheduler *scheduler, const struct registry_unit *unit)
{
    const struct registry_unit *instance;
    struct url_copies copies = {0};

    for (size_t i = 0; (instance = registry_rollout_instance(scheduler->registry, unit, i)) != NULL; i++)
        HOST_FOREACH (host, host_index_holders(&scheduler->index, instance->name)) {
            if (host->state == MACHINE_LOST || host_report(host, instance->name) == NULL ||
                host_has_stray(host, instance->name))
                continue;
            GROW(copies.items, copies.capacity, copies.count + 1);
            copies.items[copies.count++] = (struct url_copy){instance, host};
        }
    return copies;
}

void url_copies_done(struct url_copies *copies)
{
    free(copies->items);
}

static unsigned rank_of(struct url_response response)
{
    if (url_status_is_page(response.status))
        return 4;
    if (url_status_is_served(response.status))
        return 3;
    if (response.status == URL_STATUS_NONE)
        return 0;
    return response.is_late ? 2 : 1;
}

struct url_response urls_best_response(const struct scheduler *scheduler, const struct registry_unit *unit,
                                       const struct published_url *url)
{
    _cleanup_(url_copies_done) struct url_copies copies = urls_list_copies(scheduler, unit);
    struct url_response best = {0}, response;

    for (size_t i = 0; i < copies.count; i++) {
        const struct url_copy *copy = &copies.items[i];

        if (urls_copy_has(copy->host, copy->instance, registry_wanted_content(unit)) &&
            urls_response(scheduler, copy->host, copy->instance, url, &response) &&
            rank_of(response) > rank_of(best))
            best = response;
    }
    return best;
}
