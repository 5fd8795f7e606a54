/* SPDX-License-Identifier: Apache-2.0 */
/* The HTTP API on this host: its listeners, its server, and the router that passes requests to the leader. */
#pragma once

#include "base/err.h"
#include "fleetd/api/router.h"
#include "fleetd/http/listeners.h"
#include "fleetd/http/server.h"

struct api_service;
struct parts;

struct api_service *api_service_new(const struct parts *parts);
int api_service_start(struct api_service *service, struct err *err);
/* Answers all clients, and ends. The router ends last. */
void api_service_close(struct api_service *service, void (*done)(void *data), void *data);
void api_service_free(struct api_service *service);

struct router *api_service_router(const struct api_service *service); /* NULL: it has ended. */
struct listeners *api_service_listeners(const struct api_service *service);
struct stream_gateway *api_service_gateway(struct api_service *service);
