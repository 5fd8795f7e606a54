/* SPDX-License-Identifier: Apache-2.0 */
/* The files of units in the API, and how long the registry keeps them. */
#include <config.h>

#include <string.h>

#include "base/alloc.h"
#include "protocol/base64.h"
#include "protocol/variables_file.h"
#include "raftstore/registry/files.h"
#include "tests/unit/support/api-world.h"

#define USES_CONF OPTION("Service", "ExecStart", "/bin/web %Y/conf")

/* A manifest with one file. */
struct sample {
    char file[FILE_HASH_SIZE], manifest[FILE_HASH_SIZE];
};

static void upload(struct world *world, const void *bytes, size_t size, char ret[static FILE_HASH_SIZE])
{
    _cleanup_(freep) char *text = base64_from_bytes(bytes, size),
                          *body = xasprintf("{\"files\":[\"%s\"]}", text);

    file_hash(bytes, size, ret);
    ask(world, "POST", V1 "/files", body);
    assert_int_equal(world->status, 204);
}

static struct sample upload_manifest(struct world *world, const char *path, const char *text)
{
    _cleanup_(freep) char *manifest = NULL;
    struct sample sample;

    file_hash(text, strlen(text), sample.file);
    manifest = xasprintf("file small %s %zu %s", sample.file, strlen(text), path);
    upload(world, manifest, strlen(manifest) + 1, sample.manifest);
    return sample;
}

static struct sample upload_conf(struct world *world, const char *text)
{
    struct sample sample = upload_manifest(world, "conf", text);

    upload(world, text, strlen(text), sample.file);
    return sample;
}

/* 'before': other items of the request. 'more': other members of it. */
static void post(struct world *world, const char *before, const char *name, const char *manifest,
                 const char *more)
{
    _cleanup_(freep) char *body = xasprintf(
        "{\"units\":[%s{\"name\":\"%s\",\"options\":[%s," OPTION("X-Fleet-Files", "Manifest", "%s") "]}]%s}",
        before, name, USES_CONF, manifest, more);

    ask(world, "POST", V1 "/units", body);
}

static void store(struct world *world, const char *name, const struct sample *sample)
{
    post(world, "", name, sample->manifest, "");
    assert_int_equal(world->status, 200);
}

static bool has(const struct registry *registry, const struct sample *sample)
{
    const bool has_file = registry_file(registry, sample->file) != NULL;

    assert_int_equal(registry_file(registry, sample->manifest) != NULL, has_file);
    return has_file;
}

static void test_files_live_as_long_as_a_revision_names_them(void **state)
{
    struct world *world = *state;
    const struct sample one = upload_conf(world, "one"), empty = upload_conf(world, "");
    _cleanup_(freep) char *path = xasprintf(V1 "/files/%s", one.file),
                          *question = xasprintf("{\"hashes\":[\"%s\"]}", one.file);

    ask(world, "POST", V1 "/missing-files", question);
    assert_has(world, one.file);
    store(world, "a.service", &one);
    store(world, "b.service", &one);
    store(world, "a.service", &empty);
    ask(world, "POST", V1 "/missing-files", question);
    assert_string_equal(world->body, "{\"missing\":[]}");
    ask(world, "DELETE", V1 "/units/b.service", NULL);
    assert_get(world, path, NULL, "{\"data\":\"b25l\"}");
    ask(world, "DELETE", V1 "/units/a.service", NULL);
    assert_false(has(world->registry, &one) || has(world->registry, &empty));
    ask(world, "GET", path, NULL);
    assert_int_equal(world->status, 404);
}

static void test_only_operators_read_private_variables(void **state)
{
    static const enum pki_role roles[] = {PKI_ROLE_VIEWER, PKI_ROLE_OPERATOR};
    struct world *world = *state;
    _cleanup_(freep) char *private = variables_file_encode(&(struct variables_file){0});
    const char *const texts[] = {"A=b\n", private};

    for (size_t i = 0; i < ARRAY_SIZE(texts); i++)
        for (size_t j = 0; j < ARRAY_SIZE(roles); j++) {
            const struct access_caller caller = {.kind = ACCESS_LOCAL, .uid = 1000, .role = roles[j]};
            const struct sample sample = upload_conf(world, texts[i]);
            _cleanup_(freep) char *path = xasprintf(V1 "/files/%s", sample.file);

            ask_raw(world, &(struct ask){.method = "GET", .path = path, .caller = &caller});
            assert_int_equal(world->status, texts[i] == private && roles[j] == PKI_ROLE_VIEWER ? 403 : 200);
        }
}

