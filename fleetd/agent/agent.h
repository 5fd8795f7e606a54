/* SPDX-License-Identifier: Apache-2.0 */
/* The agent: runs this host's share of the schedule through systemd, and reports the units' states. Every
 * host has one. It knows no cluster: agent_want() gives it the desired units, and it keeps them in that
 * state. If it loses the leader or systemd, or fleetd stops, running units are left alone.
 * docs/design/agent.md has the rules. */
#pragma once

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include <uv.h>

#include "base/err.h"
#include "fleetd/agent/jobs/run_note.h"
#include "protocol/fleet.pb-c.h"
#include "units/file.h"
#include "units/service.h"
#include "units/state.h"

struct agent;

/* What the cluster remembers of a timer (docs/design/jobs.md), in milliseconds since 1970; 0: nothing. */
struct agent_timer {
    uint64_t planned_ms, triggered_ms;
};

/* The ports of this host on which a copy of a unit with DynamicPort=yes serves its announced ones, and
 * those for AllPorts=yes. 'announced' is a key as in units/service.h. */
struct agent_ports {
    struct agent_port {
        unsigned announced, port;
    } items[PORT_KEYS_MAX];
    size_t count;
};

/* Receives the state of one unit on this host. The report is valid during the call. */
typedef void agent_report_handler(const Fleet__UnitReport *report, void *data);

struct agent_callbacks {
    /* A unit's report has changed. Called from the loop, never inside a function of the agent. */
    agent_report_handler *on_report;
    /* The connection to systemd is open, or lost. While it is lost no unit can be changed; the agent
     * connects again by itself. */
    void (*on_bus)(bool connected, const char *why, void *data);
    /* The state of a request of agent_prepare() has changed. Called from the loop. May be NULL. */
    void (*on_preparation)(Fleet__PreparationReport *report, void *data);
    /* Answers agent_resolve_tag(). If 'digest' and 'error' are NULL, the pull goes on. With a digest,
     * 'volumes' has the paths of the image's VOLUME instructions. May be NULL if that function is never
     * called. */
    void (*on_tag)(uint64_t id, const char *digest, const struct strlist *volumes, const char *error,
                   void *data);
    /* The result of agent_device_labels() may have changed. Called from the loop. May be NULL. */
    void (*on_devices)(void *data);
};

struct agent_config {
    const char *units_directory; /* "/run/fleet/units"; created with mode 0755. */
    /* "/run/fleet/agent.state" (state_file.h). */
    const char *state_file;
    /* Of this boot: a state file of another boot is removed. NULL: unknown. */
    const char *boot_id;
    const char *runs_directory;   /* For the notes of ended runs; NULL: this host runs no jobs. */
    const char *lease_file;       /* LEASE_PAGE_FILE; NULL: this host runs no units with OnDisconnect=stop. */
    const char *dropin_directory; /* AGENT_DROPIN_DIRECTORY; NULL: where systemd_user has its links. */
    const char *credentials_directory; /* "/run/fleet/credentials"; NULL: units get no credentials. */
    /* Of the Quadlet generator; "": there is none at present. Borrowed, and read again at each use. NULL:
     * this host runs no containers. */
    const char *podman_version;
    const char *podman_directory;       /* "/run/fleet/podman" */
    const char *podman_owned_directory; /* "/var/lib/fleet/podman" */
    const char *data_directory;         /* "/var/lib/fleet"; NULL: the devices are not saved. */
    /* Those of protocol/private_ports.h. Borrowed. NULL: this host cannot close ports. */
    const char *ports_directory, *ports_status_directory;
    /* Returns the address that clients get for this host's units. 'data' is that of the callbacks. NULL: this
     * host probes no units. */
    const char *(*own_address)(void *data);
    bool user_bus; /* systemd_user of the first fleet: the user's manager instead of the system's. */
};

/* Creates the agent, reads the units directory and the state file, and begins to connect to systemd. Fails
 * if the units directory cannot be made or read. A failed connection is no error: it is tried again. */
int agent_new(uv_loop_t *loop, const struct agent_config *config, const struct agent_callbacks *callbacks,
              void *data, struct agent **ret, struct err *err);

/* Gives the agent the files of its units (trees/trees.h), before the first share. They must outlive it. */
struct trees;
void agent_set_trees(struct agent *agent, struct trees *trees);

/* Changes the share. 'wanted' are new or changed units, which are borrowed; 'removed' are names that are no
 * longer desired. 'complete': 'wanted' is the whole share, and the agent removes all other units that it has.
 * Calls in the same loop turn are carried out together. On an error nothing of the call takes effect:
 * -ENODATA, a unit came without its text and the agent does not have it; -EINVAL, a desired state is invalid,
 * a name is invalid or a template's, or a text does not match its hash; -E2BIG, a text is too long. */
