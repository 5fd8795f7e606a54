/* SPDX-License-Identifier: Apache-2.0 */
/* Only the file's own text removes a protection. A CI system passes a secret that it lacks as an empty
 * variable, and that must open no site. */
#pragma once

#include "fleetctl/convert/draft.h"

/* Refuses a protection of the service that a variable has made empty. Comes after its checksum. */
void emptied_check(struct draft *d);
