/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/passwords.h"

#include <ctype.h>

#define WORD_ENDS         " \t\r\n\"';&|"
#define PASSWORDS_MAX     512u
#define CONTEXT_MAX       64   /* Bytes before a password that may announce it. */
#define IN_URL_MAX        2048 /* Bytes of a password and the host behind it. */
#define DISTINCT_MIN      6u   /* A shorter password appears in other texts by chance. */
#define DISTINCT_WORD_MIN 9u   /* The same for one that is only lower case, or only digits. */

struct password {
    const char *credential; /* NULL: it has none yet. */
    bool is_distinct;       /* Any text that contains it reveals it. */
};

/* The last significant word decides: SECRET_KEY_BASE is one, PASSWORD_FILE and TOKEN_TTL are none. */
static bool is_password_name(const char *name, size_t size)
{
    static const char *const endings[] = {
        "password", "passwords",   "passwd",   "pass",          "passphrase", "pwd",        "pw",
        "secret",   "secrets",     "token",    "key",           "keys",       "salt",       "pepper",
        "psk",      "credentials", "cli_auth", "erlang_cookie", "neo_j_auth", "basic_auth", "masterauth"};
    static const char *const fillers[] = {"base", "hash", "value", "root", "admin", "b"};
    static const char *const harmless[] = {"public_key", "publickey", "site_key", "bypass", "keep_keys"};
    _cleanup_(freep) char *words = xstrndup(name, size);

    for (char *c = words; *c != '\0'; c++)
        *c = isalpha((unsigned char)*c) ? (char)tolower((unsigned char)*c) : '_';
    for (char *last;
         (last = strrchr(words, '_')) != NULL && (last[1] == '\0' || STR_INDEX(fillers, last + 1) >= 0);)
        *last = '\0';
    for (size_t i = 0; i < ARRAY_SIZE(harmless); i++)
        if (str_has_suffix(words, harmless[i]))
            return false;
    for (size_t i = 0; i < ARRAY_SIZE(endings); i++)
        if (str_has_suffix(words, endings[i]))
            return true;
    return false;
}

bool password_is_name(const char *name)
{
    return is_password_name(name, strlen(name));
}

/* Switches and paths are settings, as in ALLOW_EMPTY_PASSWORD=yes and TLS_KEY=/etc/web.key. */
static bool is_setting(const char *value, size_t size)
{
    static const char *const switches[] = {"",   "0",  "1",   "true", "false", "yes",
                                           "no", "on", "off", "null", "none"};

    for (size_t i = 0; i < ARRAY_SIZE(switches); i++)
        if (size == strlen(switches[i]) && strncasecmp(value, switches[i], size) == 0)
            return true;
    return value[0] == '/' && strspn(value, LOWER_CASE DIGITS "/._-") >= size;
}

/* With a name such as PASSWORD_DB or SECRET_NAME, only the value can tell. */
static bool looks_like_password(const char *name, const char *value)
{
    return (strcasestr(name, "passw") != NULL || strcasestr(name, "secret") != NULL) &&
           !matches_any(name, "*FILE *PATH *DIR *UR[LI] *NAME *ALGO* *HASHER*") &&
           strlen(value) >= DISTINCT_WORD_MIN && strpbrk(value, DIGITS) != NULL &&
           strpbrk(value, LOWER_CASE) != NULL;
}

static struct password *record(struct project *p, const char *value)
{
    struct password *password = name_map_get(&p->passwords, value);
    const size_t size = strlen(value);
    const bool is_word = strspn(value, LOWER_CASE) == size || strspn(value, DIGITS) == size;

    if (password != NULL)
        return password;
    if (name_map_count(&p->passwords) >= PASSWORDS_MAX) {
        project_fail(p, (struct position){p->name, 0}, "there are more passwords than the limit of %u",
                     PASSWORDS_MAX);
        return name_map_first(&p->passwords);
    }
    password = NAME_MAP_ENSURE(&p->passwords, value, struct password);
    password->is_distinct = size >= (is_word ? DISTINCT_WORD_MIN : DISTINCT_MIN);
    return password;
}

