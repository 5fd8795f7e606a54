/* SPDX-License-Identifier: Apache-2.0 */
/* What the registry's sources share. state.c is at the bottom. units.c, machines.c, security.c, clients.c and
 * stored_settings.c apply commands to their part of the registry, and registry.c distributes the commands.
 * Each part writes and restores its own records, in the order of the table in snapshot.c. */
#pragma once

#include <arpa/inet.h>
#include <string.h>

#include "base/name_map.h"
#include "protocol/message.h"
#include "raftstore/registry/addresses.h"
#include "raftstore/registry/clients.h"
#include "raftstore/registry/credentials.h"
#include "raftstore/registry/files.h"
#include "raftstore/registry/homes/data.h"
#include "raftstore/registry/move/moves.h"
#include "raftstore/registry/reboots/reboots.h"
#include "raftstore/registry/registry.h"
#include "raftstore/registry/restore_points/points.h"
#include "raftstore/registry/security.h"
#include "raftstore/registry/snapshots/unit_records.h"

struct request {
    uint8_t id[REQUEST_ID_SIZE];
    struct registry_result result;
    UT_hash_handle hh;
};

/* Which machines had a destroyed unit and may still run it. If a unit of the same name is created later, it
 * must not start elsewhere before they have stopped the old one. */
struct destroyed_unit {
    char *name;
    struct strlist machines;
    bool was_global; /* This and the following fields mean the same as in struct registry_unit. */
    uint64_t stop_ms;
    bool leased;
    uint64_t leased_since;
    UT_hash_handle hh;
};

/* The latest event that a queue has dropped. All zero: none. */
struct event_drop {
    uint64_t number;
    uint64_t wall_ms;      /* The latest time of all dropped events. */
    uint64_t displaced_by; /* The number of the event that took its place. */
};

struct event_ring {
    struct registry_event *events; /* Oldest first. */
    size_t count;
};

struct event_queue {
    struct registry_event *events; /* Oldest first, linked by 'queue_next'. */
    size_t count;
    struct event_drop dropped;
};

struct registry_credentials {
    struct registry_credential *by_name; /* Oldest first. */
    struct registry_credential *scoped;  /* Those that only some machines may get. */
    size_t bytes;                        /* Of all values. */
    unsigned compactions_due;
};

struct registry_notices {
    struct name_map by_unit;   /* struct unit_notices */
    struct name_map by_author; /* How many each unit has sent, as a size_t. */
    size_t count;
};

struct registry_reboots {
    struct registry_reboot *entries; /* In the order of the queue. */
    size_t open_count, active_count, halting_count;
};

struct registry_releases {
    struct name_map lists; /* The struct release_list of each application (releases/releases.h). */
    /* While a command is applied: its units with another file, and the applications that lose a unit. */
    struct name_map changed, left;
};

