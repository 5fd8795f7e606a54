/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include <stdio.h>
#include <string.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "fleetctl/output/output.h"
#include "fleetctl/verbs.h"

#define TAB_COLUMN     8
#define SUMMARY_COLUMN 28 /* A tab, 19 characters for the command, a space. */

/* The verbs that most users need, in the order of a first site. */
static const char *const everyday[] = {"setup",  "add",     "apply", "start",    "list-units",
                                       "status", "journal", "exec",  "rollback", "restore"};

static const char *const group_titles[] = {
    [VERBS_APPLICATIONS] = "Applications and their units",
    [VERBS_UNITS] = "Commands of systemctl",
    [VERBS_DATA] = "Data of units",
    [VERBS_UPDATES] = "Updates and scaling",
    [VERBS_CREDENTIALS] = "Credentials",
    [VERBS_JOBS] = "Jobs and timers",
    [VERBS_SERVICES] = "Service discovery",
    [VERBS_MACHINES] = "Machines",
    [VERBS_CLUSTER] = "Cluster",
    [VERBS_OWN] = "Other",
};

static bool is_everyday(const char *name)
{
    return STR_INDEX(everyday, name) >= 0;
}

static void print_summary(const struct verb *verb)
{
    printf("\t%-19s ", verb->name);
    print_wrapped(verb->summary, SUMMARY_COLUMN, SUMMARY_COLUMN);
}

static void print_title(void)
{
    printf("NAME:\n\tfleetctl - control the units of a fleet cluster\n\n"
           "USAGE:\n\tfleetctl [OPTION...] COMMAND [ARGUMENT...]\n\n");
}

static void print_everyday(void)
{
    for (size_t i = 0; i < ARRAY_SIZE(everyday); i++)
        print_summary(verb_find(everyday[i], NULL));
}

int verbs_introduce(void)
{
    print_title();
    printf("COMMON COMMANDS:\n");
    print_everyday();
    printf("\nALL COMMANDS AND OPTIONS:\n\tfleetctl help [COMMAND]\n");
    return CTL_EXIT_DONE;
}

/* Prints each verb once, without empty lines: scripts read the list from "COMMANDS:" to the next empty
 * line. */
static void print_verbs(void)
{
    print_everyday();
    for (size_t group = 0; group < VERB_GROUP_COUNT; group++) {
        printf("    %s:\n", group_titles[group]);
        for (size_t i = 0; i < verb_count; i++)
            if (verbs[i].group == group && !is_everyday(verbs[i].name))
                print_summary(&verbs[i]);
    }
}

static void print_root(void)
{
    print_title();
    printf("VERSION:\n\t%s\n\nCOMMANDS:\n", PACKAGE_VERSION);
    print_verbs();
    printf("\nOPTIONS:\n");
    ctl_options_print_help(OPTIONS_SHORT_HELP);
    printf("\n\tfleetctl help COMMAND describes a command and all its options.\n\tGlobal options have "
           "environment variables: FLEETCTL_ENDPOINT, ...\n");
}

static void print_description(const struct verb *verb)
{
    const char *text = verb->detail != NULL ? verb->detail : verb->summary, *mark = strstr(text, VERB_FIELDS);
    _cleanup_(freep) char *fields = NULL, *whole = NULL;

    if (mark != NULL) {
        fields = listing_describe(verb->listing);
        whole = xasprintf("%.*s%s%s", (int)(mark - text), text, fields, mark + strlen(VERB_FIELDS));
    }
    print_wrapped(whole != NULL ? whole : text, TAB_COLUMN, TAB_COLUMN);
}

static void print_verb(const struct verb *verb)
{
    const size_t title_size = (size_t)printf("NAME:\n\tfleetctl %s - ", verb->name) - strlen("NAME:\n\t");

    print_wrapped(verb->summary, TAB_COLUMN + title_size, TAB_COLUMN);
    printf("\nUSAGE:\n\tfleetctl %s [OPTION...] %s\n\nDESCRIPTION:\n\t", verb->name, verb->args);
    print_description(verb);
    printf("\n");
    if (verb->examples[0] != NULL) {
        printf("EXAMPLES:\n");
        for (size_t i = 0; i < ARRAY_SIZE(verb->examples) && verb->examples[i] != NULL; i++)
            printf("\tfleetctl %s\n", verb->examples[i]);
        printf("\n");
    }
    if (verb->options[0] != '\0') {
        printf("OPTIONS:\n");
        ctl_options_print_help(verb->options);
        printf("\n");
    }
    printf("GLOBAL OPTIONS:\n");
    ctl_options_print_help(OPTIONS_GLOBAL);
}

int verb_help(struct ctl *ctl, const struct strlist *args)
{
    const struct verb *verb;
    struct err err = {0};

    if (args->count == 0) {
        print_root();
        return CTL_EXIT_DONE;
    }
    verb = verb_find(args->items[0], &err);
    if (verb == NULL)
        return ctl_usage("Unknown help topic [`%s`]. (fleetctl help lists the commands)", args->items[0]);
    print_verb(verb);
    return CTL_EXIT_DONE;
}
