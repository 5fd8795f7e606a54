/* SPDX-License-Identifier: Apache-2.0 */
/* The words for an item of GET /problems. The caller owns the texts. */
#pragma once

#include <jansson.h>

const char *problem_label(const json_t *problem); /* "Error" or "Warning". Static. */
/* "web.service has failed on node2: exit status 1" */
char *problem_text(const json_t *problem);
/* "unit-failed for 4min; try: fleetctl status web.service" */
char *problem_advice_text(const json_t *problem);
