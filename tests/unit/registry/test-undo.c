/* SPDX-License-Identifier: Apache-2.0 */
/* The record of releases, their verdicts, and the choice of what a rollback of the application changes. */
#include <config.h>

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "base/alloc.h"
#include "protocol/message.h"
#include "raftstore/registry/releases/advice.h"
#include "raftstore/registry/releases/undo.h"
#include "raftstore/registry/releases/verdict.h"
#include "raftstore/registry/revision_ranks.h"

#define SHOP    1u
#define SHOP_ID "1"

static void registry_freep(struct registry **registry)
{
    registry_free(*registry);
}

static int submit(struct registry *registry, Fleet__Command *command)
{
    _cleanup_(freep) uint8_t *bytes = NULL;
    size_t size;

    command->format = COMMAND_FORMAT;
    command->wall_ms = 1000 * (registry_version(registry) + 1);
    assert_int_equal(command_encode(command, &bytes, &size), 0);
    return registry_apply(registry, bytes, size)->status;
}

static void set_level(struct registry *registry, unsigned level)
{
    Fleet__SetLevel body = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.level = level;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &body;
    assert_int_equal(submit(registry, &command), 0);
}

/* ---- stories ----
 *
 * A story has commands between semicolons. A unit is a letter, and "a2" is unit a with its second file. The
 * unit j is a job, and t the service of a timer. A word that begins with u is a unit's whole name.
 *
 *      apply a2 -b     changes a, and prunes b; its rollouts succeed
 *      begin a2        the same, but the rollouts run on
 *      part a2         like "apply", with the source ID of all such requests; "other" has another user
 *      move a2         like "apply", but the application has another ID
 *      destroy -a      no apply
 *      restart a       a rolling restart that runs on
 *      done a, lose a  the rollout ends healthy, or with a failed instance
 *      fail a, pause a, resume a
 *      auto a, back a  the leader's rollback, and a user's
 *      undo, undo 2    the rollback of the application
 *      upgrade         to the feature level of the record; the story begins below it */

static char *keep(struct strlist *texts, char *text)
{
    strlist_take(texts, text);
    return text;
}

static int submit_steps(struct registry *registry, Fleet__ChangeRollouts *body)
{
    Fleet__Command command = FLEET__COMMAND__INIT;

    command.body_case = FLEET__COMMAND__BODY_CHANGE_ROLLOUTS;
    command.change_rollouts = body;
    return submit(registry, &command);
}

static void step(struct registry *registry, const char *verb, const char *name)
{
    Fleet__RolloutChange change = FLEET__ROLLOUT_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeRollouts body = FLEET__CHANGE_ROLLOUTS__INIT;

    change.unit = (char *)name;
    change.revision = registry_newest_revision(registry_unit(registry, name))->number;
    change.healthy = streq(verb, "done");
    change.failed = &change.unit;
    change.n_failed = streq(verb, "fail") || streq(verb, "lose") || streq(verb, "auto");
    change.step = FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK;
    if (streq(verb, "done") || streq(verb, "lose")) {
        change.step = FLEET__ROLLOUT_STEP__ROLLOUT_STEP_DONE;
        change.instances = &change.unit;
        change.n_instances = 1;
    } else if (streq(verb, "fail") || streq(verb, "pause")) {
        change.step = FLEET__ROLLOUT_STEP__ROLLOUT_STEP_PAUSE;
    } else if (streq(verb, "resume")) {
        change.step = FLEET__ROLLOUT_STEP__ROLLOUT_STEP_RESUME;
    }
    body.changes = list;
    body.n_changes = 1;
    body.user = (char *)(streq(verb, "back") ? "ann" : "");
    assert_int_equal(submit_steps(registry, &body), 0);
}

static void finish(struct registry *registry, const char *name)
{
    const struct registry_unit *unit = registry_unit(registry, name);

    if (unit != NULL && registry_rollout(unit) != NULL && registry_rollout(unit)->state == ROLLOUT_RUNNING)
        step(registry, "done", name);
}

