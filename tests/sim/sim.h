/* SPDX-License-Identifier: Apache-2.0 */
/* A whole cluster in one process and in virtual time. Every host runs the real fleetd: daemon.c and
 * everything below it are linked as they are. Only what touches the world is simulated, by functions with the
 * real names:
 *
 *      sim-uv.c         libuv: timers, idle and prepare handles on the virtual clock
 *      sim-net.c        connections between hosts, over links that can be cut; and sim-prober.c
 *      sim-consensus.c  raftstore/store.h: what Raft promises, and no more; with sim-log.c and sim-store.c
 *      sim-systemd.c    systemd, behind sd-bus; with sim-calls.c, sim-bus.c, sim-message.c and sim-timers.c
 *      sim-keeper.c     the service that keeps the host's lease
 *      sim-tmpfs.c      the files in /run: unit files, drop-ins, the agent's records, the lease
 *      sim-files.c      the values of credentials, state directories, and the files for Podman
 *      sim-podman.c     Podman and its generator
 *      sim-host.c       HTTP clients, identity, membership file, clocks, randomness, sd_notify()
 *
 * sim.c has the clock and starts and stops hosts, sim-menu.c and swarm/ choose the faults and requests of a
 * run, and sim-laws.c lists what must hold.
 *
 * Events are handled one at a time. An event belongs to a host's fleetd, to a host, or to nobody: it waits
 * while its owner is frozen, and is lost if its owner ends. The same seed gives the same run, byte for byte
 * of its transcript. */
#pragma once

#include <setjmp.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <uv.h>

#include "base/name_map.h"
#include "base/str.h"
#include "fleetd/agent/agent.h"
#include "fleetd/agent/files/dropin.h"
#include "fleetd/config/config.h"
#include "fleetd/daemon.h"
#include "fleetd/http/server.h"
#include "fleetd/machine/member_file.h"
#include "fleetd/scheduler/scheduler.h"
#include "raftstore/registry/registry.h"
#include "raftstore/registry/servers.h"
#include "raftstore/store.h"

#define SIM_HOSTS_MAX     101u /* One of them is reserved for copies. */
#define SIM_TTL_MS        10000u
#define SIM_PAUSE_MS      1900u  /* Less than half of any ttl, by any clock. */
#define SIM_NOTES_MAX     400u   /* The last lines of the transcript, kept for a failure. */
#define SIM_EVENTS_AT_MAX 50000u /* Events at one point in time: more mean a busy loop. */

struct sim_handle;
struct sim_call;
struct sim_conn_list;
struct systemd;
struct tmpfs;
struct disk;
struct sim_run;
struct sim_stamp;
struct sim_observer;

struct sim_host {
    unsigned index;
    char name[8];
    char machine_id[MACHINE_ID_SIZE];
    char address[32];
    bool is_copy;    /* It has the machine id of another host. */
    bool lies;       /* sim-liar.c speaks in the place of its fleetd. */
    bool was_copied; /* It has, or had, the machine id of another host; or that host has its id. */

    /* Its configuration. */
    const char *role; /* Its metadata "role"; NULL: none. */
    uint64_t ttl_ms;
    uint64_t read_ttl_ms; /* The ttl that fleetd has read. */
    unsigned voters;
    bool disable_engine;
    bool out; /* "join" is empty: the host has left the cluster, or is about to. */

    bool powered, running; /* 'running': there is a fleetd. */
    bool dead;             /* That fleetd was killed, and only frees its memory: nobody sees what it does. */
    bool stopping;
    unsigned dies_in;            /* fleetd is killed at that action from now; 0: it is not. */
    uint64_t boots, lives;       /* Events of an earlier boot, or of an earlier fleetd, are lost. */
    char boot_id[33];            /* The id of its present boot. */
    uint64_t froze_ms;           /* When fleetd, or the host, last stood still. */
    uint64_t frozen_until_ms;    /* fleetd stands still until then. */
    uint64_t suspended_ms;       /* When the whole host last began to stand still. */
    uint64_t suspended_until_ms; /* The whole host stands still until then. */
    uint64_t clock_base_ms;      /* Where its monotonic clock began: no two hosts have the same. */
    uint64_t clock_rate;         /* What its clock counts in 1000 true milliseconds. */
    int64_t wall_offset_ms;
    enum { SIM_UP, SIM_WAITS, SIM_GOES_DOWN } shutdown;
    bool gives_up;                     /* Its shutdown will be cancelled. */
    uint64_t bus_away_ms, bus_back_ms; /* How long fleetd last was without systemd, and until when. */
    bool disk_full;
    uint64_t database_back_ms; /* Until then, each service with Restart= exits at once. */
    uint64_t disk_slow_ms;

