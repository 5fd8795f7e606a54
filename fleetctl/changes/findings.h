/* SPDX-License-Identifier: Apache-2.0 */
/* What a check has found in the units of a command. A finding says what it is about, and not where that was
 * written: the source of the units knows the place. Its sentences are printed as they are. Pure. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

enum severity {
    SEVERITY_REMARK, /* It needs nothing from the user, and --fatal-warnings ignores it. */
    SEVERITY_WARNING,
    SEVERITY_QUESTION, /* apply_source_ask() asks a person. A script has got a warning from elsewhere. */
    SEVERITY_ERROR,    /* The command changes nothing, unless an option overrules the finding. */
};

/* The options by which a user accepts an error. They are bits. */
enum consent {
    CONSENT_NONE = 0,
    CONSENT_FORCE = 1 << 0,
    CONSENT_PRUNE = 1 << 1,
    CONSENT_UPDATE_CREDENTIALS = 1 << 2,
};

struct finding {
    const char *check; /* The name of the check that has found it. Static. */
    enum severity severity;
    unsigned overruled_by; /* Each of these enum consent does. */
    const char *unit;      /* NULL: it is about the source as a whole. */
    const char *option;    /* NULL: it is about the unit as a whole. */
    const char *value;     /* Which line of that option; NULL: any. */
    const char *also;      /* It follows the place, and names others that have the same line; or NULL. */
    const char *what;
    const char *remedy; /* NULL: there is none. */
};

/* All zero is an empty list. It owns the texts of its items. */
struct findings {
    struct finding *items;
    size_t count, capacity;
};

/* Copies the texts. */
void findings_add(struct findings *findings, const struct finding *finding);
void findings_done(struct findings *findings);

/* Whether the finding stops a command whose user has given these enum consent. */
bool finding_refuses(const struct finding *finding, unsigned consents);
