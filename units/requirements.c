/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/requirements.h"

#include <errno.h>
#include <stdint.h>
#include <string.h>

#include "base/alloc.h"
#include "base/times.h"
#include "base/utf8.h"
#include "units/files/manifest.h"
#include "units/instances.h"
#include "units/local_state/loose.h"
#include "units/name.h"
#include "units/notation.h"
#include "units/options.h"
#include "units/quadlet/devices.h"
#include "units/quadlet/rules.h"
#include "units/quadlet/start_limit.h"
#include "units/text.h"
#include "units/timer.h"
#include "units/xfleet.h"

#define LEASED_NAME_MAX 253 /* The directory NAME.d must fit into NAME_MAX, which is 255. */

/* --- Reading --- */

struct reader {
    struct requirements *r;
    const char *name;          /* The unit's name; NULL: specifiers are not replaced. */
    enum xfleet_option option; /* The one that is being read. */
    struct strbuf restrictions;
    size_t size, value_count, placement_size; /* Counted so far, for the limits. */
};

/* Keeps the first error of each option. Takes 'text'. */
static void add_error(struct requirements *r, enum xfleet_option option, char *text)
{
    for (size_t i = 0; i < r->error_count; i++)
        if (r->errors[i].option == option) {
            free(text);
            return;
        }
    GROW(r->errors, r->error_capacity, r->error_count + 1);
    r->errors[r->error_count++] = (struct requirements_error){option, text};
}

static char *describe_problem(const struct notation *notation, const char *option, const char *value,
                              const char *marked)
{
    _cleanup_(freep) char *quoted = text_quote(value), *problem = notation_text(notation, marked);

    /* Another notation has its own quotes. */
    return notation_format(notation, "`%s=%s`: %s", option, notation != NULL ? value : quoted, problem);
}

static void parse_value(struct reader *rd, const char *value)
{
    const struct xfleet_row *row = xfleet_row(rd->option);
    const char *problem = row->parse(rd->r, value);

    if (row->restricts)
        strbuf_addf(&rd->restrictions, "%s=%zu:%s", row->name, strlen(value), value);
    if (problem != NULL)
        add_error(rd->r, rd->option, describe_problem(rd->r->notation, row->name, value, problem));
}

/* A template's labels are those of its instances, so specifiers of the instance stay in them. */
static char *expand(const struct reader *rd, const char *value)
{
    if (rd->name == NULL)
        return xstrdup(value);
    if (rd->option == XFLEET_LABELS && unit_name_is_template(rd->name))
        return unit_name_expand_template(rd->name, value);
    return unit_name_expand(rd->name, value);
}

static void parse_counted(struct reader *rd, const char *value)
{
    if (rd->value_count++ >= REQUIREMENTS_VALUES_MAX)
        rd->r->too_large = true;
    else
        parse_value(rd, value);
}

static void read_quoted(struct reader *rd, const char *line, bool has_patterns)
{
    _cleanup_(strlist_done) struct strlist values = {0};

    rd->size += unit_name_expanded_max(line);
    rd->r->too_large = rd->size > REQUIREMENTS_SIZE_MAX;
    xfleet_split(line, &values);
    for (size_t i = 0; i < values.count && !rd->r->too_large; i++) {
        _cleanup_(freep) char *value = expand(rd, values.items[i]);
        _cleanup_(strlist_done) struct strlist patterns = {0};

        if (has_patterns)
            xfleet_split_patterns(value, &patterns);
        else
            parse_counted(rd, value);
        for (size_t j = 0; j < patterns.count; j++)
            parse_counted(rd, patterns.items[j]);
    }
}

static void read_line(struct reader *rd, const char *line)
{
    _cleanup_(freep) char *joined = xfleet_join_lines(line);

    parse_value(rd, joined);
}

static void read_words(struct reader *rd, const char *line, bool only_one)
{
    const char *option = xfleet_row(rd->option)->name;
    _cleanup_(strlist_done) struct strlist words = {0};
    _cleanup_(freep) char *text = NULL;

    rd->placement_size += unit_name_expanded_max(line);
    if (rd->placement_size > PLACEMENT_SIZE_MAX) {
        add_error(
            rd->r, rd->option,
            xasprintf("%s: the labels and placement options are too large, the limit is %d KiB in total",
                      option, PLACEMENT_SIZE_MAX / 1024));
        return;
    }
    text = expand(rd, line);
    xfleet_split_words(text, &words);
    if (only_one && words.count > 1)
        add_error(rd->r, rd->option, xasprintf("%s: expected one value, found %zu", option, words.count));
    for (size_t i = 0; i < words.count; i++)
        parse_value(rd, words.items[i]);
}