static void test_a_renamed_unit_keeps_its_files(void **state)
{
    struct world *world = *state;
    const struct sample one = upload_conf(world, "one");

    store(world, "a.service", &one);
    post(world, "{\"name\":\"a.service\",\"destroy\":true},", "b.service", one.manifest, "");
    assert_int_equal(world->status, 200);
    assert_non_null(registry_manifest_of(registry_unit(world->registry, "b.service")->content));
}

static void test_unused_uploads_expire(void **state)
{
    struct world *world = *state;
    const struct sample unused = upload_conf(world, "unused"), used = upload_conf(world, "used");

    world->now_ms += REGISTRY_UPLOAD_MS - 1;
    store(world, "a.service", &used);
    assert_true(has(world->registry, &unused));
    world->now_ms += 2;
    put(world, "b.service", "{" PLAIN "}", 201);
    assert_true(has(world->registry, &used) && !has(world->registry, &unused));
}

static void test_refusals(void **state)
{
    static const char outside[] = "directory ../etc";
    struct world *world = *state;
    const struct sample lacking = upload_manifest(world, "conf", "lost"),
                        other = upload_manifest(world, "other", "x");
    char hash[FILE_HASH_SIZE];

    post(world, "", "a.service", lacking.manifest, "");
    assert_error(world, 400, "unit a.service: the cluster does not have its file conf");
    post(world, "", "a.service", lacking.file, "");
    assert_error(world, 400, "unit a.service: the cluster does not have its files");
    post(world, "", "a.service", lacking.file, ",\"dryRun\":true");
    assert_int_equal(world->status, 200);
    post(world, "", "a.service", "../../etc", "");
    assert_error(world, 400, "unit a.service: [X-Fleet-Files] must");
    upload(world, "x", 1, hash);
    post(world, "", "a.service", other.manifest, "");
    assert_error(world, 400, "unit a.service: ExecStart= names %Y/conf: no such file");
    upload(world, outside, sizeof outside, hash);
    post(world, "", "a.service", hash, "");
    assert_int_equal(world->status, 400);
    assert_has(world, "../etc: the path is absolute, or has");
    put(world, "a.service", "{\"options\":[" USES_CONF "]}", 400);
    assert_has(world, "the request has no files");
    assert_null(registry_unit(world->registry, "a.service"));
    ask(world, "POST", V1 "/files", "{\"files\":[\"*\"]}");
    assert_int_equal(world->status, 400);
    ask(world, "POST", V1 "/missing-files", "{\"hashes\":[\"abc\"]}");
    assert_int_equal(world->status, 400);
}

/* The unit passed the leader's check, and then an earlier command removed the last user of its files. */
static void test_files_that_go_before_the_command_refuse_it(void **state)
{
    struct world *world = *state;
    const struct sample one = upload_conf(world, "one");
    _cleanup_(freep) char *text = NULL;
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT, *list[] = {&change};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    struct registry_snapshot *snapshot;
    _cleanup_(freep) uint8_t *bytes = NULL;
    size_t size;

    store(world, "a.service", &one);
    text = xstrdup(registry_unit(world->registry, "a.service")->content->text);
    snapshot = registry_snapshot_new(world->registry); /* Only some replicas write one just now. */
    ask(world, "DELETE", V1 "/units/a.service", NULL);
    change.name = "b.service";
    change.has_text = true;
    change.text = (ProtobufCBinaryData){.len = strlen(text), .data = (uint8_t *)text};
    body.changes = list;
    body.n_changes = 1;
    command.format = COMMAND_FORMAT;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    assert_int_equal(command_encode(&command, &bytes, &size), 0);
    assert_int_equal(registry_apply(world->registry, bytes, size)->status, -EINVAL);
    registry_snapshot_free(world->registry, snapshot);
}

static void test_a_unit_from_before_files_stays_valid(void **state)
{
    struct world *world = *state;
    Fleet__SetLevel level = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;

    put(world, "old@.service", "{\"options\":[" USES_CONF "]}", 201);
    ask(world, "POST", V1 "/missing-files", "{}");
    assert_int_equal(world->status, 409);
    level.level = FEATURE_LEVEL;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &level;
    world_apply(world, &command);
    put(world, "old@1.service", "{\"options\":[" USES_CONF "]}", 201);
    put(world, "old@.service", "{\"options\":[" USES_CONF "," OPTION("Service", "Nice", "1") "]}", 201);
    put(world, "new.service", "{\"options\":[" USES_CONF "]}", 400);
}