static void fill_change(const char *verb, const char *word, struct strlist *texts, Fleet__UnitChange *change)
{
    const char *kind = "";
    char *text;

    change->destroy = word[0] == '-';
    change->name = keep(texts, word[0] == 'u' ? xasprintf("%s.service", word)
                                              : xasprintf("%c.service", word[change->destroy]));
    change->restart = streq(verb, "restart");
    change->roll = !change->destroy && word[0] != 'j';
    if (change->destroy || change->restart)
        return;
    if (word[0] == 'j' || word[0] == 't')
        kind = word[0] == 'j' ? "Type=oneshot\n[X-Fleet]\nRunOnce=yes\n" : "Type=oneshot\n";
    text = keep(texts, xasprintf("[Service]\nExecStart=/bin/%s\n%s", word, kind));
    change->has_text = true;
    change->text = message_bytes(text, strlen(text));
    change->desired =
        word[0] == 't' ? FLEET__DESIRED_STATE__DESIRED_LOADED : FLEET__DESIRED_STATE__DESIRED_LAUNCHED;
    change->set = streq(verb, "move") ? SHOP + 1 : SHOP;
}

static void change_units(struct registry *registry, const struct strlist *words)
{
    const char *verb = words->items[0];
    _cleanup_(strlist_done) struct strlist texts = {0};
    _cleanup_(freep) Fleet__UnitChange **list =
        message_list_new(&fleet__unit_change__descriptor, words->count);
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__ReleaseNote note = FLEET__RELEASE_NOTE__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    body.changes = list;
    for (size_t i = 1; i < words->count; i++)
        fill_change(verb, words->items[i], &texts, list[body.n_changes++]);
    body.user = (char *)(streq(verb, "other") ? "bob" : "ann");
    if (streq(verb, "part") || streq(verb, "other"))
        note.source_id = (char *)"one";
    if (!streq(verb, "destroy") && registry_level(registry) >= FEATURE_LEVEL_RELEASE_RECORD)
        body.release = &note;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    assert_int_equal(submit(registry, &command), 0);
    for (size_t i = 0; i < body.n_changes && !streq(verb, "begin") && !streq(verb, "restart"); i++)
        finish(registry, list[i]->name);
}

static int choose(const struct registry *registry, unsigned returns_to, struct undo *ret, struct err *err)
{
    const struct release_list *list = registry_releases(registry, SHOP_ID);
    const int r = undo_choose(registry, list, returns_to, ret, err);

    return r < 0 ? r : undo_check(registry, list, ret, err);
}

/* 'version' is that of the record at the time of the choice. */
static int submit_undo(struct registry *registry, const struct undo *undo, uint64_t version)
{
    _cleanup_(strlist_done) struct strlist names = {0};
    _cleanup_(freep) Fleet__RolloutChange **list =
        message_list_new(&fleet__rollout_change__descriptor, undo->count);
    Fleet__ChangeRollouts body = FLEET__CHANGE_ROLLOUTS__INIT;
    Fleet__ReleaseNote note = FLEET__RELEASE_NOTE__INIT;
    int r;

    for (const struct undo_unit *unit = undo->units; unit < undo->units + undo->count; unit++)
        if (unit->fate == UNDO_GOES_BACK) {
            Fleet__RolloutChange *change = list[body.n_changes++];

            change->unit = keep(&names, xstrdup(unit->name));
            change->revision = unit->from;
            change->back_to = unit->to;
            change->step = FLEET__ROLLOUT_STEP__ROLLOUT_STEP_BACK;
        }
    note.kind = FLEET__RELEASE_KIND__RELEASE_KIND_UNDO;
    note.returns_to = undo->returns_to;
    note.undoes = undo->undoes;
    note.set = SHOP;
    note.if_version = version;
    body.changes = list;
    body.release = &note;
    body.user = (char *)"ann";
    r = submit_steps(registry, &body);
    for (size_t i = 0; i < names.count && r == 0; i++)
        finish(registry, names.items[i]);
    return r;
}

static uint64_t record_version(const struct registry *registry)
{
    return release_list_newest(registry_releases(registry, SHOP_ID))->version;
}

