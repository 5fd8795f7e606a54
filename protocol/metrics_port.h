/* SPDX-License-Identifier: Apache-2.0 */
/* The default port of metrics_listen in fleet.conf. GET /targets names it for every machine. */
#pragma once

#define METRICS_PORT_DEFAULT 7391u