static enum requirements_era era_of_word(enum xfleet_option option, const char *word)
{
    if (option == XFLEET_ANNOUNCE && strchr(word, ':') != strrchr(word, ':'))
        return REQUIREMENTS_NAMES;
    if (option != XFLEET_NEEDS)
        return REQUIREMENTS_FIRST;
    if (service_need_is_job(word))
        return REQUIREMENTS_NEEDED_JOBS;
    return word[0] == '-' || strchr(word, ':') != NULL ? REQUIREMENTS_NAMES : REQUIREMENTS_JOBS;
}

static void read_instance_words(struct reader *rd, const char *line)
{
    _cleanup_(strlist_done) struct strlist words = {0};

    xfleet_split_words(line, &words);
    for (size_t i = 0; i < words.count; i++) {
        _cleanup_(freep) char *word = expand(rd, words.items[i]);
        const bool is_open =
            strchr(words.items[i], '%') != NULL &&
            (rd->name == NULL || (unit_name_is_template(rd->name) && unit_name_text_varies(words.items[i])));

        if (rd->r->era < era_of_word(rd->option, word))
            rd->r->era = era_of_word(rd->option, word);
        if (!is_open)
            parse_value(rd, word);
        else if (rd->option == XFLEET_ANNOUNCE)
            rd->r->service.has_open_ports = true;
    }
}

static void read_option(struct reader *rd, const char *line)
{
    const struct xfleet_row *row = xfleet_row(rd->option);

    if (row->era > rd->r->era)
        rd->r->era = row->era;
    if (rd->option == XFLEET_ANNOUNCE) /* Also if no port is known yet. */
        rd->r->service.announces = true;
    switch (row->syntax) {
    case XFLEET_QUOTED:
    case XFLEET_PATTERNS: read_quoted(rd, line, row->syntax == XFLEET_PATTERNS); break;
    case XFLEET_VERBATIM: parse_value(rd, line); break;
    case XFLEET_LINE: read_line(rd, line); break;
    case XFLEET_WORDS:
    case XFLEET_ONE_WORD: read_words(rd, line, row->syntax == XFLEET_ONE_WORD); break;
    case XFLEET_INSTANCE_WORDS: read_instance_words(rd, line); break;
    }
}

static bool is_timeout(const struct unit_option *option, const char *name)
{
    if (streq(option->section, "Service") && streq(option->name, name))
        return true;
    return streq(option->name, "TimeoutSec") &&
           (streq(option->section, "Service") || streq(option->section, "Socket") ||
            streq(option->section, "Mount") || streq(option->section, "Swap"));
}

/* The last option counts (systemd.service(5)). NULL: there is none. */
static const struct unit_option *find_timeout(const struct unit_file *file, const char *name)
{
    for (size_t i = file->count; i-- > 0;)
        if (is_timeout(&file->options[i], name))
            return &file->options[i];
    return NULL;
}

/* TimeoutSec= is mostly written for the stop, and systemd waits for no port. So it shortens nothing here. */
static struct time_to_serve read_time_to_serve(const struct unit_file *file)
{
    const struct unit_option *option =
        find_timeout(file, unit_file_get(file, "Service", START_LIMIT_OPTION) != NULL ? START_LIMIT_OPTION
                                                                                      : "TimeoutStartSec");
    const struct time_to_serve usual = {.ms = TIME_TO_SERVE_DEFAULT_MS};
    uint64_t ms = 0;

    if (option == NULL || option->value[0] == '\0')
        return usual;
    if (!streq(option->value, "infinity") && duration_parse(option->value, &ms, NULL) < 0)
        return usual;
    if (ms == 0)
        return (struct time_to_serve){.ms = TIME_TO_SERVE_MAX_MS, .is_unlimited = true};
    if (ms < usual.ms && streq(option->name, "TimeoutSec"))
        return usual;
    return (struct time_to_serve){.ms = ms < TIME_TO_SERVE_MAX_MS ? ms : TIME_TO_SERVE_MAX_MS};
}

