/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/builds/builder.h"

#include <fcntl.h>
#include <inttypes.h>

#include "base/alloc.h"
#include "base/architecture.h"
#include "base/times.h"
#include "fleetctl/builds/archive.h"
#include "fleetctl/builds/platform.h"
#include "fleetctl/builds/scratch.h"
#include "fleetctl/program.h"

#define QUERY_MS    120000u
#define RECENT_MS   3600000u
#define IMAGES_KEPT 3u /* For Podman, they are also the build cache. */
#define PIPE_SIZE   (1 << 20)

void build_done(void *data)
{
    struct build *build = data;

    free(build->repository);
    free(build->tag);
    json_decref(build->settings);
    image_files_done(&build->saved);
}

/* ---- the program ---- */

static bool is_installed(const char *program)
{
    _cleanup_(strlist_done) struct strlist directories = {0};

    if (strchr(program, '/') != NULL)
        return access(program, X_OK) == 0;
    strlist_add_split(&directories, getenv("PATH") ?: "/usr/bin", ':');
    for (size_t i = 0; i < directories.count; i++) {
        _cleanup_(freep) char *path = xasprintf("%s/%s", directories.items[i], program);

        if (access(path, X_OK) == 0)
            return true;
    }
    return false;
}

bool builder_is_podman(const struct build *build)
{
    return strstr(basename(build->program), "podman") != NULL;
}

int builder_choose(struct build *build, const struct recipe *recipe, struct err *err)
{
    const char *given = getenv("FLEETCTL_BUILDER") ?: "", *host = getenv("DOCKER_HOST") ?: "";
    const bool prefers_podman = recipe->path != NULL && host[0] == '\0' && is_installed("podman");

    build->program = given[0] != '\0'                            ? given
                     : !prefers_podman && is_installed("docker") ? "docker"
                                                                 : "podman";
    if (!is_installed(build->program))
        return given[0] != '\0'
                   ? err_set(err, -EINVAL,
                             "FLEETCTL_BUILDER names %s, which is not installed: set it to docker or podman",
                             given)
                   : err_set(err, -EINVAL,
                             "this computer has neither Docker nor Podman: install one, or keep the "
                             "cluster's images with apply --no-build");
    /* Users of Podman often set the variable to Podman's own socket. */
    if (given[0] == '\0' && builder_is_podman(build) && host[0] != '\0' && !str_has_prefix(host, "unix:"))
        return err_set(
            err, -EINVAL,
            "DOCKER_HOST needs Docker's client: install it, or build here with FLEETCTL_BUILDER=podman");
    if (recipe->podman_key != NULL && !builder_is_podman(build))
        return err_set(err, -EINVAL,
                       "Docker has no equivalent of %s=: remove it, or set FLEETCTL_BUILDER=podman",
                       recipe->podman_key);
    return 0;
}

static int query(const char *const *argv, struct strbuf *ret, struct err *err)
{
    _cleanup_(strbuf_done) struct strbuf errors = {0};
    const int r = program_run(argv, (const char *const *)environ, QUERY_MS, ret, &errors);
    const char *why = r < 0 ? strerror(-r) : errors.text ?: "";

    strbuf_add(ret, "");
    return r == 0
               ? 0
               : err_set(err, -EIO, "%s %s has failed: %.*s", argv[0], argv[1], (int)strcspn(why, "\n"), why);
}

/* ---- building ---- */

static bool is_empty(const json_t *value)
{
    return !json_is_true(value) && !json_is_number(value) &&
           json_string_length(value) + json_array_size(value) + json_object_size(value) == 0;
}

/* The builders and their versions differ in the empty settings that they print. */
static void take_fingerprint(struct build *build, const json_t *image)
{
    _cleanup_(json_decrefp) json_t *facts =
        json_pack("{s:O*, s:O*, s:O*}", "Layers", json_object_get(json_object_get(image, "RootFS"), "Layers"),
                  "Architecture", json_object_get(image, "Architecture"), "Healthcheck",
                  json_object_get(image, "Healthcheck") ?: json_object_get(image, "HealthCheck"));
    _cleanup_(freep) char *text = NULL;
    char hash[FILE_HASH_SIZE];
    const char *key;
    json_t *value;

    json_object_foreach (json_object_get(image, "Config"), key, value)
        if (!is_empty(value) && !streq(key, "Image")) /* That is the ID of the previous step. */
            json_object_set(facts, key, value);
    text = json_dumps(facts, JSON_COMPACT | JSON_SORT_KEYS);
    file_hash(text, strlen(text), hash);
    memcpy(build->fingerprint, hash, IMAGE_FINGERPRINT_SIZE);
}

static int inspect(struct build *build, const char *platform, struct err *err)
{
    _cleanup_(strbuf_done) struct strbuf output = {0};
    const int r =
        query((const char *[]){build->program, "inspect", "--type=image", build->tag, NULL}, &output, err);
    _cleanup_(json_decrefp) json_t *list = json_loads(output.text, 0, NULL);
    _cleanup_(freep) char *wanted = platform_architecture(platform);
    const json_t *image = json_array_get(list, 0);
    const char *id = ctl_api_text(image, "Id"), *system = ctl_api_text(image, "Os"),
               *architecture = architecture_name(ctl_api_text(image, "Architecture"));

    if (r < 0)
        return r;
    id += str_has_prefix(id, "sha256:") ? strlen("sha256:") : 0;
    if (!file_hash_is_valid(id) || is_empty(json_object_get(json_object_get(image, "RootFS"), "Layers")))
        return err_set(err, -EIO,
                       "%s has built an image without an ID or without files: check the Dockerfile",
                       build->program);
    if (!streq(system, "linux") || !streq(architecture, wanted))
        return err_set(err, -EINVAL,
                       "%s has built an image for %s/%s instead of %s: check the base image and FROM "
                       "--platform, or use apply --pull",
                       build->program, system, architecture, platform);
    memcpy(build->id, id, sizeof build->id);
    take_fingerprint(build, image);
    build->settings = json_incref(json_object_get(image, "Config"));
    return 0;
}

