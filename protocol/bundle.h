/* SPDX-License-Identifier: Apache-2.0 */
/* The limits of POST /bundle, which carries several requests in one round trip. */
#pragma once

#define BUNDLE_RESOURCE "bundle"

#define BUNDLE_REQUESTS_MAX 1024u
#define BUNDLE_PATH_MAX     8192u /* Bytes of one request's path, with its query. */
#define BUNDLE_RESPONSE_BYTES                                                    \
    (1024u * 1024) /* No further request begins when the responses have so many. \
                    */
#define BUNDLE_MS_DEFAULT 5000u
#define BUNDLE_MS_MAX     120000u