/* Reads how long the unit may take to stop. */
static void read_stop_timeout(struct requirements *r, const struct unit_file *file)
{
    const struct unit_option *option = find_timeout(file, "TimeoutStopSec");
    const char *text = option != NULL ? option->value : ""; /* An empty one means the default. */

    if (r->stop_ms == 0)
        return;
    if (text[0] == '\0' && r->quadlet != NULL)
        r->stop_ms = quadlet_stop_ms(file);
    if (text[0] == '\0')
        return;
    /* To systemd, 0 means no limit, like "infinity". */
    if (duration_parse(text, &r->stop_ms, NULL) < 0 || r->stop_ms == 0 ||
        r->stop_ms > REQUIREMENTS_STOP_MAX_MS) {
        _cleanup_(freep) char *quoted = text_quote(text);

        r->stop_ms = REQUIREMENTS_STOP_MAX_MS;
        add_error(r, XFLEET_ON_DISCONNECT,
                  notation_format(
                      r->notation,
                      "`OnDisconnect=stop` needs a TimeoutStopSec of at most %d s, not %s: every failover"
                      " waits that long",
                      REQUIREMENTS_STOP_MAX_MS / 1000, quoted));
    }
}

static void imply_lease(struct requirements *r, const struct unit_file *file)
{
    if (r->mirror.max_loss_ms == 0 || r->stop_ms > 0)
        return;
    r->stop_ms = REQUIREMENTS_STOP_DEFAULT_MS;
    if (streq(unit_file_last(file, XFLEET_SECTION, xfleet_row(XFLEET_ON_DISCONNECT)->name), "keep"))
        add_error(
            r, XFLEET_FAILOVER_MAX_LOSS,
            notation_text(
                r->notation,
                "`FailoverMaxLossSec=` cannot be used with `OnDisconnect=keep`: two copies would write"));
}

/* "db/logs" is part of the data "db". Not for instances: with "db/%i", each has its own. */
static void add_parent_data(struct state_rules *state)
{
    for (size_t i = 0; i < state->used.count; i++) {
        const char *name = state->used.items[i], *slash = name[0] != '/' ? strrchr(name, '/') : NULL;
        _cleanup_(freep) char *parent = slash != NULL ? xstrndup(name, (size_t)(slash - name)) : NULL;

        if (parent != NULL)
            state_add_data(state, parent, false);
    }
}

struct requirements *requirements_new(const struct unit_file *file, const char *name)
{
    struct reader rd = {.r = NEW0(struct requirements), .name = name};

    rd.r->notation = file->notation;
    update_policy_init(&rd.r->update);
    rd.r->quadlet = quadlet_new(file, name);
    UNIT_OPTION_FOREACH (option, file, XFLEET_SECTION, NULL)
        if (!rd.r->too_large && xfleet_find(option->name, &rd.option))
            read_option(&rd, option->value);
    imply_lease(rd.r, file);
    publish_add_redirects(&rd.r->publish);
    rd.r->time_to_serve = read_time_to_serve(file);
    read_stop_timeout(rd.r, file);
    reservation_read_limits(&rd.r->reservation, file);
    health_read_service(&rd.r->health, file);
    rd.r->prepare.needed |= health_is_checked(&rd.r->health);
    rd.r->prepare.needed |= rd.r->service.privacy == PRIVACY_YES;
    job_read_service(&rd.r->job, file);
    state_read_service(rd.r, file, name);
    rd.r->state.loose = loose_data_find(file, name, rd.r);
    dependencies_read(&rd.r->dependencies, file, name);
    credential_uses_read(&rd.r->credentials, file, name);
    rd.r->prepare.needed = rd.r->prepare.needed || rd.r->credentials.count > 0;
    rd.r->timer_starts = timer_starts(file, name);
    if (name != NULL && rd.r->timer_starts == NULL)
        rd.r->activates = instances_activated(file, name);
    rd.r->timer_persists = timer_options_read(file).persistent;
    if (manifest_of_unit(file) != NULL) {
        if (rd.r->era < REQUIREMENTS_APPLICATIONS)
            rd.r->era = REQUIREMENTS_APPLICATIONS;
        rd.r->prepare.needed = true;
    }
    if (rd.r->quadlet != NULL)
        quadlet_imply_rules(rd.r, file, name);
    if (name != NULL && strchr(name, '@') == NULL)
        add_parent_data(&rd.r->state);
    if (rd.r->job.run_once)
        placement_set_job(&rd.r->placement);
    rd.r->restrictions = TAKE_PTR(rd.restrictions.text);
    return rd.r;
}

