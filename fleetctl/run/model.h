/* SPDX-License-Identifier: Apache-2.0 */
/* Reads the model of "run --like" from the cluster. */
#pragma once

#include "fleetctl/ctl.h"
#include "fleetctl/run/like.h"

/* 'arg' is the value of --like. A template stands for one of its replicas, and so does "web" if there is only
 * web@.service. The caller ends *ret in any case. Fails like ctl_api_call(). */
int run_model_read(struct ctl *ctl, const char *arg, struct run_model *ret, struct err *err);
