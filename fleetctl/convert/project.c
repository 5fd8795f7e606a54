/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/convert/project.h"

#include <ctype.h>
#include <errno.h>
#include <fnmatch.h>

static bool matches(const char *text, const char *patterns, int flags)
{
    _cleanup_(strlist_done) struct strlist list = {0};

    strlist_add_split(&list, patterns, ' ');
    for (size_t i = 0; i < list.count; i++)
        if (fnmatch(list.items[i], text, flags) == 0)
            return true;
    return false;
}

bool matches_any(const char *path, const char *patterns)
{
    return matches(path, patterns, FNM_LEADING_DIR);
}

bool is_below(const char *inner, const char *outer)
{
    return str_has_prefix(inner, outer) && inner[strlen(outer)] == '/' &&
           !matches_any(inner + strlen(outer), "/..");
}

bool is_harmless(const char *value, const char *patterns)
{
    _cleanup_(strlist_done) struct strlist items = {0};

    strlist_add_split(&items, value, ',');
    for (size_t i = 0; i < items.count; i++)
        if (!matches(items.items[i], patterns, FNM_CASEFOLD))
            return false;
    return value[strspn(value, WORD_CHARACTERS "-+.,:=/%@[]")] == '\0';
}

void project_file_done(void *file)
{
    strbuf_done(&((struct project_file *)file)->content);
    strlist_done(&((struct project_file *)file)->entries);
    free(((struct project_file *)file)->real_path);
}

char *project_keep(struct project *p, char *text)
{
    strlist_take(&p->texts, text);
    return text;
}

const char *project_where(struct project *p, struct position at)
{
    return at.line > 0 ? project_text(p, "%s: line %u", at.file, at.line) : at.file;
}

const char *project_path(struct project *p, const char *path)
{
    const bool has_dot = p->directory[0] != '\0' && str_has_prefix(path, "./");

    return path[0] == '/' ? path : project_text(p, "%s%s", p->directory, path + (has_dot ? strlen("./") : 0));
}

const char *project_share(struct project *p, struct sharers *sharers, const char *service)
{
    enum { NAMED_MAX = 4 };

    if (++sharers->count > NAMED_MAX)
        return project_text(p, " (also %s and %zu more)", sharers->names, sharers->count - NAMED_MAX);
    sharers->names = sharers->count > 1 ? project_text(p, "%s, %s", sharers->names, service) : service;
    return project_text(p, " (also %s)", sharers->names);
}

const char *project_real_path(struct project *p, const char *path)
{
    _cleanup_(project_file_done) struct project_file file = {0};

    p->read(project_path(p, path), 0, &file);
    return file.real_path != NULL ? project_keep(p, TAKE_PTR(file.real_path)) : NULL;
}

const char *project_locate(struct project *p, struct position at, const char *path)
{
    return path[0] == '/' || name_set_has(&p->merged, at.file)
               ? path
               : project_text(p, "%.*s%s", (int)(basename(at.file) - at.file), at.file, path);
}

void project_check_inside(struct project *p, const char *path, const struct project_file *file)
{
    if (file->forbidden != NULL)
        project_fail(p, (struct position){p->file_name, 0}, "%s is not read, because %s", path,
                     file->forbidden);
    else if (file->real_path != NULL && !str_has_prefix(project_text(p, "%s/", file->real_path),
                                                        project_text(p, "%s/", p->real_directory)))
        name_set_add(&p->warnings,
                     project_text(p,
                                  "%s is outside of the project (%s): check that the application may have it",
                                  path, file->real_path));
}

const char *project_strip(struct project *p, const char *prefix, const char *text, const char *suffix)
{
    text += str_has_prefix(text, prefix) ? strlen(prefix) : 0;
    return project_keep(p,
                        xstrndup(text, strlen(text) - (str_has_suffix(text, suffix) ? strlen(suffix) : 0)));
}

char *project_lower(struct project *p, const char *text)
{
    char *copy = project_keep(p, xstrdup(text));

    for (char *c = copy; *c != '\0'; c++)
        *c = (char)tolower((unsigned char)*c);
    return copy;
}

char *project_label(struct project *p, const char *text)
{
    struct strbuf label = {0};

    for (const char *c = text; *c != '\0'; c++)
        if (isalnum((unsigned char)*c))
            strbuf_addf(&label, "%c", tolower((unsigned char)*c));
        else if (label.size > 0 && isalnum((unsigned char)c[1]))
            strbuf_add(&label, "-");
    return project_keep(p, label.size > 0 ? label.text : xstrdup("app"));
}

const char *project_prefixed(struct project *p, const char *name)
{
    return p->preview != NULL ? project_text(p, "%s-%s", p->preview, name) : name;
}

/* The number depends only on the namesakes, so set-credential --compose comes to the same names. */
const char *project_name(struct project *p, const char *kind, const char *text)
{
    const char *stem = project_text(p, "%s-%.100s", p->name, project_label(p, text));

    for (unsigned number = 1;; number++) {
        _cleanup_(freep) char *name = number > 1 ? xasprintf("%s-%u", stem, number) : xstrdup(stem),
                              *key = xasprintf("%s.%s", name, kind);

        if (name_set_add(&p->names, key))
            return project_keep(p, TAKE_PTR(name));
        if (p->is_direct && !streq(kind, "password")) /* An edit could give the number to the other one. */
            project_fail(p, (struct position){p->file_name, 0},
                         "%s and another %s would both be named %s: rename one", text, kind, stem);
    }
}

void project_fail(struct project *p, struct position at, const char *format, ...)
{
    va_list ap;

    va_start(ap, format);
    if (p->error == NULL) {
        p->error = project_text(p, "%s: %s", project_where(p, at),
                                project_keep(p, notation_vformat(p->notation, format, ap)));
        p->error_at = at;
    }
    va_end(ap);
}

bool project_spend(struct project *p, struct position at, size_t size)
{
    p->expanded_size += size;
    if (p->expanded_size > COMPOSE_EXPANDED_MAX)
        project_fail(p, at, "with its aliases and variables expanded, the input exceeds the limit of %zu MiB",
                     COMPOSE_EXPANDED_MAX >> 20);
    return p->error == NULL;
}

bool project_read(struct project *p, const char *path, bool is_required, struct project_file *ret)
{
    const struct position at = {path, 0};
    const int r = p->read(project_path(p, path), COMPOSE_FILE_MAX, ret) ?: ret->is_directory ? -EISDIR : 0;

    project_check_inside(p, path, ret);
    if (r == -EFBIG)
        project_fail(p, at, "the file is larger than the limit of %zu MiB", COMPOSE_FILE_MAX >> 20);
    else if (r < 0 && (is_required || (r != -ENOENT && r != -EISDIR)))
        project_fail(p, at, "cannot read the file: %s", strerror(-r));
    return r == 0 && project_spend(p, at, ret->content.size);
}
