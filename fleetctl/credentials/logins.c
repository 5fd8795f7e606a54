/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/credentials/logins.h"

#include <assert.h>
#include <regex.h>
#include <stdbool.h>
#include <string.h>

#define USER_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._@+-"
#define USER_MAX        64u
#define PASSWORD_MAX    128u

#define B64    "[./A-Za-z0-9]"
#define SALTED "[$](rounds=[1-9][0-9]{3,4}[$])?" B64 "{1,16}[$]" B64

static const char usable_hash[] = "^[$](2[aby][$](0[4-9]|1[0-2])[$]" B64 "{53}|1" SALTED "{22}|5" SALTED
                                  "{43}|6" SALTED "{86}|y[$]j9T[$]" B64 "+[$]" B64 "{43})$";
static const char hash_or_lock[] =
    "^([$][a-z0-9]+[$]|[{](SHA|PLAIN)[}]|[!* "
    "]*([$]+[A-Za-z0-9,=_-]+[$].{20}|[{][A-Za-z0-9._-]+[}].{13})|[!*]+([A-Z]+[*])?$)";
static const char des_hash[] = "^!*" B64 "{12}[.26AEIMQUYcgkosw]$";

static bool has_form(const char *text, const char *form)
{
    regex_t regex;
    int r = regcomp(&regex, form, REG_EXTENDED | REG_NOSUB);

    assert(r == 0);
    r = regexec(&regex, text, 0, NULL, 0);
    regfree(&regex);
    return r == 0;
}

enum login_kind login_kind_of(const char *line)
{
    const size_t user = strspn(line, USER_CHARACTERS);
    const char *password = line + user + 1;

    if (line[0] == '\0' || line[0] == '#')
        return LOGIN_NONE;
    if (user == 0 || user > USER_MAX || line[user] != ':' || password[0] == '\0' ||
        strlen(password) > PASSWORD_MAX)
        return LOGIN_MALFORMED;
    if (has_form(password, usable_hash))
        return LOGIN_HASH;
    if (has_form(password, hash_or_lock))
        return LOGIN_UNUSABLE;
    return has_form(password, des_hash) ? LOGIN_LIKE_DES : LOGIN_PASSWORD;
}
