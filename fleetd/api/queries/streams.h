/* SPDX-License-Identifier: Apache-2.0 */
/* Whether a client's stream may go on. Its far end asks, because the near end may be the one that has lost
 * the right (docs/design/streams.md). */
#pragma once

#include "fleetd/api/api.h"

/* Why the stream must end; NULL: it may go on. Static. The asking machine learns no details. */
const char *api_stream_refusal(struct api *api, const Fleet__StreamCheck *check);
