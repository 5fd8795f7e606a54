/* SPDX-License-Identifier: Apache-2.0 */
/* Which URLs a change can affect (POST /urls). No proxy runs, so each request is answered at once. */
#include <config.h>

#include <string.h>

#include "base/alloc.h"
#include "fleetd/api/units/url_probes.h"
#include "tests/unit/support/api-world.h"

#define RUNS       "[Service]\nExecStart=/bin/true\n"
#define SERVICE    RUNS "[X-Fleet]\nAnnounce=8080\nDynamicPort=yes\n"
#define SITE(name) SERVICE "Publish=http://" name "\n"

/* Each has its application, its name and its file. */
static const char *const units[][3] = {
    {"/infra", "cache.service", SERVICE},
    {"/infra", "cron.service", RUNS},
    {"/shop", "api.service", SERVICE "Needs=cache\n[Service]\nLoadCredential=key\nTimeoutStartSec=200\n"},
    {"/shop", "search.service", SERVICE "Needs=api\n[Service]\nTimeoutStartSec=0\n"},
    {"/shop", "web@.service", SITE("shop") "Replicas=2\n[Service]\nTimeoutStartSec=0\n"},
    {"/blog", "blog.service", SITE("blog") "Needs=-search -gone\n"},
    {"/wiki", "wiki.service", SITE("wiki")},
    {"/publish", "proxy.service", RUNS "LoadCredential=fleet.routes\n"},
    {"/dns", "dns.service", RUNS "[X-Fleet]\nServesSites=yes\n"},
};

static void post(struct world *world, const char *path, json_t *body)
{
    _cleanup_(freep) char *text = json_dumps(body, JSON_COMPACT);

    json_decref(body);
    ask(world, "POST", path, text);
    if (world->status != 200)
        fail_msg("%s: %u %s", text, world->status, world->body);
}

static void apply(struct world *world, const char *directory, const char *name, const char *file)
{
    post(world, V1 "/units",
         json_pack("{s:[{s:s, s:b, s:i, s:s, s:o}], s:[s], s:[s]}", "units", "name", name, "apply", true,
                   "folder", 0, "desiredState", "launched", "options", options_of(file), "folders", directory,
                   "origins", directory));
}

static int setup(void **state)
{
    const int r = world_setup_newest(state);

    add_machine(*state, ID_A, "alpha", "10.0.0.1", 1);
    set_setting(*state, "service_network", "10.96.0.0/16");
    for (size_t i = 0; i < ARRAY_SIZE(units); i++)
        apply(*state, units[i][0], units[i][1], units[i][2]);
    place(*state, "wiki.service", ID_A);
    return r;
}

/* The names of the URLs that have a result, sorted. The caller owns the text. */
static char *survey(struct world *world, const char *body)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    json_t *response, *item;
    size_t i;

    post(world, V1 "/urls", json_loads(body, 0, NULL));
    response = json_loads(world->body, 0, NULL);
    json_array_foreach (json_object_get(response, "urls"), i, item)
        if (json_object_get(item, "result") != NULL)
            strlist_add(&names, json_string_value(json_object_get(item, "url")) + strlen("http://"));
    json_decref(response);
    strlist_sort(&names);
    return strlist_join(&names, " ");
}

static void a_change_reaches_these_urls(void **state)
{
    static const struct {
        const char *body, *urls, *part;
    } rows[] = {
        {"{\"units\":[\"wiki.service\"]}", "wiki", "\"changed\":true"},
        {"{\"units\":[\"web@1.service\"]}", "shop", "\"startUnlimited\":true"},
        {"{\"units\":[\"api.service\"]}", "blog shop", "\"startTimeoutMs\":200000"},
        {"{\"units\":[\"search.service\"],\"only\":[\"http://shop\"]}", "shop", "\"startTimeoutMs\":90000"},
        {"{\"units\":[\"cache.service\"]}", "blog shop", ""},
        {"{\"units\":[\"cron.service\"]}", "", ""},
        {"{\"units\":[\"cron.service\"],\"unchanged\":[\"wiki.service\"]}", "wiki", "\"unaffected\":true"},
        {"{\"units\":[\"gone.service\"]}", "blog", ""},
        {"{\"units\":[\"proxy.service\"]}", "blog shop wiki", ""},
        {"{\"units\":[\"dns.service\"]}", "", ""},
        {"{\"credential\":\"key\"}", "blog shop", ""},
        {"{\"credential\":\"other\"}", "", ""},
        {"{\"machines\":[\"" ID_A "\"]}", "wiki", ""},
        {"{\"units\":[\"\",1,\"a/b\"],\"unchanged\":[null],\"machines\":[\"\"]}", "", ""},
        {"{\"units\":[\"wiki.service\"],\"only\":[]}", "", ""},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        struct world *world = *state;
        _cleanup_(freep) char *urls = survey(world, rows[i].body);

        if (!streq(urls, rows[i].urls) || strstr(world->body, rows[i].part) == NULL)
            fail_msg("%s: %s", rows[i].body, world->body);
    }
}

static void a_changed_unit_names_its_application(void **state)
{
    struct world *world = *state;

    apply(world, "/infra", "cache.service", SERVICE "[Service]\nNice=1\n");
    free(survey(world, "{\"units\":[\"cache.service\",\"cron.service\",\"gone.service\"],\"only\":[]}"));
    assert_has(world, "\"rollbackArguments\":{\"cache.service\":\"infra/\"}");
}

static void further_urls_are_only_named(void **state)
{
    struct world *world = *state;
    _cleanup_(freep) char *first = NULL, *second = NULL;

    for (unsigned i = 0; i < URL_REQUESTS_MAX; i++) {
        _cleanup_(freep) char *name = xasprintf("site%u.service", i), *file = xasprintf(SITE("site%u"), i);

        apply(world, "/wiki", name, file);
    }
    first = survey(world, "{\"units\":[\"wiki.service\"]}");
    assert_has(world, "{\"url\":\"http://site");
    assert_non_null(strstr(first, "wiki"));
    second = survey(world, "{\"units\":[\"wiki.service\"],\"only\":[\"http://site63\",\"http://site9\"]}");
    assert_string_equal(second, "site63 site9");
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test_setup_teardown(a_change_reaches_these_urls, setup, world_teardown),
        cmocka_unit_test_setup_teardown(a_changed_unit_names_its_application, setup, world_teardown),
        cmocka_unit_test_setup_teardown(further_urls_are_only_named, setup, world_teardown),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
