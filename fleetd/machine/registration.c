/* SPDX-License-Identifier: Apache-2.0 */
/* What this host tells the leader about itself. */
#include <config.h>

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/architecture.h"
#include "base/cleanup.h"
#include "base/hostname.h"
#include "base/log.h"
#include "fleetd/journal/message_ids.h"
#include "fleetd/machine/interfaces.h"
#include "fleetd/machine/state.h"
#include "protocol/url_probe.h"
#include "units/quadlet/quadlet.h"

const Fleet__RegisterMachine *local_machine_registration(const struct local_machine *machine)
{
    return &machine->registration;
}

static void describe_credentials(struct local_machine *machine)
{
    struct credentials *credentials = &machine->credentials;
    Fleet__RegisterMachine *registration = &machine->registration;

    if (!credentials_complete(credentials))
        return;
    registration->n_roots = credentials->root_count;
    registration->roots = xcalloc(registration->n_roots, sizeof *registration->roots);
    for (size_t i = 0; i < registration->n_roots; i++)
        registration->roots[i] =
            (ProtobufCBinaryData){.len = PKI_FINGERPRINT_SIZE, .data = credentials->fingerprints[i]};
    registration->certified_by =
        (ProtobufCBinaryData){.len = sizeof credentials->info.issuer, .data = credentials->info.issuer};
}

static void add_label(Fleet__RegisterMachine *registration, char *key, char *value)
{
    Fleet__Label *label = NEW0(Fleet__Label);

    fleet__label__init(label);
    label->key = key;
    label->value = value;
    registration->metadata[registration->n_metadata++] = label;
}

/* The configuration's own key wins. */
static void add_default_label(Fleet__RegisterMachine *registration, char *key, const char *value)
{
    for (size_t i = 0; i < registration->n_metadata; i++)
        if (streq(registration->metadata[i]->key, key))
            return;
    if (value[0] != '\0' && registration->n_metadata < LABELS_PER_MACHINE_MAX)
        add_label(registration, key, (char *)value);
}

static void describe_metadata(struct local_machine *machine)
{
    const struct config *config = machine->config;
    const struct strlist *devices = &machine->device_labels;

    machine->registration.metadata =
        xcalloc(config->metadata_count + 3 + devices->count / 2, sizeof(Fleet__Label *));
    for (size_t i = 0; i < config->metadata_count; i++)
        add_label(&machine->registration, config->metadata[i].key, config->metadata[i].value);
    add_default_label(&machine->registration, QUADLET_MACHINE_KEY, machine->podman.text);
    add_default_label(&machine->registration, "arch", architecture_of_host());
    add_default_label(&machine->registration, OUTER_IPV4_KEY, config->default_outer_ipv4);
    for (size_t i = 0; i + 1 < devices->count; i += 2)
        add_default_label(&machine->registration, devices->items[i], devices->items[i + 1]);
}

void local_machine_describe(struct local_machine *machine)
{
    Fleet__RegisterMachine *registration = &machine->registration;
    const struct config *config = machine->config;

    for (size_t i = 0; i < registration->n_metadata; i++)
        free(registration->metadata[i]);
    free(registration->metadata);
    free(registration->roots);
    fleet__register_machine__init(registration);
    registration->machine_id = machine->identity.machine_id;
    registration->boot_id = machine->identity.boot_id;
    registration->hostname = machine->identity.hostname;
    registration->public_ip = machine->identity.public_ip;
    registration->other_ips = machine->identity.other_ips ?: (char *)protobuf_c_empty_string;
    registration->cluster_address = machine->address;
    registration->server_id = machine->member.server_id;
    registration->version = (char *)PACKAGE_VERSION;
    registration->disable_engine = config->disable_engine;
    registration->level = config_feature_level(config);
    registration->no_store = machine->no_store;
    describe_metadata(machine);
    describe_credentials(machine);
}

/* fleetd does not take over a machine id that changes while it runs: that would be another machine, with the
 * units of this one. */
