/* SPDX-License-Identifier: Apache-2.0 */
/* A property of POST /units: a dry run changes nothing, and has the verdict of the real request. */
#include <config.h>

#include <string.h>

#include "base/alloc.h"
#include "fleetd/http/json.h"
#include "tests/unit/support/api-world.h"

#define SEEDS    60u
#define REQUESTS 40u

static uint64_t random_state;

static unsigned draw(size_t below)
{
    random_state ^= random_state << 13; /* xorshift64 */
    random_state ^= random_state >> 7;
    random_state ^= random_state << 17;
    return (unsigned)(random_state % below);
}

#define DRAW(list) (list)[draw(ARRAY_SIZE(list))]

static const char *const names[] = {"a.service",   "b.service",    "db.service",
                                    "web.service", "web@.service", "web@1.service"};

static json_t *draw_options(const char *name)
{
    static const char *const service[] = {
        "", "", "Nice=1\n", "StateDirectory=db\n", "MemoryMax=700M\n", "Type=oneshot\n"};
    static const char *const fleet[] = {
        "MachineOf=a.service\n",
        "MachineOf=b.service\n",
        "Announce=80\n",
        "Announce=db:81\nNeeds=web\n",
        "Needs=db\n",
        "Needs=a.service\n",
        "Announce=80\nPublish=http://a.test\n",
        "Global=yes\n",
        "RunOnce=yes\n",
        "Sticky=yes\n",
        "UpdateOrder=start-first\n",
        "MachineID=beta\n",
        "MachineMetadata=role=none\n",
        "Conflicts=web@*\n",
        "Labels=a=b\n",
    };
    _cleanup_(strbuf_done) struct strbuf text = {0};

    strbuf_addf(&text, "[Service]\nExecStart=/bin/true\n%s[X-Fleet]\n", DRAW(service));
    if (strstr(name, "@.") != NULL)
        strbuf_addf(&text, "Replicas=%u\n", draw(4));
    for (unsigned i = draw(3); i > 0; i--)
        strbuf_add(&text, DRAW(fleet));
    return options_of(text.text);
}

static json_t *draw_unit(const char *name)
{
    static const char *const flags[] = {"destroy", "stop", "restart"}, *const states[] = {
                                                                           "launched", "loaded", "inactive"};

    switch (draw(10)) {
    case 0: return json_pack("{s:s, s:b}", "name", name, DRAW(flags), 1);
    case 1: return json_pack("{s:s, s:s}", "name", name, "desiredState", DRAW(states));
    case 2: return json_pack("{s:s, s:i}", "name", name, "replicas", draw(4));
    case 3:
        return json_pack("{s:s, s:s, s:o}", "name", name, "desiredState", DRAW(states), "options",
                         draw_options(name));
    default:
        return json_pack("{s:s, s:b, s:i, s:s, s:o}", "name", name, "apply", 1, "folder", 0, "desiredState",
                         "launched", "options", draw_options(name));
    }
}

static json_t *draw_request(void)
{
    const char *directory = draw(2) ? "/shop" : "/blog";
    json_t *units = json_array();

    for (size_t i = draw(ARRAY_SIZE(names)); i < ARRAY_SIZE(names); i += 1 + draw(6))
        json_array_append_new(units, draw_unit(names[i]));
    return json_pack("{s:o, s:[s], s:[s], s:b, s:b}", "units", units, "folders", directory, "origins",
                     directory, "prune", draw(4) == 0, "allAtOnce", draw(6) == 0);
}

/* The status with the error, or with each unit's action and warnings. The caller owns the text. */
static char *verdict_of(const struct world *world)
{
    _cleanup_(http_json_decrefp)
        json_t *response = json_loads(world->body, 0, NULL),
               *kept = json_pack("[i, O?]", world->status, json_object_get(response, "error"));
    json_t *unit;
    size_t i;

    json_array_foreach (json_object_get(response, "units"), i, unit)
        json_array_append_new(
            kept, json_pack("[O, O?, O?, O?]", json_object_get(unit, "name"), json_object_get(unit, "action"),
                            json_object_get(unit, "destroyed"), json_object_get(unit, "warnings")));
    return json_dumps(kept, 0);
}

/* Returns whether the request was accepted. */
static bool compare(struct world *world, unsigned seed)
{
    json_t *request = draw_request();
    const uint64_t version = registry_version(world->registry);
    _cleanup_(freep) char *dry = NULL, *real = NULL;

    json_object_set_new(request, "dryRun", json_true());
    ask_json(world, "POST", V1 "/units", json_incref(request));
    dry = verdict_of(world);
    assert_int_equal(registry_version(world->registry), version);
    json_object_del(request, "dryRun");
    ask_json(world, "POST", V1 "/units", request);
    real = verdict_of(world);
    if (!streq(dry, real))
        fail_msg("seed %u: the dry run says %s, and the request %s", seed, dry, real);
    return world->status == 200;
}

/* The scheduler places a unit, which starts. */
static void run_something(struct world *world)
{
    const struct registry_unit *unit = registry_unit(world->registry, DRAW(names));

    if (unit != NULL && unit->desired == UNIT_STATE_LAUNCHED && unit->target[0] == '\0' &&
        !unit->requirements->global)
        place(world, unit->name, ID_A);
}

static void a_dry_run_has_the_verdict_of_the_real_request(void **state)
{
    unsigned accepted = 0;

    for (unsigned seed = 1; seed <= SEEDS; seed++) {
        void *world;

        random_state = seed * UINT64_C(0x9e3779b97f4a7c15);
        (seed % 4 == 0 ? world_setup
                       : world_setup_newest)(&world); /* Some clusters have a low feature level. */
        ((struct world *)world)->checks_level = true;
        add_machine(world, ID_A, "alpha", "10.0.0.1", 1);
        add_machine(world, ID_B, "beta", "10.0.0.2", 2);
        if (seed % 2 == 1) {
            set_setting(world, "service_network", "10.96.0.0/16");
            set_setting(world, "sticky_state", "yes");
        }
        for (unsigned i = 0; i < REQUESTS; i++) {
            accepted += compare(world, seed);
            run_something(world);
        }
        world_teardown(&world);
    }
    assert_in_range(accepted, SEEDS * REQUESTS / 5, SEEDS * REQUESTS * 4 / 5);
}

int main(void)
{
    const struct CMUnitTest tests[] = {cmocka_unit_test(a_dry_run_has_the_verdict_of_the_real_request)};

    return cmocka_run_group_tests(tests, NULL, NULL);
}
