/* SPDX-License-Identifier: Apache-2.0 */
/* The registry: the state that the cluster replicates, as a deterministic state machine. It holds units and
 * their contents, machines, settings, certificates, join tokens, and the latest requests with their results.
 *
 * Each command is applied wholly or not at all. The same commands produce the same registry on every host,
 * because the registry reads no clock, no random number and no file. A snapshot has the whole registry.
 *
 * The registry does not know which machines are alive, or what systemd reports. It does know which machines
 * were given up as lost, because the next leader must know that, too. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <uthash.h>

#include "base/cleanup.h"
#include "base/err.h"
#include "base/name_index.h"
#include "base/str.h"
#include "protocol/fleet.pb-c.h"
#include "protocol/history.h"
#include "protocol/limits.h"
#include "raftstore/registry/copies.h"
#include "raftstore/registry/events/events.h"
#include "raftstore/registry/events/problems.h"
#include "raftstore/registry/feature_level.h"
#include "raftstore/registry/homes/homes.h"
#include "raftstore/registry/index.h"
#include "raftstore/registry/revisions.h"
#include "raftstore/registry/runs.h"
#include "raftstore/registry/servers.h"
#include "raftstore/registry/settings.h"
#include "raftstore/registry/snapshots/unit_records.h"
#include "units/file.h"
#include "units/requirements.h"
#include "units/state.h"

#define COMMAND_FORMAT      1u
#define SNAPSHOT_FORMAT     2u /* 1 as long as the cluster has feature level 0. */
#define CLUSTER_ID_SIZE     16
#define REQUEST_ID_SIZE     16
#define FINGERPRINT_SIZE    32 /* SHA-256 of a certificate. */
#define JOIN_TOKEN_ID_BYTES 17 /* 16 hex digits and a NUL. */

/* A unit file's text, shared by all units with the same text. Immutable. It exists as long as a unit or a
 * snapshot refers to it. */
struct registry_content {
    char hash[UNIT_HASH_SIZE];
    const char *text; /* The serialised unit file, NUL-terminated. */
    size_t text_size;
    unsigned references;
    unsigned pins;                    /* By snapshots that are being written. They keep only the memory. */
    struct registry_file *manifest;   /* files.h; NULL: the unit has no files. */
    char digest[QUADLET_DIGEST_SIZE]; /* Of its image (images/digests.h); "": none. It is set only once. */
    struct registry_resolution *resolutions; /* The digests that machines have named, the oldest first. */
    size_t resolution_count, resolution_capacity;
    uint8_t *record; /* The content as a snapshot record, with the record's length before it. */
    size_t record_size;
    struct shared_requirements *shared; /* A cache of contents.c; may be NULL. */
    UT_hash_handle hh;
};

/* The replicas of a template (replicas.h). */
struct registry_replicas {
    enum unit_state desired; /* Desired state of the replicas. UNIT_STATE_INACTIVE: the template has none. */
    unsigned file;           /* Replicas= of the unit file, plus 1; 0: it has none. The leader says so: the
                                registry does not depend on what a version reads in a unit file. */
    bool scaled;             /* A command has set 'count', which counts instead of 'file'. */
    unsigned count;
    uint32_t *numbers; /* The replicas are NAME@NUMBER. Ascending. */
    uint32_t number_count, number_capacity;
};

/* The fields that few units need. They are allocated at their first change. */
struct registry_extras {
    struct strlist instances;   /* The instances that systemd makes for this unit (units/instances.h). */
    struct strlist served_urls; /* Those that its newest unit file has served (sites.h). */
    /* Of a timer: its last run, and the one before. If 'timer_before' is newer, the timer has forgotten it.
     */
    struct registry_timer timer, timer_before;
};

