/* SPDX-License-Identifier: Apache-2.0 */
/* The registry's machines: registration, removal, metadata, and decisions about a machine. */
#include <config.h>

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/name_index.h"
#include "raftstore/registry/peers.h"
#include "raftstore/registry/state.h"

static enum machine_availability availability_of(Fleet__Availability availability)
{
    switch (availability) {
    case FLEET__AVAILABILITY__AVAILABILITY_CORDONED: return MACHINE_CORDONED;
    case FLEET__AVAILABILITY__AVAILABILITY_DRAINING: return MACHINE_DRAINING;
    default: return MACHINE_ACTIVE;
    }
}

static enum vote_wish vote_of(Fleet__VoteWish vote)
{
    switch (vote) {
    case FLEET__VOTE_WISH__VOTE_WISH_ALWAYS: return VOTE_ALWAYS;
    case FLEET__VOTE_WISH__VOTE_WISH_NEVER: return VOTE_NEVER;
    default: return VOTE_AUTOMATIC;
    }
}

static void labels_free(struct registry_label *labels, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        free(labels[i].key);
        free(labels[i].value);
    }
    free(labels);
}

/* Sets a label in a list that is sorted by key. The value may be NULL. */
static void label_set(struct registry_label **labels, size_t *count, const char *key, const char *value)
{
    size_t i = 0;

    while (i < *count && strcmp((*labels)[i].key, key) < 0)
        i++;
    if (i < *count && streq((*labels)[i].key, key)) {
        free((*labels)[i].value);
    } else {
        *labels = xrealloc(*labels, (*count + 1) * sizeof **labels);
        memmove(*labels + i + 1, *labels + i, (*count - i) * sizeof **labels);
        (*count)++;
        (*labels)[i].key = xstrdup(key);
    }
    (*labels)[i].value = xstrdup(value);
}

static void label_unset(struct registry_label **labels, size_t *count, const char *key)
{
    for (size_t i = 0; i < *count; i++) {
        if (!streq((*labels)[i].key, key))
            continue;
        free((*labels)[i].key);
        free((*labels)[i].value);
        memmove(*labels + i, *labels + i + 1, (*count - i - 1) * sizeof **labels);
        (*count)--;
        return;
    }
}

static void machine_merge_labels(struct registry_machine *machine)
{
    labels_free(machine->labels, machine->label_count);
    machine->labels = NULL;
    machine->label_count = 0;
    for (size_t i = 0; i < machine->configured_label_count; i++)
        label_set(&machine->labels, &machine->label_count, machine->configured_labels[i].key,
                  machine->configured_labels[i].value);
    for (size_t i = 0; i < machine->override_label_count; i++) {
        if (machine->override_labels[i].value != NULL)
            label_set(&machine->labels, &machine->label_count, machine->override_labels[i].key,
                      machine->override_labels[i].value);
        else
            label_unset(&machine->labels, &machine->label_count, machine->override_labels[i].key);
    }
}

/* Finds the machine, or creates it. */
static struct registry_machine *machine_get(struct registry *registry, const char *id)
{
    struct registry_machine *machine = name_index_item(&registry->machines_by_id, id);

    if (machine != NULL)
        return machine;
    machine = NEW0(struct registry_machine);
    registry_copy_id(machine->id, id);
    machine->hostname = xstrdup("");
    machine->public_ip = xstrdup("");
    machine->other_ips = xstrdup("");
    machine->cluster_address = xstrdup("");
    machine->boot_id = xstrdup("");
    machine->version = xstrdup("");
    NAME_LIST_APPEND(registry->machines, &registry->machines_by_id, machine, id);
    return machine;
}

static void release_hostname(struct registry *registry, const struct registry_machine *machine)
{
    size_t *count = name_map_get(&registry->hostname_counts, machine->hostname);

    if (count != NULL && --*count == 0)
        name_map_remove(&registry->hostname_counts, count);
}

void registry_machine_remove(struct registry *registry, struct registry_machine *machine)
{
    release_hostname(registry, machine);
    NAME_LIST_DELETE(registry->machines, &registry->machines_by_id, machine, id);
    free(TAKE_PTR(registry->sorted_machines));
    labels_free(machine->labels, machine->label_count);
    labels_free(machine->configured_labels, machine->configured_label_count);
    labels_free(machine->override_labels, machine->override_label_count);
    free(machine->hostname);
    free(machine->public_ip);
    free(machine->other_ips);
    free(machine->cluster_address);
    free(machine->boot_id);
    free(machine->version);
    free(machine);
}