struct requirements *requirements_ref(const struct requirements *borrowed)
{
    struct requirements *r = (struct requirements *)borrowed;

    r->further_owners++;
    return r;
}

void requirements_free(struct requirements *r)
{
    if (r == NULL || r->further_owners-- > 0)
        return;
    free(r->machine_id);
    strlist_done(&r->machine_of);
    for (size_t i = 0; i < r->metadata_count; i++) {
        free(r->metadata[i].key);
        strlist_done(&r->metadata[i].values);
        strlist_done(&r->metadata[i].patterns);
        strlist_done(&r->metadata[i].excluded);
    }
    free(r->metadata);
    strlist_done(&r->conflicts);
    strlist_done(&r->replaces);
    strlist_done(&r->released_by);
    for (size_t i = 0; i < r->error_count; i++)
        free(r->errors[i].text);
    free(r->errors);
    free(r->restrictions);
    health_done(&r->health);
    placement_done(&r->placement);
    service_done(&r->service);
    publish_done(&r->publish);
    strlist_done(&r->grants.topics);
    strlist_done(&r->grants.claims);
    addon_rules_done(&r->addon);
    state_rules_done(&r->state);
    strlist_done(&r->point.excluded);
    strlist_done(&r->prepare.commands);
    dependencies_done(&r->dependencies);
    credential_uses_done(&r->credentials);
    quadlet_free(r->quadlet);
    free(r->timer_starts);
    free(r->activates);
    free(r);
}

static char *text_for_systemd(const struct unit_file *file)
{
    _cleanup_(unit_file_freep) struct unit_file *rest = unit_file_new();

    for (size_t i = 0; i < file->count; i++)
        if (!streq(file->options[i].section, XFLEET_SECTION))
            unit_file_add(rest, file->options[i].section, file->options[i].name, file->options[i].value);
    return unit_file_serialize(rest, NULL);
}

bool requirements_allow_second_copy(const struct requirements *r, const char *name)
{
    return !placement_keeps_apart(&r->placement) && !requirements_glob_any(&r->conflicts, name) &&
           !devices_have_path(quadlet_devices(r->quadlet));
}

bool requirements_only_differ(const struct unit_file *a, const struct unit_file *b)
{
    _cleanup_(freep) char *text_a = text_for_systemd(a), *text_b = text_for_systemd(b);

    return streq(text_a, text_b);
}

/* --- Combinations --- */

/* Returns -EINVAL if one of 'patterns' matches 'peer'. */
static int check_peer(const char *peer, const struct strlist *patterns, const char *what, struct err *err)
{
    for (size_t i = 0; i < patterns->count; i++)
        if (requirements_glob(patterns->items[i], peer)) {
            _cleanup_(freep) char *quoted_peer = text_quote(peer), *quoted = text_quote(patterns->items[i]);

            return err_set(err, -EINVAL, "unresolvable requirements: peer %s matches %s %s", quoted_peer,
                           what, quoted);
        }
    return 0;
}

static int check_peers(const struct requirements *r, const struct strlist *patterns, const char *what,
                       struct err *err)
{
    int code = 0;

    for (size_t i = 0; i < r->machine_of.count && code == 0; i++)
        code = check_peer(r->machine_of.items[i], patterns, what, err);
    return code;
}

static int refuse(const struct requirements *r, const char *marked, struct err *err)
{
    _cleanup_(freep) char *text = notation_text(r->notation, marked);

    return err_set(err, -EINVAL, "%s", text);
}