static void run_command(struct registry *registry, const char *text)
{
    static const char *const steps[] = {"done", "lose", "fail", "pause", "resume", "auto", "back"};
    _cleanup_(strlist_done) struct strlist words = {0};
    _cleanup_(undo_done) struct undo undo = {0};

    strlist_add_split(&words, text, ' ');
    if (streq(words.items[0], "upgrade")) {
        set_level(registry, FEATURE_LEVEL_RELEASE_RECORD);
    } else if (streq(words.items[0], "undo")) {
        const unsigned number = words.count > 1 ? (unsigned)strtoul(words.items[1], NULL, 10) : 0;

        assert_int_equal(choose(registry, number, &undo, NULL), 0);
        assert_int_equal(submit_undo(registry, &undo, record_version(registry)), 0);
    } else if (STR_INDEX(steps, words.items[0]) >= 0) {
        _cleanup_(freep) char *name = xasprintf("%s.service", words.items[1]);

        step(registry, words.items[0], name);
    } else {
        change_units(registry, &words);
    }
}

/* Each story goes on with a registry that is restored from a backup. */
static void restore(struct registry *registry)
{
    struct registry_snapshot *snapshot = registry_snapshot_for_backup(registry);
    _cleanup_(strbuf_done) struct strbuf bytes = {0};

    assert_null(registry_find_outdated(registry));
    for (size_t i = 0; i < snapshot->count; i++)
        strbuf_add_bytes(&bytes, snapshot->pieces[i].base, snapshot->pieces[i].size);
    registry_snapshot_free(registry, snapshot);
    assert_int_equal(registry_restore(registry, bytes.text, bytes.size, NULL), 0);
}

static struct registry *tell(const char *story)
{
    _cleanup_(strlist_done) struct strlist commands = {0};
    struct registry *registry = registry_new();

    set_level(registry, FEATURE_LEVEL_RELEASE_RECORD - (strstr(story, "upgrade") != NULL));
    strlist_add_split(&commands, story, ';');
    for (size_t i = 0; i < commands.count; i++) {
        run_command(registry, commands.items[i]);
        restore(registry);
    }
    return registry;
}

/* ---- the choice ---- */

/* "to 1: a1 j:job": the release to which it returns, the files that come back, and the units that stay. "a1!"
 * has skipped a failed revision. */
static char *describe_choice(const struct registry *registry, unsigned returns_to)
{
    static const char *const fates[] = {
        [UNDO_JOB] = "job",   [UNDO_ADDED] = "added",      [UNDO_REMOVED] = "removed",
        [UNDO_GONE] = "gone", [UNDO_ROLLED_BACK] = "auto", [UNDO_UNCHANGED] = "same",
    };
    _cleanup_(undo_done) struct undo undo = {0};
    struct strbuf text = {0};
    struct err err = {0};

    if (choose(registry, returns_to, &undo, &err) < 0)
        return xasprintf("refused: %s", err.text);
    strbuf_addf(&text, "to %u:", undo.returns_to);
    for (const struct undo_unit *unit = undo.units; unit < undo.units + undo.count; unit++) {
        const char *file;

        if (unit->fate != UNDO_GOES_BACK) {
            strbuf_addf(&text, " %c:%s", unit->name[0], fates[unit->fate]);
            continue;
        }
        file = registry_revision(registry_unit(registry, unit->name), unit->to)->content->text;
        file = strstr(file, "/bin/") + strlen("/bin/");
        strbuf_addf(&text, " %.*s%s", (int)strcspn(file, "\n"), file, unit->skips ? "!" : "");
    }
    return strbuf_take(&text);
}

#define TEN_OF_A \
    "apply a2; apply a3; apply a4; apply a5; apply a6; apply a7; apply a8; apply a9; apply a10; apply a11"

