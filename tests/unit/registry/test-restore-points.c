/* SPDX-License-Identifier: Apache-2.0 */
/* The tables of restore points: their phases, the words of RollbackExclude=, and the leaks. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "raftstore/registry/restore_points/points.h"

#define RUNS      "[Service]\nExecStart=/bin/true\n"
#define FLEET     "[X-Fleet]\n"
#define CONTAINER "[X-Fleet-Quadlet]\nFile=x.container\n[Container]\nImage=localhost/i\n"

static struct unit_file *parse(const char *text)
{
    struct unit_file *file;

    assert_int_equal(unit_file_parse(text, strlen(text), &file, NULL), 0);
    return file;
}

/* ---- phases ---- */

static void each_phase_has_its_meaning_and_its_moves(void **state)
{
    /* Open, gates rollouts, closes routes, stops units, pauses mirrors, before the trial, returning. */
    static const char *const rows[POINT_PHASE_COUNT] = {
        "preparing og---b- copying ended",
        "copying og---b- closing ended",
        "closing ogc--b- stopping ended",
        "stopping ogcsmb- trying restarting",
        "trying o-c-m-- kept return-stopping",
        "kept ------- return-preparing ended",
        "return-preparing og----r kept return-closing",
        "return-closing ogc---r kept return-stopping",
        "return-stopping ogcsm-r trying kept exchanging",
        "exchanging ogcsm-r restarting",
        "restarting o-c-m-- ended",
        "ended -------",
    };
    bool (*const traits[])(const struct registry_point *) = {
        point_is_open,        point_gates_rollouts, point_closes_routes, point_stops_units,
        point_pauses_mirrors, point_precedes_trial, point_is_returning};

    for (enum point_phase phase = 0; phase < POINT_PHASE_COUNT; phase++) {
        _cleanup_(strbuf_done) struct strbuf text = {0};

        strbuf_addf(&text, "%s ", point_phase_to_string(phase));
        for (size_t i = 0; i < ARRAY_SIZE(traits); i++)
            strbuf_addf(&text, "%c",
                        traits[i](&(struct registry_point){.phase = phase}) ? "ogcsmbr"[i] : '-');
        for (enum point_phase to = 0; to < POINT_PHASE_COUNT; to++)
            if (point_may_move(phase, to))
                strbuf_addf(&text, " %s", point_phase_to_string(to));
        assert_string_equal(text.text, rows[phase]);
        assert_false(point_may_move(phase, POINT_PHASE_COUNT) || point_may_move(POINT_PHASE_COUNT, phase));
    }
}

/* ---- the options ---- */

static void a_word_excludes_its_data_or_its_unit(void **state)
{
    static const struct {
        const char *word, *unit, *text;
        bool excludes;
    } rows[] = {
        {"volume:media", "x.service", CONTAINER "Volume=media:/m\n", true},
        {"volume:media", "x.service", CONTAINER "Volume=media2:/m\n", false},
        {"volume:media", "x.service", RUNS "StateDirectory=media\n", false},
        {"/var/lib/media", "x.service", RUNS "StateDirectory=media\n", true},
        {"/var/lib/media/", "x.service", RUNS "StateDirectory=media\n", true},
        {"/var/lib/media", "x.service", RUNS "StateDirectory=media/small\n", true},
        {"/var/lib/media/small", "x.service", RUNS "StateDirectory=media\n", false},
        {"/var/lib/med", "x.service", RUNS "StateDirectory=media\n", false},
        {"/srv/media", "x.service", CONTAINER "Volume=/srv/media:/m\n", true},
        {"cache", "cache.service", RUNS "StateDirectory=a\n", true},
        {"cache.service", "cache.service", RUNS "StateDirectory=a\n", true},
        {"cache", "cache@1.service", RUNS "StateDirectory=a\n", true},
        {"cache@.service", "cache@1.service", RUNS "StateDirectory=a\n", true},
        {"cache@2", "cache@1.service", RUNS "StateDirectory=a\n", false},
        {"ca*", "cache.service", RUNS "StateDirectory=a\n", true},
        {"cache", "cache2.service", RUNS "StateDirectory=cache\n", false},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(unit_file_freep) struct unit_file *file = parse(rows[i].text);
        _cleanup_(requirements_freep) struct requirements *r = requirements_new(file, rows[i].unit);

        assert_int_equal(r->state.written.count, 1);
        if (point_word_excludes(rows[i].word, rows[i].unit, r->state.written.items[0]) != rows[i].excludes)
            fail_msg("row %zu: %s", i, rows[i].word);
    }
}

