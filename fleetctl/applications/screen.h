/* SPDX-License-Identifier: Apache-2.0 */
/* The text of "status APP/". It fits one screen: where a status has much to say, its texts get shorter. */
#pragma once

#include <jansson.h>
#include <stddef.h>

#define SCREEN_LINES    30u /* For up to SCREEN_SERVICES. Each further service adds a line. */
#define SCREEN_SERVICES 5u

/* 'status' is an ApplicationStatus (docs/api), and may have the members that status.h adds. 'argument' names
 * the application in the printed commands. With the width SIZE_MAX, no line is wrapped or cut. The caller
 * owns the plain text.
 */
char *application_screen(const json_t *status, const char *argument, size_t width);
