/* SPDX-License-Identifier: Apache-2.0 */
/* The networks of Compose decide which services of a project reach each other, and by which names.
 *
 * Projects share an external network, and find each other there by name. So a
 * service NAME on the network NETWORK is announced as NETWORK-NAME, and a client in any project needs that.
 */
#pragma once

#include "fleetctl/convert/draft.h"

/* Records the service's networks, names, fixed addresses and neighbours, and notes the networks that the
 * cluster cannot give it. */
void networks_read(struct draft *d);

/* Gives the service a name that only one client knows, as "links" does. */
void networks_add_link_name(struct draft *d, const struct draft *client, const char *name);

/* Adds the name of the service's container under Compose, such as shop-db-1, if some service uses it. */
void networks_add_container_names(struct draft *d);

/* Whether 'd' may reach 'other': they share a network, or the x-fleet of 'd' needs 'other'. */
bool networks_connect(const struct draft *d, const struct draft *other);

/* Whether 'd', if it reaches 'other', knows it by this one of its names. */
bool networks_resolves(const struct draft *d, const struct draft *other, const char *name);

/* Whether the name leads 'd' to itself, or to another service of the project. */
bool networks_is_own_name(const struct draft *d, const char *name);

/* A network on which other projects may be: the name of the likeliest one; NULL: the service is on none. */
const char *networks_shared(struct draft *d);

/* Gives an announced service its names on those networks. */
void networks_announce(struct draft *d);

/* The service connects to a host that is none of this project. */
void networks_need(struct draft *d, struct position at, const char *host);

/* Gives the service the names of Docker's other containers on its networks. Comes after all other needs. */
void networks_need_neighbours(struct draft *d);

/* Adds Needs=SERVICE:NAME. */
void networks_add_need(struct draft *d, const char *service, const char *name);