struct registry {
    uint8_t cluster_id[CLUSTER_ID_SIZE];
    struct cluster_history history;
    uint64_t version;
    uint64_t lost_since;
    uint64_t wall_ms;   /* The leader's wall clock when it received the command that is being applied. */
    const char *user;   /* Who has asked for that command; NULL or "": no user has. */
    char *const *muted; /* Its Command.muted. */
    size_t muted_count;
    unsigned level;
    bool behind;
    struct registry_setting *settings; /* By name. */
    size_t setting_count, setting_capacity;
    uint64_t setting_numbers[SETTING_COUNT]; /* The current values, defaults included. */
    uint64_t lease_ms;
    struct registry_content *contents;
    struct registry_file *files;
    struct registry_file *uploads; /* Oldest first. */
    uint64_t file_bytes;
    bool may_lack_files; /* A unit file may name a manifest that is not stored. */
    struct registry_unit *units;
    struct registry_unit *rollouts; /* Those for which registry_rollout() is not NULL. */
    struct registry_machine *machines;
    struct name_index units_by_name, machines_by_id;
    struct request *requests;         /* Oldest first: uthash keeps the order of insertion. */
    struct destroyed_unit *destroyed; /* Oldest first. */
    struct strlist destroyed_jobs;    /* Those that had succeeded (job_state.h). Oldest first. */
    struct event_ring event_rings[EVENT_RING_COUNT];
    struct event_queue event_queues[EVENT_QUEUE_COUNT];
    uint64_t last_event_number;
    struct registry_problem *problems; /* Oldest first. */
    size_t unit_problem_count;
    struct registry_home *homes;        /* Of units that exist. */
    struct registry_home *orphan_homes; /* Oldest first. */
    struct name_map data_owners;        /* The homes with each name of data (homes/data.h). */
    struct name_map lost_uses;          /* homes/lost_uses.h */
    struct name_map sites;              /* sites.h */
    struct registry_move *open_moves, *past_moves, *mirrors;
    struct registry_point *points, *open_points; /* restore_points/points.h */
    struct registry_authorities authorities;
    struct registry_join_token *join_tokens; /* Oldest first. */
    struct registry_removed *removed;        /* Oldest first. */
    struct registry_client *clients;         /* Oldest first. */
    struct registry_credentials credentials;
    struct registry_reboots reboots;
    struct registry_notices notices;
    struct registry_releases releases;
    struct registry_address *addresses, *addresses_by_text;
    struct registry_result last;
    struct registry_changes changes;
    struct registry_list *indexes[INDEX_COUNT];
    struct name_index lists_by_key[INDEX_COUNT];
    uint64_t route_changes; /* See registry_route_changes(). */
    uint64_t point_changes; /* See registry_point_changes(). */
    /* A command may change any unit that it looks up. These are opened, and get a new record at its end. */
    /* While a command is applied that may leave replicas out: how many it may still create. Otherwise NULL.
     */
    unsigned *replicas_left;
    struct name_map found_replicas; /* The cache of registry_replica(), by template. */
    bool applying;
    bool has_new_files; /* The command has created or destroyed a unit, or given one another file. */
    struct registry_unit *opened;
    struct unit_records *unit_records;
    size_t indexed_count;                      /* That many of changes.units are indexed. */
    const struct registry_unit **sorted_units; /* A cache; NULL: must be made again. */
    const struct registry_machine **sorted_machines;
    size_t sorted_machine_count;
    struct name_map hostname_counts; /* How many machines have each host name, as size_t. */
};

static inline void put_be32(uint8_t *to, size_t value)
{
    uint32_t be = htonl((uint32_t)value);

    memcpy(to, &be, sizeof be);
}

static inline size_t get_be32(const uint8_t *from)
{
    uint32_t be;

    memcpy(&be, from, sizeof be);
    return ntohl(be);
}

/* ---- state.c ---- */

/* Records why a command is refused, and returns 'status'. The caller has changed nothing yet. */
int registry_refuse(struct registry *registry, int status, const char *format, ...)
    __attribute__((format(printf, 3, 4)));
void registry_unit_open(struct registry *registry, struct registry_unit *unit);
/* Called after the change, also if the machine was removed. */
void registry_machine_changed(struct registry *registry, const char *id);

/* Copies a machine id that came from outside. An id that is too long names no machine and becomes "". */
void registry_copy_id(char to[MACHINE_ID_SIZE], const char *from);
void registry_set_string(char **to, const char *value);

enum unit_state registry_state_of(Fleet__DesiredState desired);
Fleet__DesiredState registry_desired_of(enum unit_state state);

#define RECORD_KIND(name) FLEET__SNAPSHOT_RECORD__RECORD_##name

struct snapshot_writer {
    uint8_t *bytes;
    size_t size, capacity;
    Fleet__SnapshotRecord__RecordCase kind; /* Of the records that are being written. */
    uint64_t count;                         /* The records of that kind so far. */
    bool with_values;                       /* Credentials are written with their values. */
};

/* A section of a snapshot has all records of one kind. Its writer calls snapshot_write() for each of them.
 * Its reader checks and restores one record; -EBADMSG: the record is invalid. */
typedef void section_writer(const struct registry *registry, struct snapshot_writer *writer);
typedef int section_reader(struct registry *registry, const Fleet__SnapshotRecord *record, struct err *err);

/* Appends a snapshot record with its length before it. */
void snapshot_write(struct snapshot_writer *writer, const ProtobufCMessage *message);
/* Appends a record that registry_pack_record() has encoded. */
void snapshot_write_packed(struct snapshot_writer *writer, const uint8_t *record, size_t size);
/* Encodes a single record in the same way. The caller frees it. */
uint8_t *registry_pack_record(Fleet__SnapshotRecord__RecordCase kind, const ProtobufCMessage *message,
                              size_t *ret_size);

/* ---- contents.c ---- */

