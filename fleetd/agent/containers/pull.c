/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/containers/pull.h"

#include <sys/param.h>

#include "base/alloc.h"
#include "base/file.h"
#include "fleetd/agent/containers/disk.h"
#include "fleetd/agent/containers/graph_root.h"
#include "fleetd/agent/containers/image_index.h"
#include "fleetd/agent/containers/owned.h"

#define SEEN_MAX 1024u

#define INDEX_SIZE_MAX (512u * 1024) /* A larger one would hold up the event loop. */
/* This file has the graph root while its index agrees with Podman. It outlasts fleetd, so that the next one
 * joins a pull (task.h). */
#define AGREEMENT_FILE "indexed-root"

/* Podman's status does not tell why a pull has failed, and it deletes the pieces at once. So the disk counts
 * as the cause if a measurement during the pull has found less than this. */
#define NEARLY_FULL_BYTES (UINT64_C(512) << 20)
/* A mirror pauses when its spare copy yields, so that needs better evidence. An image that never fits may
 * cause it only once in a while. */
#define FULL_BYTES      (UINT64_C(96) << 20)
#define SPARES_PAUSE_MS (10u * 60 * 1000)

enum pull_state {
    PULL_LOOKING,
    PULL_PULLING,
    PULL_INSPECTING,
    PULL_DESCRIBING,
    PULL_COMPARING,
    PULL_VERIFYING,
};

struct image_pull {
    struct agent *agent;
    char *local, *source;
    bool resolves;
    struct podman_options options;
    ProtobufCBinaryData registry_auth;
    void (*wake)(void *data);
    void *data;

    enum prepare_result result;
    enum pull_state state;
    struct podman_task *task;
    char *text;
    char *root;      /* Of Podman's store; NULL: the options may choose another one. */
    bool uses_index; /* PULLING prints the index instead of Podman's listing. */
    char *listing;   /* The host's images before the pull; NULL: unknown. */
    bool doubts_listing;
    char *record; /* The image's in the index, after the pull; or NULL. */
    struct image image;
    char *tag_list;        /* The output of DESCRIBING; NULL: digests are not compared. */
    size_t digest;         /* The index of the image's digest that is tried, or was found. */
    uint64_t least_free;   /* The fewest bytes that the disk had during this attempt. */
    enum pull_claim claim; /* The latest one. */
    uint64_t resume_ms;    /* It has no task, and waits for space at least until then; 0: it does not. */
    struct image_pull *prev, *next;
};

/* ---- images that were seen ---- */

static void seen_free(struct agent *agent, struct image *seen)
{
    image_done(seen);
    name_map_remove(&agent->podman.seen, seen);
}

static void note_seen(struct agent *agent, const struct podman_options *options, const char *local,
                      const struct image *image)
{
    _cleanup_(freep) char *key = podman_image_key(options, local);
    struct image *seen;

    if (key == NULL)
        return;
    seen = name_map_get(&agent->podman.seen, key);
    if (seen != NULL || name_map_count(&agent->podman.seen) == SEEN_MAX)
        seen_free(agent, seen != NULL ? seen : name_map_first(&agent->podman.seen));
    image_copy(NAME_MAP_ENSURE(&agent->podman.seen, key, struct image), image);
}

const struct image *image_seen(struct agent *agent, const struct podman_options *options, const char *local)
{
    _cleanup_(freep) char *key = podman_image_key(options, local);
    const struct image *seen;

    if (key == NULL)
        return NULL;
    seen = name_map_get(&agent->podman.seen, key);
    return seen != NULL && seen->layer != NULL && access(seen->layer, F_OK) == 0 ? seen : NULL;
}

void image_forget_seen(struct agent *agent, const char *id)
{
    NAME_MAP_FOREACH (struct image, seen, &agent->podman.seen)
        if (id == NULL || streq(seen->id, id))
            seen_free(agent, seen);
}

/* ---- the index ---- */

static char *read_index(const struct image_pull *pull)
{
    _cleanup_(freep) char *path = pull->root != NULL ? xasprintf("%s" IMAGE_INDEX_PATH, pull->root) : NULL;
    char *index = NULL;

    if (path != NULL)
        (void)file_read(path, INDEX_SIZE_MAX, &index, NULL);
    return index;
}