    /* fleetd, while it runs. */
    uv_loop_t loop;
    struct daemon *daemon;
    struct sim_handle *handles;        /* All handles of libuv. */
    struct sim_handle *idle, *prepare; /* One of 'handles' each, or NULL. */
    struct sim_due *dues;              /* The deadlines of its active timers. */
    size_t due_count, due_capacity;
    uint64_t wake_number;
    uint64_t wake_ms; /* When an event will check its timers; UINT64_MAX: there is none. */
    struct sim_call *deferred, *deferred_last;
    struct http_server *http;
    struct port *port;
    struct store *store;   /* Borrowed from fleetd. */
    struct logind *logind; /* Borrowed from fleetd. */
    struct agent *agent;   /* Of the running fleetd, as is the scheduler. */
    struct scheduler *scheduler;
    uint64_t leads_since_ms;

    /* What survives fleetd. */
    struct member member;
    bool has_member;
    struct systemd *systemd;
    struct tmpfs *tmpfs;
    struct disk *disk;        /* The part of its data directory that belongs to consensus. */
    struct sim_run *runs;     /* The notes of ended runs. */
    struct sim_stamp *stamps; /* The stamp files of timers. */
    struct strlist trees;     /* The manifests whose files it has. */
    struct name_map files;    /* sim-files.c */
};

struct sim {
    uint64_t seed, now_ms, chance;
    unsigned host_count;
    struct sim_host hosts[SIM_HOSTS_MAX];
    struct sim_host *current;            /* The host whose event is being handled; NULL: it is nobody's. */
    const struct sim_observer *observer; /* NULL: there is none. */
    bool members_leave, has_podman;
    bool calm;    /* The faults are over. */
    bool sparing; /* A long run: ticks and heartbeats of consensus that change nothing make no events. */
    bool unseen;  /* fleetd does not notice the event that is being handled: its loop need not turn. */
    /* Counted when the faults are over, to see whether the cluster is idle. */
    uint64_t messages; /* Messages between hosts, except heartbeats and the like. */
    uint32_t last_run; /* The InvocationID that systemd has given last, on any host. */
    uint64_t actions;  /* Commands, decisions, and calls to systemd that change something. */

    char *notes[SIM_NOTES_MAX];
    size_t note_count;
    uint64_t hash; /* Of the whole transcript. */
    bool verbose;  /* The transcript goes to stdout. */
    jmp_buf *fails;
    char fault[512];
};

extern struct sim sim;

/* The sums of all runs: virtual time, and virtual time multiplied by the number of hosts. */
extern uint64_t sim_total_ms, sim_total_host_ms;

/* ---- sim.c: the clock, chance, the transcript ---- */

enum sim_owner { SIM_NOBODY, SIM_HOST, SIM_FLEETD };

/* 'lost': the owner has ended, so the event only frees its memory. */
typedef void sim_event(void *data, bool lost);

uint64_t sim_clock_ms(const struct sim_host *host); /* Its monotonic clock. */
/* The true time for 'ms' of its clock, rounded up. */
uint64_t sim_true_ms(const struct sim_host *host, uint64_t ms);
/* The shortest time in which its clock may count 'ms'. The clock shows whole milliseconds, so the first one
 * may be nearly over. */
uint64_t sim_least_ms(const struct sim_host *host, uint64_t ms);

