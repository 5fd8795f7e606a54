/* SPDX-License-Identifier: Apache-2.0 */
/* The state of the step "container" in one preparation. step.c calls the parts in this order:
 *
 *      volumes of a sticky unit --> image --> generator --> networks and volumes --> bridges --> secrets
 *
 * Each call begins with the first part, so a part remembers that it is done. */
#pragma once

#include "fleetd/agent/containers/input.h"
#include "fleetd/agent/containers/pull.h"

struct container_state {
    struct podman_options options;
    struct podman_task *task; /* Of the part that waits; NULL: none. */
    char *output;             /* Of the last task. */
    /* As it was at the beginning. A part that changed its mind would take the task of another one. */
    bool keeps_running;
    bool has_volumes;

    struct image_pull *pull;
    char *wanted;       /* The name for which 'pull' or 'image' is. */
    struct image image; /* Its id is "" until the host has it. */
    char *image_name;   /* For Image=; NULL: the unit's own. */

    struct strlist secrets, long_values; /* As in struct input_request. */
    struct strlist long_lookups;         /* The commands that print those values. */
    struct generator_input input;
    enum translation translation;  /* Of 'input' and 'service'. */
    bool lacks_repair;             /* A newer translation would protect the unit's data or files. */
    char *service;                 /* NULL: the generator has not run. */
    size_t next_resource;          /* An index in 'input'. */
    struct strlist resource_notes; /* Tokens about the networks and volumes that the host has. */
    bool has_secrets;
    struct strlist bridges; /* Of all networks of Podman, if the unit names one. */
    bool has_bridges;
    bool has_network;    /* That of a restricted unit. */
    char *resolved_name; /* Of a name with a variable; NULL: not asked; "": unknown. */
};

/* Starts the task, unless it is under way. 'doing' is the progress, and 'what' follows "cannot" in the
 * failure. When it is done, 'output' has its output. */
enum prepare_result container_run(struct preparation *p, struct container_state *state,
                                  const struct unit_file *service, const char *doing, const char *what);

/* prepare_use() for the token KIND and VALUE (notes.h). */
void container_use(struct preparation *p, const char *kind, const char *value);

/* ---- the parts, except that of generator.h ---- */

/* Podman would create a missing volume, so a sticky unit would start without its data. */
enum prepare_result container_check_volumes(struct preparation *p, struct container_state *state);

/* Takes the name in the generator's command, unless another unit of the host has it. */
enum prepare_result container_take_name(struct preparation *p, struct container_state *state);

/* Runs the services of the unit's .network and .volume files. They change nothing that exists. */
enum prepare_result container_make_resources(struct preparation *p, struct container_state *state);

/* Records the network of a restricted unit for its removal. Creates it, too, if a running copy is at stake.
 */
enum prepare_result container_own_network(struct preparation *p, struct container_state *state);

/* Adds the command that creates this network, as ExecStart= or ExecStartPre=. */
void container_add_network_command(struct unit_file *service, const char *option, const struct preparation *p,
                                   const struct container_state *state);

enum prepare_result container_get_image(struct preparation *p, struct container_state *state);

/* Sets the state's 'secrets' from the result of the step "credentials", and its 'long_values'. */
enum prepare_result container_name_secrets(struct preparation *p, struct container_state *state);

/* Makes the state's 'secrets', and checks that Podman has the unit's other secrets. */
enum prepare_result container_make_secrets(struct preparation *p, struct container_state *state);

enum prepare_result container_find_bridges(struct preparation *p, struct container_state *state);
