/* SPDX-License-Identifier: Apache-2.0 */
/* The part of the step that gets the unit's image (state.h).
 *
 * If the image has a tag and the leader has sent no digest, the host pulls the tag, reports the digest, and
 * waits. It runs only a digest that the leader has sent, because another host may have reported first. */
#include <config.h>

#include "fleetd/agent/containers/state.h"

#include <assert.h>

#include "base/alloc.h"
#include "base/architecture.h"
#include "fleetd/agent/containers/notes.h"
#include "fleetd/agent/containers/owned.h"
#include "units/quadlet/flags.h"
#include "units/quadlet/release.h"

#define LOGIN_ADVICE                                                     \
    "run \"podman login --authfile=auth.json REGISTRY\" and \"fleetctl " \
    "set-credential " QUADLET_REGISTRY_AUTH " --file=auth.json\""

/* The image of the unit's present file, if that has this revision; otherwise NULL. The caller owns the id. */
static char *present_image(const struct preparation *p)
{
    const struct local_unit *unit = agent_find(p->agent, p->name);
    _cleanup_(strlist_done) struct strlist ids = {0};

    if (unit != NULL && revision_has_hash(unit->written, p->assignment->hash))
        written_unit_select(&unit->written->tokens, CONTAINER_STEP ":" OWNED_IMAGE, &ids);
    return ids.count > 0 ? xstrdup(ids.items[0]) : NULL;
}

/* A start that may have failed for a missing image does not trust what was seen. Nor does an update, which
 * may stop a running container. */
static const struct image *find_seen(const struct preparation *p, const struct podman_options *options,
                                     const char *local)
{
    const struct local_unit *unit = agent_find(p->agent, p->name);
    const bool is_on_host = unit != NULL && unit->written != NULL;

    if (local == NULL || (is_on_host && (!revision_has_hash(unit->written, p->assignment->hash) ||
                                         unit->state.active == ACTIVE_STATE_FAILED ||
                                         unit->state.active == ACTIVE_STATE_ACTIVATING)))
        return NULL;
    return image_seen(p->agent, options, local);
}

/* Podman pulls a single image of any architecture. An image that the unit already has may be labelled
 * wrongly. */
static enum prepare_result check_architecture(struct preparation *p, const struct image *image)
{
    const struct local_unit *unit = agent_find(p->agent, p->name);
    _cleanup_(freep) char *token = xasprintf(CONTAINER_STEP ":" OWNED_IMAGE "%s", image->id), *name = NULL;
    _cleanup_(strlist_done) struct strlist flags = {0};

    quadlet_own_flags(p->file, &flags);
    if (image->architecture == NULL || architecture_runs_here(image->architecture) ||
        quadlet_flag_last(&flags, "arch") != NULL || quadlet_flag_last(&flags, "platform") != NULL ||
        (unit != NULL && strlist_has(revision_tokens(unit->written), token)))
        return PREPARE_DONE;
    container_use(p, OWNED_IMAGE, image->id); /* Otherwise each attempt would download it. */
    name = release_image(p->requirements->quadlet, "");
    return prepare_fail(p,
                        "the image %s is for %.32s, but this machine is %s: use another image, choose "
                        "machines with MachineMetadata=arch=%.32s, or insist with PodmanArgs=--arch=%.32s",
                        name, image->architecture, architecture_of_host(), image->architecture,
                        image->architecture);
}

/* Podman has one exit status for all failures, so only its words tell them apart. They choose the advice, and
 * nothing else. */
static bool login_is_refused(const char *failure)
{
    static const char *const words[] = {"authentication required", "unauthorized",
                                        "invalid username/password", "access to the resource is denied"};

    for (size_t i = 0; i < ARRAY_SIZE(words); i++)
        if (strstr(failure, words[i]) != NULL)
            return true;
    return false;
}

