/* SPDX-License-Identifier: Apache-2.0 */
/* What the cluster tells of the volumes that a Compose file does not name (convert/implied.h). */
#pragma once

#include "fleetctl/compose/state.h"

/* For the members ask_image and is_empty of struct project. */
enum image_answer compose_ask_image(struct project *p, const char *image, struct strlist *ret,
                                    const char **ret_why);
bool compose_is_empty(struct project *p, const struct draft *service, const char *target);

/* Adds the implied volumes that the edit takes from their units to its 'empty_volumes', if they are empty. */
void compose_find_empty_volumes(struct compose *c);
