/* SPDX-License-Identifier: Apache-2.0 */
/* The feature level says what all hosts of a cluster understand, so that two versions can work in one cluster
 * during an upgrade (docs/design/consensus.md §11). Pure.
 *
 * Replicas of different versions must reach the same registry. So a version adds a level if it adds a
 * command, adds a field that changes a command's effect, or changes the meaning of an existing one. Each host
 * registers its own level. When every host has a level, the leader raises the cluster's level to it. Before
 * that, the leader does not propose commands of the new level (store_propose()), and the registry uses the
 * old meaning. The cluster's level never falls, and a host with a lower level may not join. */
#pragma once

#include "protocol/fleet.pb-c.h"
#include "raftstore/registry/settings.h"

/* To add level N:
 * - Set FEATURE_LEVEL to N.
 * - Add a row in feature_level.c: the version, and the features that wait for the level.
 * - Let level_of_command() return N for the commands that need it.
 * - Give new fields of SnapshotHeader (protocol/fleet.proto) higher numbers than all existing ones. An older
 *   version computes the snapshot's checksum with unknown fields last. */
#define FEATURE_LEVEL 15u /* Of this version. */
/* A secure cluster begins with this level, because older hosts cannot be in one. */
#define FEATURE_LEVEL_SECURE 1u
#define FEATURE_LEVEL_TRUST  2u /* Each machine is trusted with the data separately. */
#define FEATURE_LEVEL_STAND_IN \
    2u /* Hosts answer while fleetd does not run (fleetd/worker/shutdown/stand_in.h). */
#define FEATURE_LEVEL_LINES    2u /* Unit files may have lines longer than UNIT_FILE_OLD_LINE_MAX. */
#define FEATURE_LEVEL_REPLICAS 3u /* Templates may have replicas (replicas.h). */
#define FEATURE_LEVEL_ROLLOUTS 4u /* Units have a history, and new content is rolled out (revisions.h). */
/* Units reserve memory and CPU, are spread, have labels, and may have another scheduler. */
#define FEATURE_LEVEL_PLACEMENT 5u
/* The registry notes how long a rollout has got no further, and which instances have failed. */
#define FEATURE_LEVEL_NOTES 5u
/* The registry notes which machines have copies of units that it does not expect there. */
#define FEATURE_LEVEL_UNLISTED 5u
/* "apply" of an unloaded unit replaces its paused rollout. */
#define FEATURE_LEVEL_BEGIN_ANEW 5u
/* Jobs run once, the registry has the results of runs, and remembers when timers have run (runs.h). */
#define FEATURE_LEVEL_JOBS 6u
/* A client certificate may have the role "scheduler". */
#define FEATURE_LEVEL_SCHEDULER_ROLE 7u
/* The registry tells a stop from other changes of a unit, and records when a timer's schedule changed. */
#define FEATURE_LEVEL_KEEP_RUNS 8u
/* Units and rollouts wait for jobs (job_state.h), and the registry knows which units have run. */
#define FEATURE_LEVEL_NEEDED_JOBS 8u
/* The registry records the revision of each copy that is to run (copies.h). */
#define FEATURE_LEVEL_COPIES 8u
/* Events are numbered, and also tell of machines, settings and problems. */
#define FEATURE_LEVEL_EVENTS 9u
/* Units have files, credentials, a prepare phase, a home, dynamic ports and health checks. */
#define FEATURE_LEVEL_APPLICATIONS 9u
/* Units can be Quadlet files, and their revisions have the digests of images. */
#define FEATURE_LEVEL_CONTAINERS 10u
/* The registry records which machines have named the digest of an image. */
#define FEATURE_LEVEL_RESOLUTIONS 11u
/* A revision takes over the unfinished restart of a unit with credentials. */
#define FEATURE_LEVEL_DUE_RESTARTS 11u
/* The registry has the queue of rolling reboots. */
#define FEATURE_LEVEL_REBOOTS 10u
/* A failed run, too, gives a loaded sticky unit its home. */
#define FEATURE_LEVEL_HOME_OF_RUN 10u
/* The registry records the dynamic ports of copies. */
#define FEATURE_LEVEL_COPY_PORTS 11u
/* Homes have the names of their data and a stage, and are verified after a restore. */
#define FEATURE_LEVEL_DATA 11u
/* An empty home becomes new again, and a new one can be disputed. A volume in PodmanArgs= outranks
 * start-first. */