static const char *pull_advice(const struct preparation *p, const struct image_request *request,
                               const char *failure)
{
    const enum quadlet_image_kind kind = p->requirements->quadlet->image_kind;

    if (request->source != NULL && kind != QUADLET_IMAGE_ARCHIVE && login_is_refused(failure))
        return request->registry_auth.len > 0
                   ? "; the login in " QUADLET_REGISTRY_AUTH
                     " gives no access to this image: check its name, or " LOGIN_ADVICE
                   : "; if the image is private, " LOGIN_ADVICE;
    if (kind == QUADLET_IMAGE_ARCHIVE && strstr(failure, "index.json") != NULL)
        return "; an oci-archive: comes from \"podman save --format=oci-archive\", and a plain \"podman "
               "save\" writes a docker-archive:";
    if (!quadlet_has_tag(p->requirements->quadlet))
        return "";
    if (!request->resolves)
        return "; the cluster has pinned the tag to a digest: if the registry has deleted it, run "
               "fleetctl apply --pull";
    return strstr(failure, "manifest unknown") != NULL || strstr(failure, "name unknown") != NULL
               ? "; push the image or correct Image=, and apply again; to run an image that the host already "
                 "has, write Pull=never"
               : "; to run an image that the host already has, write Pull=never";
}

static enum prepare_result get(struct preparation *p, struct container_state *state,
                               struct image_request request)
{
    const char *wanted = request.source != NULL ? request.source : request.local, *text;
    const struct image *seen = find_seen(p, &state->options, request.local);
    enum prepare_result result;

    assert(wanted != NULL);
    if (state->wanted == NULL || !streq(state->wanted, wanted) ||
        (state->image.layer != NULL && access(state->image.layer, F_OK) < 0)) {
        image_pull_free(TAKE_PTR(state->pull));
        podman_task_free(TAKE_PTR(state->task));
        image_done(&state->image);
        free(state->wanted);
        state->wanted = xstrdup(wanted);
    }
    if (state->image.id[0] == '\0' && state->pull == NULL && seen != NULL)
        image_copy(&state->image, seen);
    if (state->image.id[0] != '\0')
        return check_architecture(p, &state->image);
    request.options = &state->options;
    request.registry_auth = p->assignment->registry_auth;
    request.wake = prepare_wake;
    request.data = p;
    if (state->pull == NULL)
        state->pull = image_pull_new(p->agent, &request);
    result = image_pull_advance(state->pull, &text);
    if (result == PREPARE_FAILED) /* The advice comes first, because a long reason is cut. */
        return prepare_fail(p, "no image%s (%s)", pull_advice(p, &request, text), text);
    if (result != PREPARE_DONE)
        return prepare_wait(p, "%s",
                            str_has_prefix(p->requirements->quadlet->image, QUADLET_SENT_DIRECTORY)
                                ? "loading its image"
                                : text);
    image_copy(&state->image, image_pull_image(state->pull));
    result = check_architecture(p, &state->image);
    if (request.resolves && result == PREPARE_DONE)
        prepare_set_digest(p, image_pull_digest(state->pull));
    image_pull_free(TAKE_PTR(state->pull));
    return result;
}

static enum prepare_result resolve_tag(struct preparation *p, struct container_state *state)
{
    _cleanup_(freep) char *image = release_image(p->requirements->quadlet, "");
    const enum prepare_result result =
        get(p, state, (struct image_request){.source = image, .resolves = true});

    if (result != PREPARE_DONE)
        return result;
    container_use(p, OWNED_IMAGE, state->image.id);
    return prepare_wait(p, "waiting for the leader to record the digest of %s", image);
}

static enum prepare_result get_digest(struct preparation *p, struct container_state *state, const char *image,
                                      const char *digest)
{
    _cleanup_(freep) char *repository = quadlet_repository(image);

    state->image_name = xasprintf("%s@%s", repository, digest);
    if (streq(p->digest, digest)) { /* This host has just pulled it by its tag. */
        free(state->wanted);
        state->wanted = xstrdup(state->image_name);
    }
    prepare_set_digest(p, "");
    return get(p, state, (struct image_request){.local = state->image_name, .source = state->image_name});
}