static void options_that_cannot_work_are_refused(void **state)
{
    static const struct {
        const char *options, *result; /* The words that are excluded, or a piece of the refusal. */
    } rows[] = {
        {"RollbackWithState=yes\nRollbackExclude=volume:a /b\nRollbackExclude=c\n", "volume:a /b c"},
        {"RollbackExclude=a\nRollbackExclude=\nRollbackExclude=b\n", "b"},
        {"RollbackWithState=no\nUpdateCanary=1\nRollbackExclude=a\n", "a"},
        {"RollbackWithState=maybe\n", "expected yes or no"},
        {"RollbackExclude=/\n", "expected volumes"},
        {"RollbackExclude=volume:\n", "expected volumes"},
        {"RollbackExclude=var/lib\n", "expected volumes"},
        {"RollbackExclude=a,b\n", "expected volumes"},
        {"RollbackWithState=yes\nUpdateOrder=start-first\n", "start-first: remove one"},
        {"RollbackWithState=yes\nUpdateCanary=1\n", "UpdateCanary=: remove one"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(freep) char *text = xasprintf(RUNS FLEET "%s", rows[i].options), *words = NULL;
        _cleanup_(unit_file_freep) struct unit_file *file = parse(text);
        _cleanup_(requirements_freep) struct requirements *r = requirements_new(file, "x.service");
        struct err err = {0};

        words = strlist_join(&r->point.excluded, " ");
        if (requirements_check(r, &err) == 0)
            assert_string_equal(words, rows[i].result);
        else if (strstr(err.text, rows[i].result) == NULL || strlen(rows[i].result) < 16)
            fail_msg("row %zu: %s", i, err.text);
    }
}

/* ---- leaks ---- */

static void a_port_that_visitors_can_reach_is_a_leak(void **state)
{
    static const struct {
        const char *text, *leak; /* NULL: there is none. */
    } rows[] = {
        {RUNS, NULL},
        {CONTAINER, NULL},
        {RUNS FLEET "Announce=8080\nPrivatePorts=yes\n", NULL},
        {RUNS FLEET "Announce=8080\nPrivatePorts=no\n", "has PrivatePorts=no"},
        {RUNS FLEET "Announce=80\n", "port 80 of x.service is open to all"},
        {CONTAINER "PublishPort=8080:80\n", "has a port on its host"},
        {CONTAINER "Network=host\n", NULL}, /* Its machine tells on which ports it listens. */
        {CONTAINER "Network=outside\n", "which others can join"},
        {CONTAINER "CgroupsMode=split\n", NULL},
        {CONTAINER "CgroupsMode=no-conmon\n", "runs outside of the unit"},
        {CONTAINER "PodmanArgs=--cgroups enabled\n", "runs outside of the unit"},
        {"[Service]\nExecStart=/usr/bin/docker run -p 80:80 wiki\n", "runs outside of the unit"},
        {"[Service]\nExecStart=/bin/sh -c 'docker compose up'\n", "runs outside of the unit"},
        {"[Service]\nExecStart=docker-compose -f wiki.yaml up\n", "runs outside of the unit"},
        {"[Service]\nExecStart=podman kube play wiki.yaml\n", "runs outside of the unit"},
        {"[Service]\nExecStart=docker-registry serve\n", NULL},
        {"[Service]\nExecStart=podman start -a wiki\n", "runs outside of the unit"},
        {"[Service]\nExecStart=podman run --cgroups=split wiki\n", NULL},
        {"[Service]\nExecStart=podman exec wiki tail -f log\n", NULL},
        {"[Service]\nType=oneshot\nExecStart=docker run wiki migrate\n" FLEET "RunOnce=yes\n", NULL},
        {"[Socket]\nListenStream=8080\n", "that Announce= does not name"},
        {"[Socket]\nListenStream=/run/x\n", NULL},
        {"[Socket]\nListenStream=%t/x\n", NULL},
    };
    struct registry *registry = registry_new();

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(unit_file_freep) struct unit_file *file = parse(rows[i].text);
        _cleanup_(requirements_freep) struct requirements *r = requirements_new(file, "x.service");
        struct err err = {0};
        const int result = point_check_ports(registry, "x.service", r, file, &err);

        if (rows[i].leak == NULL ? result != 0 : result != -EBUSY || strstr(err.text, rows[i].leak) == NULL)
            fail_msg("row %zu: %s", i, err.text);
    }
    registry_free(registry);
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(each_phase_has_its_meaning_and_its_moves),
        cmocka_unit_test(a_word_excludes_its_data_or_its_unit),
        cmocka_unit_test(options_that_cannot_work_are_refused),
        cmocka_unit_test(a_port_that_visitors_can_reach_is_a_leak),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
