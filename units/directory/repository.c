/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/directory/repository.h"

#include <ctype.h>

#include "base/alloc.h"
#include "units/file.h"
#include "units/text.h"

static void add(struct strbuf *marks, const char *mark)
{
    if (!text_has_word(marks->text ?: "", mark) && marks->size + strlen(mark) < REPOSITORY_MARKS_SIZE_MAX)
        strbuf_addf(marks, "%s%s", marks->size > 0 ? " " : "", mark);
}

/* "acme/shop" for git@host:acme/shop.git, and for https://user:token@host/Acme/shop/. Without the owner,
 * "/shop". */
static char *remote_name(const char *url, bool with_owner)
{
    _cleanup_(freep) char *copy = xstrdup(url);
    const char *owner = "", *name = "";

    for (char *c = copy; *c != '\0'; c++)
        *c = (char)tolower((unsigned char)*c);
    for (char *rest = copy, *part; (part = strsep(&rest, "/:@")) != NULL;) {
        if (str_has_suffix(part, ".git"))
            *strrchr(part, '.') = '\0';
        if (part[0] != '\0' && !streq(part, "_git")) { /* Azure has "_git" only in its HTTPS URLs. */
            owner = name;
            name = part;
        }
    }
    return xasprintf("%s/%s", with_owner ? owner : "", name);
}

void repository_add_mark(struct strbuf *marks, enum repository_mark kind, const char *value)
{
    _cleanup_(freep) char *text = kind == MARK_REMOTE || kind == MARK_NAME
                                      ? remote_name(value, kind == MARK_REMOTE)
                                      : xstrdup(value),
                          *mark = NULL;
    char hash[UNIT_HASH_SIZE];

    unit_hash(text, strlen(text), hash);
    mark = xasprintf("%c%.8s", kind, hash);
    add(marks, mark);
}

static enum repository_match compare_kind(const char *a, const char *b, enum repository_mark kind)
{
    _cleanup_(strlist_done) struct strlist marks = {0};

    strlist_add_split(&marks, a, ' ');
    for (size_t i = 0; i < marks.count; i++)
        if (marks.items[i][0] == (char)kind && text_has_word(b, marks.items[i]))
            return REPOSITORY_SAME;
    return strchr(a, (int)kind) != NULL && strchr(b, (int)kind) != NULL ? REPOSITORY_OTHER
                                                                        : REPOSITORY_UNKNOWN;
}

/* Whether 'a' has a mark of this kind that 'b' lacks. */
static bool has_own(const char *a, const char *b, enum repository_mark kind)
{
    _cleanup_(strlist_done) struct strlist marks = {0};

    strlist_add_split(&marks, a, ' ');
    for (size_t i = 0; i < marks.count; i++)
        if (marks.items[i][0] == (char)kind && !text_has_word(b, marks.items[i]))
            return true;
    return false;
}

/* Projects from one template share their first commit, and may keep the template as a second remote. */
static enum repository_match compare_remotes(const char *a, const char *b, enum repository_mark kind)
{
    return has_own(a, b, kind) && has_own(b, a, kind) ? REPOSITORY_OTHER : compare_kind(a, b, kind);
}

enum repository_match repository_compare(const char *a, const char *b)
{
    const enum repository_match commit = compare_kind(a, b, MARK_COMMIT),
                                remote = compare_remotes(a, b, MARK_REMOTE),
                                path = compare_kind(a, b, MARK_PATH);

    if (remote == REPOSITORY_OTHER && commit == REPOSITORY_SAME &&
        compare_remotes(a, b, MARK_NAME) == REPOSITORY_SAME)
        return REPOSITORY_RELATED;
    if (remote != REPOSITORY_UNKNOWN)
        return remote;
    if (path == REPOSITORY_SAME) /* The first commit was amended, or the path has a new repository. */
        return commit == REPOSITORY_OTHER ? REPOSITORY_UNKNOWN : REPOSITORY_SAME;
    if (commit == REPOSITORY_SAME)
        return streq(a, b) ? REPOSITORY_SAME : REPOSITORY_UNKNOWN;
    return commit == REPOSITORY_OTHER ? REPOSITORY_OTHER : path;
}

bool repository_lacks_remote(const char *stored, const char *marks)
{
    return marks[0] != '\0' && strchr(stored, MARK_REMOTE) != NULL && strchr(marks, MARK_REMOTE) == NULL;
}

char *repository_merge(const char *stored, const char *marks)
{
    _cleanup_(strlist_done) struct strlist words = {0};
    struct strbuf merged = {0};
    bool is_related = stored[0] == '\0';

    strbuf_add(&merged, stored);
    strlist_add_split(&words, marks, ' ');
    for (size_t i = 0; i < words.count; i++)
        is_related |= text_has_word(stored, words.items[i]);
    for (size_t i = 0; i < words.count && is_related; i++)
        if (words.items[i][0] != MARK_PATH || strchr(stored, MARK_PATH) == NULL)
            add(&merged, words.items[i]);
    return strbuf_take(&merged);
}
