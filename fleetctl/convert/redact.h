/* SPDX-License-Identifier: Apache-2.0 */
/* Keeps the values of variables out of errors if they may be secret. An error quotes what it cannot use, and
 * often only a part of that, so the words of a value count one by one. The reader gets "${NAME}" instead. */
#pragma once

#include "fleetctl/convert/project.h"

/* Records a variable that the line at 'at' has read. */
void redact_learn(struct project *p, struct position at, const char *name, const char *value);

/* The text without those of the words that no message has by chance. */
const char *redact_text(struct project *p, const char *text);

/* Does that for the project's error, and masks its passwords. Of the secrets that its line has read, all
 * words go. */
void redact_error(struct project *p);
