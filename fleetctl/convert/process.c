/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/process.h"

#include <ctype.h>
#include <jansson.h>

#include "fleetctl/convert/defaults.h"
#include "fleetctl/convert/docker.h"
#include "fleetctl/convert/env_files.h"
#include "fleetctl/convert/passwords.h"
#include "fleetctl/convert/placeholders.h"
#include "fleetctl/convert/secrets.h"
#include "fleetctl/convert/variables.h"
#include "units/quadlet/values.h"

#define OPERATORS ";&|<>"
#define SPACES    " \t\r\n"

/* ---- words ---- */

static const char *unescaped(const char *c)
{
    return *c == 'n' ? "\n" : *c == 't' ? "\t" : c;
}

/* Compose splits a string like a shell, but expands nothing. */
static void split(struct draft *d, const struct node *node, struct strlist *words)
{
    for (const char *c = node->text; *(c += strspn(c, SPACES)) != '\0';) {
        struct strbuf word = {0};
        char quote = '\0';

        if (c[strspn(c, DIGITS)] == '>') /* The digits of "2>" are no word. */
            c += strspn(c, DIGITS);
        if (strchr(OPERATORS, *c) != NULL) {
            draft_note(d, NOTE_WARNING, node->at, "%s ends at \"%c\", as in Compose: run it by sh -c",
                       node->key, *c);
            return;
        }
        for (; *c != '\0' && (quote != '\0' || strchr(SPACES OPERATORS, *c) == NULL); c++)
            if (*c == '\\' && quote != '\'' && c[1] != '\0')
                strbuf_add_bytes(&word, unescaped(++c), 1);
            else if (*c == quote)
                quote = '\0';
            else if (quote == '\0' && (*c == '"' || *c == '\''))
                quote = *c;
            else
                strbuf_add_bytes(&word, c, 1);
        if (quote != '\0')
            project_fail(d->project, node->at, "%s lacks a closing quote", node->key);
        strlist_take(words, strbuf_take(&word));
    }
}

void process_read_words(struct draft *d, struct node *node, struct strlist *words)
{
    if (node != NULL && node->kind == NODE_SCALAR)
        split(d, node, words);
    else if (node_expect(d->project, node, NODE_LIST))
        NODE_FOREACH (item, node)
            strlist_add(words, node_text(d->project, item));
}

static const char *shell_word(struct project *p, const char *word)
{
    _cleanup_(strbuf_done) struct strbuf quoted = {0};

    if (word[0] != '\0' && word[strspn(word, WORD_CHARACTERS "%+,-./:=@")] == '\0')
        return word;
    if (strchr(word, '\'') == NULL)
        return project_text(p, "'%s'", word);
    for (const char *c = word; *c != '\0'; c++)
        strbuf_addf(&quoted, "%s%c", strchr("\"$`\\", *c) != NULL ? "\\" : "", *c);
    return project_text(p, "\"%s\"", quoted.text);
}

static const char *as_script(struct project *p, const struct strlist *words, size_t first)
{
    struct strbuf script = {0};

    for (size_t i = first; i < words->count; i++)
        strbuf_addf(&script, "%s%s", i > first ? " " : "", shell_word(p, words->items[i]));
    return project_keep(p, strbuf_take(&script));
}

static const char *as_json(struct project *p, char *const *words, size_t count)
{
    json_auto_t *array = json_array();

    for (size_t i = 0; i < count; i++)
        if (json_array_append_new(array, json_string(words[i])) < 0)
            project_fail(p, p->root->at, "a variable in a command is not UTF-8: save .env as UTF-8 text");
    return project_keep(p, json_dumps(array, 0));
}

/* ---- variables ---- */

/* Whether the cluster has a value for the service's variable. An empty password is none. */
static bool is_stored(struct draft *d, const char *name)
{
    struct project *p = d->project;
    _cleanup_(strlist_done) struct strlist stored = {0};
    const char *prefix = project_text(p, "%s=", name);

    if (d->stored != NULL)
        quadlet_list(d->stored, "Container", "Environment", &stored);
    for (size_t i = 0; i < stored.count; i++)
        if (str_has_prefix(stored.items[i], prefix) &&
            !(password_is_name(name) && streq(stored.items[i], prefix)))
            return true;
    return secrets_find_stored(d, name) != NULL || env_files_have_stored(d, name) ||
           (password_is_name(name) && p->has_credential(p, secrets_new_name(d, name)));
}

/* A name without a value takes that of the shell or of .env. Compose leaves it out if these have none, but a
 * service must not lose the cluster's value because another computer applies the file. */
