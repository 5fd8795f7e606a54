/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetd/agent/prepare/helper_io.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include <systemd/sd-journal.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/directory.h"
#include "base/file.h"
#include "fleetd/agent/containers/last_words.h"
#include "fleetd/agent/files/unit_files.h"
#include "fleetd/agent/prepare/helper.h"
#include "fleetd/agent/systemd/journal_fields.h"
#include "units/files/manifest.h"
#include "units/prepare/rules.h"

#define HEADER "# A temporary service of fleetd."

#define JOURNAL_DELAY_US UINT64_C(300000) /* journald has stored all output by then. */
#define LAST_LINES       3
#define LINE_BYTES_MAX   300u

/* ---- unit files ---- */

/* Returns NULL if the file is missing, or is no helper's. */
static char *read_own(int directory, const char *name)
{
    _cleanup_(freep) char *text = NULL;

    if (file_read_at(directory, name, FILE_NO_LINK | FILE_REGULAR, 2 * (size_t)UNIT_FILE_SIZE_MAX, &text,
                     NULL) < 0)
        return NULL;
    return str_has_prefix(text, HEADER) && strchr(text, '\n') != NULL ? TAKE_PTR(text) : NULL;
}

/* A link to /dev/null in the helper's own drop-in directory hides the file of that name. */
static int set_masks(const char *directory, const char *name, const char *text, bool present, struct err *err)
{
    _cleanup_(freep) char *dropin_directory = xasprintf("%s/%s.d", directory, name);

    if (present && str_has_prefix(text, HELPER_MASK))
        file_make_directory(dropin_directory);
    for (; str_has_prefix(text, HELPER_MASK) && strchr(text, '\n') != NULL; text = strchr(text, '\n') + 1) {
        const char *mask = text + strlen(HELPER_MASK);
        _cleanup_(freep) char *path = xasprintf("%s/%.*s", dropin_directory, (int)strcspn(mask, "\n"), mask);

        if (!present)
            unlink(path);
        else if (symlink("/dev/null", path) < 0 && errno != EEXIST)
            return err_set(err, -errno, "cannot create %s: %s", path, strerror(errno));
    }
    if (!present)
        rmdir(dropin_directory);
    return 0;
}

int helper_file_write(const char *directory, const char *name, const char *text, const struct strlist *tokens,
                      struct err *err)
{
    _cleanup_(freep) char *words = strlist_join(tokens, " "),
                          *file = xasprintf(HEADER " %s\n%s", words, text);
    _cleanup_(freep) char *old = NULL;
    _cleanup_(closep) int fd = -1;
    int r = agent_files_open(directory, &fd, err);

    if (r < 0)
        return r;
    old = read_own(fd, name);
    if (old == NULL && faccessat(fd, name, F_OK, AT_SYMLINK_NOFOLLOW) == 0)
        return err_set(err, -EEXIST, "%s/%s exists already", directory, name);
    helper_file_remove(directory, name);
    r = agent_files_write(fd, name, file, strlen(file), false, err);
    if (r >= 0)
        r = set_masks(directory, name, text, true, err);
    if (r < 0)
        helper_file_remove(directory, name);
    agent_files_touch(fd);
    return r;
}

void helper_file_remove(const char *directory, const char *name)
{
    _cleanup_(closep) int fd = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    _cleanup_(freep) char *text = fd >= 0 ? read_own(fd, name) : NULL;

    if (text == NULL)
        return;
    set_masks(directory, name, strchr(text, '\n') + 1, false, NULL);
    unlinkat(fd, name, 0);
}

void helper_files_scan(const char *directory, helper_file_found *found, void *data)
{
    _cleanup_(closedirp) DIR *dir = opendir(directory);

    DIRECTORY_FOREACH (entry, dir) {
        const bool has_prefix =
            str_has_prefix(entry->d_name, HELPER_PREPARE) || str_has_prefix(entry->d_name, HELPER_SURGE);
        _cleanup_(freep) char *file = has_prefix ? read_own(dirfd(dir), entry->d_name) : NULL;
        _cleanup_(strlist_done) struct strlist tokens = {0};
        char *end;

        if (file == NULL)
            continue;
        end = strchrnul(file, '\n');
        *end = '\0';
        strlist_add_split(&tokens, file + strlen(HEADER), ' ');
        found(entry->d_name, end + 1, &tokens, data);
    }
}

/* ---- the journal ---- */

struct failure_search {
    uv_work_t work;
    char *name;
    uint64_t begin_us, end_us;
    void (*done)(const char *name, const char *text, void *data);
    void *data;
    char *status;            /* NULL: not found. */
    char *lines[LAST_LINES]; /* The newest last. */
    char *check;             /* A container's failed health check; NULL: none. */
};

/* Podman writes these lines for every container: events, conmon's notes, and the container's id. They would
 * hide the container's own output. */
