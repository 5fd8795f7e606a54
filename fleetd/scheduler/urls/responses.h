/* SPDX-License-Identifier: Apache-2.0 */
/* Finds what a copy has responded for a published URL. A container in a pod has the URLs of its pod. */
#pragma once

#include "raftstore/registry/registry.h"
#include "units/health/url_response.h"

struct host;
struct scheduler;

/* The unit whose newest revision has the URLs of this unit or template; NULL: it has none, or the cluster
 * does not judge URLs yet. */
const struct registry_unit *urls_publisher(const struct registry *registry, const struct registry_unit *unit);

/* The URLs of the revision that the host reports for the instance, or for its pod. NULL: the host has no
 * assigned copy, or its revision is unknown. */
const struct publish_rules *urls_on(const struct scheduler *scheduler, const struct host *host,
                                    const struct registry_unit *instance);

/* The copy's response for a URL of any revision of the unit. Returns false if the copy is not active, or
 * its revision does not have the URL's name and path. */
bool urls_response(const struct scheduler *scheduler, const struct host *host,
                   const struct registry_unit *instance, const struct published_url *url,
                   struct url_response *ret);

/* Whether the host reports the instance with this revision. */
bool urls_copy_has(const struct host *host, const struct registry_unit *instance,
                   const struct registry_content *content);

struct url_copy {
    const struct registry_unit *instance;
    const struct host *host;
};

struct url_copies {
    struct url_copy *items;
    size_t count, capacity;
};

/* The copies of the unit, or of all replicas of the template, that the machines report. Lost machines are
 * left out. */
struct url_copies urls_list_copies(const struct scheduler *scheduler, const struct registry_unit *unit);
void url_copies_done(struct url_copies *copies);

/* The best response among the copies with the unit's newest revision. Its status is URL_STATUS_NONE if there
 * is none. */
struct url_response urls_best_response(const struct scheduler *scheduler, const struct registry_unit *unit,
                                       const struct published_url *url);
