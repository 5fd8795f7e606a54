/* SPDX-License-Identifier: Apache-2.0 */
/* Checks the values that the proxies of Publish= read: a user's own certificates, and the lists of passwords.
 */
#pragma once

#include "base/err.h"
#include "base/str.h"
#include "fleetctl/ctl.h"

/* Returns -EINVAL, or warns, if a proxy could not use the value, or if a published name would lose its valid
 * certificate. 'base64' is the encoded value. No text has a part of the value. */
int proxy_value_check(struct ctl *ctl, const char *name, const struct strbuf *value, const char *base64,
                      struct err *err);
