/* SPDX-License-Identifier: Apache-2.0 */
/* The versions of fleet's changes to a Quadlet file (docs/design/containers.md, "Translations"). Plain data.
 *
 * A change of the written unit belongs to the newest translation, and a release that has such changes adds a
 * value. The numbers are stored in written units. */
#pragma once

enum translation {
    TRANSLATION_FIRST,
    TRANSLATION_MOUNTS, /* Mounts cannot change the unit's files (units/quadlet/shipped_mounts.h). */
    TRANSLATION_ABORT,  /* A failed container gets only its stop time. */
    TRANSLATION_STARTS, /* Version 3.3. A container is not killed before it has been healthy. */
    TRANSLATION_NEWEST = TRANSLATION_STARTS,
};
