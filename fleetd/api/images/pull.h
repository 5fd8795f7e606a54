/* SPDX-License-Identifier: Apache-2.0 */
/* POST /pull lets machines resolve the tag of an image (fleetd/scheduler/images/inquiry.h). It changes
 * nothing in the registry. No request waits long: the client asks again, and the leader keeps the inquiry
 * meanwhile. */
#pragma once

struct api;

/* Frees the inquiries whose clients have not asked again. */
void api_pull_forget(struct api *api);