/* The marked text of the first pair of options that exclude each other; NULL: there is none. */
static const char *find_contradiction(const struct requirements *r)
{
    const bool peers = r->machine_of.count > 0, conflicts = r->conflicts.count > 0,
               replaces = r->replaces.count > 0,
               doubles_state = r->update.start_first && !r->state.is_concurrent;
    const struct {
        bool refused;
        const char *text;
    } rules[] = {
        {r->has_machine_id && peers, "MachineID cannot be used with MachineOf"},
        {r->has_machine_id && conflicts, "MachineID cannot be used with Conflicts"},
        {r->has_machine_id && r->global, "MachineID cannot be used with Global"},
        {r->has_machine_id && replaces, "MachineID cannot be used with Replaces"},
        {r->global && peers, "Global cannot be used with MachineOf"},
        {r->global && replaces, "Global cannot be used with Replaces"},
        {conflicts && replaces, "Conflicts cannot be used with Replaces"},
        {r->global && r->has_replicas,
         "Global cannot be used with Replicas: a global unit is on every machine"},
        {r->global && r->stop_ms > 0,
         "Global cannot be used with `OnDisconnect=stop`: a global unit has a copy on every machine"},
        {r->global && r->update.start_first,
         "Global cannot be used with `UpdateOrder=start-first`: no machine is left for a second instance"},
        {r->mirror.max_loss_ms > 0 && doubles_state,
         "`FailoverMaxLossSec=` cannot be used with `UpdateOrder=start-first`, because two copies would use "
         "the "
         "data at once: use stop-first, or `SharedState=yes` if they may"},
        {r->stop_ms > 0 && doubles_state,
         "`OnDisconnect=stop` cannot be used with `UpdateOrder=start-first`: start-first runs two copies at "
         "once; add `SharedState=yes` if they may run on one machine"},
        {r->job.run_once && r->update.start_first,
         "RunOnce cannot be used with `UpdateOrder=start-first`: a job never has two copies"},
        {r->quadlet != NULL && r->credentials.is_mounted,
         "`MountCredentials=` cannot be used with a container or pod: use `Secret=`"},
        {r->global && r->state.sticky == STICKY_YES,
         "Global cannot be used with `Sticky=yes`: the copies of a global unit never move"},
        {r->state.is_replicated && (r->global || r->mirror.interval_ms > 0),
         "`ReplicatedState=yes` cannot be used with `Global=` or `MirrorIntervalSec=`: it is for instances "
         "that "
         "have a home each, and copy their data themselves"},
        {r->state.sticky == STICKY_YES && doubles_state,
         "`Sticky=yes` cannot be used with `UpdateOrder=start-first`: two copies cannot share the unit's "
         "state; "
         "use stop-first, or `SharedState=yes` if they can"},
        {state_is_sticky_by_volume(r) && doubles_state,
         "`UpdateOrder=start-first` cannot be used with a writable volume, because the new copy would start "
         "without the data: use stop-first, `SharedState=yes` if two copies may use the volume at once, or "
         "`Sticky=no` if the volume is a cache"},
    };

    for (size_t i = 0; i < ARRAY_SIZE(rules); i++)
        if (rules[i].refused)
            return rules[i].text;
    return NULL;
}

int requirements_check(const struct requirements *r, struct err *err)
{
    const char *contradiction = find_contradiction(r);
    int code;

    if (r->too_large)
        return err_set(err, -E2BIG,
                       "the [" XFLEET_SECTION
                       "] section is too large (at most %d values and %d bytes, with every %%"
                       " counted as %d)",
                       REQUIREMENTS_VALUES_MAX, REQUIREMENTS_SIZE_MAX, UNIT_NAME_MAX);
    code = check_peers(r, &r->conflicts, "conflict", err);
    if (code == 0)
        code = check_peers(r, &r->replaces, "replace", err);
    if (code == 0 && r->error_count == 0)
        code = mirror_check(r, err) ?: point_rules_check(r, err);
    if (code < 0)
        return code;
    if (contradiction != NULL)
        return refuse(r, contradiction, err);
    if (r->error_count > 0)
        return err_set(err, -EINVAL, "%s", r->errors[0].text);
    if (r->health.unfit != NULL)
        return refuse(r, r->health.unfit, err);
    code = publish_check_rules(&r->publish, r->notation, err);
    if (code == 0)
        code = placement_check(&r->placement, r->global, r->notation, err);
    return code < 0 ? code : job_check(&r->job, r->global, err);
}

int requirements_check_leased_name(const char *name, struct err *err)
{
    struct unit_name_parts parts;

    if (unit_name_split(name, &parts) == 0 && parts.prefix_size > 0 && name[parts.prefix_size - 1] == '-')
        return err_set(
            err, -EINVAL,
            "a unit with OnDisconnect=stop cannot be named %s: to systemd, settings for a name that ends in"
            " \"-\" are for all units whose names begin so",
            name);
    if (strlen(name) > LEASED_NAME_MAX)
        return err_set(err, -EINVAL,
                       "the name of a unit with OnDisconnect=stop has at most %d bytes, not %zu",
                       LEASED_NAME_MAX, strlen(name));
    return 0;
}

