/* SPDX-License-Identifier: Apache-2.0 */
/* Translates the schedules of crontab(5) into calendar expressions, for advice in messages. Pure. */
#pragma once

#include "base/str.h"

/* Appends the expressions that mean the same as cron's five fields, or as a word such as "@daily". There are
 * two if both the days of the month and those of the week are restricted, because cron runs on either. There
 * is none if the text is no such schedule. */
void cron_translate(const char *text, struct strlist *to);