/* An older leader stores the output of a newer "fleetctl cat" like any other text. */
static void test_a_unit_that_was_stored_before_its_files_gets_them(void **state)
{
    struct world *world = *state;
    Fleet__UnitChange change = FLEET__UNIT_CHANGE__INIT, *changes[] = {&change};
    Fleet__ChangeUnits body = FLEET__CHANGE_UNITS__INIT;
    Fleet__SetLevel level = FLEET__SET_LEVEL__INIT;
    Fleet__Command command = FLEET__COMMAND__INIT;
    _cleanup_(freep) char *manifest = NULL, *text = NULL;
    struct sample sample;

    file_hash("one", 3, sample.file);
    manifest = xasprintf("file small %s 3 conf", sample.file);
    file_hash(manifest, strlen(manifest) + 1, sample.manifest);
    text = xasprintf("[Service]\nExecStart=/bin/web %%Y/conf\n\n[X-Fleet-Files]\nManifest=%s\n",
                     sample.manifest);
    change.name = "a.service";
    change.has_text = true;
    change.text = (ProtobufCBinaryData){.len = strlen(text), .data = (uint8_t *)text};
    body.changes = changes;
    body.n_changes = 1;
    command.body_case = FLEET__COMMAND__BODY_CHANGE_UNITS;
    command.change_units = &body;
    world_apply(world, &command);
    level.level = FEATURE_LEVEL;
    command.body_case = FLEET__COMMAND__BODY_SET_LEVEL;
    command.set_level = &level;
    world_apply(world, &command);

    upload_conf(world, "one");
    assert_non_null(registry_manifest_of(registry_unit(world->registry, "a.service")->content));
    ask(world, "DELETE", V1 "/units/a.service", NULL);
    assert_false(has(world->registry, &sample));
}

static void take_bytes(struct registry *registry, struct registry_snapshot *snapshot, struct strbuf *ret)
{
    for (size_t i = 0; i < snapshot->count; i++)
        strbuf_add_bytes(ret, snapshot->pieces[i].base, snapshot->pieces[i].size);
    registry_snapshot_free(registry, snapshot);
}

static void test_snapshots_and_backups(void **state)
{
    struct world *world = *state;
    const struct sample used = upload_conf(world, "in use"), unused = upload_conf(world, "unused");
    _cleanup_(strbuf_done) struct strbuf snapshot = {0}, again = {0}, backup = {0};
    struct registry *other = registry_new();

    store(world, "a.service", &used);
    take_bytes(world->registry, registry_snapshot_new(world->registry), &snapshot);
    take_bytes(world->registry, registry_snapshot_for_backup(world->registry), &backup);
    assert_int_equal(registry_restore(other, snapshot.text, snapshot.size, NULL), 0);
    assert_true(has(other, &used) && has(other, &unused));
    take_bytes(other, registry_snapshot_new(other), &again);
    assert_int_equal(again.size, snapshot.size);
    assert_memory_equal(again.text, snapshot.text, snapshot.size);

    assert_int_equal(registry_restore(other, backup.text, backup.size, NULL), 0);
    assert_true(has(other, &used) && !has(other, &unused));
    assert_string_equal(registry_manifest_of(registry_unit(other, "a.service")->content)->entries[0].path,
                        "conf");
    for (size_t i = 0; i < backup.size; i++)
        if (str_has_prefix(backup.text + i, "in use"))
            backup.text[i] = 'I';
    assert_int_equal(registry_restore(other, backup.text, backup.size, NULL), -EBADMSG);
    registry_free(other);
}

#define NEWEST(name) cmocka_unit_test_setup_teardown(name, world_setup_newest, world_teardown)

int main(void)
{
    const struct CMUnitTest tests[] = {
        NEWEST(test_files_live_as_long_as_a_revision_names_them),
        NEWEST(test_only_operators_read_private_variables),
        NEWEST(test_a_renamed_unit_keeps_its_files),
        NEWEST(test_unused_uploads_expire),
        NEWEST(test_refusals),
        NEWEST(test_files_that_go_before_the_command_refuse_it),
        TEST(test_a_unit_from_before_files_stays_valid),
        TEST(test_a_unit_that_was_stored_before_its_files_gets_them),
        NEWEST(test_snapshots_and_backups),
    };

    return cmocka_run_group_tests(tests, NULL, NULL);
}