static bool follows(const char *text, const char *c, const char *prefix)
{
    return (size_t)(c - text) >= strlen(prefix) && str_has_prefix(c - strlen(prefix), prefix);
}

/* Whether the word stands shortly before 'c'. */
static bool is_near(const char *text, const char *c, const char *word)
{
    const size_t size = c - text < CONTEXT_MAX ? (size_t)(c - text) : CONTEXT_MAX;

    return memmem(c - size, size, word, strlen(word)) != NULL;
}

/* scheme://user:PASSWORD@host, Go's user:PASSWORD@tcp(host), or curl's -u user:PASSWORD */
static size_t size_in_url(const char *text, const char *c)
{
    const char *user = c, *end;

    if (c == text || *--user != ':')
        return 0;
    while (user > text && c - user < CONTEXT_MAX && strchr("/: ", user[-1]) == NULL)
        user--;
    if (follows(text, user, " -u ") && is_near(text, user, "curl "))
        return strcspn(c, WORD_ENDS);
    for (end = c; end - c < IN_URL_MAX && strchr("/ \n", *end) == NULL;)
        end++;
    end = memrchr(c, '@', (size_t)(end - c));
    return end != NULL && (follows(text, user, "://") || str_has_prefix(end, "@tcp(")) ? (size_t)(end - c)
                                                                                       : 0;
}

/* The syntaxes of SQL, PHP, XML, HTTP and redis.conf. */
static size_t size_behind_keyword(const char *text, const char *c)
{
    static const struct {
        const char *keyword, *ends;
    } forms[] = {{"PASSWORD '", "'\n"},      {"password '", "'\n"},     {"IDENTIFIED BY '", "'\n"},
                 {"identified by '", "'\n"}, {"password' => '", "'\n"}, {"PASSWORD', '", "'\n"},
                 {"<password>", "< \n"},     {": Bearer ", WORD_ENDS},  {"requirepass ", WORD_ENDS},
                 {"requirepass \"", "\"\n"}};

    for (size_t i = 0; i < ARRAY_SIZE(forms); i++)
        if (follows(text, c, forms[i].keyword))
            return *c == '-' ? 0 : strcspn(c, forms[i].ends);
    return 0;
}

/* password=PASSWORD, "password": PASSWORD or --password PASSWORD, also with blanks and quotes. */
static size_t size_behind_name(const char *text, const char *c)
{
    const bool is_quoted = c > text && (c[-1] == '"' || c[-1] == '\'');
    const char *end = c - is_quoted, *name;
    bool needs_flag = true;
    size_t size;

    if (end == text || strchr(is_quoted ? "= :" : "= ", end[-1]) == NULL || strchr("= >", *c) != NULL)
        return 0;
    for (; end > text && c - end < CONTEXT_MAX && strchr("=: ", end[-1]) != NULL; end--)
        needs_flag = needs_flag && end[-1] == ' ';
    if (!needs_flag && end > text && end[-1] == '"')
        end--;
    for (name = end;
         name > text && end - name < CONTEXT_MAX && strchr(WORD_CHARACTERS "-", name[-1]) != NULL;)
        name--;
    if ((needs_flag && (*name != '-' || *c == '-' || str_has_prefix(name, "--no-"))) ||
        !is_password_name(name, (size_t)(end - name)))
        return 0;
    size = is_quoted ? (size_t)(strchrnul(c, c[-1]) - c) : strcspn(c, WORD_ENDS);
    return is_setting(c, size) ? 0 : size;
}

/* The short flags of mysql, redis-cli, mongosh and sqlcmd. */
static bool follows_short_flag(const char *text, const char *c)
{
    for (int i = 0; i < 2 && c > text && strchr(" \"'", c[-1]) != NULL; i++)
        c--;
    return c - text >= 2 && c[-2] == '-' && strchr("paP", c[-1]) != NULL;
}

