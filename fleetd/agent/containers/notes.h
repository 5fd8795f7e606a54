/* SPDX-License-Identifier: Apache-2.0 */
/* What the tokens in a container's written unit tell the rest of the agent. Pure. */
#pragma once

#include "fleetd/agent/revision.h"
#include "units/service.h"

#define CONTAINER_STEP "container" /* The name of the step, and of its tokens. */

#define NOTE_GENERATED "generated=" /* The directory of the generator's files. Each Quadlet unit has it. */
#define NOTE_UNCOVERED "uncovered=" /* A VOLUME of the image that has no Volume=. */
#define NOTE_EXPOSED   "exposed="   /* A UDP port of the image that AllPorts=yes serves. */
#define NOTE_UNSERVED  "unserved="  /* The first such port beyond EXPOSED_PORTS_MAX. */
#define NOTE_DIFFERS   "differs="   /* A .network or .volume file that differs from what the host has. */
#define NOTE_OUTSIDE   "outside="   /* A .network file whose network is no bridge that fleet has made. */
#define NOTE_NAME      "name="      /* Podman's name of the container. */
#define NOTE_POD       "pod="       /* Podman's name of the pod, in the pod's own unit. */

#define NOTE_TRANSLATION "translation=" /* Its enum translation. Versions before 3.3 do not write it. */
#define NOTE_OUTDATED    "outdated"     /* A newer translation would protect its data or files. */

#define NOTES_MAX 4u /* Of one kind of warning. */

/* A token with 'value', which may be any text. The caller owns it. */
char *container_note(const char *kind, const char *value);

/* The functions below take a written unit, which may be NULL. The caller owns the texts. */

/* For people; "": there is nothing to say. */
char *container_warning(const struct revision *written);

/* How others can reach it although its file does not show that, as in UnitReport; "": they cannot. */
char *container_leak(const struct revision *written);

/* Whether it was made of a Quadlet file. */
bool container_is_unit(const struct revision *written);

/* Lists the keys (units/service.h) of the ports that AllPorts=yes needs on the host, and returns their
 * number. 'tokens' are those of a preparation. */
size_t container_list_port_keys(const struct strlist *tokens, unsigned ret[static 1 + EXPOSED_PORTS_MAX]);
