/* SPDX-License-Identifier: Apache-2.0 */
/* The parts of fleetd, for the files of this directory. daemon.c makes them and connects them; each part is
 * opaque outside its own directory or file. */
#pragma once

#include <uv.h>

#include "fleetd/api_service.h"
#include "fleetd/cluster.h"
#include "fleetd/config/config.h"
#include "fleetd/filestore/file_store.h"
#include "fleetd/leader/leader.h"
#include "fleetd/machine/local_machine.h"
#include "fleetd/membership/membership.h"
#include "fleetd/status.h"
#include "fleetd/worker/worker.h"

struct parts {
    uv_loop_t *loop;
    struct config *config;
    struct local_machine *machine;
    struct file_store *file_store;
    struct worker *worker;
    struct membership *membership;
    struct leader *leader;
    struct cluster *cluster;
    struct api_service *api_service;
    struct status *status;
};