#define FEATURE_LEVEL_NEW_HOMES 12u
/* Units give services further names, as in Needs=SERVICE:ALIAS. */
#define FEATURE_LEVEL_NAMES 12u
/* A machine responds to Ping. */
#define FEATURE_LEVEL_PINGS 12u
/* The setting private_ports exists. */
#define FEATURE_LEVEL_PRIVATE_PORTS 11u
/* The event of the latest backup stays in its ring. */
#define FEATURE_LEVEL_LAST_BACKUP 10u
/* Events are kept by their origin, and a command can leave out those of a machine. */
#define FEATURE_LEVEL_EVENT_ORIGINS 11u
/* A machine gets only the small files of its own revisions, and asks again after a refusal. */
#define FEATURE_LEVEL_OWN_FILES 11u
/* A former voter or standby discards its log, and stays a member with its next server id. */
#define FEATURE_LEVEL_DISCARD    10u
#define FEATURE_LEVEL_MORE_UNITS 9u /* See level_units_max(). */
/* The registry keeps server ids apart (peers.h), and a host with a new key inherits neither the credentials
 * nor the events of its machine id (scopes.h). */
#define FEATURE_LEVEL_IDENTITY 11u
/* The record of a removed host stays when another host joins with its machine id. */
#define FEATURE_LEVEL_KEPT_REMOVALS 12u
/* HOST_QUESTION_CONNECT, and the problem port-unreachable. */
#define FEATURE_LEVEL_PORT_CHECKS 11u
/* The instance that a timer starts is a unit of the cluster (timer_instances.h). */
#define FEATURE_LEVEL_TIMER_INSTANCES 11u
/* Templates whose instances share a port are marked (shared_ports.h). */
#define FEATURE_LEVEL_SHARED_PORTS 11u
/* A reboot that its host has put off can be cancelled. */
#define FEATURE_LEVEL_RECALL_REBOOT 11u
/* Moves copy the state of sticky units (move/moves.h). */
#define FEATURE_LEVEL_MOVES 12u
/* Units record the name of their directory (applications.h). */
#define FEATURE_LEVEL_APPLICATION_NAMES 12u
/* PURPOSE_STREAM, and its event. */
#define FEATURE_LEVEL_STREAMS 12u
/* Large clusters: spare connections, and replicas that several commands create. */
#define FEATURE_LEVEL_LARGE 12u
/* ExecPrepare= runs in the unit's sandbox, and large files are read-only for services of root. */
#define FEATURE_LEVEL_SANDBOX 11u
/* Revisions from before FEATURE_LEVEL_SANDBOX are marked (legacy.h). */
#define FEATURE_LEVEL_LEGACY 13u
/* The home of a destroyed unit records its application (homes/homes.h). */
#define FEATURE_LEVEL_LEFT_DATA 13u
/* A prefix of credentials' names can have a scope (credentials.h). */
#define FEATURE_LEVEL_PREFIX_SCOPES 13u
/* The events that a unit causes have the origin of its machine. */
#define FEATURE_LEVEL_UNIT_EVENTS 13u
/* The far end of a stream sends StreamChecks. */
#define FEATURE_LEVEL_STREAM_CHECKS 13u
/* StreamRequest.user and StreamRequest.environment. */
#define FEATURE_LEVEL_EXEC_USER 13u
/* ChangeHomes gives a first home to a unit whose data was imported. */
#define FEATURE_LEVEL_IMPORT 13u
/* The registry stores lost uses (homes/lost_uses.h), and doubts a home that may never have had its data. */
#define FEATURE_LEVEL_DOUBTED_HOMES 13u
/* A user can allow the privileged files of a move (move/moves.h). */
#define FEATURE_LEVEL_ALLOW_SETUID 13u
/* The registry stores notices (notices.h). */
#define FEATURE_LEVEL_NOTICES 13u
/* UnitChange.retries_rollout and UnitChange.retried. */
#define FEATURE_LEVEL_RETRIES 13u
/* Exact restarts of stopped templates (credential_restarts_replicas()), and of held back copies. */
#define FEATURE_LEVEL_EXACT_RESTARTS 13u
/* ReleasedBy=, SharedState=, and the role "releaser". */
#define FEATURE_LEVEL_RELEASES 13u
/* Mirrors and failovers (move/moves.h). */
#define FEATURE_LEVEL_MIRRORS 13u
/* A rollout waits until a new copy serves its ports, and machines probe published URLs. */
#define FEATURE_LEVEL_SERVING 14u
/* The new revision of an activated unit waits for its jobs. */
#define FEATURE_LEVEL_DEFERRED_REVISIONS 14u
/* A home that shuts down switches its units over to their mirror, and a unit that fails on a new home
 * returns.
 */