/* registry_content_get() returns a reference to the content with this text, and creates the content if
 * necessary. registry_content_ref() takes another reference, and registry_content_put() releases one. Both
 * accept NULL. */
struct registry_content *registry_content_get(struct registry *registry, const void *text, size_t size);
const struct registry_content *registry_content_ref(const struct registry_content *content);
void registry_content_put(struct registry *registry, const struct registry_content *content);
void registry_content_unpin(struct registry_content *content);
ProtobufCBinaryData registry_text_of(const struct registry_content *content); /* Borrowed. */

/* ---- files.c ---- */

int registry_apply_store_files(struct registry *registry, const Fleet__StoreFiles *command);

/* Returns a reference to the manifest that the unit file names; NULL if it names none, or none that is
 * complete. registry_manifest_put() releases it, and accepts NULL. */
struct registry_file *registry_manifest_get(struct registry *registry, const void *text, size_t size);
void registry_manifest_put(struct registry *registry, struct registry_file *file);

/* Refuses a command with a unit whose files are not stored. Otherwise it keeps them until
 * registry_files_end_command(), even if an earlier change of the command removes their last unit. */
int registry_files_begin_command(struct registry *registry, const Fleet__ChangeUnits *command);
void registry_files_end_command(struct registry *registry, const Fleet__ChangeUnits *command);

/* Each restored file is an upload until a unit uses it. The header has the times, and is read last. */
section_reader registry_restore_file;
int registry_restore_uploads(struct registry *registry, const Fleet__SnapshotHeader *header, struct err *err);

void registry_file_unpin(struct registry_file *file);
void registry_uploads_clear(struct registry *registry);

/* ---- copies.c ---- */

/* Returns the machine's copy; a previous one or not, as 'role' says. Adds it if it is missing. */
const struct registry_copy *registry_copy_add(struct registry_unit *unit, const char *machine_id,
                                              enum copy_role role);
/* A previous copy must remain one, and so must any other. */
void registry_copy_set(struct registry *registry, const struct registry_copy *copy, enum copy_role role,
                       const struct registry_content *content, uint64_t generation);
void registry_copy_set_ports(const struct registry_copy *copy, const uint32_t *ports, size_t count);
void registry_copy_remove(struct registry *registry, const struct registry_copy *copy);

/* The previous copy that 'kept' names runs on with 'content', and the others stop. 'kept' NULL: the leader
 * chooses among them by their reports. */
void registry_copies_hand_over(struct registry *registry, struct registry_unit *unit,
                               const Fleet__KeptCopy *kept, const struct registry_content *content);
void registry_copies_end_handover(struct registry *registry, struct registry_unit *unit);
void registry_copies_forget_previous(struct registry *registry, struct registry_unit *unit);

/* The work of registry_update_copies(). 'presumed': a global unit is being rolled out, and machines without a
 * recorded revision have this content; NULL: there is no such rollout. */
void registry_copies_update(struct registry *registry, struct registry_unit *unit,
                            const struct registry_content *presumed);
/* A global unit is about to get a new revision: each machine keeps the one that it has. */
void registry_copies_hold_back(struct registry *registry, struct registry_unit *unit);
/* The rollout of a global unit updates this machine in this version of the registry. */
void registry_copies_reach(struct registry *registry, struct registry_unit *unit, const char *machine_id,
                           uint64_t version);
void registry_copies_clear(struct registry *registry, struct registry_unit *unit);

/* ---- units.c ---- */

/* Takes over the reference to 'content'. */
struct registry_unit *registry_unit_add(struct registry *registry, const char *name,
                                        struct registry_content *content);
void registry_unit_remove(struct registry *registry, struct registry_unit *unit);

section_writer registry_write_destroyed;
section_reader registry_restore_destroyed;
void registry_forget_destroyed(struct registry *registry, struct destroyed_unit *destroyed);

/* Whether the change is valid now, and the change itself. registry_unit_touch() gives the unit a new
 * generation. */
int registry_unit_check_change(struct registry *registry, const Fleet__UnitChange *change);
void registry_unit_change(struct registry *registry, const Fleet__UnitChange *change);
void registry_unit_touch(struct registry *registry, struct registry_unit *unit);
/* Sets 'timer' and 'timer_rules' of the unit, if it exists. Both NULL: it becomes an ordinary unit. */
void registry_unit_set_timer(struct registry *registry, const char *name, const char *timer,
                             const char *rules);
