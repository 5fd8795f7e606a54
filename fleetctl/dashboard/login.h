/* SPDX-License-Identifier: Apache-2.0 */
/* Other users of this computer can connect to the dashboard's port, so the page must prove that it belongs to
 * the user who started fleetctl. The link on the terminal has a token. The page trades the token for the key,
 * once, and sends the key with each request. The key ends with the process. Any thread may call these
 * functions. */
#pragma once

#include <stdbool.h>
#include <stdint.h>

#include "base/cleanup.h"
#include "base/err.h"

struct dashboard_login;

/* The caller owns *ret. It has no token yet. */
int dashboard_login_new(struct dashboard_login **ret, struct err *err);
void dashboard_login_free(struct dashboard_login *login);
DEFINE_FREEP(struct dashboard_login, dashboard_login)

/* Replaces the token by one that is good until 'until_ms'. The caller owns *ret_token. */
int dashboard_login_invite(struct dashboard_login *login, uint64_t until_ms, char **ret_token,
                           struct err *err);

/* Uses up the token, and returns the key, which is borrowed. NULL: 'token' is wrong, used or expired. */
const char *dashboard_login_trade(struct dashboard_login *login, const char *token, uint64_t now_ms);

/* 'key' may be NULL. */
bool dashboard_login_has_key(const struct dashboard_login *login, const char *key);
