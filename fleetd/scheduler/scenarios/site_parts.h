/* SPDX-License-Identifier: Apache-2.0 */
/* The services without which an application does not work: its own, those of other applications that they
 * need, and the proxies of its URLs. Jobs and timers do not count. Plain data that owns its texts. */
#pragma once

#include "base/name_map.h"
#include "base/name_set.h"

struct registry;
struct scheduler;

/* A unit, or a template with its replicas. */
struct site_service {
    bool is_global;
    bool has_lease;       /* It stops while its host reaches no leader. */
    size_t machine_count; /* The machines on which it serves. Counted up to 2. */
};

struct site_parts {
    char *application;         /* Its name. */
    char *subject;             /* The name in its first URL, or else the application's. */
    struct name_map services;  /* Unit or template -> struct site_service */
    struct name_map instances; /* Unit or replica -> struct site_instance */
    struct name_set own;       /* Units and templates of the application. They have short titles. */
    struct name_set
        machines; /* Ids. The loss of any other machine leaves each service and its data in place. */
};

struct site_instance {
    const struct site_service *service;
    bool serves;
};

/* 'id' must be that of an application. */
void site_parts_init(struct site_parts *site, const struct registry *registry,
                     const struct scheduler *scheduler, const char *id);
void site_parts_done(struct site_parts *site);

/* "worker" for a unit of the application, and the whole name of another. The caller owns the text. */
char *site_parts_title(const struct site_parts *site, const char *unit);