/* The job has ended for good: it is inactive from now on. */
void registry_unit_finish(struct registry *registry, struct registry_unit *unit, enum run_result result);
/* Takes the unit's machine away from it, if it has one. Its copy there stops. */
void registry_unit_unplace(struct registry *registry, struct registry_unit *unit);
/* Sets 'excused' if the unit waits for a machine, and no previous copy runs in its place. */
void registry_unit_excuse(const struct registry *registry, struct registry_unit *unit);

int registry_apply_schedule(struct registry *registry, const Fleet__Schedule *command);

/* ---- unit_changes.c ---- */

int registry_apply_change_units(struct registry *registry, const Fleet__ChangeUnits *command);
/* Destroys a unit whose successor has taken over (successors.h). */
void registry_destroy_succeeded(struct registry *registry, const char *name);
/* Makes one change of a unit, and of its replicas if it is a template, and notes the content in its history.
 * 'about' says all of the revision that the change does not. */
void registry_change_content(struct registry *registry, const Fleet__UnitChange *change,
                             const struct registry_revision *about);
/* Gives the unit its deferred revision. That ends the rollout, unless a user has started the unit meanwhile.
 */
void registry_end_deferral(struct registry *registry, struct registry_unit *unit);
/* All instances get the deferred revision now, and are launched. The rollout only watches them. */
void registry_end_deferral_at_once(struct registry *registry, struct registry_unit *unit);
/* Makes a change without a text to a unit, or to a template and its replicas. */
void registry_change_state(struct registry *registry, const Fleet__UnitChange *change);
/* The leader's own destruction of a unit. */
void registry_destroy_unit(struct registry *registry, const char *name, const char *reason);

/* ---- events.c ---- */

/* Stores a copy with the next number and the command's time. Drops an old event if the ring is full. */
void registry_event_add(struct registry *registry, const struct registry_event *what);
/* The same with the command's user. 'unit' and 'machine_id' may be "". The format gives the reason. */
void registry_note(struct registry *registry, enum registry_event_kind kind, const char *unit,
                   const char *machine_id, const char *format, ...) __attribute__((format(printf, 5, 6)));
/* The cluster has reached FEATURE_LEVEL_EVENTS: numbers the events that it has. */
void registry_events_begin(struct registry *registry);
/* The cluster has reached FEATURE_LEVEL_EVENT_ORIGINS: moves the events that it has to their new queues. */
void registry_events_requeue(struct registry *registry);
void registry_events_clear(struct registry *registry);

/* The caller frees header->event_queues. */
void registry_write_event_queues(const struct registry *registry, Fleet__SnapshotHeader *header);
void registry_restore_event_queues(struct registry *registry, const Fleet__SnapshotHeader *header);
section_writer registry_write_events;
section_reader registry_restore_event;

/* ---- hostnames.c ---- */

/* Called before a machine gets this host name. Its events keep the name that it has had. */
void registry_events_keep_hostname(struct registry *registry, const char *machine_id, const char *new_name);

/* ---- problems.c ---- */

int registry_apply_note_events(struct registry *registry, const Fleet__NoteEvents *command);
section_writer registry_write_problems;
section_reader registry_restore_problem;
void registry_problems_clear(struct registry *registry);

/* ---- homes.c ---- */

/* Units that were reached along MachineOf=, each once. */
struct tied_units {
    const struct registry_unit *items[TIED_MAX];
    size_t count;
};

/* Finds the units that 'unit' names in MachineOf=, directly or through others. The first item is 'unit'. */
void registry_find_peers(const struct registry *registry, const struct registry_unit *unit,
                         struct tied_units *ret);
/* Reports those units as changed. Called before and after a change of 'unit': it may bind them to its home.
 */
void registry_home_touch_peers(struct registry *registry, const struct registry_unit *unit);

/* Called after a change of the unit's machine, revision or desired state. */
void registry_home_update(struct registry *registry, const struct registry_unit *unit);
/* Units have become sticky. Each placed one gets a home: a stopped unit may have data, too. */
void registry_homes_adopt(struct registry *registry);
/* The unit has run on its machine, with its present revision. */
void registry_home_use(struct registry *registry, const struct registry_unit *unit);
/* A run has ended on the unit's machine. A failed one may have written data, or not even made the
 * directories. */