/* The container runs by the image's id, because the name in an archive may be anything. */
static enum prepare_result load_archive(struct preparation *p, struct container_state *state,
                                        const char *image)
{
    const struct unit_option option = {.section = "Container", .name = "Image", .value = (char *)image};
    const char *directory = p->written.directory;
    _cleanup_(freep) char *anchored = quadlet_anchor_paths(&option), *present = present_image(p),
                          *source = written_unit_expand(anchored != NULL ? anchored : image,
                                                        directory != NULL ? "Y" : "", &directory);
    /* Only an archive among the unit's files is the same whenever the unit file is. */
    const char *kept = directory != NULL && strstr(source, directory) != NULL
                           ? owned_image_of_revision(p->agent, p->assignment->hash, source)
                           : NULL;
    const enum prepare_result result =
        get(p, state, (struct image_request){.local = present ?: kept, .source = source});

    state->image_name = xasprintf("sha256:%s", state->image.id);
    return result;
}

static enum prepare_result get_by_kind(struct preparation *p, struct container_state *state)
{
    const struct quadlet *quadlet = p->requirements->quadlet;
    const char *image = quadlet->image, *digest = p->assignment->image_digest;

    switch (quadlet->image_kind) {
    case QUADLET_IMAGE_NONE: break;
    case QUADLET_IMAGE_TAG:
        return quadlet_digest_is_valid(digest) ? get_digest(p, state, image, digest) : resolve_tag(p, state);
    case QUADLET_IMAGE_DIGEST: return get_digest(p, state, image, strchr(image, '@') + 1);
    case QUADLET_IMAGE_VARYING: return get(p, state, (struct image_request){.local = image, .source = image});
    case QUADLET_IMAGE_LOCAL: return get(p, state, (struct image_request){.local = image});
    case QUADLET_IMAGE_ARCHIVE: return load_archive(p, state, image);
    }
    return PREPARE_DONE;
}

static void note_exposed_ports(struct preparation *p, const struct image *image)
{
    _cleanup_(strlist_done) struct strlist ports = {0};

    image_unannounced_udp_ports(image, &p->requirements->service, &ports);
    for (size_t i = 0; i < ports.count && i <= EXPOSED_PORTS_MAX; i++)
        container_use(p, i < EXPOSED_PORTS_MAX ? NOTE_EXPOSED : NOTE_UNSERVED, ports.items[i]);
}

static bool is_unit_hash(const char *text)
{
    return strlen(text) == UNIT_HASH_SIZE - 1 && text[strspn(text, "0123456789abcdef")] == '\0';
}

enum prepare_result container_get_image(struct preparation *p, struct container_state *state)
{
    const Fleet__ShareUnit *share = p->assignment;
    const struct strlist old = {.items = share->old_images, .count = share->n_old_images};
    _cleanup_(strlist_done) struct strlist uncovered = {0};
    enum prepare_result result;

    for (size_t i = 0; i < share->n_kept_images; i++)
        if (quadlet_digest_is_valid(share->kept_images[i]) || is_unit_hash(share->kept_images[i]))
            container_use(p, strlist_has(&old, share->kept_images[i]) ? OLD_DIGEST : KEPT_DIGEST,
                          share->kept_images[i]);
    free(TAKE_PTR(state->image_name));
    result = get_by_kind(p, state);
    if (result != PREPARE_DONE || state->image.id[0] == '\0')
        return result;
    container_use(p, OWNED_IMAGE, state->image.id);
    if (quadlet_lacks_digest(p->requirements->quadlet))
        owned_note_revision(p->agent, state->image.id, share->hash, state->wanted);
    note_exposed_ports(p, &state->image);
    if (!p->requirements->job.ends)
        image_uncovered_volumes(&state->image, p->requirements->quadlet, p->file, &uncovered);
    for (size_t i = 0; i < uncovered.count && i < NOTES_MAX; i++) {
        _cleanup_(freep) char *note = container_note(NOTE_UNCOVERED, uncovered.items[i]);

        prepare_use(p, note);
    }
    return PREPARE_DONE;
}
