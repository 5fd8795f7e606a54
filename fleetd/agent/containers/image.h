/* SPDX-License-Identifier: Apache-2.0 */
/* What Podman says of the images of this host, and which of them are fleet's. Pure. */
#pragma once

#include <stdbool.h>

#include "base/str.h"
#include "units/quadlet/quadlet.h"
#include "units/service.h"

#define IMAGE_ID_SIZE 65 /* 64 hex digits and a NUL. */

/* The format of "podman image inspect" for image_read(). The texts that an image chooses are quoted, because
 * a line break in them would add lines. */
#define IMAGE_INSPECT_FORMAT                                                              \
    "image {{.Id}}\nlayer {{index .GraphDriver.Data \"UpperDir\"}}\ndigest {{.Digest}}\n" \
    "{{range .RepoDigests}}digest {{.}}\n{{end}}{{range .RepoTags}}tag {{.}}\n{{end}}"    \
    "{{range $path, $_ := .Config.Volumes}}volume {{printf \"%q\" $path}}\n{{end}}"       \
    "{{range $port, $_ := .Config.ExposedPorts}}port {{printf \"%q\" $port}}\n{{end}}"    \
    "{{with .HealthCheck}}{{range .Test}}check {{printf \"%q\" .}}\n{{end}}{{end}}"       \
    "arch {{printf \"%q\" .Architecture}}"

/* A listing is the output of this command. */
#define IMAGE_LIST_VERB "images --all --no-trunc"
#define IMAGE_LIST_FORMAT \
    "listed {{.ID}} {{.Repository}}:{{.Tag}}{{$id := .ID}}{{range .Names}}\nname {{.}} {{$id}}{{end}}"

struct image {
    char id[IMAGE_ID_SIZE]; /* "": there is no such image. */
    char *layer;            /* The directory of its top layer; NULL: unknown. */
    char *architecture;     /* NULL: unknown. */
    struct strlist digests; /* Of all manifests by which the host knows it; the first one first. */
    struct strlist tags;    /* "REPOSITORY:TAG" */
    struct strlist volumes; /* The paths of its VOLUME instructions. */
    struct strlist ports;   /* Those of its EXPOSE instructions: "80/tcp". */
    bool has_check;         /* It has a HEALTHCHECK. */
};

/* 'ret' must be all zero. Returns whether the output describes an image. */
bool image_read(const char *output, struct image *ret);
void image_copy(struct image *to, const struct image *from);
void image_done(struct image *image);

/* Reads the id that "podman pull" prints in the last line. */
bool image_read_pulled(const char *output, char ret[static IMAGE_ID_SIZE]);

/* Returns whether the listing has the image, and appends its tags. 'ret_tags' may be NULL. */
bool image_is_listed(const char *listing, const char *id, struct strlist *ret_tags);

/* Finds the image that has the tag. */
bool image_find_tag(const char *listing, const char *tag, char ret[static IMAGE_ID_SIZE]);

/* Appends the image's volumes that no Volume=, Mount= or Tmpfs= covers. Podman deletes their data at each
 * stop. */
void image_uncovered_volumes(const struct image *image, const struct quadlet *quadlet,
                             const struct unit_file *file, struct strlist *ret);

/* With AllPorts=yes, appends the number of each UDP port that the image exposes and Announce= lacks. */
void image_unannounced_udp_ports(const struct image *image, const struct service_rules *rules,
                                 struct strlist *ret);