void registry_home_note_run(struct registry *registry, const struct registry_unit *unit,
                            const struct registry_run *run);
/* The machine was booted, so it can no longer tell how far the first starts of its units have got. */
void registry_homes_note_boot(struct registry *registry, const char *machine_id);
/* The cluster has reached FEATURE_LEVEL_DATA. */
void registry_homes_name_data(struct registry *registry);
/* Reports the units that the home of this name may bind as changed. */
void registry_home_changed(struct registry *registry, const char *name);
/* Destroyed units on the home's machine give up the data that they share with it. */
void registry_home_supersede(struct registry *registry, const struct registry_home *home);
/* The unit is about to be destroyed, so its home records its application. */
void registry_home_note_destroy(struct registry *registry, const struct registry_unit *unit);
/* A unit of this name was created or destroyed. */
void registry_home_refile(struct registry *registry, const char *name);
/* Gives a rival to each home to which a unit is about to return, if only another machine is known to have had
 * its data. 'first' is the command's first entry in changes.units. */
void registry_homes_doubt_unproven(struct registry *registry, size_t first);
struct registry_home *registry_home_set(struct registry *registry, const char *name, const char *machine_id);
void registry_home_set_rival(const struct registry *registry, struct registry_home *home,
                             const char *rival_id, enum rival_cause cause);
void registry_home_forget(struct registry *registry, const char *name); /* It must have one. */

section_writer registry_write_homes;
section_reader registry_restore_home;
void registry_homes_clear(struct registry *registry);

/* ---- lost_uses.c ---- */

void registry_lost_uses_add(struct registry *registry, const Fleet__LostUse *message);
/* Forgets the uses of the unit and of its data, if its home is used, verified and without a rival. */
void registry_lost_uses_settle(struct registry *registry, const char *unit);
section_writer registry_write_lost_uses;
section_reader registry_restore_lost_use;

/* ---- home_changes.c ---- */

int registry_apply_change_homes(struct registry *registry, const Fleet__ChangeHomes *command);
/* The move's target becomes the home of its units, and they leave the source. */
void registry_homes_commit_move(struct registry *registry, const struct registry_move *move);

/* Called after a command, whose first entry in changes.units is 'first'. 'level' is the one before it. */
void registry_update_tied_leases(struct registry *registry, size_t first, unsigned level);
void registry_restore_tied_leases(struct registry *registry); /* Called after a snapshot. */
/* Called after a change of the unit's content or placement. If the content has no OnDisconnect=stop, the
 * unit's machines may now run it without a lease. */
void registry_unit_update_lease(const struct registry *registry, struct registry_unit *unit);
void registry_unit_set_tied_lease(struct registry *registry, const char *name, bool has_lease);

/* ---- moves.c, move_changes.c, mirrors.c, restores.c ---- */

void registry_move_add(struct registry *registry, struct registry_move *move); /* Takes it over. */
void registry_move_forget(struct registry *registry, struct registry_move *move);
/* The move keeps its first reason. */
void registry_move_set_phase(struct registry *registry, struct registry_move *move, enum move_phase phase,
                             const char *reason);
/* The registry is from a backup or a recovery. Only committed moves go on. */
void registry_moves_restored(struct registry *registry);
int registry_apply_change_mirror(struct registry *registry, const Fleet__ChangeMove *command);
/* The move has changed the homes. */
void registry_mirrors_commit_move(struct registry *registry, struct registry_move *move);
/* The part of registry_check_target() that other moves do not change. */
int registry_check_machine(const struct registry *registry, const struct move_group *group, const char *to,
                           struct err *err);
/* A move has made the mirror's copy of its directories obsolete. If the group has split since the last round,
 * the copy may be the only one of other directories. It is then kept, under the names of their units. */
void registry_mirror_supersede(struct registry *registry, struct registry_move *mirror,
                               const struct move_group *moved);
/* The home's data is deleted (MOVE_OBSOLETE), or a user leaves it without a move (MOVE_KEPT). */
void registry_mirrors_end(struct registry *registry, const struct registry_home *home, enum move_phase phase);
/* Outdates the copies of the data that the job may have migrated. Their 'reason' names it. */
void registry_mirrors_note_success(struct registry *registry, const struct registry_unit *job);
/* The machine is lost, or has returned. */
void registry_mirrors_forget_outage(struct registry *registry, const char *home_id);
int registry_apply_change_move(struct registry *registry, const Fleet__ChangeMove *command);
int registry_apply_restore(struct registry *registry, const Fleet__ChangeMove *command);
/* The machine has deleted what restores had replaced of these directories. */
void registry_restores_sweep(struct registry *registry, const char *machine_id,
                             const struct strlist *directories);