/* --- Globs: follow Go's path.Match step by step, so that odd patterns mean the same --- */

/* Reads a character of a class, which may be escaped, and moves *p past it. Returns false if the pattern
 * is invalid: a class ends in ']', so something must follow. */
static bool class_char(const char **p, uint32_t *ret)
{
    size_t size;

    if (**p == '\0' || **p == '-' || **p == ']')
        return false;
    if (**p == '\\' && *++*p == '\0')
        return false;
    size = utf8_rune(*p, *p + strnlen(*p, 4), ret);
    if (*ret == 0xfffd && size == 1)
        return false;
    *p += size;
    return **p != '\0';
}

/* Reads the class after a '[', and moves *p past it. Returns whether the class has 'rune'; -1: the pattern
 * is invalid. */
static int match_class(const char **p, uint32_t rune)
{
    bool negated = **p == '^', match = false;

    *p += negated;
    for (bool first = true; first || **p != ']'; first = false) {
        uint32_t low, high;

        if (!class_char(p, &low))
            return -1;
        high = low;
        if (**p == '-') {
            ++*p;
            if (!class_char(p, &high))
                return -1;
        }
        match = match || (low <= rune && rune <= high);
    }
    ++*p;
    return match != negated;
}

bool requirements_glob_is_valid(const char *pattern)
{
    for (const char *p = pattern; *p != '\0';) {
        const char c = *p++;

        if (c == '\\' && *p++ == '\0')
            return false;
        if (c == '[' && match_class(&p, 0) < 0)
            return false;
    }
    return true;
}

/* Matches the start of 'name' with the piece of the pattern from 'p' to 'end', which has no star. Returns
 * the end of the match, or NULL. */
static const char *match_piece(const char *p, const char *end, const char *name)
{
    while (p < end) {
        const char *name_end = name + strnlen(name, 4);
        uint32_t rune;
        size_t size;

        if (*name == '\0')
            return NULL;
        size = utf8_rune(name, name_end, &rune);
        if (*p == '[') {
            p++;
            if (match_class(&p, rune) != 1)
                return NULL;
        } else if (*p == '?') {
            if (*name == '/')
                return NULL;
            p++;
        } else {
            if (*p == '\\')
                p++;
            if (p == end || *p != *name)
                return NULL;
            p++;
            size = 1;
        }
        name += size;
    }
    return name;
}

/* Returns the end of the piece at 'p': the next star outside a class. */
static const char *piece_end(const char *p)
{
    bool in_class = false;

    for (; *p != '\0' && (*p != '*' || in_class); p++) {
        if (*p == '\\' && p[1] != '\0')
            p++;
        else if (*p == '[')
            in_class = true;
        else if (*p == ']')
            in_class = false;
    }
    return p;
}

bool requirements_glob(const char *pattern, const char *name)
{
    while (*pattern != '\0') {
        const bool star = *pattern == '*';
        const char *end, *rest;

        pattern += strspn(pattern, "*");
        end = piece_end(pattern);
        if (star && end == pattern)
            return strchr(name, '/') == NULL;
        /* The leftmost match is enough, except that the last piece must match the end of the name. */
        for (;;) {
            rest = match_piece(pattern, end, name);
            if (rest != NULL && (*rest == '\0' || *end != '\0'))
                break;
            if (!star || *name == '\0' || *name == '/')
                return false;
            name++;
        }
        name = rest;
        pattern = end;
    }
    return *name == '\0';
}

bool requirements_glob_any(const struct strlist *patterns, const char *name)
{
    for (size_t i = 0; i < patterns->count; i++)
        if (requirements_glob(patterns->items[i], name))
            return true;
    return false;
}

bool requirements_metadata_allows(const struct requirements_metadata *wanted, const char *value)
{
    if (value == NULL)
        return wanted->values.count + wanted->patterns.count == 0;
    return !strlist_has(&wanted->excluded, value) &&
           (wanted->values.count + wanted->patterns.count == 0 || strlist_has(&wanted->values, value) ||
            requirements_glob_any(&wanted->patterns, value));
}