static const char *inherited_value(struct draft *d, const char *name)
{
    struct project *p = d->project;
    const char *value = variable_get(p, name);

    if (!p->is_direct)
        return value;
    if ((value != NULL && value[0] != '\0') || is_stored(d, name))
        return variable_hide(p, name, value, false);
    if (value == NULL || password_is_name(name))
        name_set_add(&p->defaulted, name);
    return value;
}

void process_read_variables(struct draft *d)
{
    struct project *p = d->project;
    struct node *environment = node_get(p, d->node, "environment");

    env_files_read(d);
    NODE_FOREACH (item, environment) {
        const char *value, *name = node_pair(p, environment, item, &value);
        const bool is_private = env_files_supply(d, item, name, value);

        value = value ?: inherited_value(d, name);
        /* A secret such as ${DATABASE_URL:-sqlite:///dev.db}, which neither its name nor its default shows.
         */
        if (value != NULL && item->lacking != NULL &&
            (secrets_find_stored(d, name) != NULL || (value[0] == '\0' && password_is_name(name))) &&
            !passwords_learn(p, "", value) && strstr(value, PLACEHOLDER_PREFIX) == NULL) {
            strlist_remove(&d->lacking, item->lacking + 1);
            value = placeholder_new(p, item->lacking + 1, value, true);
        }
        if (value == NULL)
            name_map_remove(&d->environment, name_map_get(&d->environment, name));
        else if (project_spend(p, item->at, strlen(value)))
            *NAME_MAP_ENSURE(&d->environment, name, struct variable) =
                (struct variable){.value = value,
                                  .at = item->at,
                                  .inputs = variables_used_by(p, item),
                                  .is_private = is_private};
    }
    env_files_fill_gaps(d);
}

void process_read(struct draft *d)
{
    static const char *const commands[] = {"entrypoint", "command", "healthcheck.test"};
    struct project *p = d->project;

    process_read_variables(d);
    NAME_MAP_FOREACH (struct variable, variable, &d->environment) {
        json_auto_t *valid = json_string(variable->value);

        if (valid == NULL)
            project_fail(p, variable->at, "%s is not UTF-8: save its file as UTF-8 text",
                         name_map_name(variable));
        passwords_learn(p, name_map_name(variable), variable->value);
        defaults_read_text(d, variable->at, name_map_name(variable), variable->value);
    }
    for (size_t i = 0; i < ARRAY_SIZE(commands); i++) {
        struct node *command = node_get(p, d->node, commands[i]);
        _cleanup_(strlist_done) struct strlist words = {0};
        const char *script;

        if (command == NULL)
            continue;
        if (command->kind != NODE_SCALAR)
            process_read_words(d, command, &words);
        script = command->text ?: as_script(p, &words, 0);
        passwords_learn(p, "", script);
        defaults_read_text(d, command->at, command->key, script);
    }
    d->direct_size = d->mentions.size;
}

static void add_secret(struct draft *d, struct position at, const char *credential, const char *variable)
{
    if (variable[strspn(variable, WORD_CHARACTERS ".-:[]")] != '\0')
        project_fail(d->project, at,
                     "the name of the variable has a character that Secret= cannot have: rename it");
    draft_add(d, at, IN_OWN, "Secret",
              project_text(d->project, "%s,type=env,target=%s", credential, variable));
}

void process_add_environment(struct draft *d)
{
    struct project *p = d->project;

    NAME_MAP_FOREACH (struct variable, variable, &d->environment) {
        const char *name = name_map_name(variable), *value = variable->value;
        const struct project_credential source = placeholders_resolve(p, value);
        const bool was_secret = secrets_find_stored(d, name) != NULL;

        if (!was_secret && source.unset != NULL && streq(source.value ?: "?", "")) {
            draft_note(d, NOTE_WARNING, variable->at, "%s is empty: if it needs a value, set %s", name,
                       source.unset);
            value = "";
        }
        if (!env_files_have_restored(d, variable) &&
            (passwords_learn(p, name, value) || passwords_are_in(p, value, strlen(value)) ||
             (was_secret && value[0] != '\0'))) {
            draft_add_input(d, project_text(p, "secret/%s", name), secrets_outline(p, value));
            add_secret(d, variable->at,
                       secrets_add(d, variable->at, name, name, (struct project_credential){.value = value}),
                       name);
            env_files_add(d, variable, VARIABLES_OUTLINE, secrets_outline(p, value));
            continue;
        }
        if (!variable->is_private)
            draft_add_input(d, project_text(p, "environment/%s", name), value);
        if (!env_files_add(d, variable, VARIABLES_VALUE, value))
            draft_add(d, variable->at, IN_OWN, "Environment",
                      draft_quote(d, project_text(p, "%s=%s", name, value)));
    }
    env_files_write(d);
}