#define FEATURE_LEVEL_RETURNS 14u
/* All writers of data with FailoverMaxLossSec= get the lease. */
#define FEATURE_LEVEL_WRITERS 14u
/* The event unit.interrupted. */
#define FEATURE_LEVEL_INTERRUPTIONS 14u
/* ReplicatedState=. */
#define FEATURE_LEVEL_REPLICATION 14u
/* Files beyond MANIFEST_OLD_FILE_MAX. */
#define FEATURE_LEVEL_IMAGES 14u
/* HostRequest.only_displaced. */
#define FEATURE_LEVEL_DISPLACED 14u
/* RestrictServices=, PrivatePorts=, private_ports=all, and RegisterMachine.other_ips. */
#define FEATURE_LEVEL_RESTRICTIONS 14u
/* Absolute paths in a query for data (protocol/data_query.h). */
#define FEATURE_LEVEL_PATH_QUERIES 14u
/* Every host lets GET /machines and GET /problems wait for a change. */
#define FEATURE_LEVEL_LIST_WAITS 14u
/* A kept copy outlasts each change of its unit's file. */
#define FEATURE_LEVEL_LASTING_HANDOVERS 14u
/* After a restore, a boot does not end the wait of a new unit for its data. */
#define FEATURE_LEVEL_LASTING_DOUBTS 14u
/* Machines request the published URLs from their copies, and rollouts judge the responses. */
#define FEATURE_LEVEL_URL_VERDICTS 15u
/* The event unit.lease-stopped. */
#define FEATURE_LEVEL_LEASE_STOPS 15u
/* The event unit.files-dropped. */
#define FEATURE_LEVEL_DROPS 15u
/* A Compose service changes between one container and replicas (successors.h), or gets a timer. */
#define FEATURE_LEVEL_SUCCESSORS 15u
/* The record of releases, and the rollback of an application (releases/releases.h). */
#define FEATURE_LEVEL_RELEASE_RECORD 15u
/* AllPorts= and WaitsFor=. */
#define FEATURE_LEVEL_REACH 15u
/* A new revision fails on a host whose systemd prefers another file (legacy.h). */
#define FEATURE_LEVEL_HOST_FILES 15u
/* A unit that does not become healthy after a move tries the next machine. */
#define FEATURE_LEVEL_ARRIVALS 15u
/* Machines report the devices that units name, and a unit is placed where its devices are. */
#define FEATURE_LEVEL_DEVICES 15u
/* The record of a restore (MOVE_RESTORE), and HostRequest.is_dry_run. */
#define FEATURE_LEVEL_RESTORES 15u
/* MOVE_TASK_TRIM. */
#define FEATURE_LEVEL_TRIMS 15u
/* RollbackWithState= and restore points (restore_points/points.h). */
#define FEATURE_LEVEL_POINTS 15u
/* A job remembers its launch before a new revision (runs.h, 'edited_launch'). */
#define FEATURE_LEVEL_EDITED_LAUNCHES 15u

struct feature_level {
    const char *version;  /* The oldest version of fleet with this level. */
    const char *features; /* The features that wait for this level, for people. */
};

/* The row of a level up to FEATURE_LEVEL. Static. */
const struct feature_level *level_row(unsigned level);

/* The most units of a cluster. The registry creates no replicas beyond it, so all hosts must agree. */
unsigned level_units_max(unsigned level);

/* A switch is a setting that is "yes" in new clusters. It is "no" below this level, and stays so in a cluster
 * that is upgraded. 0: the setting is no switch. */
unsigned level_of_switch(enum setting_id id);

/* The lowest feature level at which the leader may propose this command. */
unsigned level_of_command(const Fleet__Command *command);

/* Says why a cluster below that level refuses the command. The caller owns the text. */
char *level_refusal(const Fleet__Command *command);
