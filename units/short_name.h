/* SPDX-License-Identifier: Apache-2.0 */
/* What a person calls a unit among the others of its application: its service. */
#pragma once

/* "web" for shop-web.service or shop-web@.service of the application "shop", and "web@2" for a replica. Other
 * types than services keep their suffix. 'application' may be "". The caller owns the text. */
char *unit_short_name(const char *unit, const char *application);

/* The same without the instance and the type: "web" also for shop-web@2.service and shop-web.socket. */
char *unit_service_name(const char *unit, const char *application);