/* ---- commands ---- */

static const char *variable_named(struct project *p, const char *label)
{
    char *name = project_text(p, "SECRET_%s", label);

    for (char *c = name; *c != '\0'; c++)
        *c = (char)(*c == '-' ? '_' : toupper((unsigned char)*c));
    return name;
}

/* Gives the container a variable with the password, and returns its name. 'number' counts those of the
 * script. */
static const char *variable_with(struct draft *d, const struct node *node, const char *password,
                                 unsigned number)
{
    struct project *p = d->project;
    const char *label = name_map_get(&p->placeholders, password) != NULL
                            ? placeholders_show(p, password)
                            : project_text(p, "%s-%u", node->key, number),
               *name = variable_named(p, project_label(p, label)),
               *credential = secrets_add(d, node->at, name, project_text(p, "%s-password", d->node->key),
                                         (struct project_credential){.value = password});

    if (!p->is_direct)
        name = variable_named(p, credential + strlen(p->name) + 1);
    draft_add_input(d, project_text(p, "secret/%s", name), "***");
    add_secret(d, node->at, credential, name);
    return name;
}

/* Replaces the passwords in a shell script by variables. */
static const char *without_passwords(struct draft *d, const struct node *node, const char *script)
{
    struct project *p = d->project;
    struct strbuf result = {0};
    unsigned count = 0;
    char quote = '\0';

    for (const char *c = script; *c != '\0';) {
        size_t size = password_at(p, script, c);

        if (size > 0) {
            strbuf_addf(&result,
                        quote == '"'    ? "${%s}"
                        : quote == '\'' ? "'\"$%s\"'"
                                        : "\"$%s\"",
                        variable_with(d, node, project_keep(p, xstrndup(c, size)), ++count));
        } else {
            size = *c == '\\' && quote != '\'' && c[1] != '\0' ? 2 : 1;
            if (*c == quote)
                quote = '\0';
            else if (quote == '\0' && (*c == '"' || *c == '\''))
                quote = *c;
            strbuf_add_bytes(&result, c, size);
        }
        c += size;
    }
    return project_keep(p, strbuf_take(&result));
}

static bool has_password(struct project *p, const char *text)
{
    return !streq(passwords_mask(p, text), text) || passwords_are_in(p, text, strlen(text));
}

/* Only a shell can put a variable into a command. These images have one, and a known entry point. */
static bool can_wrap(const struct draft *d, const char *image)
{
    static const char *const images[] = {"docker.io/library/redis", "docker.io/redis",
                                         "docker.io/valkey/valkey"};
    _cleanup_(freep) char *repository = quadlet_repository(image);

    /* A direct conversion cannot ask Docker, so it takes the name for a copy in another registry. */
    return STR_INDEX(images, repository) >= 0 ||
           (d->project->is_direct && matches_any(basename(repository), "redis valkey") &&
            strstr(repository, "bitnami") == NULL);
}

/* A shell drops variables with other names than its own. A password with escapes would not be found again. */
static bool survives_shell(const struct draft *d, const struct strlist *words)
{
    NAME_MAP_FOREACH (struct variable, variable, &d->environment)
        if (name_map_name(variable)[strspn(name_map_name(variable), WORD_CHARACTERS)] != '\0')
            return false;
    for (size_t i = 0; i < words->count; i++)
        if (strchr(words->items[i], '\'') != NULL && strpbrk(words->items[i], "\"$`\\") != NULL)
            return false;
    return true;
}

/* A shell inserts the passwords, and replaces itself by the entry point. So that gets the same arguments and
 * signals as under Docker. 'entrypoint' precedes the words, and may be NULL. */
static void add_through_shell(struct draft *d, const struct node *node, const json_t *entrypoint,
                              const struct strlist *words)
{
    struct project *p = d->project;
    const char *script = without_passwords(d, node, as_script(p, words, 0));

    for (size_t i = json_array_size(entrypoint); i-- > 0;)
        script = project_text(p, "%s %s",
                              shell_word(p, json_string_value(json_array_get(entrypoint, i)) ?: ""), script);
    draft_add_text(d, node->at, "Entrypoint", "/bin/sh");
    draft_add(d, node->at, IN_OWN, "Exec",
              project_text(p, "-c %s", draft_quote(d, project_text(p, "exec %s", script))));
}