struct registry_unit {
    char *name;
    const struct registry_content *content;
    struct requirements *requirements;
    struct registry_extras *extras; /* Read it by registry_extras(). */
    enum unit_state desired;
    char target[MACHINE_ID_SIZE]; /* The machine on which the unit is placed; "": none. */
    /* The unit was a global unit before, so every machine may have a previous copy. */
    bool was_global;
    /* The unit has no machine, and its revision is not the reason: it had none before its update either, or
     * it lost its machine later. That is no failure of its rollout. */
    bool excused;
    /* A machine has started the unit since it became launched, so it no longer waits for its Needs= without a
     * limit. Recorded only for units that wait for others. */
    bool has_run;
    /* The unit was healthy, fleet has moved it, and it has not been healthy since. Any change of the unit
     * ends that (fleetd/scheduler/drains/arrival.h). */
    bool is_arriving;
    bool shares_ports; /* Of a template: its instances may have one port on one machine (shared_ports.h). */
    /* Every copy that may still run is under a lease, because every content that a machine received had
     * OnDisconnect=stop. False if that is unknown, as after a snapshot by a version that did not record
     * it. */
    bool leased;
    /* A tie to a unit with FailoverMaxLossSec= gives it OnDisconnect=stop (homes/tied_leases.c). */
    bool has_tied_lease;
    /* Of its snapshot record (snapshots/unit_records.h). A command that has looked the unit up renews that.
     */
    uint32_t record_slot;
    /* The ports of 'requirements' that have served, or that take over from such ones (units/port_set.h). */
    uint32_t served_ports;
    uint32_t revision_count;
    /* The newest one last. Replicas have none, but their template has. */
    struct registry_revision *revisions;
    /* Where the unit is to run, and where it may still run. No previous copy is on the target. The leader
     * knows which previous copies have stopped; a new leader waits for the sessions of their machines. */
    struct registry_copies copies;
    /* The longest time that any copy which may still run needs to stop when its lease ends. The content may
     * have changed since that copy was started. 0: no copy has OnDisconnect=stop. */
    uint64_t stop_ms;
    /* A machine that has carried out this generation or a later one runs the unit under a lease. 0: the
     * content has OnDisconnect=keep, or the generation is unknown. */
    uint64_t leased_since;
    /* The version of the upgrade that has left it running without its tied lease; 0: none has. */
    uint64_t lease_deferred_at;
    char *anchor; /* The unit whose home it follows as a sharer (homes/sharers.h); NULL: none. */
    uint64_t generation, token;
    /* The generation of the latest requested restart, 0: none. A copy that was started for an older
     * generation is restarted. Only a launched unit has one. */
    uint64_t restart;
    char *reason; /* Why the unit is where it is; never NULL. */
    uint64_t placed_wall_ms;
    struct registry_replicas replicas; /* Of a template. */
    struct registry_runs runs;
    /* Of an instance that the cluster keeps for a timer (timer_instances.h): that timer, and the [X-Fleet]
     * section that places the instance. NULL for other units. */
    char *timer, *timer_rules;
    uint64_t set;    /* Identifies its application (applications.h); 0: none. */
    char *directory; /* The name of that application's directory; NULL: unknown. */
    struct registry_unit *rollout_prev, *rollout_next; /* The next unit with a rollout. */
    struct registry_listings listings;
    struct registry_unit *opened_prev, *opened_next; /* The next unit whose record is renewed. */
    NAME_LIST_HANDLE(struct registry_unit) hh;
};

/* The first two never return NULL. The last two are for the registry itself. */
const struct registry_extras *registry_extras(const struct registry_unit *unit);
struct registry_extras *registry_change_extras(struct registry_unit *unit);
void registry_extras_free(struct registry_extras *extras);

struct registry_label {
    char *key, *value;
};

enum machine_availability {
    MACHINE_ACTIVE,
    MACHINE_CORDONED, /* It gets no new units and keeps the units that it has. */
    MACHINE_DRAINING, /* It gets no new units, and units that fit elsewhere leave it. */
};