#define REGISTRATION_FIELDS(F) F(server_id), F(disable_engine), F(level), F(no_store)

static void machine_set(struct registry *registry, struct registry_machine *machine,
                        const Fleet__RegisterMachine *message)
{
    release_hostname(registry, machine);
    if (message->hostname[0] != '\0')
        ++*NAME_MAP_ENSURE(&registry->hostname_counts, message->hostname, size_t);
    registry_set_string(&machine->hostname, message->hostname);
    registry_set_string(&machine->public_ip, message->public_ip);
    registry_set_string(&machine->cluster_address, message->cluster_address);
    registry_set_string(&machine->boot_id, message->boot_id);
    registry_set_string(&machine->version, message->version);
    COPY_FIELDS(REGISTRATION_FIELDS, machine, message);
    registry_set_credentials(machine, message);
    labels_free(machine->configured_labels, machine->configured_label_count);
    machine->configured_labels = NULL;
    machine->configured_label_count = 0;
    for (size_t i = 0; i < message->n_metadata; i++)
        label_set(&machine->configured_labels, &machine->configured_label_count, message->metadata[i]->key,
                  message->metadata[i]->value);
    machine_merge_labels(machine);
}

static int check_machine_id(struct registry *registry, const char *id)
{
    if (id[0] == '\0' || strlen(id) >= MACHINE_ID_SIZE)
        return registry_refuse(registry, -EINVAL, "\"%s\" is not a valid machine ID", id);
    return 0;
}

/* The leader has checked this, too, but without the registrations that were under way. */
static int check_server_id(struct registry *registry, const Fleet__RegisterMachine *command)
{
    struct err err = {0};

    if (registry->level < FEATURE_LEVEL_IDENTITY ||
        peers_check_new_server(registry, NULL, 0, command->machine_id, command->server_id, &err) >= 0)
        return 0;
    return registry_refuse(registry, -EINVAL, "%s", err.text);
}

struct machine_news registry_machine_news(const struct registry_machine *machine,
                                          const Fleet__RegisterMachine *message)
{
    return (struct machine_news){
        .boot = machine->boot_id[0] != '\0' && message->boot_id[0] != '\0' &&
                !streq(machine->boot_id, message->boot_id),
        .version = !streq(machine->version, message->version),
        .name = !streq(machine->hostname, message->hostname) ||
                !streq(machine->cluster_address, message->cluster_address),
    };
}

/* Called before the machine gets the command's values. */
static void note_registration(struct registry *registry, const struct registry_machine *machine,
                              const Fleet__RegisterMachine *command)
{
    const struct machine_news news = registry_machine_news(machine, command);

    if (!machine->registered || machine->awaited || machine->server_id != command->server_id) {
        registry_note(registry, EVENT_MACHINE_JOINED, "", machine->id, "%s at %s%s%s", command->hostname,
                      command->cluster_address, command->join_token[0] != '\0' ? ", with join token " : "",
                      command->join_token);
        return;
    }
    if (news.boot)
        registry_note(registry, EVENT_MACHINE_REBOOTED, "", machine->id, "%s", "");
    if (news.version)
        registry_note(registry, EVENT_MACHINE_CHANGED, "", machine->id, "runs fleet %s", command->version);
    if (news.name)
        registry_note(registry, EVENT_MACHINE_CHANGED, "", machine->id, "is now %s at %s", command->hostname,
                      command->cluster_address);
}

int registry_apply_register_machine(struct registry *registry, const Fleet__RegisterMachine *command)
{
    struct registry_machine *machine;
    int r = check_machine_id(registry, command->machine_id);

    if (r >= 0)
        r = registry_check_join(registry, command);
    if (r >= 0)
        r = check_server_id(registry, command);
    if (r < 0)
        return r;
    registry->version++;
    if (registry->level >= FEATURE_LEVEL_IDENTITY)
        registry_credentials_lapse(registry, command->machine_id, scope_state_after(registry, command));
    registry_events_keep_hostname(registry, command->machine_id, command->hostname);
    machine = machine_get(registry, command->machine_id);
    if (!command->joins && peers_is_server_of(registry, machine, command->server_id))
        machine->server_id = command->server_id; /* It keeps its key, and stays trusted. */
    note_registration(registry, machine, command);
    registry_note_join(registry, machine, command);
    if (!machine->registered || machine->awaited) {
        machine->registered = true;
        machine->joined_wall_ms = registry->wall_ms;
    }
    if (machine->server_id != command->server_id) {
        /* The machine has joined again. A join token is enough to take over a machine id, but not to be
         * trusted with the data. */
        machine->leaving = false;
        machine->trusted = false;
    }
    if (registry_machine_news(machine, command).boot)
        registry_homes_note_boot(registry, machine->id);
    machine->awaited = false;
    machine_set(registry, machine, command);
    if (registry->level >= FEATURE_LEVEL_RESTRICTIONS)
        registry_set_string(&machine->other_ips, command->other_ips);
    registry_reboot_note_boot(registry, machine);
    registry_machine_changed(registry, machine->id);
    return 0;
}