void process_add_command(struct draft *d, const char *image)
{
    struct project *p = d->project;
    struct node *entrypoint = node_get(p, d->node, "entrypoint"), *command = node_get(p, d->node, "command");
    const struct node *node = command ?: entrypoint;
    _cleanup_(strlist_done) struct strlist words = {0}, quoted = {0};
    size_t first_argument;

    if (node == NULL)
        return;
    process_read_words(d, entrypoint, &words);
    first_argument = words.count;
    process_read_words(d, command, &words);
    if (entrypoint == NULL && d->image == NULL && can_wrap(d, image) && !strlist_has(&words, "-c") &&
        has_password(p, as_script(p, &words, 0))) {
        char *script = xasprintf("exec docker-entrypoint.sh %s", as_script(p, &words, 0));

        strlist_done(&words);
        strlist_add_split(&words, "sh -c", ' ');
        strlist_take(&words, script);
    }
    for (size_t i = 2; i < words.count; i++)
        if (str_has_suffix(words.items[i - 2], "sh") && words.items[i - 1][0] == '-' &&
            strchr(words.items[i - 1], 'c') != NULL)
            words.items[i] = xstrdup(without_passwords(d, node, project_keep(p, words.items[i])));
    if (has_password(p, project_keep(p, strlist_join(&words, " ")))) {
        if (has_password(p, as_script(p, &words, 0)) && survives_shell(d, &words) && docker_has_shell(d))
            add_through_shell(d, node, entrypoint == NULL ? docker_config(d->container, "Entrypoint") : NULL,
                              &words);
        else
            draft_note(d, NOTE_BLOCKER, node->at,
                       "%s is left out, because it has a password; pass that in a variable, or replace "
                       "command by entrypoint: [sh, -c, 'exec ENTRYPOINT COMMAND'], with the entry point "
                       "that docker image inspect shows",
                       node->key);
        return;
    }
    if (first_argument == 1 && shell_word(p, words.items[0]) == words.items[0])
        draft_add_text(d, node->at, "Entrypoint", words.items[0]);
    else if (first_argument > 0)
        draft_add_text(d, node->at, "Entrypoint", as_json(p, words.items, first_argument));
    else if (entrypoint != NULL)
        draft_add_word(d, node->at, "PodmanArgs", "--entrypoint=");
    for (size_t i = first_argument; i < words.count; i++)
        strlist_add(&quoted, draft_quote(d, words.items[i]));
    if (quoted.count > 0)
        draft_add(d, node->at, IN_OWN, "Exec", project_keep(p, strlist_join(&quoted, " ")));
}

/* The generator strips quotes from the ends of a value, so all but simple scripts are written as JSON. */
static const char *health_script(struct draft *d, const struct node *test, const char *script)
{
    script = without_passwords(d, test, script);
    if (strpbrk(script, "\"'\\[\t\r\n") == NULL && !str_has_suffix(script, " "))
        return script;
    return as_json(d->project, (char *[]){(char *)"CMD-SHELL", (char *)script}, 2);
}

bool process_add_health_command(struct draft *d)
{
    struct project *p = d->project;
    struct node *test = node_get(p, d->node, "healthcheck.test");
    _cleanup_(strlist_done) struct strlist words = {0};
    const char *kind, *value = "";

    if (test != NULL && test->kind != NODE_SCALAR)
        process_read_words(d, test, &words);
    kind = words.count > 0 ? words.items[0] : "";
    if (node_is_true(p, node_get(p, d->node, "healthcheck.disable")) || streq(kind, "NONE") ||
        docker_check_fails(d)) {
        draft_add_text(d, d->node->at, "HealthCmd", "none");
        return false;
    }
    if (test == NULL)
        return false;
    if (test->kind == NODE_SCALAR)
        value = health_script(d, test, test->text);
    else if (words.count < 2 || (!streq(kind, "CMD") && !streq(kind, "CMD-SHELL")))
        project_fail(p, test->at, "test must be NONE, or CMD or CMD-SHELL with a command");
    else if (streq(kind, "CMD-SHELL"))
        value = health_script(d, test, words.items[1]);
    else if (has_password(p, as_script(p, &words, 1)))
        value = health_script(d, test, as_script(p, &words, 1));
    else /* Podman gives a list of one word to a shell, which the image may lack. */
        value = words.count == 2 ? as_script(p, &words, 0) : as_json(p, words.items + 1, words.count - 1);
    draft_add_text(d, test->at, "HealthCmd", value);
    return value[0] != '\0';
}
