/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "fleetctl/run/check.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "base/str.h"
#include "fleetctl/output/output.h"
#include "fleetctl/program.h"

#define CHECK_MS 5000

static void analyze(const char *path, struct strbuf *text)
{
    const char *const words[] = {"systemd-analyze",       "verify", "--man=no",
                                 "--recursive-errors=no", path,     NULL};
    const char *const environment[] = {"SYSTEMD_LOG_COLOR=0", "SYSTEMD_LOG_TARGET=console",
                                       "PATH=/usr/bin:/bin", NULL};

    program_run(words, environment, CHECK_MS, text, text);
}

/* Finds the line of the unit file that 'message' is about ("PATH:7: why"). */
static const char *explain(const char *message, const char *path, const char *text, char **ret_line)
{
    char *end;
    unsigned long number;

    if (!str_has_prefix(message, path) || message[strlen(path)] != ':')
        return NULL;
    number = strtoul(message + strlen(path) + 1, &end, 10);
    for (; number > 1 && text != NULL; number--)
        text = strchr(text, '\n') != NULL ? strchr(text, '\n') + 1 : NULL;
    if (text == NULL || !str_has_prefix(end, ": "))
        return NULL;
    free(*ret_line);
    *ret_line = xstrndup(text, strcspn(text, "\n"));
    return end + 2;
}

/* Whether systemd does not take the value, rather than give advice about it. */
static bool is_refusal(const char *words)
{
    static const char *const signs[] = {"ignor", "nvalid", "Failed to", "not absolute"};

    for (size_t i = 0; i < ARRAY_SIZE(signs); i++)
        if (strstr(words, signs[i]) != NULL)
            return true;
    return false;
}

/* If systemd refuses the whole unit, its last message about the file is the reason. */
static int judge(char *messages, const char *path, const char *text, struct err *err)
{
    _cleanup_(freep) char *line = NULL;
    const char *why = NULL;
    char *rest = messages;

    for (char *message; (message = strsep(&rest, "\n")) != NULL;) {
        const char *words = explain(message, path, text, &line);

        /* fleetctl has checked the name, and the machines may have a newer systemd than this host. */
        if (words != NULL && str_has_prefix(words, "Unknown key")) {
            print_warning("systemd on this host does not know %.*s=; a machine with the same version "
                          "ignores it",
                          (int)strcspn(line, "="), line);
            continue;
        }
        why = words != NULL ? words : why;
        if ((words != NULL && is_refusal(words)) ||
            (why != NULL && strstr(message, "bad unit file setting") != NULL))
            return err_set(err, -EINVAL, "%s: systemd says: %s", line, why);
    }
    return 0;
}

/* Of a container, systemd knows neither the own sections nor the command. The caller owns the text. */
static char *service_text(const struct unit_file *file)
{
    _cleanup_(unit_file_freep) struct unit_file *service = unit_file_new();

    UNIT_OPTION_FOREACH (option, file, NULL, NULL)
        if (streq(option->section, "Unit") || streq(option->section, "Service"))
            unit_file_add(service, option->section, option->name, option->value);
    if (unit_file_get(service, "Service", "ExecStart") == NULL)
        unit_file_add(service, "Service", "ExecStart", "/bin/true");
    return unit_file_serialize(service, NULL);
}

int run_check(const struct unit_file *file, struct err *err)
{
    char directory[] = "/tmp/fleetctl.XXXXXX";
    _cleanup_(freep) char *path = NULL, *text = NULL;
    _cleanup_(strbuf_done) struct strbuf messages = {0};
    FILE *f;

    if (mkdtemp(directory) == NULL)
        return 0;
    path = xasprintf("%s/run.service", directory);
    text = service_text(file);
    f = fopen(path, "we");
    if (f != NULL) {
        fputs(text, f);
        if (fclose(f) == 0)
            analyze(path, &messages);
        unlink(path);
    }
    rmdir(directory);
    return messages.size > 0 ? judge(messages.text, path, text, err) : 0;
}