struct registry_machine {
    char id[MACHINE_ID_SIZE];
    bool registered; /* False: the machine has only metadata, and is not listed. */
    char *hostname, *public_ip, *cluster_address, *version; /* Never NULL. */
    char *other_ips;                                        /* As in RegisterMachine. */
    /* The boot id of its latest session, "" if unknown. It tells a host from a host with a copy of its
     * disk. */
    char *boot_id;
    uint64_t server_id;
    bool disable_engine;
    unsigned level; /* The feature level of its fleetd. */
    bool no_store;  /* Its disk has no room for a copy of the data. */
    enum vote_wish vote;
    bool leaving; /* It is about to be removed, and must have no part in consensus. */
    bool trusted; /* It may keep a copy of the data even if the setting host_role is below admin. */
    uint64_t joined_wall_ms;
    /* The machine was given up as lost, and has had no session since. A machine that is merely silent is not
     * marked here. */
    bool lost;
    uint64_t lost_wall_ms;
    /* A person has confirmed that nothing runs there any more. Ends with its next session. */
    bool lost_confirmed;
    /* When the machine was last heard, it had copies of units that the registry does not expect there: a
     * person had been wrong to confirm its loss. Any unit may be among them. */
    bool unlisted;
    enum machine_availability availability;
    /* While it is being drained: running jobs that have not ended until then, by the leader's wall clock, are
     * interrupted. */
    uint64_t drain_until_wall_ms;
    /* Its fleetd was stopped on purpose, and has had no session since. Its units keep running. */
    bool daemon_stopped;
    /* It is being shut down, or was lost after that or after 'daemon_stopped'. Its mirrored units await it.
     */
    bool shuts_down;
    /* The cluster was restored from a backup, and this machine of the old cluster has not joined the new one
     * yet. It may still run its old units. */
    bool awaited;
    const struct registry_reboot *reboot; /* Its open entry in the queue (reboots/reboots.h); NULL: none. */
    /* The labels in effect, by key: configured_labels with override_labels applied. */
    struct registry_label *labels;
    size_t label_count;
    struct registry_label *configured_labels; /* From the machine's fleet.conf, by key. */
    size_t configured_label_count;
    /* Set through the API, by key. A NULL value hides the configured label. */
    struct registry_label *override_labels;
    size_t override_label_count;
    /* The id of the join token that the machine joined with; "": it needed none, or joined before there were
     * join tokens. */
    char join_token[JOIN_TOKEN_ID_BYTES];
    uint8_t roots[ROOTS_MAX][FINGERPRINT_SIZE]; /* The authorities that the machine says it trusts. */
    size_t root_count;
    /* SHA-256 of the key that signed the machine's certificate; zeroes: it has no certificate. */
    uint8_t certified_by[FINGERPRINT_SIZE];
    /* SHA-256 of the machine's own key. It stays the same as long as the machine has this server id. Zeroes:
     * unknown. */
    uint8_t key[FINGERPRINT_SIZE];
    NAME_LIST_HANDLE(struct registry_machine) hh;
};

/* A setting that was set explicitly. */
struct registry_setting {
    /* The value has the form of settings_format(), unless only a newer version knows the setting. */
    char *name, *value;
};

/* The result of a command. Status 0: applied; a negative errno: refused, and nothing was changed. */
struct registry_result {
    int status;
    uint64_t version; /* The registry's version after the command. */
    char *text;       /* Why the command was refused; "" if it was applied. */
};

/* What has changed since the last registry_changes_take(). */
struct registry_changes {
    struct strlist units;    /* Names of units that were created, changed or destroyed. A name may repeat. */
    struct strlist services; /* Services that have got or lost an address, and these addresses. */
    struct strlist credential_users; /* Those of 'units' that use a credential that has changed. */

    struct strlist machine_ids; /* Machines that were registered, changed or removed. An id may repeat. */
    bool machines;              /* These, the feature level or the certificate authority have changed. */
    bool settings;              /* The cluster's settings. */
    struct strlist state_users; /* Units whose assignments have new state directories. */
    struct strlist left_homes;  /* Pairs of a machine id and a unit whose home that machine was. */
    bool everything;            /* A snapshot was restored, or a credential is for other machines. */
};

struct registry;

struct registry *registry_new(void);
void registry_free(struct registry *registry);

/* Applies an encoded command. The result is borrowed until the next command. It never fails: every host
 * refuses invalid bytes in the same way. */
const struct registry_result *registry_apply(struct registry *registry, const void *bytes, size_t size);

