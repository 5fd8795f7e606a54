/* SPDX-License-Identifier: Apache-2.0 */
/* Gives units their credentials (docs/design/credentials.md): the step of the prepare phase, and the same for
 * templates that systemd instantiates (agent_want_shared_template()). */
#include <config.h>

#include "fleetd/agent/prepare/steps.h"

#include <errno.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/log.h"
#include "fleetd/agent/credentials/credstore.h"
#include "fleetd/agent/credentials/grant.h"
#include "fleetd/agent/credentials/values.h"
#include "fleetd/agent/trees/template_trees.h"
#include "units/credentials/missing.h"
#include "units/name.h"

/* What the leader has sent for one unit or template. */
struct offer {
    const char *directory, *unit;
    const struct credential_uses *uses;
    Fleet__ShareCredential *const *credentials;
    size_t count;
    struct strlist present; /* The tokens of the file that the unit has now. */
};

static void offer_done(struct offer *offer)
{
    strlist_done(&offer->present);
}

static enum credential_state state_of(const Fleet__ShareCredential *credential)
{
    return (enum credential_state)credential->state;
}

/* The present value of a credential that the leader has no value for, but has not revoked either; or NULL. */
static const char *find_unrevoked(const struct offer *offer, const Fleet__ShareCredential *credential)
{
    const char *key = grant_find(&offer->present, credential->name);

    if (state_of(credential) == CREDENTIAL_REMOVED || state_of(credential) == CREDENTIAL_NOT_ALLOWED)
        return NULL;
    return key != NULL && credential_file_exists(offer->directory, key) ? key : NULL;
}

static bool is_offered(const struct offer *offer, const char *name_or_pattern)
{
    for (size_t i = 0; i < offer->count; i++)
        if (credential_matches(name_or_pattern, offer->credentials[i]->name))
            return true;
    return false;
}

static void add_absent(const struct offer *offer, struct strlist *tokens)
{
    for (size_t i = 0; i < offer->uses->count; i++) {
        const struct credential_use *use = &offer->uses->items[i];
        _cleanup_(freep) char *token = grant_absent(use->name);

        if (use->has_default || use->is_secret || is_offered(offer, use->name) ||
            strlist_has(tokens, token) || credstore_may_have(use->name))
            continue;
        if (!strlist_has(&offer->present, token))
            agent_log(offer->unit, LOG_WARNING,
                      "credential %s is neither in the cluster nor in this host's credential store, so "
                      "the unit starts without it",
                      use->name);
        strlist_take(tokens, TAKE_PTR(token));
    }
}

static int add_mount(const struct offer *offer, struct strlist *tokens, struct err *err)
{
    _cleanup_(strlist_done) struct strlist ids = {0}, keys = {0};
    char *key;

    if (!offer->uses->is_mounted || offer->directory == NULL || offer->uses->section == NULL)
        return 0;
    key = grant_mount(offer->unit, tokens, offer->uses, &ids, &keys);
    strlist_take(tokens, key);
    return credential_files_gather(offer->directory, key, &ids, &keys, err);
}

/* Writes the values, and appends the tokens of all credentials, also after an error. */
static int accept_offer(const struct offer *offer, struct strlist *tokens, struct err *err)
{
    int r = 0;

    for (size_t i = 0; i < offer->count; i++) {
        const Fleet__ShareCredential *credential = offer->credentials[i];
        const bool is_set = state_of(credential) == CREDENTIAL_SET;
        const char *unrevoked = is_set ? NULL : find_unrevoked(offer, credential);
        char *key;

        if (credential_name_check(credential->name, NULL) < 0) {
            r = err_set(err, -EINVAL, "the leader has sent a credential with an invalid name");
            continue;
        }
        key = unrevoked != NULL ? xstrdup(unrevoked)
                                : grant_key(offer->unit, credential->name, is_set ? credential->since : 0);
        strlist_take(tokens, key);
        if (is_set && r >= 0)
            r = credential_file_write(offer->directory, key, credential->value.data, credential->value.len,
                                      err);
    }
    add_absent(offer, tokens);
    return r < 0 ? r : add_mount(offer, tokens, err);
}

/* ---- the step ---- */

static bool applies(const struct preparation *p)
{
    return p->requirements->credentials.count > 0;
}

static bool has_revision(const struct preparation *p)
{
    return p->unit != NULL && revision_has_hash(p->unit->written, p->assignment->hash);
}

/* The states show a start only later, but it takes the values that the unit has now. */
static bool is_starting(const struct local_unit *unit)
{
    return unit->job.is_requested || unit->job.type == AGENT_JOB_START;
}

