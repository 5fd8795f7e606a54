/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/wait/url_verdict.h"

bool url_response_is_served(enum url_response response)
{
    return response == URL_PAGE || response == URL_NO_PAGE;
}

/* Whether a failure of the URL is the command's. Other commands than releases keep their exit status, because
 * a change of a password has two steps. */
static bool is_answerable(const struct url_facts *facts)
{
    if (!facts->is_release)
        return false;
    if (facts->is_affected && url_response_is_served(facts->before))
        return true;
    return facts->is_named && (facts->is_expected || facts->must_serve);
}

static struct url_verdict judge_failure(const struct url_facts *facts)
{
    const bool has_served = url_response_is_served(facts->before) || facts->is_expected;
    const enum url_finding finding = has_served ? URL_FINDING_BROKEN : URL_FINDING_NOT_SERVED;

    if (is_answerable(facts))
        return (struct url_verdict){finding, CTL_EXIT_FAILED, URL_PATIENCE_TIME_TO_SERVE};
    if (has_served && facts->is_affected)
        return (struct url_verdict){finding, CTL_EXIT_DONE, URL_PATIENCE_RESTART};
    return (struct url_verdict){finding, CTL_EXIT_DONE, URL_PATIENCE_BRIEF};
}

struct url_verdict url_judge(const struct url_facts *facts)
{
    const bool is_concerned = facts->is_release && (facts->is_named || facts->is_affected);

    switch (facts->after) {
    case URL_FAILS: return judge_failure(facts);
    case URL_OPEN:
        return (struct url_verdict){URL_FINDING_OPEN, is_concerned ? CTL_EXIT_FAILED : CTL_EXIT_DONE,
                                    URL_PATIENCE_NONE};
    case URL_UNKNOWN:
        if (is_answerable(facts))
            return (struct url_verdict){URL_FINDING_UNCERTAIN, CTL_EXIT_UNKNOWN, URL_PATIENCE_TIME_TO_SERVE};
        return (struct url_verdict){URL_FINDING_NOT_PROBED, CTL_EXIT_DONE, URL_PATIENCE_BRIEF};
    case URL_NOT_ASKED: return (struct url_verdict){URL_FINDING_NOT_PROBED, CTL_EXIT_DONE, URL_PATIENCE_NONE};
    case URL_NO_PAGE:
        if (facts->before == URL_PAGE)
            return (struct url_verdict){URL_FINDING_PAGE_LOST, CTL_EXIT_DONE, URL_PATIENCE_BRIEF};
        break;
    case URL_PAGE: break;
    }
    return (struct url_verdict){URL_FINDING_SERVED, CTL_EXIT_DONE, URL_PATIENCE_NONE};
}
