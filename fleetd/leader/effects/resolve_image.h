/* SPDX-License-Identifier: Apache-2.0 */
/* Carries out EFFECT_RESOLVE: asks a machine for the digest of a tag, and gives the scheduler its reply. */
#pragma once

struct effect;
struct leader;

void leader_resolve_image(struct leader *leader, const struct effect *effect);
