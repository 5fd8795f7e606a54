/* SPDX-License-Identifier: Apache-2.0 */
/* With "apply --as=NAME DIR", the entries of DIR/NAME/ hide or join those of DIR/. Like a mount, this holds
 * for the whole process. Readers keep working with paths below DIR/, and translate one when they open it. */
#pragma once

#include <stdbool.h>

void overlay_begin(const char *directory, const char *name);
void overlay_end(void);

/* The counterpart of 'path' in the overlay; NULL: it has none. The caller owns it. */
char *overlay_upper(const char *path);

/* That counterpart, or else a copy of 'path'. */
char *overlay_find(const char *path);

/* Whether the file exists in either directory. */
bool overlay_has(const char *path);
