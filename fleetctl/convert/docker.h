/* SPDX-License-Identifier: Apache-2.0 */
/* What Docker on this computer knows of the project: its containers, their ports, and where their data is.
 * Without Docker, nothing is known. */
#pragma once

#include "fleetctl/convert/draft.h"

/* The name as Compose normalises it. */
const char *docker_project_name(struct project *p, const char *name);

/* A member of an object of "docker inspect", or "". */
const char *docker_text(const json_t *object, const char *key);

/* A member of a container's "Config", or NULL; its label "com.docker.compose.KEY", or "". */
const json_t *docker_config(const json_t *container, const char *key);
const char *docker_label(struct project *p, const json_t *container, const char *key);

/* Finds the container of each service, and notes those that run. 'top' takes the notes. */
void docker_read(struct project *p, struct draft *top);

/* Adds a struct draft for each running container of an image such as "traefik", whatever its project is. */
void docker_find_running(struct project *p, const char *image, struct name_map *ret);

/* Gives the service the health check of its container, which may be the image's. Podman ignores that of an
 * OCI image. False: there is none. */
bool docker_copy_health_check(struct draft *d);

/* Whether the container's health check fails. Warns of that, and of a check that has not run yet. */
bool docker_check_fails(struct draft *d);

/* Appends the paths of the VOLUME instructions of the service's image. False: Docker lacks the image. */
bool docker_list_image_volumes(struct draft *d, struct strlist *ret);

bool docker_has_shell(const struct draft *d);

/* Name -> the container's endpoint, for each of its networks. */
json_t *docker_networks(const json_t *container);

/* Adds the names by which others reach the container on a network. */
void docker_list_names(const json_t *container, const char *network, struct strlist *ret);

/* Whether the container is not converted, and runs or belongs to another project. A stopped project counts,
 * because it may have gone to the cluster already. */
bool docker_is_other(struct project *p, const json_t *container);
bool docker_is_running(const json_t *container);

/* Adds the paths that the service's container has beyond those of its image, sorted. */
void docker_list_added_files(struct draft *d, struct strlist *ret);

/* The directory with the data of a volume, or of the one at 'target' in the service. NULL: there is none. */
const char *docker_named_volume(struct project *p, const char *name);
const char *docker_mounted_volume(const struct draft *d, const char *target);

/* The directory or device that a volume's driver_opts mount. NULL: they mount none. */
const char *docker_volume_device(struct project *p, const char *name);

/* Whether the service's container mounts the path, so that the user has trusted its image with these files.
 */
bool docker_has_mount(const struct draft *d, const char *real_path);

/* Finds the containers that are not converted, and mount the path or one above or below it. Two readers do
 * not count. Adds their path -> struct variable: the name of one such container. */
void docker_list_sharers(struct project *p, const char *real_path, bool is_written, struct name_map *ret);
