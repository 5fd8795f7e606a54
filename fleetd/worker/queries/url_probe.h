/* SPDX-License-Identifier: Apache-2.0 */
/* Answers HOST_QUESTION_URL (protocol/url_probe.h). No request leaves the host, and only
 * the status of the last response is passed on. Blocks for URL_PROBE_MAX_MS at most. */
#pragma once

#include <jansson.h>

#include "protocol/fleet.pb-c.h"

json_t *url_probe_answer(const Fleet__UrlProbe *probe, int cancel_fd);
