/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/api/releases/screen.h"

#include "base/alloc.h"
#include "fleetd/api/authorize.h"
#include "fleetd/api/releases/scope.h"
#include "units/name.h"

#define OTHER_UNIT      "another unit"
#define OTHER_WARNING   "only an operator can read a warning about another unit"
#define NAME_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789:-_.\\@"

/* Whether such a unit exists plays no part. Otherwise a client could find units by the echo of its --message.
 */
static char *hide_names(const struct api_request *request, const char *text)
{
    struct strbuf result = {0};

    for (const char *at = text; *at != '\0';) {
        size_t size = strspn(at, NAME_CHARACTERS);
        const bool is_in_path = at > text && at[-1] == '/';
        _cleanup_(freep) char *word = NULL;

        while (size > 0 && strchr(":.", at[size - 1]) != NULL)
            size--;
        word = xstrndup(at, size > 0 ? size : 1);
        strbuf_add(&result, !is_in_path && unit_name_check_stored(word, NULL) >= 0 && !api_sees(request, word)
                                ? OTHER_UNIT
                                : word);
        at += strlen(word);
    }
    return strbuf_take(&result);
}

/* A check quotes the files of the units that it names: their ports, paths, services and applications. */
static void hide_warnings(const struct api_request *request, json_t *warnings)
{
    json_t *warning;
    size_t i;

    json_array_foreach (warnings, i, warning) {
        const char *text = json_string_value(warning) ?: "";
        _cleanup_(freep) char *shown = text[0] != '\0' ? hide_names(request, text) : NULL;

        if (shown != NULL && !streq(shown, text))
            json_string_set_nocheck(warning, OTHER_WARNING);
    }
}

/* fleetctl needs these to know how to wait for the unit. */
static void keep_kind_options(json_t *options)
{
    static const char *const names[] = {"Global", "PrepareTimeoutSec", "ReleasedBy", "Replicas", "RunOnce"};

    for (size_t i = json_array_size(options); i-- > 0;) {
        const json_t *option = json_array_get(options, i);

        if (!streq(json_string_value(json_object_get(option, "section")) ?: "", XFLEET_SECTION) ||
            STR_INDEX(names, json_string_value(json_object_get(option, "name")) ?: "") < 0)
            json_array_remove(options, i);
    }
}

/* systemd adds the command line and the variables of a process to some entries of the journal. */
static bool is_withheld(const char *key)
{
    static const char *const keys[] = {"unitFile", "processes", "processesLeftOut", "controlGroup",
                                       "notices"};

    return STR_INDEX(keys, key) >= 0 || str_has_suffix(key, "_CMDLINE") || str_has_prefix(key, "COREDUMP");
}

/* The entries of the journal are the unit's own words, and stay as they are. */
static void screen(const struct api_request *request, json_t *json, bool is_journal)
{
    const char *key;
    json_t *value;
    void *next;
    size_t i;

    if (json_is_string(json) && !is_journal && strchr(json_string_value(json), '.') != NULL) {
        _cleanup_(freep) char *text = hide_names(request, json_string_value(json));

        json_string_set_nocheck(json, text);
    }
    json_array_foreach (json, i, value)
        screen(request, value, is_journal);
    if (!json_is_object(json))
        return;
    json_object_foreach_safe (json, next, key, value) {
        if (is_withheld(key))
            json_object_del(json, key);
    }
    keep_kind_options(json_object_get(json, "options"));
    hide_warnings(request, json_object_get(json, "warnings"));
    json_object_foreach (json, key, value)
        screen(request, value, is_journal || streq(key, "entries") || streq(key, "journal"));
}

char *api_screen_for_releaser(const struct api_request *request, struct api_answer *answer)
{
    _cleanup_(http_json_decrefp) json_t *json = NULL;
    struct err err = {0};
    char *body;

    /* These have no body, name only what the client has sent, or are sent without a look at the registry. */
    if (answer->size == 0 || answer->status == 403 || answer->status == 404 || answer->status == 503 ||
        answer->status == 504)
        return NULL;
    if (!request->proposed && api_admit(request, PKI_ROLE_RELEASER, &err) < 0) {
        answer->status = 403;
        json = json_error_with_reason(403, "", "", err.text);
    } else {
        json = json_loadb(answer->body, answer->size, 0, NULL) ?: json_object();
        screen(request, json, false);
    }
    answer->body = body = http_json_print(json, &answer->size);
    return body;
}