/* Encodes a command for the log: its length, the message, and zeroes up to a multiple of 8 bytes, because
 * libraft 0.15 loses entries of other lengths. -EMSGSIZE: longer than COMMAND_MAX. The caller frees *ret. */
int command_encode(const Fleet__Command *command, uint8_t **ret, size_t *ret_size);

/* The leader's wall clock when it received an encoded command, for people; 0: unknown. */
uint64_t command_wall_ms(const void *bytes, size_t size);

/* CLUSTER_ID_SIZE bytes, all zero before the cluster exists. */
const uint8_t *registry_cluster_id(const struct registry *registry);
const struct cluster_history *registry_history(const struct registry *registry);
uint64_t registry_version(const struct registry *registry);

unsigned registry_level(const struct registry *registry); /* The cluster's feature level. */
/* Whether a command was applied that this version does not fully know. Then this registry differs from the
 * registries of other hosts and must not be used. This cannot happen while every host has the cluster's
 * feature level. */
bool registry_is_behind(const struct registry *registry);

/* The current value of a setting, its default included: as a number (a duration in milliseconds), or as text
 * in its canonical form. The caller owns the text. */
uint64_t registry_setting_number(const struct registry *registry, enum setting_id id);
char *registry_setting_text(const struct registry *registry, enum setting_id id);
/* Whether every machine may keep a copy of the data. This holds if host_role is admin: root of every machine
 * administers the cluster anyway, so a copy gives it no further power. Otherwise each machine must be
 * trusted. */
bool registry_trusts_all(const struct registry *registry);
/* Whether root of this machine could change any unit anyway: by host_role, or because the machine may keep
 * the cluster's data. */
bool registry_trusts_machine(const struct registry *registry, const char *machine_id);
/* The explicitly set value of one setting (NULL: it has its default), and all explicitly set values by name.
 * They include settings that only a newer version knows. Borrowed until the next command. */
const char *registry_setting(const struct registry *registry, const char *name);
const struct registry_setting *registry_settings(const struct registry *registry, size_t *ret_count);

/* No lease that may still hold is longer than this; 0: there is no lease. */
uint64_t registry_lease_ms(const struct registry *registry);

const struct registry_unit *registry_unit(const struct registry *registry, const char *name);
/* Also machines that are not registered. */
const struct registry_machine *registry_machine(const struct registry *registry, const char *id);

/* The changes in a member's registration that get an event each. */
struct machine_news {
    bool boot, version;
    bool name; /* Its host name or cluster address. */
};
struct machine_news registry_machine_news(const struct registry_machine *machine,
                                          const Fleet__RegisterMachine *message);

/* Whether the machine may have a unit of this name: the machine was given the unit and has not reported that
 * it is gone. Destroyed units count as long as the registry remembers them. */
bool registry_may_have_had(const struct registry *registry, const char *unit, const char *machine_id);
/* Adds the machines that may still have a destroyed unit. A machine is added once for each such unit. */
void registry_add_machines_of_destroyed(const struct registry *registry, struct strlist *to);
/* How long a destroyed unit may need to stop when its lease ends; 0: a copy without a lease may still run. */
uint64_t registry_destroyed_stop_ms(const struct registry *registry, const char *unit);

/* Runs as messages. Both functions borrow the texts. */
void registry_run_message(const struct registry_run *run, Fleet__Run *ret);
struct registry_run registry_run_from(const Fleet__Run *message);

size_t registry_unit_count(const struct registry *registry);
size_t registry_machine_count(const struct registry *registry); /* Also machines that are not registered. */

/* All units by name, and all registered machines by id. The arrays are valid until the next command. */
const struct registry_unit *const *registry_units(const struct registry *registry, size_t *ret_count);
const struct registry_machine *const *registry_machines(const struct registry *registry, size_t *ret_count);

/* The result of a remembered request, or NULL. Borrowed until the next command. */
const struct registry_result *registry_request(const struct registry *registry, const void *request_id);

/* Every request that was applied after this version of the registry is still remembered. 0: no request has
 * been forgotten. */
