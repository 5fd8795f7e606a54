/* SPDX-License-Identifier: Apache-2.0 */
/* The OpenAPI description that is built into fleetd. */
#pragma once

/* The text of data/openapi.json. */
const char *api_openapi_text(void);