section_writer registry_write_moves;
section_reader registry_restore_move;
void registry_moves_clear(struct registry *registry);

/* ---- reboots.c ---- */

void registry_reboot_add(struct registry *registry, const struct registry_reboot *what); /* Appends a copy. */
void registry_reboot_remove(struct registry *registry, struct registry_reboot *reboot);
void registry_reboots_clear(struct registry *registry);
/* The only way into another state. reboot_may_move() must allow it. */
void registry_reboot_move(struct registry *registry, struct registry_reboot *reboot, enum reboot_state to,
                          enum reboot_cause cause, const char *reason);
/* The entry stays FAILED, and does not halt the queue any more. */
void registry_reboot_accept_failure(struct registry *registry, struct registry_reboot *reboot);
section_writer registry_write_reboots;
section_reader registry_restore_reboot;

/* ---- reboot_changes.c ---- */

int registry_apply_change_reboots(struct registry *registry, const Fleet__ChangeReboots *command);
/* Called after a machine has registered, and before it is removed. */
void registry_reboot_note_boot(struct registry *registry, const struct registry_machine *machine);
void registry_reboot_note_removal(struct registry *registry, const struct registry_machine *machine);
/* A new history begins. The queue may be long outdated, so it must not reboot anything. */
void registry_reboots_abandon(struct registry *registry);

/* ---- notices.c ---- */

int registry_apply_notice(struct registry *registry, const Fleet__Notice *command);
/* Removes the notices about the unit, and those that it has sent. */
void registry_notices_note_destroy(struct registry *registry, const char *unit);
section_writer registry_write_notices;
section_reader registry_restore_notice;
void registry_notices_clear(struct registry *registry);

/* ---- sites.c ---- */

void registry_sites_record(struct registry *registry, struct registry_unit *unit,
                           const Fleet__Served *message);
/* As that, but a response that is no page, or is not served, takes the record back. */
void registry_sites_note_before(struct registry *registry, const Fleet__Served *message);
/* The unit is about to get a revision with the unit file 'next', after 'newest'. NULL: it is about to be
 * destroyed. */
void registry_sites_note_change(struct registry *registry, struct registry_unit *unit,
                                const struct registry_revision *newest, const struct registry_content *next);
section_writer registry_write_sites;
section_reader registry_restore_site;
void registry_sites_clear(struct registry *registry);

/* ---- releases/ ---- */

/* The unit has got a revision. 'is_added': the command has created the unit. */
void registry_releases_note_revision(struct registry *registry, const struct registry_unit *unit,
                                     bool is_added);
/* An "apply" is about to destroy the unit. */
void registry_releases_note_removal(struct registry *registry, const struct registry_unit *unit);
/* The unit is about to leave its application for the set 'to'; 0: it is about to be destroyed. */
void registry_releases_note_leave(struct registry *registry, const struct registry_unit *unit, uint64_t to);
/* Refuses the rollback of an application if a release has arrived since its choice. 'note' may be NULL. */
int registry_releases_check_undo(struct registry *registry, const Fleet__ReleaseNote *note);
/* Records what the functions above have noted. The indexes must be current. */
void registry_releases_end_command(struct registry *registry, const Fleet__Command *command);
/* The cluster has reached FEATURE_LEVEL_RELEASE_RECORD. The caller opens all units. */
void registry_releases_begin(struct registry *registry);
section_writer registry_write_releases;
section_reader registry_restore_release;
void registry_releases_clear(struct registry *registry);

/* ---- restore_points/ ---- */

/* The steps of the command ChangeUnits. The third one returns whether the unit keeps its file, or is not
 * destroyed yet. The last one comes after the release is recorded. */
int registry_points_check_change(struct registry *registry, const Fleet__UnitChange *change);
void registry_points_begin(struct registry *registry, const Fleet__ChangeUnits *command);
bool registry_points_postpone(struct registry *registry, const Fleet__UnitChange *change);
void registry_points_end_beginning(struct registry *registry);

