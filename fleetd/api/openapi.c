/* SPDX-License-Identifier: Apache-2.0 */
/* GET /openapi.json: the description of this API. tools/openapi writes it from docs/api. */
#include <config.h>

#include "fleetd/api/openapi.h"

#include "fleetd/api/routes.h"

static const unsigned char text[] = {
#include "data/openapi.inc"
    0};

const char *api_openapi_text(void)
{
    return (const char *)text;
}

int api_openapi_get(struct api_request *request, const Fleet__ApiRequest *message, struct err *err)
{
    return api_answer(request, 200, CONTENT_TYPE_JSON, api_openapi_text(), sizeof text - 1);
}