/* The task itself takes the listing, because it may have to wait for others. */
static void add_listing(struct image_pull *pull, struct unit_file *service)
{
    _cleanup_(freep) char *agreed = podman_file_read(pull->agent->podman.directory, AGREEMENT_FILE),
                          *index = agreed != NULL ? read_index(pull) : NULL, *path = NULL;

    /* It must still be readable after the pull. */
    pull->uses_index = index != NULL && strlen(index) <= INDEX_SIZE_MAX / 2 && streq(agreed, pull->root);
    if (!pull->uses_index) {
        podman_add_command(service, &pull->options, IMAGE_LIST_VERB, IMAGE_LIST_FORMAT, NULL);
        return;
    }
    path = xasprintf("%s" IMAGE_INDEX_PATH, pull->root);
    podman_add_file(service, path);
}

/* Returns whether Podman has described the image before, when it had the same record. */
static bool recall_image(struct image_pull *pull, const char *id)
{
    _cleanup_(freep) char *index = read_index(pull);
    const struct image *seen;

    pull->record = image_index_record(index, id);
    if (!pull->uses_index || pull->listing == NULL || pull->record == NULL)
        return false;
    seen = image_seen(pull->agent, &pull->options, pull->record);
    if (seen == NULL || !image_index_agrees(index, pull->root, seen))
        return false;
    image_copy(&pull->image, seen);
    return true;
}

/* Podman has just described the image. An index that lacks it is of another store, and so was the listing. */
static void compare_index(struct image_pull *pull)
{
    const char *directory = pull->agent->podman.directory;
    _cleanup_(freep) char *index = read_index(pull), *record = image_index_record(index, pull->image.id);

    if (pull->root == NULL)
        return;
    if (pull->uses_index && record == NULL)
        free(TAKE_PTR(pull->listing));
    if (pull->listing == NULL || !image_index_agrees(index, pull->root, &pull->image)) {
        podman_file_remove(directory, AGREEMENT_FILE);
        pull->doubts_listing = pull->uses_index;
        return;
    }
    (void)podman_file_write(directory, AGREEMENT_FILE, pull->root, strlen(pull->root), NULL);
    if (pull->record != NULL && streq(record, pull->record))
        note_seen(pull->agent, &pull->options, record, &pull->image);
}

/* ---- tasks ---- */

static void __attribute__((format(printf, 3, 4)))
set_result(struct image_pull *pull, enum prepare_result result, const char *format, ...)
{
    va_list ap;

    free(pull->text);
    va_start(ap, format);
    pull->text = xvasprintf(format, ap);
    va_end(ap);
    pull->result = result;
}

static void enter(struct image_pull *pull, enum pull_state state, const char *name)
{
    _cleanup_(unit_file_freep) struct unit_file *service = podman_service_new(&pull->options);
    const bool pulls = state == PULL_PULLING || state == PULL_VERIFYING;
    _cleanup_(freep) char *description = xasprintf("%s the image %s", pulls ? "Pull" : "Inspect", name);
    const bool may_be_missing = state == PULL_LOOKING && pull->source != NULL;
    struct podman_order order = {
        .description = description, .service = service, .on_end = pull->wake, .data = pull->data};

    if (state == PULL_PULLING)
        add_listing(pull, service);
    pull->least_free = UINT64_MAX;
    if (pulls) {
        podman_add_command(service, &pull->options, "pull --quiet", NULL, PODMAN_ARGUMENTS("--", name));
        order.registry_auth = pull->registry_auth;
    } else if (state == PULL_DESCRIBING || state == PULL_COMPARING) {
        podman_add_command(
            service, &pull->options, "-manifest inspect", NULL,
            PODMAN_ARGUMENTS("--", name + (str_has_prefix(name, "docker://") ? strlen("docker://") : 0)));
        order.registry_auth = pull->registry_auth;
    } else {
        podman_add_command(service, &pull->options, may_be_missing ? "-image inspect" : "image inspect",
                           IMAGE_INSPECT_FORMAT, PODMAN_ARGUMENTS("--", name));
    }
    if (state == PULL_LOOKING || state == PULL_PULLING)
        set_result(pull, PREPARE_WAITING, "%s %s", pulls ? "pulling" : "looking for the image", name);
    pull->state = state;
    pull->task = podman_task_start(pull->agent, &order);
}

static void try_digest(struct image_pull *pull, enum pull_state state)
{
    _cleanup_(freep) char *repository = quadlet_repository(pull->source),
                          *name = xasprintf("%s@%s", repository, image_pull_digest(pull));

    enter(pull, state, name);
}

