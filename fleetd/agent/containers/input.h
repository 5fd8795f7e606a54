/* SPDX-License-Identifier: Apache-2.0 */
/* The files that Podman's generator gets for one unit: its Quadlet file with fleet's additions, and the
 * networks, volumes and pod that it names. Pure.
 *
 * They have only what the generator translates. So a change of Description= or [X-Fleet] leaves them as they
 * are, and service.h adds the other sections to the result. */
#pragma once

#include "fleetd/agent/containers/translation.h"
#include "fleetd/agent/prepare/written_unit.h"
#include "units/quadlet/quadlet.h"
#include "units/requirements.h"

/* A network or volume gets this label, with a checksum of its file. */
#define INPUT_CHECKSUM_LABEL "fleet.checksum"

struct input_request {
    const char *unit;
    const struct unit_file *file; /* The stored one. */
    const struct requirements *requirements;
    struct unit_file *const *companions; /* The files of quadlet->companions, in their order. */
    const char *podman_version;
    const char *libexec;           /* The directory of fleet-health. */
    const char *image;             /* Replaces Image=; NULL: nothing does. */
    const char *variables;         /* Of Needs=, a line for each; may be NULL. */
    const struct strlist *hosts;   /* Values for AddHost=. */
    const struct strlist *secrets; /* "NAME=PODMAN-NAME" for each Secret= that is a credential. */
    /* Further values of Secret=, for the private variables that Podman cannot read from a file. May be NULL.
     */
    const struct strlist *long_values;
    const unsigned *port_keys; /* Of the ports that AllPorts=yes needs on the host (units/service.h). */
    size_t port_key_count;
    enum translation translation;
    bool prefers_runc; /* The result of podman_prefers_runc(). */
};

struct input_file {
    char *name, *text;
    char *service; /* The file that the generator makes of it; NULL: none that is used. */
    /* Of a network or volume; otherwise QUADLET_NONE and NULL. */
    enum quadlet_kind kind;
    char *source;      /* The name of the user's file. */
    char *own_service; /* The name that its service would have without fleet. */
    char *resource;    /* Podman's name of it. */
    char checksum[UNIT_HASH_SIZE];
};

struct generator_input {
    struct input_file *files; /* The unit's own is the first. */
    size_t count, capacity;
    char *pod_service;        /* The pod whose start also starts the container; NULL: none. */
    char key[UNIT_HASH_SIZE]; /* Identifies the names and texts of all files. */
};

/* 'ret' must be all zero. Fails if a value would be read as two options. */
int generator_input_make(const struct input_request *request, struct generator_input *ret, struct err *err);
void generator_input_done(struct generator_input *input);

/* Whether the generator gets this section of a unit's file. */
bool generator_reads_section(const char *section);
