/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/compose/read_ahead.h"

#include "fleetctl/files/stored.h"
#include "protocol/base64.h"
#include "units/files/private_paths.h"

static void expect(struct compose *c, const char *before, const char *name, const char *after)
{
    ctl_api_expect(c->ctl->api, "GET", compose_path(c, before, name, after), NULL);
}

/* The unit file of the service in the cluster; "": there is none, or it is not known yet. */
static const char *peek_unit(struct compose *c, const struct draft *d)
{
    _cleanup_(json_decrefp) json_t *revision =
        ctl_api_peek(c->ctl->api, compose_path(c, "history/", compose_unit_name(d), "?revision=0"));

    return project_text(&c->project, "%s", ctl_api_text(revision, "unitFile"));
}

/* A new service may have had the other form, with or without replicas, and may have left data. */
static void expect_new(struct compose *c, const struct draft *d)
{
    struct project *p = &c->project;

    expect(c, "history/", project_text(p, "%s%s.service", d->name, d->has_replicas ? "" : "@"),
           "?revision=0");
    expect(c, "homes?unit=", project_text(p, "%s.service", d->name), "");
    expect(c, "homes?unit=", project_text(p, "%s@1.service", d->name), "");
}

/* The edit is compared with the stored values of env_file, and with the stored volumes. */
static void expect_files(struct compose *c, const char *manifest_hash)
{
    _cleanup_(json_decrefp) json_t *file =
        ctl_api_peek(c->ctl->api, compose_path(c, "files/", manifest_hash, ""));
    _cleanup_(manifest_done) struct manifest manifest = {0};
    _cleanup_(strbuf_done) struct strbuf bytes = {0};

    if (file == NULL || !base64_to_bytes(ctl_api_text(file, "data"), &bytes) ||
        manifest_parse(bytes.text, bytes.size, &manifest, NULL) < 0)
        return;
    for (size_t i = 0; i < manifest.count; i++) {
        const struct manifest_entry *entry = &manifest.entries[i];

        if (manifest_entry_is_small(entry) &&
            (private_path_has_variables(entry->path) || str_has_suffix(entry->path, ".volume")))
            stored_file_expect(c->ctl, entry->hash);
    }
}

/* Each step needs the responses of the one before it, so it is one round trip for all services. */
void compose_read_ahead(struct project *p)
{
    struct compose *c = CONTAINER_OF(p, struct compose, project);
    _cleanup_(strlist_done) struct strlist manifests = {0};

    if (c->cluster == NULL || !ctl_api_reads_ahead(c->ctl->api))
        return;
    ctl_api_expect_lasting(c->ctl->api, "level");
    expect(c, "credentials", "", "");
    expect(c, "applications", "", "");
    NAME_MAP_FOREACH (struct draft, d, &p->services) {
        expect(c, "history/", compose_unit_name(d), "?revision=0");
        if (node_child(d->node, "build") == NULL)
            continue;
        expect(c, "units/", compose_unit_name(d), "");
        expect(c, "machines", "", "");
    }
    json_decref(compose_get(c, "level", NULL)); /* It reports a cluster that does not respond. */
    if (c->result < 0 || c->ctl->stale)
        return;
    NAME_MAP_FOREACH (struct draft, d, &p->services) {
        const char *text = peek_unit(c, d);
        char hash[FILE_HASH_SIZE];

        if (text[0] == '\0') {
            expect_new(c, d);
        } else if (manifest_of_text(text, strlen(text), hash)) {
            stored_file_expect(c->ctl, hash);
            strlist_add(&manifests, hash);
        }
    }
    for (size_t i = 0; i < manifests.count; i++)
        expect_files(c, manifests.items[i]);
}