/* False: all digests were tried. If no list is equal, as when the host has a list of its own under the tag,
 * the first digest that the registry knows counts. */
static bool try_next_digest(struct image_pull *pull)
{
    if (++pull->digest == pull->image.digests.count) {
        if (pull->tag_list == NULL)
            return false;
        free(TAKE_PTR(pull->tag_list));
        pull->digest = 0;
    }
    try_digest(pull, pull->tag_list != NULL ? PULL_COMPARING : PULL_VERIFYING);
    return true;
}

static void finish(struct image_pull *pull)
{
    if (pull->image.layer != NULL && access(pull->image.layer, F_OK) < 0) /* fleetd may not look there. */
        free(TAKE_PTR(pull->image.layer));
    if (pull->local != NULL)
        note_seen(pull->agent, &pull->options, pull->local, &pull->image);
    if (pull->claim == PULL_CLAIM_SPARES)
        pull->agent->podman.spares_ms = 0;
    pull->result = PREPARE_DONE;
}

/* If the registry has just served the digest, a pull by it would only give the image that name. */
static void verify_digest(struct image_pull *pull, bool was_served)
{
    _cleanup_(freep) char *repository = quadlet_repository(pull->source),
                          *line = xasprintf("\nname %s@%s sha256:%s\n", repository, image_pull_digest(pull),
                                            pull->image.id);

    if (was_served && !pull->doubts_listing && strstr(pull->listing, line) != NULL)
        finish(pull);
    else
        try_digest(pull, PULL_VERIFYING);
}

static void on_inspected(struct image_pull *pull)
{
    if (pull->listing != NULL && !pull->doubts_listing) /* Otherwise the image may be a user's. */
        owned_note_pull(pull->agent, &pull->image, pull->listing);
    if (pull->resolves && pull->image.digests.count == 0)
        set_result(pull, PREPARE_FAILED, "Podman names no digest of %s", pull->source);
    else if (pull->resolves && pull->image.digests.count > 1)
        enter(pull, PULL_DESCRIBING, pull->source);
    else if (pull->resolves) /* This also names the image by its digest, which stays when the tag moves. */
        verify_digest(pull, true);
    else
        finish(pull);
}

static void on_pulled(struct image_pull *pull, const char *output, const char *id)
{
    pull->listing = pull->uses_index ? image_index_listing(output) : xstrdup(output);
    if (recall_image(pull, id))
        on_inspected(pull);
    else /* Asked by its name, Podman names the digest for this architecture instead of the list's. */
        enter(pull, PULL_INSPECTING, id);
}

static void on_done(struct image_pull *pull, const char *output)
{
    char id[IMAGE_ID_SIZE];

    if (pull->state == PULL_PULLING && image_read_pulled(output, id)) {
        on_pulled(pull, output, id);
    } else if (pull->state == PULL_INSPECTING && image_read(output, &pull->image)) {
        compare_index(pull);
        on_inspected(pull);
    } else if (pull->state == PULL_DESCRIBING) {
        pull->tag_list = xstrdup(output);
        try_digest(pull, PULL_COMPARING);
    } else if (pull->state == PULL_COMPARING && streq(output, pull->tag_list)) {
        verify_digest(pull, output[0] != '\0');
    } else if (pull->state == PULL_COMPARING) {
        try_next_digest(pull);
    } else if (pull->state == PULL_VERIFYING ||
               (pull->state == PULL_LOOKING && image_read(output, &pull->image))) {
        finish(pull);
    } else if (pull->state == PULL_LOOKING && pull->source != NULL) {
        enter(pull, PULL_PULLING, pull->source);
    } else {
        set_result(pull, PREPARE_FAILED, "Podman has printed no id of the image %s",
                   pull->source != NULL ? pull->source : pull->local);
    }
}

enum pull_claim image_pull_next_claim(enum pull_claim latest, uint64_t least_free, bool may_take_spares)
{
    if (latest == PULL_CLAIM_NONE && least_free < NEARLY_FULL_BYTES)
        return PULL_CLAIM_HISTORY;
    if (latest == PULL_CLAIM_HISTORY && least_free < FULL_BYTES && may_take_spares)
        return PULL_CLAIM_SPARES;
    return PULL_CLAIM_NONE;
}