void sim_after(uint64_t ms, enum sim_owner owner, struct sim_host *host, sim_event *event, void *data);
uint64_t sim_random(uint64_t below); /* 0 .. below - 1 */
bool sim_chance(unsigned one_in);    /* Always false when the faults are over. */
void sim_note(const struct sim_host *host, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* A law is broken: ends the run. */
void sim_fail(const char *format, ...) __attribute__((format(printf, 1, 2), noreturn));

void sim_begin(uint64_t seed, unsigned host_count, unsigned voters);
void sim_run_until(uint64_t ms);
void sim_end(void);

/* One turn of fleetd's loop: 'call', and everything that follows from it. */
void sim_turn(struct sim_host *host, void (*call)(void *data), void *data);

/* Calls 'call' at the end of the current turn, in order. */
void sim_defer(struct sim_host *host, void (*call)(void *data), void *data);

/* ---- sim.c: hosts ---- */

void sim_fleetd_start(struct sim_host *host);
void sim_fleetd_stop(struct sim_host *host); /* By SIGTERM, which takes some time. */
void sim_fleetd_kill(struct sim_host *host);
/* Kills fleetd before the 'count'-th action from now that changes something outside of it. */
void sim_fleetd_kill_in(struct sim_host *host, unsigned count);
/* To be called before each such action. Returns true if fleetd is dead: then the action is not done. */
bool sim_dies_here(void);
void sim_config(struct sim_host *host, struct config *config); /* Fills in what its configuration file has. */
void sim_config_read_again(struct sim_host *host);             /* A frozen fleetd does it later. */
void sim_power_cut(struct sim_host *host);
/* Switches on a copy of 'original' in the place of 'host'. 'disk': of the whole disk; otherwise of the
 * machine id. */
void sim_copy(struct sim_host *host, struct sim_host *original, bool disk);
void sim_forget(struct sim_host *host);            /* An operator deletes its data, so that it joins anew. */
void sim_power_on(struct sim_host *host);          /* Boots it; fleetd is started a little later. */
bool sim_fleetd_acts(const struct sim_host *host); /* fleetd runs, and does not stand still. */
bool sim_host_acts(const struct sim_host *host);

/* These never find a copy. NULL: there is no such host. */
struct sim_host *sim_host_by_id(const char *machine_id);
struct sim_host *sim_host_by_address(const char *address);

/* ---- sim-uv.c ---- */

void sim_uv_signal(struct sim_host *host, int number);
/* Lets all deadlines of a dead fleetd pass at once. 'host' is the host. */
void sim_uv_end_waits(void *host);
/* Does all work that is queued on this loop now, and all that follows from it. sim_uv_end_waits() cancels
 * only the work of a host's own loop. */
void sim_uv_finish_work(const uv_loop_t *loop);
void sim_uv_turn(struct sim_host *host); /* Runs idle and prepare handles until nothing more happens. */
void sim_uv_wake(struct sim_host *host); /* Makes an event for the next timer. */
void sim_uv_done(struct sim_host *host); /* Frees the memory. */

/* ---- sim-net.c ---- */

void sim_net_begin(void);
void sim_net_end(void);
void sim_link_set(unsigned from, unsigned to, bool up);
bool sim_link_up(unsigned from, unsigned to);
/* In both directions, and both hosts act. */
bool sim_reach(const struct sim_host *from, const struct sim_host *to);
void sim_link_heal_all(void);
void sim_net_set_delay(unsigned host, uint64_t ms); /* For all that it sends; 0: the usual one. */
void sim_net_set_loss(unsigned host, unsigned one_in);
void sim_net_died(struct sim_host *host, bool silently); /* Ends the connections of a fleetd. */
/* When bytes of a session from one host last arrived at another; when bytes last arrived after a silence of a
 * full ttl; and when they last did after a silence of SIM_PAUSE_MS. */
uint64_t sim_net_heard_ms(unsigned at, unsigned from);
uint64_t sim_net_gap_ms(unsigned at, unsigned from);
uint64_t sim_net_pause_ms(unsigned at, unsigned from);

/* ---- sim-log.c, sim-consensus.c ---- */

void sim_consensus_begin(void);
void sim_consensus_end(void);
/* The Raft connections between two hosts close. */
void sim_consensus_hang_up(const struct sim_host *from, unsigned to);
void sim_consensus_died(struct sim_host *host);
void sim_consensus_forget(struct sim_host *host);
void sim_consensus_copy(struct sim_host *host, const struct sim_host *original);
struct sim_host *sim_leader(void); /* Of the newest term, if its barrier is committed; NULL: there is none. */
uint64_t sim_leader_term(void);
bool sim_is_leading(const struct sim_host *host); /* By its own knowledge, which may be old. */
bool sim_is_server(const struct sim_host *host);  /* It is in the Raft configuration. */
size_t sim_voters(void);
bool sim_votes(const struct sim_host *host);

/* ---- sim-systemd.c, sim-bus.c ---- */

bool sim_bus_was_away(const struct sim_host *host, uint64_t within_ms);
enum sim_state { SIM_INACTIVE, SIM_ACTIVATING, SIM_ACTIVE, SIM_DEACTIVATING, SIM_FAILED };

struct sim_unit {
    char *name;
    char *text;                 /* Its file; NULL: there is none. */
    char *loaded_text;          /* The file when systemd last read it. */
    struct strlist credentials; /* The values that its last process has got. */
    char hash[UNIT_HASH_SIZE];
    char loaded_hash[UNIT_HASH_SIZE]; /* Of the text that systemd has read; "": none. */
    char starting_hash[UNIT_HASH_SIZE], running_hash[UNIT_HASH_SIZE];
    struct agent_ports loaded_ports, starting_ports, running_ports; /* With DynamicPort=yes. */
    uint64_t stamp, loaded_stamp; /* The file's time stamp, and the one that systemd has seen. */
    struct agent_dropin dropin, loaded_dropin;
    bool linked;
    uint64_t linked_ms;
    bool overlooked;  /* systemd has not found the unit right after that. */
    bool turned_away; /* The last start was refused for a reason that is not the unit's. */
    bool has_error;   /* fleetd had told of a failure before it asked for that start. */
    enum sim_state state;
    bool running;       /* It has a process. */
    bool has_overslept; /* Its host stood still at the end of this process's lease, and may have a new one. */
    bool under_lease;   /* That process is bound to the keeper. */
    bool leased; /* That process must be the only one: all texts of the unit so far have OnDisconnect=stop. */
    /* Where a revision with "keep" has begun beside that process; NULL: nowhere. */
    const struct sim_host *doubled_by;
    bool has_doubled;          /* This host has begun such a revision, and has not removed the unit since. */
    bool began_with_keep;      /* fleetd has started it with "keep", and has not removed it since. */
    bool starts_leased;        /* The text had OnDisconnect=stop when systemd began the last start. */
    bool waits;                /* Its job waits for the keeper. */
    uint64_t kill_ms;          /* systemd kills the process then; 0: it does not. */
    uint64_t generation;       /* For which fleetd last asked systemd to start the unit. */
    uint64_t job_generation;   /* For which its present job was begun. */
    uint64_t since_generation; /* For which the process was started. */
    uint32_t run;              /* Counts the starts: its InvocationID. */
    uint64_t restarted_in; /* The life of the fleetd that has requested a restart and got no answer yet; 0:
                              none. */
    uint64_t halfway_in; /* The life of the fleetd that has started the unit as the second half of a restart;
                            0: none. It may have been killed before it could write that down. */
    bool meddled;        /* An operator has stopped the unit, or it has died by itself. */
    uint64_t began_ms;   /* When it last left the state "inactive" or "failed". */
    /* The last start, except those that only continue after the end of a lease, with equal file and values.
     */
    uint64_t first_began_ms;
    bool has_lost_lease;                /* The end of a lease has stopped it since its last start. */
    uint64_t began_wall_ms;             /* The same by the host's wall clock. */
    uint64_t active_ms, left_active_ms; /* When it last became active, and when that ended. */
    /* Of a service: the planned time for which its timer has started it last; 0: fleetd has started it. */
    uint64_t triggered_for_wall_ms;
    uint64_t elapsed_wall_ms; /* Of a timer: when it last elapsed; 0: it has not. */
    uint64_t due_wall_ms;     /* Of a timer: its next planned time. */
    bool awaits_service;      /* Of a timer: it has elapsed, and its service has not ended. */
    /* With Restart= (sim-restarts.c). */
    bool awaits_restart; /* It is SIM_ACTIVATING, and waits for RestartSec=. */
    uint32_t restarts;
    bool shows_limit;     /* The start limit has followed a clean stop, so Result= names it. */
    unsigned limit_count; /* Its starts since 'limit_since_ms'. */
    uint64_t limit_since_ms;
    uint64_t began_us, exit_us; /* systemd's monotonic time stamps. */
    uint32_t job_id;
    enum { SIM_JOB_NONE, SIM_JOB_START, SIM_JOB_STOP, SIM_JOB_RESTART } job;
    struct sim_unit *next;
};

/* Parts of a unit's text that decide how it behaves. */
#define SIM_STOPS        "OnDisconnect=stop"
#define SIM_FALSE        "/bin/false"
#define SIM_SLOW         "/bin/slow"
#define SIM_REPOSITORY   "registry.example/work"
#define SIM_IMAGE        SIM_REPOSITORY ":1"
#define SIM_IMAGE_DIGEST "sha256:2222222222222222222222222222222222222222222222222222222222222222"
#define SIM_WORK         "WORK=" /* A oneshot with this in its text runs for so many milliseconds. */
/* Whether the text is that of a placeholder (fleetd/agent/jobs/placeholder.h). systemd skips each start. */
bool sim_is_placeholder(const char *text);
bool sim_text_stops(const char *text); /* It has OnDisconnect=stop, or implies it. May be NULL. */
/* It neither fails there nor finishes. */
bool sim_text_runs_on(const struct sim_host *host, const char *text);
/* The ports of the unit's surge copy on the host, if that is up; otherwise none. */
struct agent_ports sim_surge_ports(const struct sim_host *host, const char *unit);
bool sim_surge_listens(const struct sim_host *host, unsigned port);
/* The file of the surge copy that listens on the port, or NULL. *ret_age_ms: for how long it has been up. */
const char *sim_surge_text(const struct sim_host *host, unsigned port, uint64_t *ret_age_ms);
bool sim_text_fails_on(const struct sim_host *host, const char *text);

/* The unit file that the unit's last process was started from. */
const char *sim_process_text(const struct sim_unit *unit);

/* Further laws, which follow a run. A run without reboots needs only 'began'. */
struct sim_observer {
    /* The unit has left the state 'before'. A power cut makes all units inactive. */
    void (*changed)(const struct sim_host *host, const struct sim_unit *unit, enum sim_state before);
    void (*began)(const struct sim_host *host, const struct sim_unit *unit);     /* It has a process now. */
    void (*succeeded)(const struct sim_host *host, const struct sim_unit *unit); /* A oneshot ends well. */
    void (*committed)(void);                        /* sim_truth() has a new version. */
    void (*applied)(const Fleet__Command *command); /* The same, with the command, which may be refused. */
    void (*reboots)(struct sim_host *host);         /* fleetd asks logind for a reboot. */
};

void sim_systemd_boot(struct sim_host *host);
void sim_systemd_off(struct sim_host *host);
void sim_systemd_lost(struct sim_host *host); /* fleetd's connection to systemd is gone. */
struct sim_unit *sim_systemd_units(const struct sim_host *host);
struct sim_unit *sim_systemd_unit(const struct sim_host *host, const char *name);
/* The unit dies, or an operator stops it. */
void sim_systemd_meddle(struct sim_host *host, struct sim_unit *unit, bool dies);
/* The running oneshot dies, or an operator stops it. */
void sim_systemd_end_job(struct sim_host *host, struct sim_unit *unit, bool dies);
/* Breaks the connection, for at least 'ms'. */
void sim_systemd_hiccup(struct sim_host *host, uint64_t ms);

/* ---- sim-restarts.c ---- */

#define SIM_BASE     "base.service"
#define SIM_RESTART  "Restart=always\n"
#define SIM_REQUIRES "Requires=" SIM_BASE "\n"
#define SIM_BINDS_TO "BindsTo=" SIM_BASE "\n"

bool sim_unit_restarts(const struct sim_unit *unit);
/* For 'ms', the host's services with Restart= exit at once. */
void sim_database_is_away(struct sim_host *host, uint64_t ms);
/* SIM_BASE crashes, and needs 'ms' to start again. */
void sim_base_crashes(struct sim_host *host, uint64_t ms);

/* ---- sim-timers.c ---- */

void sim_stamps_free(struct sim_host *host);

/* ---- sim-trees.c ---- */

void sim_law_has_files(const struct sim_host *host, const struct sim_unit *unit); /* Of its process. */

/* ---- sim-files.c ---- */

/* Each volume, secret and state directory is a file in one of these. A secret has the path of its value. */
#define SIM_VOLUMES     "/podman/volumes"
#define SIM_SECRETS     "/podman/secrets"
#define SIM_DIRECTORIES "/var/lib"

/* 'directory' "": 'name' is the whole path. The text of a missing file is NULL. */
const char *sim_file(const struct sim_host *host, const char *directory, const char *name);
void sim_file_write(struct sim_host *host, const char *directory, const char *name, const char *text);
void sim_files_list(const struct sim_host *host, const char *directory, struct strlist *ret);
void sim_files_remove(struct sim_host *host, const char *prefix);
/* Appends the values that a start of this written unit gets. */
void sim_read_credentials(const struct sim_host *host, const char *text, struct strlist *ret);

/* ---- sim-podman.c ---- */

/* Runs the commands in the unit file of a task, and writes their output. */
void sim_podman_run(struct sim_host *host, const char *text);

/* ---- sim-backup.c ---- */

void sim_backup_make(struct strbuf *ret);
/* Ends every fleetd, and moves its data away. 'host' gets the backup. The caller starts the daemons. */
void sim_backup_restore(struct sim_host *host, const struct strbuf *backup);

/* ---- sim-keeper.c ---- */

void sim_keeper_kill(struct sim_host *host);
void sim_keeper_hang(struct sim_host *host); /* Its process is stopped by a signal, until it is killed. */

/* ---- sim-tmpfs.c ---- */

void sim_tmpfs_boot(struct sim_host *host);
void sim_tmpfs_off(struct sim_host *host);
bool sim_stands_in(const struct sim_host *host);        /* fleetd does not run, and its stand-in answers. */
uint64_t sim_lease_end_ms(const struct sim_host *host); /* In true time; 0: there was no lease. */

/* ---- sim-runs.c ---- */

void sim_runs_free(struct sim_host *host);
/* Whether the host has noted that this launch of the job, or a later one, has succeeded. */
bool sim_has_success(const struct sim_host *host, const char *unit, uint64_t launch);
/* The unit has succeeded: notes it if it is a job. */
void sim_job_done(struct sim_host *host, const struct sim_unit *unit);

/* ---- sim-host.c ---- */

/* Shuts the host down through logind, which waits for fleetd, and then switches it off. 'gives_up': the
 * shutdown is cancelled. */
void sim_shutdown(struct sim_host *host, bool gives_up);
void sim_shutdown_give_up(struct sim_host *host);
/* Copies the membership file. */
void sim_member_copy(struct sim_host *host, const struct sim_host *original);

struct sim_request {
    struct http_request request;
    struct http_query query;
    struct sim_host *host;
    char *path, *body;
    const char *reply; /* The body of the response, during 'answered'. */
    size_t reply_size;
    /* 'status' 0: there was no answer. */
    void (*answered)(struct sim_request *request, unsigned status, void *data);
    void *data;
};

/* A client sends a request to that host's fleetd. 'answered' is called once, and then the request is freed.
 */
void sim_http(struct sim_host *host, const char *method, const char *path, const char *body,
              void (*answered)(struct sim_request *, unsigned status, void *data), void *data);
/* The same with the header Idempotency-Key. 'key' is borrowed until the response. */
void sim_http_with_key(struct sim_host *host, const char *method, const char *path, const char *body,
                       const char *key, void (*answered)(struct sim_request *, unsigned status, void *data),
                       void *data);
size_t sim_http_open(const struct sim_host *host); /* The number of requests without an answer. */
void sim_log(int priority, const char *message, const char *const *fields);

/* ---- the laws: sim-laws.c, sim-laws-processes.c, sim-laws-placement.c, sim-laws-end.c ---- */

void sim_laws_begin(void);
void sim_laws_end(void);
const struct registry *sim_truth(void); /* All committed commands. */
uint64_t sim_truth_version(void);

/* Each of these reports an event, and checks the laws about it. */
void sim_law_proposed(const struct sim_host *leader, const struct registry *registry,
                      const Fleet__Command *command);
void sim_law_committed(const uint8_t *bytes, size_t size, uint64_t term);
void sim_law_applied(const struct sim_host *host, struct registry *registry); /* 'host' NULL: to the truth. */
void sim_law_restored(struct registry *registry);                             /* It becomes the truth. */
/* fleetd asks systemd to start the unit. */
void sim_law_starting(struct sim_host *host, struct sim_unit *unit);
void sim_law_stopping(struct sim_host *host, struct sim_unit *unit, bool restart);
void sim_law_started(struct sim_host *host, struct sim_unit *unit); /* It has a process now. */
bool sim_is_job(const char *unit);                                  /* Its latest revision has RunOnce=yes. */
/* Every unit file that the registry or a host has had, by its hash. Valid until the end of the run. */
void sim_note_content(const char *hash, const char *text);
const char *sim_content_text(const char *hash); /* "": there is none. */
/* A process of a job begins, or ends well (sim-jobs.c). */
void sim_law_job_started(const struct sim_host *host, const struct sim_unit *unit);
void sim_law_job_stopped(const struct sim_host *host, const struct sim_unit *unit);
void sim_law_job_succeeded(const struct sim_host *host, const struct sim_unit *unit);
void sim_law_failed_over(const struct sim_host *old_home, const char *unit);
void sim_law_failed(const struct sim_host *host, const struct sim_unit *unit); /* Its process has failed. */
void sim_law_unwritten(const struct sim_host *host,
                       const char *unit);            /* The disk has no room for its file. */
void sim_law_shut_down(const struct sim_host *host); /* The host is being shut down, or was until now. */
void sim_law_lost(struct sim_host *leader, const char *machine_id);
void sim_law_hung(struct sim_host *leader, const char *machine_id);
/* fleetd notes its host's removal. */
void sim_law_removed(const struct sim_host *host, const struct member *member);

/* A user requests a change: after the answer 2xx it must be in the history, and after 503 it must not. 'mark'
 * 0: the text has none; 'desired' NULL: to destroy the unit. Returns a ticket for the answer. */
uint64_t sim_law_asked(const char *unit, uint64_t mark, const char *desired);
void sim_law_answered(uint64_t ticket, unsigned status);

bool sim_law_all_called(void);
bool sim_law_some_are_late(void);
/* Some host may join later than the others. */ /* Every host has a session. */
/* What differs from the wanted state, valid until the next call; NULL: nothing. */
const char *sim_law_converged(void);

/* ---- sim-members.c ---- */

/* Operators ask the host 'at' until the change is done, or they give up. The host stays out of the cluster
 * for 'out_ms'; 0: it joins anew at once. */
void sim_member_leave(struct sim_host *host, bool force, uint64_t out_ms);
void sim_member_remove(struct sim_host *at, struct sim_host *host, bool force, uint64_t out_ms);
void sim_member_readmit(struct sim_host *host);
void sim_member_prefer(struct sim_host *at, const struct sim_host *about, const char *preference);
void sim_member_transfer(struct sim_host *at, const struct sim_host *to); /* 'to' NULL: to any host. */

/* ---- sim-menu.c ---- */

struct sim_deed;

/* From now on, spreads the deeds of a seed over that time; 0: the usual time. */
void sim_menu_stretch(uint64_t ms);

/* Draws the deeds of a seed, the number of hosts, and the time. Returns the number of deeds. */
size_t sim_menu_plan(uint64_t seed);
char *sim_menu_describe(size_t deed); /* "name(arguments)" with its time. The caller owns it. */
void sim_menu_done(void);
/* Runs the seed. 'mask' has a byte for each deed, and 0 leaves the deed out; NULL: runs all. Returns false if
 * a law was broken; sim.fault names it. */
bool sim_menu_run(uint64_t seed, const uint8_t *mask);
