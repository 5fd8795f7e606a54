/* SPDX-License-Identifier: Apache-2.0 */
/* The names of systemd's sections and options. Pure. */
#pragma once

#include <stdbool.h>

#define SYSTEMD_OPTIONS_VERSION "262" /* The newest version whose options are known. */

/* Whether a unit of this name can have the section. 'unit' NULL: a unit of any type. */
bool systemd_section_exists(const char *unit, const char *section);
bool systemd_option_exists(const char *section, const char *name);

/* The first section that has the option in a unit of this name, or NULL. Static. */
const char *systemd_option_home(const char *unit, const char *name);

/* The section of a unit of this name that a misspelled one most likely means, or NULL. Static. */
const char *systemd_section_resembles(const char *unit, const char *section);

/* The option of the section that a misspelled 'name' most likely means, or NULL. The caller owns it. */
char *systemd_option_resembles_in(const char *section, const char *name);

/* The same two for the properties of a service, which are the options of [Unit] and [Service]. */
const char *systemd_option_section(const char *name);
char *systemd_option_resembles(const char *name);
