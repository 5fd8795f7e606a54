/* SPDX-License-Identifier: Apache-2.0 */
/* check-host: whether this host is fit to be a machine of a cluster. */
#include <config.h>

#include "fleetctl/check_host/checks.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs.h"

static size_t count_state(const json_t *checks, const char *state)
{
    size_t count = 0;

    for (size_t i = 0; i < json_array_size(checks); i++)
        count += streq(ctl_api_text(json_array_get(checks, i), "state"), state);
    return count;
}

static void print_checks(const json_t *checks)
{
    const size_t unfit = count_state(checks, CHECK_UNFIT), warnings = count_state(checks, CHECK_WARNING),
                 unchecked = count_state(checks, CHECK_UNCHECKED);

    JSON_FOREACH (check, checks) {
        print_line("%-10s%-16s%s", ctl_api_text(check, "state"), ctl_api_text(check, "name"),
                   ctl_api_text(check, "message"));
        if (ctl_api_text(check, "remedy")[0] != '\0')
            print_line("%26sremedy: %s", "", ctl_api_text(check, "remedy"));
    }
    print_line("This host is %s: %zu ok, %zu unfit, %zu with a warning, %zu unchecked",
               unfit > 0       ? "not fit"
               : unchecked > 0 ? "fit as far as it was checked"
                               : "fit",
               count_state(checks, CHECK_OK), unfit, warnings, unchecked);
}

int verb_check_host(struct ctl *ctl, const struct strlist *args)
{
    _cleanup_(host_facts_done) struct host_facts facts = {0};
    _cleanup_(json_decrefp) json_t *checks = NULL, *all = NULL;
    bool is_fit;

    host_facts_gather(ctl, args->count > 0 ? args->items[0] : NULL, &facts);
    checks = checks_run(&facts);
    is_fit = count_state(checks, CHECK_UNFIT) == 0;
    all = json_pack("{s:b, s:b, s:O}", "fit", is_fit, "complete", count_state(checks, CHECK_UNCHECKED) == 0,
                    "checks", checks);
    if (ctl->options.output == OUTPUT_TEXT)
        print_checks(checks);
    else
        listing_print_json(ctl, all);
    return is_fit ? CTL_EXIT_DONE : CTL_EXIT_FAILED;
}
