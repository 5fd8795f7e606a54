/* SPDX-License-Identifier: Apache-2.0 */
/* The names that a directory of units defines, for "apply --as" (docs/design/rollouts.md). Pure. */
#pragma once

#include "base/name_set.h"
#include "units/file.h"

#define PREFIX_ROOT_COUNT 5 /* StateDirectory= and its kin. */

/* In the sets, "*" stands for a specifier. */
struct prefix_names {
    char *prefix; /* "staging-" */
    char *domain; /* ".fleet.internal" */
    struct name_set units, services;
    struct name_set podman; /* Podman's names of containers, pods, networks and volumes. */
    struct name_set directories[PREFIX_ROOT_COUNT]; /* Only the first part of each path. */
    struct name_set own_credentials;                /* They are the copy's already, and get no prefix. */
};

/* Adds what a unit, a .network or a .volume file defines. */
void prefix_names_add(struct prefix_names *names, const char *name, const struct unit_file *file);
void prefix_names_done(struct prefix_names *names);

/* Whether the word, which may have specifiers or wildcards, means a name of the set. */
bool prefix_names_match(const struct name_set *set, const char *word);

/* Whether the word begins with the unit's name, and so gets the prefix by itself. */
bool prefix_is_implied(const char *word);
bool prefix_has_implied(const char *text); /* Whether the unit's name is anywhere in the text. */

/* Whether the name of a copy is a word of the text, as "staging" is of "postgres.url.shop_staging". */
bool prefix_is_word_of(const char *copy, const char *text);

bool prefix_is_directory_option(const char *option);

/* Podman's name for what a Quadlet file defines. The caller owns it. */
char *prefix_podman_name(const char *file_name, const struct unit_file *file);

enum mention_kind {
    MENTION_DNS,       /* db.fleet.internal */
    MENTION_SPECIFIER, /* %S/db */
    MENTION_PATH,      /* /var/lib/db */
    MENTION_UNIT,      /* systemctl stop db.service */
    MENTION_ARGUMENT,  /* systemctl stop db, podman exec db: perhaps another word of the same spelling. */
};

/* A defined name in free text. */
struct mention {
    enum mention_kind kind;
    const char *start; /* The prefix belongs here. NULL: before the first search. */
    size_t size;
    const char *specifier; /* Of a path: "%S/" for /var/lib/. */
    bool follows_systemctl, follows_podman;
};

/* Advances 'mention', which begins all zero, to the next one in the line. False: there is none. */
bool prefix_next_mention(const struct prefix_names *names, const char *line, struct mention *mention);