uint64_t registry_remembers_since(const struct registry *registry);

/* Borrowed until the next command. */
const struct registry_changes *registry_changes_peek(const struct registry *registry);
/* The caller releases it with registry_changes_done(). */
void registry_changes_take(struct registry *registry, struct registry_changes *ret);
void registry_changes_done(struct registry_changes *changes);

/* A snapshot as a list of pieces. They stay unchanged while the registry goes on. */
struct registry_piece {
    const void *base;
    size_t size;
};
struct registry_snapshot {
    struct registry_piece *pieces;
    size_t count, capacity;
    uint8_t *head, *tail; /* The first and the last piece, made for this snapshot. */
    struct unit_records_view units;
    struct sealing *sealing;            /* NULL: the pieces are complete. */
    struct registry_content **contents; /* The snapshot pins these, and the files. */
    size_t content_count;
    struct registry_file **files;
    size_t file_count;
};
struct registry_snapshot *registry_snapshot_new(struct registry *registry);
/* The same in slices. The places and sizes of the pieces are final at once, but their bytes only when
 * registry_snapshot_continue() has returned true. That handles about 'max_size' bytes. Commands may be
 * applied meanwhile, and are not in the snapshot. */
struct registry_snapshot *registry_snapshot_begin(struct registry *registry);
bool registry_snapshot_continue(struct registry_snapshot *snapshot, size_t max_size);
void registry_snapshot_free(struct registry *registry, struct registry_snapshot *snapshot);

/* For tests: the name of a unit whose indexes or snapshot record are outdated; NULL: there is none. */
const char *registry_find_outdated(struct registry *registry);

/* Replaces the whole registry by a snapshot. -EBADMSG: the snapshot is damaged; -EPROTONOSUPPORT: a later
 * version wrote it in an unknown format. Both come with a text, and leave the registry unchanged. */
int registry_restore(struct registry *registry, const void *bytes, size_t size, struct err *err);

/* ---- new_history.c: data that begin a new history (docs/design/consensus.md §10) ---- */

/* The registry's version grows by this much when a new history begins. The lost part of the old history
 * cannot have used up as many versions, so no generation and no fencing token is ever given twice. */
#define REGISTRY_VERSION_LEAP (UINT64_C(1) << 32)

/* The last version before the latest restore or recovery; 0: there was none. Older versions of fleet drop
 * it, so no command's effect may depend on it. */
uint64_t registry_lost_since(const struct registry *registry);
/* Whether a version that a host has recorded is one of those lost changes. */
bool registry_is_lost_version(const struct registry *registry, uint64_t version);
/* A machine that has neither joined the restored cluster nor been declared lost; NULL: there is none. */
const struct registry_machine *registry_first_unjoined(const struct registry *registry);

struct registry_renewal {
    struct cluster_history history; /* The new history. */
    /* The host on which the new history begins, and its new server id. It is the only server. */
    const char *machine_id;
    uint64_t server_id;
    /* The id of the new cluster, if the data were restored from a backup; NULL: the cluster stays the
     * same. */
    const uint8_t *cluster_id;
    const Fleet__Authority *authority; /* The new cluster's authority; NULL: the new cluster is insecure. */
    uint64_t wall_ms;                  /* The present time, for the event. */
};

/* Makes the registry the beginning of a new history. Units, contents, desired states, placements, settings
 * and the facts about machines stay. Placed units get new fencing tokens.
 *
 * In a new cluster the machines of the old one are awaited: each must join again to be a member. The new
 * cluster forgets the old one's requests, join tokens and certificates. */
void registry_renew(struct registry *registry, const struct registry_renewal *renewal);

/* The same without what is useless in another cluster or gives power over this one: requests, keys and
 * tokens. The first one also leaves out the values of credentials. */
struct registry_snapshot *registry_snapshot_for_backup(struct registry *registry);
struct registry_snapshot *registry_snapshot_for_backup_with_credentials(struct registry *registry);

/* The size of all pieces together, in bytes. */
uint64_t registry_snapshot_size(const struct registry_snapshot *snapshot);
