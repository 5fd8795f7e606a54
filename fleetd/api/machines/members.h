/* SPDX-License-Identifier: Apache-2.0 */
/* Handing leadership over. */
#pragma once

#include "fleetd/api/request.h"

/* Begins to hand leadership over to machine 'to' or, if it is NULL, to any voter that can lead. Fails with
 * -EEXIST or another negative errno, and a text, if there is none. */
int api_hand_over(const struct api_request *request, const struct registry_machine *to, struct err *err);