/* clang-format off */
static const struct {
    const char *story;
    unsigned returns_to;
    const char *choice; /* Of a refusal: a part of its text. */
} choices[] = {
    /* The newest release, and no other unit. */
    {"apply a1 b1 d1; apply d2; apply a2 b2 d2", 0, "to 2: a1 b1"},
    {"apply a1 b1; apply a2; apply a2 b1", 0, "to 1: a1"},
    {"apply a1 b1; apply a2; restart b; done b; restart a; done a", 0, "to 1: a1"},
    {"apply a1; restart a; done a; apply a2", 0, "to 1: a1"},
    {"apply a1 b1; begin a2 b2; fail a", 0, "to 1: a1 b1"},
    {"apply a1 b1; part a2; part b2", 0, "to 1: a1 b1"},
    {"apply a1; part a2; part a3", 0, "to 2: a2"},
    {"apply a1 b1; part a2; other b2", 0, "to 2: b1"},
    {"apply a1 b1 c1; part a2; apply c2; part b2", 0, "to 3: b1"},
    /* Further back. */
    {"apply a1 b1; apply b2; apply a2; undo", 0, "to 1: b1"},
    {"apply a1; apply a2; apply a3; undo; apply a4; undo", 0, "to 1: a1"},
    {"apply a1; apply a2; undo", 0, "to 0: a:added"},
    {"apply a1; apply a2; apply a3; undo; undo; undo 3", 0, "to 2: a2"},
    {"apply a1 b1; apply a2; begin b2; auto b; done b; apply a3; undo", 0, "to 1: a1"},
    {"apply a1 b1; apply a2; apply c1; apply b2; undo", 0, "to 2: c:added"},
    {"apply a1 b1; apply a2 b2; back a; done a", 0, "to 2: a2"},
    /* A release by its number. */
    {"apply a1 b1 d1; apply d2; apply a2; apply a3 b2", 2, "to 2: a1 b1"},
    {"apply a1 b1; apply a2 b2; back a; done a", 1, "to 1: a:same b1"},
    {"apply a1; apply a2; undo", 2, "to 2: a2"},
    {"apply a1; apply a2", 2, "to 2:"},
    {"apply a1; apply a2 b1; apply -b", 1, "to 1: a1"},
    {"apply a1; apply a2", 3, "refused: there is no release 3"},
    {"apply a1; begin a2; fail a; apply a3", 2, "which came with release 2, was never healthy"},
    {"apply a1; begin a2; auto a; done a; apply a3", 2, "to 2: a1"},
    /* After an automatic rollback. */
    {"apply a1; apply a2; begin a3; auto a", 0, "to 2: a:auto"},
    {"apply a1 b1; begin a2 b2; auto a", 0, "to 1: a:auto b1"},
    {"apply a1; begin a2; begin a3; auto a", 0, "to 2: a:auto"},
    {"apply a1; begin a2; auto a; done a; apply a3", 0, "to 2: a1"},
    /* No failed revision. */
    {"apply a1; begin a2; fail a; apply a3", 0, "to 2: a1!"},
    {"apply a1; begin a2; lose a; apply a3", 0, "to 2: a1!"},
    {"apply a1; begin a2; restart a; fail a; apply a3", 0, "to 2: a1!"},
    {"apply a1; begin a2; fail a; restart a; done a; apply a3", 0, "to 2: a2"},
    {"apply a1; begin a2; fail a; resume a; done a; apply a3", 0, "to 2: a2"},
    {"apply a1; begin a2; apply a3", 0, "to 2: a2"},
    {"apply a1; begin a2; pause a; apply a3", 0, "to 2: a2"},
    {"apply a1; begin a2; fail a; back a; done a", 0, "to 2: a:same"},
    {"apply a1; begin a2; fail a; apply a3; undo", 0, "to 0: a:added"},
    {"apply a1; begin a2; begin a3; fail a; apply a4", 0, "to 3: a1!"},
    {"apply a1; begin a2; apply a3; begin a2; fail a; apply a4", 2, "which came with release 2, was never healthy"},
    {"apply a1; begin a2; apply a3; apply a2; restart a; fail a; apply a4", 2, "to 2: a2"},
    {"begin a1; fail a; apply a2", 0, "its history lacks the last healthy one before that"},
    /* What stays. */
    {"apply a1 j1 t1; apply a2 j2 t2", 0, "to 1: a1 j:job t1"},
    {"apply a1 b1; apply a2 c1 -b", 0, "to 1: a1 c:added b:removed"},
    {"apply a1 b1; apply a2 b2; destroy -b", 0, "to 1: a1 b:gone"},
    {"apply a1 b1; apply a2 b2; move b2", 0, "to 1: a1 b:gone"},
    {"apply a1 b1; apply a2 b2; destroy -b; apply a3 b3; undo", 0, "to 1: a1 b:gone"},
    {"apply a1 b1; apply b2; apply -b; apply b3", 1, "to 1: b:added"},
    /* The history has ten revisions. */
    {"apply a1; " TEN_OF_A, 2, "to 2: a2"},
    {"apply a1; " TEN_OF_A, 1, "had revision 1 before release 2, and its history no longer has that"},
    /* Revisions from before the record. */
    {"apply a1 b1 d1; apply d2; apply a2 b2; upgrade", 0, "to 2: a1 b1"},
    {"apply a1 b1 d1; apply d2; apply a2 b2; upgrade; undo", 0, "to 1: d1"},
    {"apply a1 b1; apply a2; restart b; done b; upgrade", 0, "to 1: a1"},
    {"apply a1 b1; begin a2 b2; pause a; resume a; upgrade", 0, "to 1: b1 a1"},
    {"apply a1 b1; begin a2; pause a; apply b2; resume a; upgrade", 0, "to 2: b1"},
    {"apply a1; apply a2; begin a3; auto a; upgrade", 0, "to 2: a:auto"},
    {"apply a1; begin a2; fail a; apply a3; upgrade", 0, "to 2: a1!"},
    {"apply a1; apply a2; upgrade; apply a3; undo", 0, "to 1: a1"},
};
/* clang-format on */

