/* SPDX-License-Identifier: Apache-2.0 */
/* What a URL's responses before and after a command mean for that command (docs/reference/publish.md). The
 * leader judges the revisions; this verdict only decides what the client says, and its exit status. Pure. */
#pragma once

#include <stdbool.h>

#include "fleetctl/ctl.h"

enum url_response {
    URL_NOT_ASKED, /* Another attempt would not help. */
    URL_UNKNOWN,   /* No request can be sent at the moment. */
    URL_PAGE,      /* A status below 400. */
    URL_NO_PAGE,   /* 400 to 499. */
    URL_FAILS,     /* 500 or above, no response, or a loop of redirects. */
    URL_OPEN,      /* The proxy has not asked for the URL's password. */
};

struct url_facts {
    enum url_response before, after;
    bool is_release;  /* The command is apply, release, rollback or resume. */
    bool is_named;    /* The command names the unit that publishes the URL. */
    bool is_affected; /* The command has changed that unit, or one that it may depend on. */
    bool is_expected; /* The URL has served with an earlier revision, and never with this one. */
    bool must_serve;  /* Even if it never has. */
};

enum url_finding {
    URL_FINDING_SERVED,
    URL_FINDING_PAGE_LOST,
    URL_FINDING_BROKEN, /* It has served, and fails now. */
    URL_FINDING_NOT_SERVED,
    URL_FINDING_OPEN,
    URL_FINDING_UNCERTAIN, /* It should serve, but cannot be requested. */
    URL_FINDING_NOT_PROBED,
};

/* How long a better response is waited for before the verdict counts. */
enum url_patience { URL_PATIENCE_NONE, URL_PATIENCE_BRIEF, URL_PATIENCE_RESTART, URL_PATIENCE_TIME_TO_SERVE };

struct url_verdict {
    enum url_finding finding;
    enum ctl_exit exit;
    enum url_patience patience;
};

bool url_response_is_served(enum url_response response);
struct url_verdict url_judge(const struct url_facts *facts);