int agent_want(struct agent *agent, const Fleet__ShareUnit *wanted, size_t wanted_count,
               const char *const *removed, size_t removed_count, bool complete, struct err *err);

/* The range of new dynamic ports. Call it before the first agent_want(). */
void agent_set_ports(struct agent *agent, unsigned first, unsigned last);

/* Prepares a revision ahead of its assignment (docs/design/rollouts.md). Its 'generation' is the number of
 * the request, which replaces an earlier one for the unit. Fails like agent_want(). */
int agent_prepare(struct agent *agent, const Fleet__ShareUnit *wanted, struct err *err);
void agent_cancel_preparation(struct agent *agent, const char *name);

/* Requests the unit's published URLs from its copy once more. The unit's report has the responses. */
void agent_ask_urls(struct agent *agent, const Fleet__UrlOrder *order);

/* Replaces the devices that this host looks for. */
void agent_watch_devices(struct agent *agent, const Fleet__DeviceNames *message);
/* Appends the machine's metadata about devices: key, value, key, value... */
void agent_device_labels(const struct agent *agent, struct strlist *ret);

/* Pulls the image of a request HOST_QUESTION_PULL. on_tag() is called once, perhaps inside this call. */
void agent_resolve_tag(struct agent *agent, const Fleet__HostRequest *request);
/* The session has ended: on_tag() is not called for its requests. */
void agent_forget_tag_requests(struct agent *agent);

/* A template that units of the share may need (templates.h). Called before agent_want() names these units.
 * Fails with -EINVAL or -E2BIG, for the reasons given at agent_want(). */
int agent_want_template(struct agent *agent, const char *name, const char *text, size_t size,
                        struct err *err);

/* The same for a template of a share, which may have credentials. */
int agent_want_shared_template(struct agent *agent, const Fleet__ShareTemplate *message, struct err *err);

/* The leader has noted the run with this InvocationID, which is not reported again. */
void agent_run_noted(struct agent *agent, const char *invocation);

/* Whether systemd's unit of this name is the cluster's: not the host's own, and not fleetd itself. */
bool agent_owns(const struct agent *agent, const char *name);
/* False if the unit surely has no MaySetCredential=, MayNotify=, MayRead= or MayClaim=. Otherwise the leader
 * decides. */
bool agent_may_use_api(const struct agent *agent, const char *name);
bool agent_is_job(const struct agent *agent, const char *name); /* RunOnce=yes */

/* Calls 'each' for every unit of the agent, ordered by name, and then for units that have left runs to
 * report. */
void agent_each(const struct agent *agent, agent_report_handler *each, void *data);

/* How often systemd has restarted units (Restart=) since the agent began. */
uint64_t agent_restart_count(const struct agent *agent);

/* Calls 'each' for every unit of the share, ordered by name. */
void agent_wanted_each(const struct agent *agent,
                       void (*each)(const char *name, enum unit_state desired, void *data), void *data);

/* Asks systemd whether the host is shutting down. The answer is also true if systemd cannot be asked.
 * 'answer' is called once, perhaps inside this call, but not if the connection to systemd breaks. Only one
 * question at a time. */
void agent_ask_stopping(struct agent *agent, void (*answer)(bool stopping, void *data), void *data);

/* Whether heartbeats should ask for a lease. The caller reports each such heartbeat just before it is
 * sent, each lease that the leader grants, and the end of the session. */
bool agent_wants_lease(const struct agent *agent);
void agent_lease_sent(struct agent *agent, uint64_t sequence);
void agent_lease_granted(struct agent *agent, uint64_t sequence, uint64_t lease_ms);
void agent_lease_session_lost(struct agent *agent);
/* A leader has accepted a session, and says that this host's last lease ended this long ago (0: it has not).
 */
void agent_lease_session_opened(struct agent *agent, uint64_t over_ms);
/* The stops that the end of a lease has caused (lease/stops.h). Borrowed. */
struct lease_stops *agent_lease_stops(struct agent *agent);

size_t agent_unit_count(const struct agent *agent);
/* Whether the states of all units are current, and their runs are known. */
bool agent_is_informed(const struct agent *agent);
bool agent_bus_connected(const struct agent *agent);

/* Closes the connection to systemd; units keep running. 'done' is called from the loop when all handles
 * are closed and the agent is freed. */
void agent_close(struct agent *agent, void (*done)(void *data), void *data);