/* Other programs have these flags for ports and the like. */
static size_t size_behind_client(const char *text, const char *c)
{
    static const struct {
        const char *program, *flag;
    } clients[] = {{"mysql", " -p"}, {"mariadb", " -p"}, {"-cli ", " -a "}, {"mongo", " -p "}};

    for (size_t i = 0; i < ARRAY_SIZE(clients); i++)
        if (follows(text, c, clients[i].flag) && is_near(text, c, clients[i].program))
            return strcspn(c, WORD_ENDS);
    return 0;
}

static size_t size_by_context(const char *text, const char *c)
{
    const bool is_reference =
        strchr("$`\\{", *c) != NULL || str_has_prefix(c, "\"$") || str_has_prefix(c, "'\"$");

    return is_reference ? 0 : size_in_url(text, c) ?: size_behind_name(text, c) ?: size_behind_client(text, c) ?: size_behind_keyword(text, c);
}

bool password_is_in_text(const char *text)
{
    for (const char *c = text; *c != '\0'; c++)
        if (size_by_context(text, c) > 0)
            return true;
    return false;
}

size_t password_at(struct project *p, const char *text, const char *c)
{
    size_t size = size_by_context(text, c);

    if (p->error != NULL)
        return 0;
    NAME_MAP_FOREACH (struct password, password, &p->passwords) {
        const char *value = name_map_name(password);

        if (*value == *c && str_has_prefix(c, value) && strlen(value) > size &&
            (password->is_distinct || follows_short_flag(text, c)))
            size = strlen(value);
    }
    return size;
}

bool passwords_learn(struct project *p, const char *name, const char *value)
{
    bool found = false;

    if ((password_is_name(name) || looks_like_password(name, value)) && !is_setting(value, strlen(value))) {
        record(p, value);
        return true;
    }
    for (const char *c = value; *c != '\0';) {
        /* No shell reads a variable's value, so its "$" is no reference. */
        const size_t size = size_by_context(value, c) ?: name[0] != '\0' ? size_in_url(value, c) : 0;

        if (size > 0) {
            record(p, project_keep(p, xstrndup(c, size)));
            found = true;
        }
        c += size ?: 1;
    }
    return found;
}

void passwords_except(struct project *p, const char *text)
{
    NAME_MAP_FOREACH (struct password, password, &p->passwords)
        if (strstr(text, name_map_name(password)) != NULL &&
            !str_has_prefix(name_map_name(password), PLACEHOLDER_PREFIX))
            password->is_distinct = false;
}

const char *passwords_mask(struct project *p, const char *text)
{
    struct strbuf masked = {0};

    for (const char *c = text; *c != '\0';) {
        const size_t size = password_at(p, text, c);

        strbuf_add_bytes(&masked, size > 0 ? "***" : c, size > 0 ? 3 : 1);
        c += size ?: 1;
    }
    return project_keep(p, strbuf_take(&masked));
}

bool passwords_are_in(struct project *p, const char *bytes, size_t size)
{
    static const char key[] = " PRIVATE KEY-----";

    NAME_MAP_FOREACH (struct password, password, &p->passwords)
        if (password->is_distinct &&
            memmem(bytes, size, name_map_name(password), strlen(name_map_name(password))) != NULL)
            return true;
    return memmem(bytes, size, key, strlen(key)) != NULL;
}

const char *password_credential(struct project *p, const char *name, struct project_credential source)
{
    const char *value = source.value ?: project_text(p, "\n%s", source.file ?: source.hint);
    const bool is_new = name_map_get(&p->passwords, value) == NULL;
    struct password *password = record(p, value);

    if (is_new)
        password->is_distinct = false; /* Only a part of it is secret, or it stands for a file. */
    if (password->credential == NULL) {
        password->credential = project_name(p, "credential", name);
        *NAME_MAP_ENSURE(&p->credentials, password->credential, struct project_credential) = source;
    }
    return password->credential;
}