int registry_points_refuse_busy(struct registry *registry, const struct registry_point *point);
int registry_apply_change_point(struct registry *registry, const Fleet__ChangePoint *command);
/* Ends the points whose data has left its home, and forgets those without an application. The indexes must
 * be current. */
void registry_points_review(struct registry *registry);
/* A leak counts even if it has closed again by the verdict. */
void registry_points_note_leaks(struct registry *registry);
void registry_points_note_restore(struct registry *registry, const char *unit); /* The unit exists. */
void registry_points_restored(struct registry *registry);                       /* A new history begins. */
section_writer registry_write_points;
section_reader registry_restore_point;
void registry_points_clear(struct registry *registry);

/* ---- runs.c ---- */

/* The unit is about to leave its machine before its run there has ended, as far as the cluster knows. A timer
 * forgets that it has started this run. */
void registry_run_interrupt(struct registry *registry, const Fleet__Placement *placement);
/* A user starts the timer. If its last run is ahead of the leader's clock by more than TIMER_AHEAD_MS, it was
 * by a wrong clock, and is forgotten. Otherwise every machine would wait until then. */
void registry_timer_start(struct registry_unit *unit, uint64_t wall_ms);
/* The unit is about to get this unit file. Records the time if it is a timer with another OnCalendar=. */
void registry_timer_change(const struct registry *registry, struct registry_unit *unit,
                           const struct registry_content *content);
enum run_result registry_run_result_of(Fleet__RunResult message);
/* Appends a copy, and forgets the oldest run if there are too many. Gives it the next number, unless it has a
 * higher one. */
void registry_run_add(struct registry_runs *runs, const struct registry_run *what);
/* Stores what a machine says of its run, in place of what was known of it. Returns the known result. */
enum run_result registry_run_store(struct registry_runs *runs, const struct registry_run *run);
void registry_runs_done(struct registry_runs *runs);

/* ---- record_runs.c ---- */

int registry_apply_record_runs(struct registry *registry, const Fleet__RecordRuns *command);

/* ---- revisions.c ---- */

void registry_revisions_clear(struct registry *registry, struct registry_unit *unit);
/* Appends a duplicate of 'what'. */
struct registry_revision *registry_revision_add(struct registry *registry, struct registry_unit *unit,
                                                const struct registry_revision *what);
/* Adds a revision that is older than all of the unit's, unless its history is full. */
void registry_revision_prepend(struct registry *registry, struct registry_unit *unit,
                               const struct registry_revision *what);
/* The unit gets a newer revision, which ends a rollout that is under way. Sets its number and its times.
 * 'was_healthy': all instances were healthy with the content before. */
void registry_revision_begin(struct registry *registry, struct registry_unit *unit,
                             const struct registry_revision *what, bool was_healthy);
void registry_revision_set_reason(struct registry_revision *revision, const char *reason);
/* Of the newest revision. */
void registry_rollout_set_state(struct registry *registry, struct registry_unit *unit,
                                enum rollout_state state, const char *reason);

/* The unit did not run when its newest revision was stored: no machine has an older content to keep. */
void registry_rollout_start_anew(struct registry_unit *unit);
/* Makes the current and held back copies agree with the unit's target, content and rollout. Called after each
 * change of these. */
void registry_update_copies(struct registry *registry, struct registry_unit *unit);

/* The rollout is DONE, but some instances are to be updated later. */
void registry_rollout_leave_unfinished(struct registry *registry, struct registry_unit *unit);
/* Ends the unit's rollout, if it has one, in this state. One that is done stays so. */
void registry_rollout_end(struct registry *registry, struct registry_unit *unit, enum rollout_state state,
                          const char *reason);

/* ---- retries.c ---- */

/* Call it before the unit's rollout is resumed. */
void registry_excuse_untouched(struct registry *registry, const struct registry_unit *unit);
/* Carries out UnitChange.retries_rollout and UnitChange.retried. */
void registry_retry(struct registry *registry, const Fleet__UnitChange *change);

/* ---- rollouts.c ---- */

int registry_apply_change_rollouts(struct registry *registry, const Fleet__ChangeRollouts *command);

/* ---- machines.c ---- */

void registry_machine_remove(struct registry *registry, struct registry_machine *machine);

int registry_apply_register_machine(struct registry *registry, const Fleet__RegisterMachine *command);
int registry_apply_remove_machine(struct registry *registry, const Fleet__RemoveMachine *command);
int registry_apply_change_metadata(struct registry *registry, const Fleet__ChangeMetadata *command);
int registry_apply_change_machines(struct registry *registry, const Fleet__ChangeMachines *command);

