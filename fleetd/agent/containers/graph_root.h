/* SPDX-License-Identifier: Apache-2.0 */
/* Where Podman keeps images and volumes. */
#pragma once

/* Reads containers-storage.conf(5), because to ask Podman would cost a service. The caller owns the path. */
char *podman_graph_root(void);
