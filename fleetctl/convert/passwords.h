/* SPDX-License-Identifier: Apache-2.0 */
/* Recognises passwords: by the name of their variable or flag, by their place in a URL, and as repetitions of
 * those. Equal values share one credential. */
#pragma once

#include "fleetctl/convert/project.h"

/* Whether a variable of this name has a password, unless its value is a switch or a path. */
bool password_is_name(const char *name);

/* Records the passwords in a variable, or in a script if 'name' is "". Returns whether it has any. */
bool passwords_learn(struct project *p, const char *name, const char *value);

/* Declares a text as public, such as a user's name. A password within it is not searched for. */
void passwords_except(struct project *p, const char *text);

/* The size of the password that begins at 'c' within 'text'; 0: there is none. */
size_t password_at(struct project *p, const char *text, const char *c);

/* Whether the text alone shows that it has a password, as in a URL or behind a name. */
bool password_is_in_text(const char *text);

/* The text with "***" for each password. */
const char *passwords_mask(struct project *p, const char *text);

/* Whether the bytes have a private key or a recorded password. */
bool passwords_are_in(struct project *p, const char *bytes, size_t size);

/* The credential with this value, file or hint. A new one is named after 'name'. */
const char *password_credential(struct project *p, const char *name, struct project_credential source);
