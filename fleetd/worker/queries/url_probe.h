/* SPDX-License-Identifier: Apache-2.0 */
/* Answers HOST_QUESTION_URL (protocol/url_probe.h). The request never leaves the loopback interface, and only
 * the status of the response is passed on. Blocks for URL_PROBE_MS at most. */
#pragma once

#include <jansson.h>

#include "protocol/fleet.pb-c.h"

json_t *url_probe_answer(const Fleet__UrlProbe *probe, int cancel_fd);