section_writer registry_write_machines;
section_reader registry_restore_machine;

/* ---- stored_settings.c ---- */

/* Why this list of settings cannot be stored, or NULL. The caller owns the text. */
char *registry_settings_refusal(const struct registry *registry, Fleet__Setting *const *settings,
                                size_t count);
void registry_settings_init(struct registry *registry);
void registry_settings_done(struct registry *registry);
void registry_settings_change(struct registry *registry, const Fleet__ChangeSettings *command);
/* The feature level was raised. An upgrade must change no behaviour, so its new switches are "no". */
void registry_settings_keep_old_defaults(struct registry *registry, unsigned old_level);
void registry_setting_set(struct registry *registry, const char *name, const char *value);
void registry_set_voters(struct registry *registry, uint32_t voters); /* 0: no change. */

/* ---- security.c ---- */

/* registry_check_join() says whether a command may register the machine. registry_note_join() records the
 * machine's key, and counts the use of the join token if the machine joins. */
int registry_check_join(struct registry *registry, const Fleet__RegisterMachine *command);
void registry_note_join(struct registry *registry, struct registry_machine *machine,
                        const Fleet__RegisterMachine *command);
void registry_forget_credentials(struct registry_machine *machine);
void registry_set_credentials(struct registry_machine *machine, const Fleet__RegisterMachine *message);
/* Stores a copy. */
void registry_remember_removed(struct registry *registry, const struct registry_removed *what);

/* Sets an authority from a command or a snapshot. -EINVAL: it has no certificate, or is too large. */
int registry_set_authority(struct registry_authority *authority, const Fleet__Authority *message);

int registry_apply_rotate_authority(struct registry *registry, const Fleet__RotateAuthority *command);
int registry_apply_add_join_token(struct registry *registry, const Fleet__AddJoinToken *command);
int registry_apply_revoke_join_token(struct registry *registry, const Fleet__RevokeJoinToken *command);
section_writer registry_write_join_tokens, registry_write_removed;
section_reader registry_restore_join_token, registry_restore_removed;
/* Forgets the authorities, the join tokens and the removed machines. */
void registry_security_clear(struct registry *registry);

/* ---- clients.c ---- */

int registry_apply_add_client(struct registry *registry, const Fleet__ClientCertificate *command,
                              const ProtobufCBinaryData *request_id);
int registry_apply_revoke_client(struct registry *registry, const Fleet__RevokeClient *command);
section_writer registry_write_clients;
section_reader registry_restore_client;
void registry_clients_clear(struct registry *registry);

/* ---- credentials.c ---- */

int registry_apply_set_credential(struct registry *registry, const Fleet__SetCredential *command);
int registry_apply_remove_credential(struct registry *registry, const Fleet__RemoveCredential *command);
int registry_apply_compact_log(struct registry *registry);
/* Calls scope_lapse() for each credential. */
void registry_credentials_lapse(struct registry *registry, const char *machine_id, enum scope_state state);
section_writer registry_write_credentials;
section_reader registry_restore_credential;
void registry_credentials_clear(struct registry *registry);

/* ---- digests.c ---- */

int registry_apply_pin_images(struct registry *registry, const Fleet__PinImages *command);
/* After the change was made: its text gets the change's digest and resolutions, unless it has a digest. */
void registry_pin_change(struct registry *registry, const Fleet__UnitChange *change);
section_writer registry_write_digests, registry_write_resolutions;
section_reader registry_restore_digest, registry_restore_resolution;

/* ---- addresses.c ---- */

int registry_apply_assign_addresses(struct registry *registry, const Fleet__AssignAddresses *command);
section_writer registry_write_addresses;
section_reader registry_restore_address;
void registry_addresses_clear(struct registry *registry);

/* ---- registry.c ---- */

section_writer registry_write_requests;
section_reader registry_restore_request;
void registry_requests_forget(struct registry *registry);
/* Frees everything that the registry holds. Contents that a snapshot refers to stay until the snapshot is
 * freed. */
void registry_clear(struct registry *registry);

/* ---- unit_message.c ---- */

/* Makes the records of the opened units. So a snapshot only has to copy them. */
void registry_close_units(struct registry *registry);
section_reader registry_restore_unit;