static void remember_removed(struct registry *registry, const struct registry_machine *machine)
{
    struct registry_removed removed = {.hostname = machine->hostname,
                                       .boot_id = machine->boot_id,
                                       .server_id = machine->server_id,
                                       .wall_ms = registry->wall_ms};

    memcpy(removed.machine_id, machine->id, sizeof removed.machine_id);
    memcpy(removed.key, machine->key, sizeof removed.key);
    registry_remember_removed(registry, &removed);
}

int registry_apply_remove_machine(struct registry *registry, const Fleet__RemoveMachine *command)
{
    struct registry_machine *machine = name_index_item(&registry->machines_by_id, command->machine_id);

    if (machine == NULL || !machine->registered)
        return registry_refuse(registry, -ENOENT, "machine %s does not exist", command->machine_id);
    registry->version++;
    registry_note(registry, EVENT_MACHINE_REMOVED, "", machine->id, "%s", machine->hostname);
    /* Older versions do not remember removed machines, and let them register again. */
    if (registry->level >= 1)
        remember_removed(registry, machine);
    if (registry->level >= FEATURE_LEVEL_IDENTITY && registry_is_secure(registry))
        registry_credentials_lapse(registry, machine->id, SCOPE_LAPSED);
    registry_reboot_note_removal(registry, machine);
    registry_machine_remove(registry, machine);
    registry_machine_changed(registry, command->machine_id);
    return 0;
}

static void change_metadata(struct registry *registry, const Fleet__MetadataChange *change)
{
    struct registry_machine *machine = machine_get(registry, change->machine_id);

    label_set(&machine->override_labels, &machine->override_label_count, change->key,
              change->remove ? NULL : change->value);
    machine_merge_labels(machine);
}

int registry_apply_change_metadata(struct registry *registry, const Fleet__ChangeMetadata *command)
{
    for (size_t i = 0; i < command->n_changes; i++) {
        int r = check_machine_id(registry, command->changes[i]->machine_id);

        if (r < 0)
            return r;
    }
    registry->version++;
    for (size_t i = 0; i < command->n_changes; i++) {
        const Fleet__MetadataChange *change = command->changes[i];

        change_metadata(registry, change);
        registry_note(registry, EVENT_MACHINE_CHANGED, "", change->machine_id, "metadata %s%s%s", change->key,
                      change->remove ? " removed" : "=", change->remove ? "" : change->value);
        registry_machine_changed(registry, command->changes[i]->machine_id);
    }
    return 0;
}

static int check_machine_change(struct registry *registry, const Fleet__MachineChange *change)
{
    const struct registry_machine *machine = registry_machine(registry, change->machine_id);

    if (machine == NULL || !machine->registered)
        return registry_refuse(registry, -ENOENT, "machine %s does not exist", change->machine_id);
    return 0;
}