/* Whether the assignment leaves a started unit alone, so that it keeps the values that it has. */
static bool goes_on(const struct preparation *p)
{
    const Fleet__ShareUnit *share = p->assignment;
    const struct local_unit *unit = p->unit;

    /* No rollout restarts a command, and a timer may start it again. */
    if (p->requirements->job.ends && !p->requirements->job.remains && !share->job)
        return false;
    if (!has_revision(p) || !assignment_launches(share))
        return false;
    if (unit->work.busy && unit->job.generation == share->generation)
        return true; /* systemd has not answered the start yet. */
    if (!unit->record.launched || unit->record.asked < share->restart)
        return false;
    if (unit->record.kept && unit->lease.has_ended)
        return true; /* The next lease starts it again, without waiting for this step. */
    if (unit->record.asked == share->generation || !unit->state.known)
        return true;
    return is_starting(unit) || !agent_unit_is_down(unit);
}

static bool has_all_files(const struct offer *offer)
{
    for (size_t i = 0; i < offer->present.count; i++)
        if (grant_name(offer->present.items[i]) != NULL &&
            !credential_file_exists(offer->directory, offer->present.items[i]))
            return false;
    return true;
}

/* The first credential without which the revision is not ready; or NULL. A loaded unit that the host has does
 * not wait, because systemd can start it at any time: its file must lose a revoked value now. */
static const Fleet__ShareCredential *find_awaited(const struct preparation *p, const struct offer *offer)
{
    if (has_revision(p) && !assignment_launches(p->assignment))
        return NULL;
    for (size_t i = 0; i < offer->count; i++) {
        const enum credential_state state = state_of(offer->credentials[i]);

        /* A machine that only prepares ahead gets its values with the assignment. */
        if (state != CREDENTIAL_SET && (state != CREDENTIAL_WITHHELD || p->unit != NULL))
            return offer->credentials[i];
    }
    return NULL;
}

static void release(struct preparation *p, void *state)
{
    strlist_done(state);
    free(state);
}

static enum prepare_result take_values(struct preparation *p, const struct offer *offer,
                                       struct strlist *tokens)
{
    const Fleet__ShareCredential *awaited = find_awaited(p, offer);
    _cleanup_(freep) char *why = NULL;
    struct err err = {0};

    if (offer->directory == NULL && offer->count > 0)
        return prepare_fail(p, "this host has no directory for credentials");
    if (awaited != NULL) {
        why = credential_missing_text(awaited->name, state_of(awaited));
        return prepare_wait_unlimited(p, "%s", why);
    }
    return accept_offer(offer, tokens, &err) < 0 ? prepare_fail(p, "%s", err.text) : PREPARE_DONE;
}

/* A value that arrives while a revision is being prepared would make that revision restart the unit in place.
 * With start-first, the revision keeps the running values, and the new value's own rollout replaces the copy.
 */
static bool keeps_running_values(const struct preparation *p, const struct offer *offer,
                                 const struct strlist *taken)
{
    const struct local_unit *unit = p->unit;
    _cleanup_(offer_done) struct offer running = {.directory = offer->directory};

    if (taken == NULL || !p->requirements->update.start_first || unit == NULL || unit->written == NULL ||
        has_revision(p) || agent_unit_is_down(unit) || !unit->record.launched ||
        unit->record.asked < p->assignment->restart || find_awaited(p, offer) != NULL)
        return false;
    written_unit_select(&unit->written->tokens, GRANT_STEP ":", &running.present);
    return taken->count > 0 && strlist_has_all(&running.present, taken) && has_all_files(&running);
}

/* Fills in the values of the written unit. Returns whether the unit goes on with them. */
static bool keeps_written_values(const struct preparation *p, struct offer *offer)
{
    if (has_revision(p))
        written_unit_select(&p->unit->written->tokens, GRANT_STEP ":", &offer->present);
    return goes_on(p) && has_all_files(offer);
}

static enum prepare_result prepare(struct preparation *p, void **state)
{
    _cleanup_(offer_done) struct offer offer = {.directory = p->agent->credentials_directory,
                                                .unit = p->name,
                                                .uses = &p->requirements->credentials,
                                                .credentials = p->assignment->credentials,
                                                .count = p->assignment->n_credentials};
    struct strlist *tokens = NEW0(struct strlist);
    enum prepare_result result = PREPARE_DONE;

    if (keeps_written_values(p, &offer))
        strlist_copy(tokens, &offer.present);
    else if (keeps_running_values(p, &offer, *state))
        strlist_copy(tokens, *state);
    else
        result = take_values(p, &offer, tokens);
    if (*state != NULL)
        release(p, *state);
    *state = tokens;
    for (size_t i = 0; i < tokens->count; i++)
        prepare_use(p, tokens->items[i]);
    return result;
}