static char *repository_of(const struct recipe *recipe, const struct build_options *options)
{
    _cleanup_(freep) char *real = realpath(recipe->context, NULL),
                          *key = xasprintf("%s %s %s %d", real ?: recipe->context, recipe->name,
                                           options->platform, options->is_copy);
    char hash[FILE_HASH_SIZE];

    file_hash(key, strlen(key), hash);
    return xasprintf("localhost/fleet-build/%.*s", SHORT_ID_SIZE, hash);
}

static void list_options(const struct recipe *recipe, const struct build_options *options,
                         struct strlist *ret)
{
    strlist_take(ret, xasprintf("--platform=%s", options->platform));
    if (recipe->text != NULL || recipe->file != NULL)
        strlist_take(ret, xasprintf("--file=%s", recipe->file ?: "-"));
    if (options->pulls)
        strlist_add(ret, "--pull");
    if (getenv("BUILDX_BUILDER") != NULL) /* Such a builder would keep the result in its cache. */
        strlist_add(ret, "--load");
    for (size_t i = 0; i < recipe->options.count; i++)
        strlist_add(ret, recipe->options.items[i]);
    strlist_take(ret, xasprintf("%s%s", recipe->context[0] == '-' ? "./" : "", recipe->context));
}

int builder_build(struct build *build, const struct recipe *recipe, const struct build_options *options,
                  struct err *err)
{
    _cleanup_(strlist_done) struct strlist words = {0}, environment = {0};
    _cleanup_(closep) int input = recipe->text != NULL ? scratch_open(recipe->text, err) : -1;
    int status;

    if (recipe->text != NULL && input < 0)
        return input;
    build->repository = repository_of(recipe, options);
    /* With a fixed tag, a command could get the image of another one that runs at the same time. */
    build->tag = xasprintf("%s:%" PRIu64 "-%d", build->repository, wall_ms(), (int)getpid());
    strlist_add(&words, build->program);
    strlist_add(&words, "build");
    strlist_take(&words, xasprintf("--tag=%s", build->tag));
    list_options(recipe, options, &words);
    strlist_take(&words, NULL);
    strlist_copy(&environment, &recipe->environment);
    strlist_add(&environment, "BUILDAH_FORMAT=docker"); /* Podman's default drops HEALTHCHECK and SHELL. */
    strlist_add(&environment, "BUILDX_NO_DEFAULT_ATTESTATIONS=1"); /* They give each build another ID. */
    status =
        scratch_wait(scratch_start((const char *const *)words.items, &environment, input, STDERR_FILENO));
    if (status != 0)
        return err_set(err, -EINVAL, "%s build has exited with status %d: see its output above",
                       build->program, status);
    return inspect(build, options->platform, err);
}

int builder_save(struct build *build, const struct manifest *held, struct err *err)
{
    int ends[2], r, status;
    pid_t pid;

    if (pipe2(ends, O_CLOEXEC) < 0)
        return err_set(err, -EIO, "cannot create a pipe: %m");
    (void)fcntl(ends[0], F_SETPIPE_SZ, PIPE_SIZE);
    pid = scratch_start((const char *[]){build->program, "save", build->tag, NULL}, NULL, -1, ends[1]);
    close(ends[1]);
    r = archive_read(ends[0], held, &build->saved, build->id, err);
    close(ends[0]);
    status = scratch_wait(pid);
    if (status != 0 && (r == 0 || r == -ENODATA))
        return err_set(err, -EIO, "%s save has exited with status %d: see its output above", build->program,
                       status);
    return r;
}

/* Whether the command that has made the tag may still run. On a shared builder, its process is not visible.
 * So a recent tag also stays if it takes no space. */
static bool may_be_needed(const char *tag, bool is_free)
{
    char *rest;
    const uint64_t made_ms = strtoull(strrchr(tag, ':') != NULL ? strrchr(tag, ':') + 1 : "", &rest, 10);
    _cleanup_(freep) char *process = xasprintf("/proc/%s", rest + (rest[0] == '-'));

    return made_ms + RECENT_MS > wall_ms() && (is_free || access(process, F_OK) == 0);
}

void builder_prune(struct build *build, const char *in_use)
{
    _cleanup_(strlist_done) struct strlist lines = {0}, kept = {0}, words = {0};
    _cleanup_(strbuf_done) struct strbuf output = {0};

    if (query((const char *[]){build->program, "images", "--format={{.Repository}}:{{.Tag}} {{.ID}}",
                               build->repository, NULL},
              &output, NULL) < 0)
        return;
    strlist_add_split(&lines, output.text, '\n');
    strlist_sort(&lines);
    strlist_add(&words, build->program);
    strlist_add(&words, "rmi");
    for (size_t i = lines.count; i-- > 0;) {
        char *id = lines.items[i];
        const char *tag = strsep(&id, " ");

        if (id == NULL || !str_has_prefix(tag, build->repository)) /* Podman lists all names of an image. */
            continue;
        if (!strlist_has(&kept, id) && (kept.count < IMAGES_KEPT || strstr(in_use, id) != NULL))
            strlist_add(&kept, id);
        else if (!streq(tag, build->tag) && !may_be_needed(tag, strlist_has(&kept, id)))
            strlist_add(&words, tag);
    }
    build->is_first = kept.count == 1;
    if (words.count == 2)
        return;
    strlist_take(&words, NULL);
    (void)query((const char *const *)words.items, &output, NULL); /* A container may still use an image. */
}
