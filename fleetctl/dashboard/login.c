/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/dashboard/login.h"

#include <nettle/memops.h>
#include <pthread.h>
#include <string.h>
#include <sys/random.h>

#include "base/alloc.h"
#include "base/hex.h"

#define SECRET_SIZE ((size_t)32)

struct secret {
    char hex[2 * SECRET_SIZE + 1];
};

struct dashboard_login {
    struct secret key;
    pthread_mutex_t lock; /* For the token and its time. */
    struct secret token;
    uint64_t token_until_ms; /* 0: there is no token, or it is used. */
};

static int secret_make(struct secret *ret, struct err *err)
{
    uint8_t bytes[SECRET_SIZE];

    if (getrandom(bytes, sizeof bytes, 0) != (ssize_t)sizeof bytes)
        return err_set(err, -EIO, "cannot get random numbers: %m");
    id_to_hex(bytes, sizeof bytes, ret->hex);
    return 0;
}

/* The time does not depend on where the texts differ. */
static bool secret_is(const struct secret *secret, const char *text)
{
    return text != NULL && strlen(text) == 2 * SECRET_SIZE && memeql_sec(secret->hex, text, 2 * SECRET_SIZE);
}

int dashboard_login_new(struct dashboard_login **ret, struct err *err)
{
    struct secret key;
    const int r = secret_make(&key, err);

    if (r < 0)
        return r;
    *ret = NEW0(struct dashboard_login);
    (*ret)->key = key;
    pthread_mutex_init(&(*ret)->lock, NULL);
    return 0;
}

void dashboard_login_free(struct dashboard_login *login)
{
    if (login != NULL)
        pthread_mutex_destroy(&login->lock);
    free(login);
}

int dashboard_login_invite(struct dashboard_login *login, uint64_t until_ms, char **ret_token,
                           struct err *err)
{
    struct secret token;
    const int r = secret_make(&token, err);

    if (r < 0)
        return r;
    pthread_mutex_lock(&login->lock);
    login->token = token;
    login->token_until_ms = until_ms;
    pthread_mutex_unlock(&login->lock);
    *ret_token = xstrdup(token.hex);
    return 0;
}

const char *dashboard_login_trade(struct dashboard_login *login, const char *token, uint64_t now_ms)
{
    bool is_good;

    pthread_mutex_lock(&login->lock);
    is_good = now_ms < login->token_until_ms && secret_is(&login->token, token);
    if (is_good)
        login->token_until_ms = 0;
    pthread_mutex_unlock(&login->lock);
    return is_good ? login->key.hex : NULL;
}

bool dashboard_login_has_key(const struct dashboard_login *login, const char *key)
{
    return secret_is(&login->key, key);
}
