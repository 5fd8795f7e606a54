/* SPDX-License-Identifier: Apache-2.0 */
/* Decides what becomes of a browser's request (docs/design/problems.md). It knows no HTTP library. */
#pragma once

#include <stdbool.h>

#include "base/str.h"
#include "fleetctl/dashboard/files.h"
#include "fleetctl/dashboard/login.h"
#include "fleetctl/dashboard/reply.h"
#include "fleetctl/dashboard/series.h"
#include "fleetctl/dashboard/site.h"
#include "fleetctl/dashboard/upstream.h"

#define DASHBOARD_KEY_HEADER "X-Fleet-Key"

/* All members are borrowed, and do not change while requests are served. */
struct dashboard {
    const struct dashboard_site *site;
    struct dashboard_login *login; /* NULL: the user's proxy has its own login. */
    struct dashboard_upstream *upstream;
    struct dashboard_series *series;
    bool allows_changes;
    const char *endpoint; /* For people. */
    const char *user;     /* The login name that a rollback states; "": none. */
};

struct dashboard_request {
    const char *method;
    const char *path;                               /* Not escaped. */
    const char *host, *origin, *content_type, *key; /* Headers; NULL: not sent. */
    struct strlist query;                           /* Name, value, name, ...; not escaped. */
    struct strbuf body;
};

/* Checks a request before its body is read. Returns a refusal, which the caller owns, or status 0. */
struct dashboard_reply dashboard_admit(const struct dashboard *dashboard,
                                       const struct dashboard_request *request);

/* Returns the file of the page that an admitted request asks for, or NULL. */
const struct dashboard_file *dashboard_file_for(const struct dashboard_request *request);

/* Answers an admitted request that asks for no file. This may block. The caller owns the result. */
struct dashboard_reply dashboard_answer(const struct dashboard *dashboard,
                                        const struct dashboard_request *request);
