/* SPDX-License-Identifier: Apache-2.0 */
/* The table "Before and after a command" of docs/reference/publish.md. */
#include <config.h>

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "fleetctl/wait/url_verdict.h"

/* What the command is to the URL. */
#define RELEASE    .is_release = true, .is_named = true, .is_affected = true
#define OF_ANOTHER .is_release = true, .is_affected = true
#define NO_CHANGE  .is_release = true, .is_named = true
#define UNRELATED  .is_release = true
#define RESTART    .is_affected = true
#define IS(f, e, p)                                     \
    {                                                   \
        URL_FINDING_##f, CTL_EXIT_##e, URL_PATIENCE_##p \
    }

static const struct row {
    const char *name;
    struct url_facts facts;
    struct url_verdict verdict;
} rows[] = {
    {"a good release", {URL_PAGE, URL_PAGE, RELEASE}, IS(SERVED, DONE, NONE)},
    {"an API with 404 at /", {URL_NO_PAGE, URL_NO_PAGE, RELEASE}, IS(SERVED, DONE, NONE)},
    {"a new API", {URL_NOT_ASKED, URL_NO_PAGE, RELEASE}, IS(SERVED, DONE, NONE)},
    {"a repair", {URL_FAILS, URL_PAGE, RELEASE}, IS(SERVED, DONE, NONE)},
    {"the repair of an API", {URL_FAILS, URL_NO_PAGE, RELEASE}, IS(SERVED, DONE, NONE)},
    {"a lost page", {URL_PAGE, URL_NO_PAGE, RELEASE}, IS(PAGE_LOST, DONE, BRIEF)},
    {"a page lost by a restart", {URL_PAGE, URL_NO_PAGE, RESTART}, IS(PAGE_LOST, DONE, BRIEF)},
    {"a maintenance page", {URL_PAGE, URL_FAILS, RELEASE}, IS(BROKEN, FAILED, TIME_TO_SERVE)},
    {"a broken API", {URL_NO_PAGE, URL_FAILS, RELEASE}, IS(BROKEN, FAILED, TIME_TO_SERVE)},
    {"through another unit", {URL_PAGE, URL_FAILS, OF_ANOTHER}, IS(BROKEN, FAILED, TIME_TO_SERVE)},
    {"a wrong password", {URL_PAGE, URL_FAILS, RESTART}, IS(BROKEN, DONE, RESTART)},
    {"by chance, beside no change", {URL_PAGE, URL_FAILS, NO_CHANGE}, IS(BROKEN, DONE, BRIEF)},
    {"by another release", {URL_PAGE, URL_FAILS, UNRELATED}, IS(BROKEN, DONE, BRIEF)},
    {"a new site that fails", {URL_NOT_ASKED, URL_FAILS, RELEASE}, IS(NOT_SERVED, DONE, BRIEF)},
    {"a site that always fails", {URL_FAILS, URL_FAILS, RELEASE}, IS(NOT_SERVED, DONE, BRIEF)},
    {"a repeated broken release",
     {URL_FAILS, URL_FAILS, NO_CHANGE, .is_expected = true},
     IS(BROKEN, FAILED, TIME_TO_SERVE)},
    {"with an older leader",
     {URL_NOT_ASKED, URL_FAILS, RELEASE, .is_expected = true},
     IS(BROKEN, FAILED, TIME_TO_SERVE)},
    {"a Compose file's new site",
     {URL_NOT_ASKED, URL_FAILS, RELEASE, .must_serve = true},
     IS(NOT_SERVED, FAILED, TIME_TO_SERVE)},
    {"beside a Compose file", {URL_PAGE, URL_FAILS, UNRELATED, .must_serve = true}, IS(BROKEN, DONE, BRIEF)},
    {"a password is not demanded", {URL_NOT_ASKED, URL_OPEN, NO_CHANGE}, IS(OPEN, FAILED, NONE)},
    {"since a change of the proxy", {URL_PAGE, URL_OPEN, OF_ANOTHER}, IS(OPEN, FAILED, NONE)},
    {"since its reload", {URL_PAGE, URL_OPEN, RESTART}, IS(OPEN, DONE, NONE)},
    {"no proxy responds", {URL_PAGE, URL_UNKNOWN, RELEASE}, IS(UNCERTAIN, UNKNOWN, TIME_TO_SERVE)},
    {"none has before", {URL_UNKNOWN, URL_UNKNOWN, RELEASE}, IS(NOT_PROBED, DONE, BRIEF)},
    {"none responds after a restart", {URL_PAGE, URL_UNKNOWN, RESTART}, IS(NOT_PROBED, DONE, BRIEF)},
    {"no proxy has the scheme", {URL_PAGE, URL_NOT_ASKED, RELEASE}, IS(NOT_PROBED, DONE, NONE)},
};

static void a_row_has_its_verdict(void **state)
{
    const struct row *row = *state;
    const struct url_verdict verdict = url_judge(&row->facts);

    assert_int_equal(verdict.finding, row->verdict.finding);
    assert_int_equal(verdict.exit, row->verdict.exit);
    assert_int_equal(verdict.patience, row->verdict.patience);
}

static void check_laws(const struct url_facts *facts)
{
    const struct url_verdict verdict = url_judge(facts);
    const bool is_its_business = facts->is_release && (facts->is_named || facts->is_affected);

    if (!is_its_business || url_response_is_served(facts->after))
        assert_int_equal(verdict.exit, CTL_EXIT_DONE);
    if (facts->after == URL_PAGE)
        assert_int_equal(verdict.patience, URL_PATIENCE_NONE);
    if (url_response_is_served(facts->before) && facts->after == URL_FAILS)
        assert_int_equal(verdict.finding, URL_FINDING_BROKEN);
    /* Only an exit status is worth the whole time to serve, and a warm-up gets all of it. */
    assert_int_equal(verdict.patience == URL_PATIENCE_TIME_TO_SERVE,
                     verdict.exit != CTL_EXIT_DONE && facts->after != URL_OPEN);
}

static void all_facts_obey_the_laws(void **state)
{
    for (enum url_response before = URL_NOT_ASKED; before <= URL_OPEN; before++)
        for (enum url_response after = URL_NOT_ASKED; after <= URL_OPEN; after++)
            for (unsigned bits = 0; bits < 32; bits++)
                check_laws(&(struct url_facts){before, after, bits & 1u, bits & 2u, bits & 4u, bits & 8u,
                                               bits & 16u});
}

int main(void)
{
    struct CMUnitTest tests[ARRAY_SIZE(rows) + 1] = {cmocka_unit_test(all_facts_obey_the_laws)};

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
        tests[i + 1] = (struct CMUnitTest){
            .name = rows[i].name, .test_func = a_row_has_its_verdict, .initial_state = (void *)&rows[i]};
    return cmocka_run_group_tests(tests, NULL, NULL);
}