static void test_choices(void **state)
{
    unsigned wrong = 0;

    for (size_t i = 0; i < ARRAY_SIZE(choices); i++) {
        _cleanup_(registry_freep) struct registry *registry = tell(choices[i].story);
        _cleanup_(freep) char *choice = describe_choice(registry, choices[i].returns_to);

        if (str_has_prefix(choice, "refused") ? strstr(choice, choices[i].choice) != NULL
                                              : streq(choice, choices[i].choice))
            continue;
        print_error("%s: \"%s\", not \"%s\"\n", choices[i].story, choice, choices[i].choice);
        wrong++;
    }
    assert_int_equal(wrong, 0);
}

/* ---- the record ---- */

static void test_verdicts(void **state)
{
    /* The verdicts from the first release on. "done<3" was undone by release 3. */
    static const char *const cases[][2] = {
        {"apply a1 j1; begin a2", "done running"},
        {"apply a1 b1; begin a2 b2; done a; pause b", "done paused"},
        {"apply a1 b1; begin a2 b2; fail a", "done failed"},
        {"apply a1; begin a2; fail a; resume a; done a", "done done"},
        {"apply a1; begin a2; lose a", "done failed"},
        {"apply a1 b1; begin a2 b2; auto a; done a", "done rolled-back"},
        {"apply a1; begin a2; begin a3; fail a; apply a4", "done replaced failed done"},
        {"apply a1; begin a2; restart a", "done running"},
        {"apply a1; apply a2; restart a; fail a", "done done"},
        {"apply a1; apply a2; apply a3; undo; undo", "done done<5 done<4 done done"},
        {"apply a1; apply a2; undo; undo 2", "done done done done"},
        {"apply a1; begin a2; auto a; done a; apply a3; undo 1", "done rolled-back done<4 done"},
        {"apply a1; apply a2; begin a3; auto a; done a; apply a4; undo; undo",
         "done done<6 rolled-back done<5 done done"},
        {"apply a1 b1; begin a2 b2; done b; auto a; done a; undo", "done rolled-back<3 done"},
        {"apply a1 b1; begin a2 b2; done b; auto a; done a; apply a3; undo 1",
         "done rolled-back<4 done<4 done"},
        {"apply a1 b1; apply -b; destroy -a; apply a2", "done"},
        {"apply a1 b1; apply b2; destroy -b", "unknown unknown"},
        {"apply a1; begin a2; apply a3; upgrade", "done replaced done"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(cases); i++) {
        _cleanup_(registry_freep) struct registry *registry = tell(cases[i][0]);
        const struct release_list *list = registry_releases(registry, SHOP_ID);
        _cleanup_(freep) char *verdicts = NULL;
        struct strbuf text = {0};

        for (const struct registry_release *at = list->items; at < list->items + list->count; at++) {
            strbuf_addf(&text, " %s", release_verdict_to_string(release_judge(registry, at).verdict));
            if (release_undone_by(registry, list, at) != NULL)
                strbuf_addf(&text, "<%u", release_undone_by(registry, list, at)->number);
        }
        verdicts = strbuf_take(&text);
        if (!streq(verdicts + 1, cases[i][1]))
            fail_msg("%s:%s", cases[i][0], verdicts);
    }
}

/* The first file of c has failed, so the rollback of the second release is refused. */
static void test_the_advice_is_not_refused_at_any_size(void **state)
{
    static const unsigned further_counts[] = {0, 254, 255};

    for (size_t i = 0; i < ARRAY_SIZE(further_counts); i++) {
        _cleanup_(registry_freep) struct registry *registry = tell("begin a1 c1; done a; fail c; part a2 c2");
        const struct release_list *list;
        _cleanup_(freep) char *argument = NULL;

        for (unsigned n = 0; n < further_counts[i]; n++) {
            _cleanup_(freep) char *command = xasprintf("part u-%u", n);

            run_command(registry, command);
        }
        list = registry_releases(registry, SHOP_ID);
        assert_int_equal(name_map_count(&release_list_newest(list)->units), further_counts[i] + 2);
        assert_true(undo_is_refused(registry, release_list_newest(list)));
        argument = release_rollback_argument(registry, registry_unit(registry, "a.service"));
        assert_string_equal(argument, "a.service");
    }
}

static void test_the_record_follows_its_application(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = tell("apply a1 b1; apply a2; apply c1 -a -b");

    assert_int_equal(registry_releases(registry, SHOP_ID)->count, 3);
    run_command(registry, "move c2");
    restore(registry);
    assert_null(registry_releases(registry, SHOP_ID));
    assert_int_equal(registry_releases(registry, "2")->count, 4);
    run_command(registry, "destroy -c");
    assert_int_equal(name_map_count(registry_all_releases(registry)), 0);
}

static void test_the_record_is_bounded(void **state)
{
    _cleanup_(registry_freep) struct registry *registry = tell("apply a0");
    const struct release_list *list;

    for (unsigned i = 1; i < 100; i++) {
        _cleanup_(freep) char *command = xasprintf("apply a%u", i);

        run_command(registry, command);
    }
    restore(registry);
    list = registry_releases(registry, SHOP_ID);
    assert_int_equal(list->count, RELEASES_MAX);
    assert_int_equal(release_list_newest(list)->number, 100);
}

static void test_a_release_that_arrives_meanwhile_refuses_the_rollback(void **state)
{
    static const char *const arrivals[] = {"apply b2", "part b2"};

    for (size_t i = 0; i < ARRAY_SIZE(arrivals); i++) {
        _cleanup_(registry_freep) struct registry *registry = tell("apply a1 b1; part a2");
        _cleanup_(undo_done) struct undo undo = {0};
        const uint64_t version = record_version(registry);

        assert_int_equal(choose(registry, 0, &undo, NULL), 0);
        run_command(registry, arrivals[i]);
        undo.units[0].name = "a.service";
        assert_int_equal(submit_undo(registry, &undo, version), -ESTALE);
    }
}

static void test_a_low_disk_spares_what_the_rollback_chooses(void **state)
{
    static const struct {
        const char *story;
        unsigned way_back, history; /* Revisions of unit a. */
    } rows[] = {
        {"apply a1; apply a2; apply a3", 2, 1},
        {"apply a1; apply a2; apply a3; apply a4; undo", 2, 1},
        {"apply a1; apply a2; begin a3; apply a4", 3, 1},
        {"apply a1 b1; apply a2; apply a3; apply a4; undo; apply b2", 2, 1},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
        _cleanup_(registry_freep) struct registry *registry = tell(rows[i].story);
        const struct registry_unit *unit = registry_unit(registry, "a.service");

        assert_false(
            rank_yields_to_disk(revision_rank(registry, unit, registry_revision(unit, rows[i].way_back))));
        assert_int_equal(revision_rank(registry, unit, registry_revision(unit, rows[i].history)),
                         RANK_HISTORY);
    }
}

int main(void)
{
    const struct CMUnitTest tests[] = {
        cmocka_unit_test(test_choices),
        cmocka_unit_test(test_verdicts),
        cmocka_unit_test(test_the_advice_is_not_refused_at_any_size),
        cmocka_unit_test(test_a_low_disk_spares_what_the_rollback_chooses),
        cmocka_unit_test(test_the_record_follows_its_application),
        cmocka_unit_test(test_the_record_is_bounded),
        cmocka_unit_test(test_a_release_that_arrives_meanwhile_refuses_the_rollback),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