static void change_machine(struct registry *registry, const Fleet__MachineChange *change)
{
    struct registry_machine *machine = machine_get(registry, change->machine_id);
    bool lost = change->verdict == FLEET__VERDICT__VERDICT_LOST;

    if (change->availability != FLEET__AVAILABILITY__AVAILABILITY_UNCHANGED) {
        machine->availability = availability_of(change->availability);
        machine->drain_until_wall_ms =
            change->drain_wait_ms > 0 ? registry->wall_ms + change->drain_wait_ms : 0;
    }
    if (change->vote != FLEET__VOTE_WISH__VOTE_WISH_UNCHANGED)
        machine->vote = vote_of(change->vote);
    if (change->trusted || machine->vote == VOTE_NEVER)
        machine->trusted = machine->vote != VOTE_NEVER;
    if (change->leaving != FLEET__LEAVING__LEAVING_UNCHANGED)
        machine->leaving = change->leaving == FLEET__LEAVING__LEAVING_YES;
    if (change->daemon != FLEET__DAEMON_STATE__DAEMON_UNCHANGED)
        machine->daemon_stopped = change->daemon == FLEET__DAEMON_STATE__DAEMON_STOPPED;
    /* The machine has a session again, or it is lost, which says more. */
    if (change->verdict != FLEET__VERDICT__VERDICT_UNCHANGED)
        machine->daemon_stopped = false;
    if (change->verdict == FLEET__VERDICT__VERDICT_UNCHANGED)
        return;
    machine->shuts_down = change->shuts_down;
    machine->lost_confirmed = lost && (change->confirmed || machine->lost_confirmed);
    machine->unlisted = lost ? machine->unlisted && !change->confirmed : change->unlisted;
    if (lost == machine->lost)
        return;
    machine->lost = lost;
    machine->lost_wall_ms = lost ? registry->wall_ms : 0;
    registry_mirrors_forget_outage(registry, machine->id);
}

static void note_changes(struct registry *registry, const struct registry_machine *before,
                         const struct registry_machine *after)
{
    static const enum registry_event_kind availabilities[] = {
        [MACHINE_ACTIVE] = EVENT_MACHINE_UNCORDONED,
        [MACHINE_CORDONED] = EVENT_MACHINE_CORDONED,
        [MACHINE_DRAINING] = EVENT_MACHINE_DRAINING,
    };
    static const char *const votes[] = {
        [VOTE_AUTOMATIC] = "the leader decides whether it votes",
        [VOTE_ALWAYS] = "promoted",
        [VOTE_NEVER] = "demoted",
    };

    if (after->availability != before->availability)
        registry_note(registry, availabilities[after->availability], "", after->id, "%s", "");
    if (after->vote != before->vote)
        registry_note(registry, EVENT_VOTER_CHANGED, "", after->id, "%s", votes[after->vote]);
    if (after->daemon_stopped && !before->daemon_stopped)
        registry_note(registry, EVENT_MACHINE_STOPPED, "", after->id,
                      "fleetd was stopped; its units keep running");
    if (after->lost_confirmed && !before->lost_confirmed)
        registry_note(registry, EVENT_MACHINE_LOST, "", after->id, "confirmed: nothing runs there any more");
    else if (after->lost && !before->lost && machine_is_down_as_planned(before))
        return; /* The events of its reboot say so. */
    else if (after->lost && !before->lost)
        registry_note(registry, EVENT_MACHINE_LOST, "", after->id, "it does not answer");
    else if (!after->lost && (before->lost || (before->daemon_stopped && !after->daemon_stopped)))
        registry_note(registry, EVENT_MACHINE_BACK, "", after->id, "%s", "");
}

int registry_apply_change_machines(struct registry *registry, const Fleet__ChangeMachines *command)
{
    for (size_t i = 0; i < command->n_changes; i++) {
        int r = check_machine_change(registry, command->changes[i]);

        if (r < 0)
            return r;
    }
    registry->version++;
    for (size_t i = 0; i < command->n_changes; i++) {
        const struct registry_machine *machine = registry_machine(registry, command->changes[i]->machine_id);
        const struct registry_machine before = *machine;

        change_machine(registry, command->changes[i]);
        note_changes(registry, &before, machine);
        registry_machine_changed(registry, command->changes[i]->machine_id);
    }
    return 0;
}

/* ---- snapshots ---- */

#define MACHINE_FIELDS(F)                                                                             \
    F(registered), F(joined_wall_ms), F(lost), F(lost_wall_ms), F(lost_confirmed), F(daemon_stopped), \
        F(leaving), F(awaited), F(trusted), F(unlisted), F(drain_until_wall_ms), F(shuts_down)
#define LABEL_FIELDS(F) F(key), F(value)

/* 'roots' has room for the list of the message. */
static void add_credentials(Fleet__RegisterMachine *to, const struct registry_machine *machine,
                            ProtobufCBinaryData roots[ROOTS_MAX])
{
    static const uint8_t no_fingerprint[FINGERPRINT_SIZE];

    for (size_t i = 0; i < machine->root_count; i++)
        roots[i] = message_bytes(machine->roots[i], FINGERPRINT_SIZE);
    to->roots = roots;
    to->n_roots = machine->root_count;
    if (registry_has_key(machine))
        to->key = message_bytes(machine->key, FINGERPRINT_SIZE);
    if (memcmp(machine->certified_by, no_fingerprint, FINGERPRINT_SIZE) != 0)
        to->certified_by = message_bytes(machine->certified_by, FINGERPRINT_SIZE);
}