/* An earlier assignment of the revision may have started the unit meanwhile, with other values. */
static bool is_outdated(const struct preparation *p, const void *state)
{
    _cleanup_(offer_done) struct offer offer = {.directory = p->agent->credentials_directory};

    return keeps_written_values(p, &offer) && !strlist_has_same(&offer.present, state);
}

static void write_lines(const struct preparation *p, const void *state, struct written_unit *unit)
{
    grant_write(state, &p->requirements->credentials, p->agent->credentials_directory, unit);
}

/* 'template' may be NULL. Its own header comes before that of the written unit. */
static void read_template_grants(const struct revision *template, struct strlist *tokens)
{
    _cleanup_(strlist_done) struct strlist all = {0};
    size_t start;

    if (template == NULL)
        return;
    start = template_trees_header_size(template->text, template->size);
    written_unit_tokens(template->text + start, template->size - start, &all);
    written_unit_select(&all, GRANT_STEP ":", tokens);
}

static void collect(struct agent *agent, const struct strlist *used)
{
    _cleanup_(strlist_done) struct strlist keys = {0};

    if (agent->credentials_directory == NULL)
        return;
    strlist_copy(&keys, used);
    NAME_MAP_FOREACH (struct agent_template, t, &agent->templates.items) {
        read_template_grants(t->wanted, &keys);
        read_template_grants(t->written, &keys);
    }
    strlist_sort(&keys);
    credential_files_collect(agent->credentials_directory, &keys);
}

const struct prepare_step prepare_credentials_step = {
    .name = GRANT_STEP,
    .applies = applies,
    .prepare = prepare,
    .is_outdated = is_outdated,
    .release = release,
    .write = write_lines,
    .collect = collect,
};

/* ---- templates ---- */

static int render_template(const struct offer *offer, const struct strlist *tokens,
                           const ProtobufCBinaryData *text, char **ret, struct err *err)
{
    _cleanup_(written_unit_done) struct written_unit written = {0};
    _cleanup_(strlist_done) struct strlist recorded = {0};

    for (size_t i = 0; i < tokens->count; i++)
        strlist_take(&recorded, xasprintf(GRANT_STEP ":%s", tokens->items[i]));
    grant_write(tokens, offer->uses, offer->directory, &written);
    return written_unit_render(&written, (const char *)text->data, text->len, &recorded, ret, err);
}

/* Writes the template's credentials, and returns its written unit; NULL: it is written as it is stored. */
static char *write_template(struct agent *agent, const Fleet__ShareTemplate *template,
                            const struct unit_file *file)
{
    _cleanup_(credential_uses_done) struct credential_uses uses = {0};
    _cleanup_(offer_done) struct offer offer = {.directory = agent->credentials_directory,
                                                .unit = template->name,
                                                .uses = &uses,
                                                .credentials = template->credentials,
                                                .count = template->n_credentials};
    _cleanup_(strlist_done) struct strlist tokens = {0};
    const struct agent_template *installed = name_map_get(&agent->templates.items, template->name);
    struct err err = {0};
    char *text = NULL;

    credential_uses_read(&uses, file, template->name);
    uses.is_mounted = xfleet_is_true(unit_file_last(file, XFLEET_SECTION, "MountCredentials"));
    if (installed != NULL)
        read_template_grants(installed->written, &offer.present);
    if (accept_offer(&offer, &tokens, &err) < 0)
        log_warn("%s: %s", template->name, err.text);
    if (offer.count > 0 && render_template(&offer, &tokens, &template->text, &text, &err) < 0)
        log_warn("%s: cannot give it its credentials: %s", template->name, err.text);
    return text;
}

int agent_want_shared_template(struct agent *agent, const Fleet__ShareTemplate *message, struct err *err)
{
    _cleanup_(revision_releasep) struct revision *stored =
        revision_get(&agent->revisions, NULL, (const char *)message->text.data, message->text.len);
    _cleanup_(freep) char *written = NULL;
    const int r = unit_name_check_stored(message->name, err);

    if (r < 0)
        return err_prefix(err, r, "template %s", message->name);
    if (agent->credentials_directory != NULL && revision_file(stored) != NULL)
        written = write_template(agent, message, revision_file(stored));
    if (written != NULL)
        return agent_want_template(agent, message->name, written, strlen(written), err);
    return agent_want_template(agent, message->name, (const char *)message->text.data, message->text.len,
                               err);
}