/* The image's size is unknown, so it claims the whole disk. False: nothing more will make way. */
static bool await_space(struct image_pull *pull)
{
    struct agent_podman *podman = &pull->agent->podman;
    const uint64_t now_ms = uv_now(pull->agent->loop);

    pull->claim = image_pull_next_claim(pull->claim, pull->least_free, now_ms >= podman->spares_ms);
    if (pull->claim == PULL_CLAIM_NONE)
        return false;
    if (pull->claim == PULL_CLAIM_SPARES)
        podman->spares_ms = now_ms + SPARES_PAUSE_MS;
    pull->resume_ms =
        now_ms + disk_claim_all(&podman->disk,
                                pull->claim == PULL_CLAIM_SPARES ? DISK_WRITE_NEEDED : DISK_WRITE_SPARE);
    set_result(pull, PREPARE_WAITING, "making space for %s", pull->source);
    return true;
}

bool image_pulls_are_busy(const struct agent *agent)
{
    for (const struct image_pull *pull = agent->podman.pulls; pull != NULL; pull = pull->next)
        if (pull->resume_ms == 0)
            return true;
    return false;
}

void image_pulls_note_disk(struct agent *agent)
{
    const struct disk_space *disk = &agent->podman.disk;

    for (struct image_pull *pull = agent->podman.pulls; pull != NULL; pull = pull->next)
        if (disk->size != 0)
            pull->least_free = MIN(pull->least_free, disk->free);
}

void image_pulls_resume(struct agent *agent)
{
    for (struct image_pull *pull = agent->podman.pulls; pull != NULL; pull = pull->next)
        if (pull->resume_ms != 0 && uv_now(agent->loop) >= pull->resume_ms) {
            pull->resume_ms = 0;
            enter(pull, PULL_PULLING, pull->source);
        }
}

static void on_failed(struct image_pull *pull, const char *why)
{
    if (pull->state == PULL_VERIFYING && try_next_digest(pull))
        return;
    if (pull->state == PULL_PULLING && await_space(pull))
        return;
    if (pull->source != NULL)
        set_result(pull, PREPARE_FAILED, "cannot pull %s: %s", pull->source, why);
    else
        set_result(pull, PREPARE_FAILED, "cannot find the image %s, which fleet does not pull: %s",
                   pull->local, why);
}

enum prepare_result image_pull_advance(struct image_pull *pull, const char **ret_text)
{
    while (pull->result == PREPARE_WAITING && pull->resume_ms == 0) {
        _cleanup_(freep) char *copy = NULL;
        const char *text;
        const enum prepare_result result = podman_task_result(pull->task, &text);

        if (result == PREPARE_WAITING)
            break;
        copy = xstrdup(text);
        podman_task_free(TAKE_PTR(pull->task));
        if (result == PREPARE_DONE)
            on_done(pull, copy);
        else
            on_failed(pull, copy);
    }
    *ret_text = pull->text;
    return pull->result;
}

/* ---- begin and end ---- */

struct image_pull *image_pull_new(struct agent *agent, const struct image_request *request)
{
    struct image_pull *pull = NEW0(struct image_pull);

    *pull = (struct image_pull){
        .agent = agent,
        .local = xstrdup(request->local),
        .source = xstrdup(request->source),
        .resolves = request->resolves,
        .wake = request->wake,
        .data = request->data,
    };
    podman_options_copy(&pull->options, request->options);
    if (podman_options_are_hosts(request->options))
        pull->root = podman_graph_root();
    if (request->registry_auth.len > 0)
        pull->registry_auth = (ProtobufCBinaryData){
            request->registry_auth.len, xmemdup(request->registry_auth.data, request->registry_auth.len)};
    DL_APPEND(agent->podman.pulls, pull);
    if (pull->local != NULL)
        enter(pull, PULL_LOOKING, pull->local);
    else
        enter(pull, PULL_PULLING, pull->source);
    return pull;
}

void image_pull_free(struct image_pull *pull)
{
    if (pull == NULL)
        return;
    DL_DELETE(pull->agent->podman.pulls, pull);
    podman_task_free(pull->task);
    podman_options_done(&pull->options);
    image_done(&pull->image);
    free(pull->registry_auth.data);
    free(pull->local);
    free(pull->source);
    free(pull->text);
    free(pull->root);
    free(pull->listing);
    free(pull->record);
    free(pull->tag_list);
    free(pull);
}

const struct image *image_pull_image(const struct image_pull *pull)
{
    return &pull->image;
}

const char *image_pull_digest(const struct image_pull *pull)
{
    return pull->image.digests.items[pull->digest];
}
