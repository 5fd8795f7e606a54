/* SPDX-License-Identifier: Apache-2.0 */
/* join-token: creates, lists and revokes join tokens. */
#include <config.h>

#include <stdio.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetctl/output/listing.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs.h"
#include "pki/pki.h"

/* ---- list ---- */

static char *cell_used(struct ctl *ctl, const json_t *entity)
{
    json_int_t used = ctl_api_number(entity, "used"), uses = ctl_api_number(entity, "uses");

    return uses > 0 ? xasprintf("%d of %d", (int)used, (int)uses) : xasprintf("%d", (int)used);
}

static json_t *token_to_json(struct ctl *ctl, const json_t *entity)
{
    return json_pack("{s:s, s:s, s:I, s:I, s:I, s:I}", "id", ctl_api_text(entity, "id"), "state",
                     ctl_api_text(entity, "state"), "created", ctl_api_number(entity, "created"), "expires",
                     ctl_api_number(entity, "expires"), "uses", ctl_api_number(entity, "uses"), "used",
                     ctl_api_number(entity, "used"));
}

static const struct listing_field fields[] = {
    {"id", CELL_TEXT, .key = "id"},           {"state", CELL_TEXT, .key = "state"},
    {"expires", CELL_TIME, .key = "expires"}, {"created", CELL_TIME, .key = "created"},
    {"used", .compute = cell_used},
};

const struct listing join_tokens_listing = {
    LISTING_FIELDS(fields),   .default_fields = "id,state,expires,used",
    .to_json = token_to_json, .resource = "join-tokens",
    .key = "tokens",          .subject = "the join tokens",
    .needs_leader = true,
};

/* ---- revoke ---- */

static int revoke_token(struct ctl *ctl, const char *id)
{
    _cleanup_(freep) char *escaped = ctl_api_escape(id), *path = xasprintf("join-tokens/%s", escaped);
    struct err err = {0};
    int r;

    /* The argument is a whole token. It would appear in the hosts' journals, and might still let hosts
     * join. */
    if (str_has_prefix(id, JOIN_TOKEN_PREFIX))
        return ctl_usage("fleetctl join-token: --revoke takes a token's ID, not the secret token: \"fleetctl "
                         "join-token --list\" shows the IDs");
    r = ctl_api_call(ctl->api, "DELETE", path, NULL, 0, NULL, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error revoking the join token");
    print_line("Join token %s revoked", id);
    return CTL_EXIT_DONE;
}

/* ---- create ---- */

static int make_token(struct ctl *ctl)
{
    _cleanup_(json_decrefp) json_t *body = json_object(), *reply = NULL;
    struct err err = {0};
    int r;

    if (ctl->options.ttl != NULL)
        json_object_set_new(body, "ttl", json_string(ctl->options.ttl));
    if (ctl->options.uses != 0)
        json_object_set_new(body, "uses", json_integer(ctl->options.uses));
    r = ctl_api_call(ctl->api, "POST", "join-tokens", body, 0, &reply, &err);
    if (r < 0)
        return ctl_fail(&err, r, "Error creating a join token");
    if (ctl_api_text(reply, "token")[0] == '\0')
        return ctl_error("Error creating a join token: fleetd's response has no token");
    print_line("%s", ctl_api_text(reply, "token")); /* Only the token, for a file or a pipe. */
    if (isatty(STDOUT_FILENO)) {
        _cleanup_(freep) char *expires = listing_moment(reply, "expires");

        fflush(stdout);
        print_error("Anyone with this token can add hosts to the cluster until %s. On each host, run: "
                    "fleetctl join ADDRESS --token-file FILE",
                    expires);
    }
    return CTL_EXIT_DONE;
}

int verb_join_token(struct ctl *ctl, const struct strlist *args)
{
    const struct ctl_options *o = &ctl->options;
    bool makes = o->ttl != NULL || o->uses != 0;

    if ((o->list && o->revoke != NULL) || (makes && (o->list || o->revoke != NULL)))
        return ctl_usage(
            "fleetctl join-token: --list and --revoke cannot be combined with each other, --ttl or --uses");
    if (o->uses < 0)
        return ctl_usage("fleetctl join-token: --uses must be at least 1");
    if (o->list)
        return listing_show(ctl, &join_tokens_listing, args);
    return o->revoke != NULL ? revoke_token(ctl, o->revoke) : make_token(ctl);
}