static bool is_podmans_routine(sd_journal *journal, const char *name, const char *message)
{
    _cleanup_(freep) char *event = journal_field_text(journal, "PODMAN_EVENT", LINE_BYTES_MAX);

    return event != NULL || (str_has_prefix(message, "conmon ") && strstr(message, " <nwarn>: ") != NULL) ||
           (str_has_prefix(name, HELPER_SURGE) && file_hash_is_valid(message));
}

/* Of systemd's own messages, only errors count as lines: a missing program, for example. */
static char *read_line(sd_journal *journal, const char *name)
{
    _cleanup_(freep) char *about = journal_field_text(journal, "UNIT", LINE_BYTES_MAX),
                          *priority = journal_field_text(journal, "PRIORITY", LINE_BYTES_MAX),
                          *job = journal_field_text(journal, "JOB_RESULT", LINE_BYTES_MAX),
                          *message = journal_field_text(journal, "MESSAGE", LINE_BYTES_MAX);

    if (message == NULL || message[0] == '\0' || is_podmans_routine(journal, name, message) ||
        (about != NULL && (job != NULL || priority == NULL || priority[0] > '3')))
        return NULL;
    if (str_has_prefix(message, name) && str_has_prefix(message + strlen(name), ": "))
        return xstrdup(message + strlen(name) + 2);
    return TAKE_PTR(message);
}

/* After a timeout, the exit status is only that of the stop. NULL: the entry tells of neither. */
static char *read_status(sd_journal *journal)
{
    _cleanup_(freep) char *result = journal_field_text(journal, "UNIT_RESULT", LINE_BYTES_MAX),
                          *code = journal_field_text(journal, "EXIT_CODE", LINE_BYTES_MAX),
                          *status = journal_field_text(journal, "EXIT_STATUS", LINE_BYTES_MAX);

    if (result != NULL && streq(result, "timeout"))
        return xstrdup("it timed out");
    if (code == NULL || status == NULL)
        return NULL;
    return xasprintf("%s %s", streq(code, "exited") ? "exit status" : "killed by signal", status);
}

/* Reads backwards, because the service may have written any number of lines. */
static void read_entries(sd_journal *journal, struct failure_search *search)
{
    size_t left = LAST_LINES;

    while ((left > 0 || search->status == NULL) && sd_journal_previous(journal) > 0 &&
           journal_entry_is_since(journal, search->begin_us)) {
        if (search->status == NULL && (search->status = read_status(journal)) != NULL)
            continue;
        if (left > 0 && (search->lines[left - 1] = read_line(journal, search->name)) != NULL)
            left--;
    }
}

static void on_search(uv_work_t *work)
{
    struct failure_search *search = work->data;
    _cleanup_(freep) char *by = xasprintf("_SYSTEMD_UNIT=%s", search->name),
                          *about = xasprintf("UNIT=%s", search->name);
    const uint64_t now_us = uv_hrtime() / 1000;
    sd_journal *journal;

    if (now_us < search->end_us + JOURNAL_DELAY_US)
        uv_sleep((unsigned)((search->end_us + JOURNAL_DELAY_US - now_us) / 1000));
    if (sd_journal_open(&journal, SD_JOURNAL_LOCAL_ONLY) < 0)
        return;
    if (sd_journal_add_match(journal, by, 0) >= 0 && sd_journal_add_disjunction(journal) >= 0 &&
        sd_journal_add_match(journal, about, 0) >= 0 && sd_journal_add_match(journal, "_UID=0", 0) >= 0 &&
        sd_journal_seek_tail(journal) >= 0)
        read_entries(journal, search);
    search->check = container_failed_check(journal, search->name, search->begin_us);
    sd_journal_close(journal);
}

static void on_searched(uv_work_t *work, int status)
{
    struct failure_search *search = work->data;
    _cleanup_(strbuf_done) struct strbuf text = {0};
    const char *separator = search->status != NULL ? ": " : "";

    strbuf_add(&text, search->status != NULL ? search->status : "");
    for (size_t i = 0; i < LAST_LINES; i++) {
        if (search->lines[i] == NULL)
            continue;
        strbuf_addf(&text, "%s%s", separator, search->lines[i]);
        separator = HELPER_LINE_SEPARATOR;
        free(search->lines[i]);
    }
    if (search->check != NULL)
        strbuf_addf(&text, "%s%s", text.text[0] != '\0' ? "; " : "", search->check);
    search->done(search->name, text.text != NULL ? text.text : "", search->data);
    free(search->check);
    free(search->status);
    free(search->name);
    free(search);
}

void helper_read_failure(uv_loop_t *loop, const char *name, uint64_t begin_us, uint64_t end_us,
                         void (*done)(const char *name, const char *text, void *data), void *data)
{
    struct failure_search *search = NEW0(struct failure_search);

    *search = (struct failure_search){
        .name = xstrdup(name), .begin_us = begin_us, .end_us = end_us, .done = done, .data = data};
    search->work.data = search;
    if (uv_queue_work(loop, &search->work, on_search, on_searched) < 0)
        abort(); /* Fails only without a callback. */
}
