/* SPDX-License-Identifier: Apache-2.0 */
/* In a direct conversion, a placeholder stands for each variable that is secret or not set. So the units are
 * the same on a computer that lacks the passwords. Only credentials get the values. */
#pragma once

#include "fleetctl/convert/node.h"

/* The placeholder of a variable. 'value' is NULL if the variable has none, and may have placeholders. */
const char *placeholder_new(struct project *p, const char *name, const char *value, bool is_default);

/* The text as the source of a credential: with the values, and the first variable that is not set. */
struct project_credential placeholders_resolve(struct project *p, const char *text);

/* The text with ${NAME} for each placeholder. */
const char *placeholders_show(struct project *p, const char *text);

/* Puts the values into the tree. A variable that is not set is an error. 'keeps_secrets': those stay. */
void placeholders_fill(struct project *p, struct node *node, bool keeps_secrets);
