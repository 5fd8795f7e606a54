/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/output/output.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/utf8.h"
#include "fleetctl/output/live_lines.h"

#define TAB_WIDTH 8

void table_add(struct table *t, const char *cell)
{
    strlist_take(&t->cells, utf8_plain(cell, SIZE_MAX));
}

size_t text_width(const char *cell)
{
    size_t count = 0;

    for (; *cell != '\0'; cell++)
        count += (*cell & 0xc0) != 0x80;
    return count;
}

static size_t column_width(const struct table *t, size_t column)
{
    size_t longest = 0;

    for (size_t i = column; i < t->cells.count; i += t->column_count) {
        size_t size = text_width(t->cells.items[i]);

        if (size > longest)
            longest = size;
    }
    return (longest + 1 + TAB_WIDTH - 1) / TAB_WIDTH * TAB_WIDTH;
}

static size_t next_stop(size_t at)
{
    return (at / TAB_WIDTH + 1) * TAB_WIDTH;
}

char *table_render(const struct table *t)
{
    size_t *widths = xcalloc(t->column_count + 1, sizeof *widths);
    struct strbuf b = {0};

    for (size_t c = 0; c < t->column_count; c++)
        widths[c] = column_width(t, c);
    for (size_t i = 0; i < t->cells.count; i++) {
        const size_t column = i % t->column_count;
        const char *cell = t->cells.items[i];

        strbuf_add(&b, cell);
        if (column + 1 == t->column_count) {
            strbuf_add(&b, "\n");
            continue;
        }
        strbuf_add(&b, "\t");
        for (size_t at = next_stop(text_width(cell)); at < widths[column] && !t->is_for_programs;
             at = next_stop(at))
            strbuf_add(&b, "\t");
    }
    free(widths);
    return strbuf_take(&b);
}

void table_done(struct table *t)
{
    strlist_done(&t->cells);
}

void print_wrapped(const char *text, size_t at, size_t indent)
{
    while (*text != '\0') {
        const size_t blank = *text == ' ', size = blank + strcspn(text + blank, " \n");

        if (*text == '\n' || (blank > 0 && at + size > OUTPUT_WIDTH)) {
            printf("\n\t%*s", (int)(indent - TAB_WIDTH), "");
            at = indent;
            text++; /* Skip the newline, or the space at the end of the line. */
            continue;
        }
        printf("%.*s", (int)size, text);
        at += size;
        text += size;
    }
    putchar('\n');
}

void print_line(const char *format, ...)
{
    _cleanup_(freep) char *text = NULL;
    va_list ap;

    va_start(ap, format);
    text = xvasprintf(format, ap);
    va_end(ap);
    utf8_make_plain(text);
    live_lines_erase();
    puts(text);
}

void print_content(const char *text)
{
    if (!isatty(STDOUT_FILENO)) {
        fputs(text, stdout);
        return;
    }
    while (*text != '\0') {
        const size_t size = strcspn(text, "\n\t");
        _cleanup_(freep) char *piece = xstrndup(text, size);

        utf8_make_plain(piece);
        fputs(piece, stdout);
        text += size;
        if (*text != '\0')
            putchar(*text++);
    }
}

void print_json(const json_t *value, size_t flags)
{
    _cleanup_(freep) char *text = json_dumps(value, flags);
    const char *end;
    uint32_t rune;

    if (text == NULL)
        return;
    end = text + strlen(text);
    for (size_t size, i = 0; text + i < end; i += size) {
        size = utf8_rune(text + i, end, &rune);
        if (utf8_is_plain(rune) || rune == '\n') /* Newlines between values; in strings they are escaped. */
            fwrite(text + i, 1, size, stdout);
        else
            printf("\\u%04x", (unsigned)rune);
    }
    putchar('\n');
}

static struct {
    int saved_stdout; /* -1: stdout is not diverted. */
    struct strlist errors;
} diversion = {.saved_stdout = -1};

void output_divert_begin(void)
{
    fflush(stdout);
    diversion.saved_stdout = fcntl(STDOUT_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1);
    if (diversion.saved_stdout >= 0)
        dup2(STDERR_FILENO, STDOUT_FILENO);
}

void output_divert_end(struct strlist *ret_errors)
{
    if (diversion.saved_stdout < 0)
        return;
    fflush(stdout);
    clearerr(stdout); /* A closed stderr is no failure. */
    dup2(diversion.saved_stdout, STDOUT_FILENO);
    close(diversion.saved_stdout);
    *ret_errors = diversion.errors;
    diversion.errors = (struct strlist){0};
    diversion.saved_stdout = -1;
}

static void remember_error(struct strlist *errors, const char *text)
{
    if (errors->count == OUTPUT_ERRORS_MAX) {
        free(errors->items[0]);
        memmove(errors->items, errors->items + 1, --errors->count * sizeof *errors->items);
    }
    strlist_add(errors, text);
}

void vprint_error(const char *format, va_list ap)
{
    _cleanup_(freep) char *text = xvasprintf(format, ap);

    utf8_make_plain(text);
    live_lines_erase();
    fflush(stdout); /* Earlier messages must appear first if both go to one place. */
    fprintf(stderr, "%s\n", text);
    if (diversion.saved_stdout >= 0)
        remember_error(&diversion.errors, text);
}

void print_error(const char *format, ...)
{
    va_list ap;

    va_start(ap, format);
    vprint_error(format, ap);
    va_end(ap);
}

static size_t warning_count;

void print_warning(const char *format, ...)
{
    _cleanup_(freep) char *text = NULL;
    va_list ap;

    va_start(ap, format);
    text = xvasprintf(format, ap);
    va_end(ap);
    print_error("WARNING: %s", text);
    warning_count++;
}

size_t output_warning_count(void)
{
    return warning_count;
}

bool output_is_seen_together(void)
{
    struct stat out, errors;

    return isatty(STDOUT_FILENO) && isatty(STDERR_FILENO) && fstat(STDOUT_FILENO, &out) == 0 &&
           fstat(STDERR_FILENO, &errors) == 0 && out.st_rdev == errors.st_rdev;
}

void output_prepare(void)
{
    for (int fd = 0; fd <= 2; fd++)
        if (fcntl(fd, F_GETFD) < 0 && errno == EBADF) {
            /* open() returns the lowest free descriptor, which is 'fd'. A descriptor for reading refuses
             * writes. */
            int r = open("/dev/null", fd == 1 ? O_RDONLY : O_RDWR);

            if (r < 0)
                _exit(EXIT_FAILURE);
        }
}

bool output_finish(void)
{
    bool failed = ferror(stdout) != 0;

    errno = 0;
    if (fflush(stdout) != 0 || fclose(stdout) != 0)
        failed = true;
    if (!failed)
        return true;
    fprintf(stderr, "cannot write to stdout: %s\n", errno != 0 ? strerror(errno) : "write error");
    return false;
}