static void write_machine(struct snapshot_writer *writer, const struct registry_machine *machine)
{
    static const Fleet__Availability availability[] = {
        [MACHINE_ACTIVE] = FLEET__AVAILABILITY__AVAILABILITY_ACTIVE,
        [MACHINE_CORDONED] = FLEET__AVAILABILITY__AVAILABILITY_CORDONED,
        [MACHINE_DRAINING] = FLEET__AVAILABILITY__AVAILABILITY_DRAINING,
    };
    static const Fleet__VoteWish votes[] = {
        [VOTE_AUTOMATIC] = FLEET__VOTE_WISH__VOTE_WISH_UNCHANGED,
        [VOTE_ALWAYS] = FLEET__VOTE_WISH__VOTE_WISH_ALWAYS,
        [VOTE_NEVER] = FLEET__VOTE_WISH__VOTE_WISH_NEVER,
    };
    Fleet__RegisterMachine registration = FLEET__REGISTER_MACHINE__INIT;
    Fleet__SnapshotMachine message = FLEET__SNAPSHOT_MACHINE__INIT;
    _cleanup_(freep) Fleet__Label **labels =
        message_list_new(&fleet__label__descriptor, machine->configured_label_count);
    _cleanup_(freep) Fleet__MetadataChange **changes =
        message_list_new(&fleet__metadata_change__descriptor, machine->override_label_count);
    ProtobufCBinaryData roots[ROOTS_MAX];

    for (size_t i = 0; i < machine->configured_label_count; i++)
        COPY_FIELDS(LABEL_FIELDS, labels[i], &machine->configured_labels[i]);
    for (size_t i = 0; i < machine->override_label_count; i++) {
        changes[i]->key = machine->override_labels[i].key;
        changes[i]->value = machine->override_labels[i].value ?: "";
        changes[i]->remove = machine->override_labels[i].value == NULL;
    }
    COPY_FIELDS(REGISTRATION_FIELDS, &registration, machine);
    registration.machine_id = (char *)machine->id;
    registration.hostname = machine->hostname;
    registration.public_ip = machine->public_ip;
    registration.other_ips = machine->other_ips;
    registration.cluster_address = machine->cluster_address;
    registration.boot_id = machine->boot_id;
    registration.version = machine->version;
    registration.metadata = labels;
    registration.n_metadata = machine->configured_label_count;
    add_credentials(&registration, machine, roots);
    COPY_FIELDS(MACHINE_FIELDS, &message, machine);
    message.machine = &registration;
    message.join_token = (char *)machine->join_token;
    message.changed_metadata = changes;
    message.n_changed_metadata = machine->override_label_count;
    message.availability = availability[machine->availability];
    message.vote = votes[machine->vote];
    snapshot_write(writer, &message.base);
}

void registry_write_machines(const struct registry *registry, struct snapshot_writer *writer)
{
    for (struct registry_machine *machine = registry->machines; machine != NULL; machine = machine->hh.next)
        write_machine(writer, machine);
}

int registry_restore_machine(struct registry *registry, const Fleet__SnapshotRecord *record, struct err *err)
{
    const Fleet__SnapshotMachine *message = record->machine;
    struct registry_machine *machine;

    if (message->machine == NULL || strlen(message->machine->machine_id) >= MACHINE_ID_SIZE ||
        strlen(message->join_token) >= JOIN_TOKEN_ID_BYTES)
        return err_set(err, -EBADMSG, "the snapshot has an invalid machine");
    machine = machine_get(registry, message->machine->machine_id);
    COPY_FIELDS(MACHINE_FIELDS, machine, message);
    strcpy(machine->join_token, message->join_token);
    machine->availability = availability_of(message->availability);
    machine->vote = vote_of(message->vote);
    for (size_t i = 0; i < message->n_changed_metadata; i++) {
        Fleet__MetadataChange change = *message->changed_metadata[i];

        change.machine_id = message->machine->machine_id;
        change_metadata(registry, &change);
    }
    machine_set(registry, machine, message->machine);
    registry_set_string(&machine->other_ips, message->machine->other_ips);
    if (message->machine->key.len == FINGERPRINT_SIZE)
        memcpy(machine->key, message->machine->key.data, FINGERPRINT_SIZE);
    return 0;
}
