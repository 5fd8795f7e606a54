/* SPDX-License-Identifier: Apache-2.0 */
/* Templates that units on this host need, so that systemd can make instances of them: for
 * OnFailure=alert@%n.service, for example, or for a socket with Accept=yes. The leader sends the templates
 * with the units. docs/design/agent.md has the rules for installing and removing them. */
#pragma once

#include <stdbool.h>
#include <stddef.h>

#include "base/name_map.h"
#include "base/str.h"
#include "fleetd/agent/files/unit_files.h"
#include "fleetd/agent/revision.h"
#include "fleetd/agent/trees/template_trees.h"
#include "units/files/manifest.h"

struct agent;
struct local_unit;

struct agent_template {
    const char *name;
    struct revision *wanted;      /* The new revision, until it is written; then NULL. */
    struct revision *written;     /* In the template's file; NULL: it is not installed. */
    struct agent_file_id file_id; /* The file's identity when it was last found to have this content. */
    struct strlist needs;         /* Other templates that the instances need. */
    struct template_trees trees;
    char manifest[FILE_HASH_SIZE]; /* Of the latest revision that the leader has sent; "": none. */
    bool needed;
    bool edit_reported; /* The journal says that the changed file cannot be written again. */
    bool refused;       /* The host has its own template, and the journal says so. */
    bool runs;          /* An instance is running: the template cannot be removed yet. */
};

struct agent_templates {
    struct name_map items; /* Of struct agent_template. */
    bool changed;          /* The set of needed templates must be computed again. */
    bool stale;            /* systemd may have loaded instances of older contents. */
    bool asking;           /* systemd is being asked for the instances. */
    bool check_edits;      /* systemd has reloaded since the files were last compared. */
};

/* When fleetd started, this template was installed. */
void agent_templates_add_installed(struct agent *agent, const char *name, const char *text, size_t size);

/* Keeps the files of the templates that were installed when fleetd started. */
void agent_templates_adopt_trees(struct agent *agent);

/* Appends the manifests of the templates that a unit with this file needs, directly or not. */
void agent_templates_add_manifests(const struct agent *agent, const char *name, const struct unit_file *file,
                                   struct strlist *ret);

/* The unit's content has changed: finds the templates that it needs. 'settled': no process of an older
 * content is running, so the templates of the older content may be removed. */
void agent_templates_update_needs(struct agent *agent, struct local_unit *unit, bool settled);

/* Whether one of the templates may have an instance of this name. */
bool agent_templates_has_for(const struct agent *agent, const char *unit);

/* Installs and removes templates. Needs a connection to systemd, and is called before units are written. */
void agent_templates_step(struct agent *agent);

/* A job of 'unit', which is no unit of the cluster, has ended: it may be an instance. */
void agent_templates_job_removed(struct agent *agent, const char *unit);

void agent_templates_done(struct agent *agent);