static void check_machine_id(struct local_machine *machine, const char *now)
{
    const char *own = machine->identity.machine_id;
    const char *before = machine->other_machine_id[0] != '\0' ? machine->other_machine_id : own;

    if (streq(now, before))
        return;
    snprintf(machine->other_machine_id, sizeof machine->other_machine_id, "%s", streq(now, own) ? "" : now);
    if (!streq(now, own))
        log_message(
            LOG_ERR, log_fields(MESSAGE_MACHINE_ID_CHANGED),
            "/etc/machine-id says %s now, but this host is %s in its cluster, and stays that while fleetd "
            "runs: put the old id back, or move %s away and join again",
            now, own, machine->config->data_dir);
}

/* Whether the other hosts still reach this one at its cluster address. A move takes a voter out of consensus
 * for a moment, so a new default route alone causes none. */
static bool keeps_address(const struct local_machine *machine)
{
    _cleanup_(freep) char *ip = hostname_of_address(machine->address),
                          *source = interfaces_source(&machine->member.peers);

    /* There is no source if the members have host names, or if this host is the only one. */
    return machine->config->public_ip[0] != '\0' || source[0] == '\0' ? interfaces_have(ip)
                                                                      : streq(source, ip);
}

static bool refresh_address(struct local_machine *machine)
{
    _cleanup_(freep) char *address = config_cluster_address(machine->config, machine->identity.public_ip);

    if (address[0] == '\0' || streq(address, machine->address) || keeps_address(machine))
        return false;
    log_notice("This host has moved from %s to %s", machine->address, address);
    free(machine->address);
    machine->address = TAKE_PTR(address);
    return true;
}

void local_machine_refresh_lost_ip(struct local_machine *machine)
{
    const struct lost_ip before = machine->lost_ip, *lost = &machine->lost_ip;

    last_ip_find_lost(machine->config, &machine->member.peers, &machine->lost_ip);
    if (lost->key != NULL && lost->key != before.key)
        log_error("%s in fleet.conf has %s, which this host no longer has: correct or remove that key, and "
                  "restart fleetd",
                  lost->key, lost->ip);
}

bool local_machine_refresh(struct local_machine *machine, struct identity *fresh)
{
    struct identity *identity = &machine->identity;
    bool changed =
        !streq(fresh->public_ip, identity->public_ip) || !streq(fresh->hostname, identity->hostname);

    check_machine_id(machine, fresh->machine_id);
    if (changed) {
        log_notice("This host is %s now, public address \"%s\"", fresh->hostname, fresh->public_ip);
        free(identity->hostname);
        free(identity->public_ip);
        identity->hostname = TAKE_PTR(fresh->hostname);
        identity->public_ip = TAKE_PTR(fresh->public_ip);
    }
    if (!streq(fresh->other_ips ?: "", identity->other_ips ?: "")) {
        free(identity->other_ips);
        identity->other_ips = TAKE_PTR(fresh->other_ips);
        changed = true;
    }
    identity_done(fresh);
    if (machine->active)
        local_machine_refresh_lost_ip(machine);
    changed = refresh_address(machine) || changed;
    if (changed)
        local_machine_describe(machine);
    return changed;
}

/* Containers run in the system's manager only. */
bool local_machine_refresh_podman(struct local_machine *machine)
{
    if (machine->config->systemd_user || !podman_version_refresh(&machine->podman))
        return false;
    local_machine_describe(machine);
    return true;
}

bool local_machine_set_device_labels(struct local_machine *machine, const struct strlist *labels)
{
    _cleanup_(freep) char *before = strlist_join(&machine->device_labels, " "),
                          *after = strlist_join(labels, " ");

    if (streq(before, after))
        return false;
    strlist_copy(&machine->device_labels, labels);
    local_machine_describe(machine);
    return true;
}

const char *local_machine_podman_version(const struct local_machine *machine)
{
    return machine->podman.text;
}
