/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "base/pattern.h"

#include <ctype.h>
#include <errno.h>
#include <limits.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/utf8.h"

/* Compiles a pattern into a program, and runs that on all its paths at once (Thompson 1968, as in Cox,
 * "Regular Expression Matching: the Virtual Machine Approach"). Jumps are relative, so pieces of the program
 * can be moved and copied. */

#define COST_MAX       4096u /* Steps, and ranges for comparing characters. */
#define CHARACTER_MAX  0x10ffffu
#define REPETITION_MAX 1000u
#define ENDLESS        UINT_MAX   /* Repetitions without a limit. */
#define NO_CHARACTER   UINT32_MAX /* The character before and behind the text. */

enum step_kind {
    STEP_SET, /* Matches one character in a set of ranges. */
    STEP_SPLIT,
    STEP_JUMP,
    STEP_BEGIN,
    STEP_END,
    STEP_EDGE,
    STEP_NO_EDGE,
};

struct step {
    enum step_kind kind;
    bool negated;
    int to, or_to;       /* Only for STEP_JUMP and STEP_SPLIT. */
    size_t range, count; /* Only for STEP_SET. */
};

struct range {
    uint32_t from, to;
};

struct pattern {
    struct step *steps;
    size_t count, capacity, cost;
    struct range *ranges;
    size_t range_count, range_capacity;
    bool fold;
    /* The state of a search. */
    uint64_t turn, *seen; /* For each step and for the end: the turn in which it was reached last. */
    size_t *now, *next;
    size_t next_count;
    bool found;
};

struct parser {
    struct pattern *pattern;
    const char *whole, *at;
    struct err *err;
};

/* ---- characters ---- */

/* Moves *at behind the next character, and returns that character. */
static uint32_t next_character(const char **at, const char *end)
{
    uint32_t c;

    *at += utf8_rune(*at, end, &c);
    return c;
}

static bool is_word(uint32_t c)
{
    return c < 0x80 && (isalnum((int)c) || c == '_');
}

/* ---- compiling ---- */

static int fail(struct parser *parser, const char *why)
{
    return err_set(parser->err, -EINVAL, "\"%s\" is not a pattern: %s", parser->whole, why);
}

static int emit(struct parser *parser, size_t at, struct step step)
{
    struct pattern *p = parser->pattern;

    p->cost += 1 + step.count;
    if (p->cost > COST_MAX)
        return fail(parser, "it is too large");
    GROW(p->steps, p->capacity, p->count + 1);
    memmove(p->steps + at + 1, p->steps + at, (p->count - at) * sizeof *p->steps);
    p->steps[at] = step;
    p->count++;
    return 0;
}

static void add_range(struct pattern *p, uint32_t from, uint32_t to)
{
    GROW(p->ranges, p->range_capacity, p->range_count + 1);
    p->ranges[p->range_count++] = (struct range){from, to};
}

static int emit_set(struct parser *parser, size_t first_range, bool negated)
{
    struct pattern *p = parser->pattern;

    return emit(parser, p->count,
                (struct step){.kind = STEP_SET,
                              .negated = negated,
                              .range = first_range,
                              .count = p->range_count - first_range});
}

/* Adds the class \d, \w, \s or an opposite one. Returns false if 'letter' names no class. */
static bool add_class(struct pattern *p, char letter)
{
    static const struct {
        char letter;
        struct range ranges[5];
    } classes[] = {
        {'d', {{'0', '9'}}},
        {'D', {{0, '0' - 1}, {'9' + 1, CHARACTER_MAX}}},
        {'w', {{'0', '9'}, {'A', 'Z'}, {'_', '_'}, {'a', 'z'}}},
        {'W', {{0, '0' - 1}, {'9' + 1, 'A' - 1}, {'Z' + 1, '_' - 1}, {'`', '`'}, {'z' + 1, CHARACTER_MAX}}},
        {'s', {{'\t', '\r'}, {' ', ' '}}},
        {'S', {{0, '\t' - 1}, {'\r' + 1, ' ' - 1}, {' ' + 1, CHARACTER_MAX}}},
    };

    for (size_t i = 0; i < ARRAY_SIZE(classes); i++) {
        if (classes[i].letter != letter)
            continue;
        for (size_t j = 0; j < ARRAY_SIZE(classes[i].ranges) && classes[i].ranges[j].to > 0; j++)
            add_range(p, classes[i].ranges[j].from, classes[i].ranges[j].to);
        return true;
    }
    return false;
}

/* The character that a backslash and 'letter' mean. */
static int escaped_character(struct parser *parser, char letter, uint32_t *ret)
{
    static const char letters[] = "tnrfe", meant[] = "\t\n\r\f\033";
    const char *known = letter != '\0' ? strchr(letters, letter) : NULL;

    if (letter == '\0')
        return fail(parser, "nothing follows its last backslash");
    if (known == NULL && isalnum((unsigned char)letter))
        return fail(parser, "the supported escapes are \\d \\w \\s \\b, their opposites, "
                            "and \\t \\n \\r \\f \\e");
    *ret = known != NULL ? (uint32_t)meant[known - letters] : (unsigned char)letter;
    return 0;
}

/* Reads one member of [...], or the end of a range. Returns 1 if it was a class, which is added then. */
static int parse_member(struct parser *parser, uint32_t *ret)
{
    int r = 1;

    if (*parser->at == '\0' || (parser->at[0] == '[' && parser->at[1] == ':'))
        return fail(parser, *parser->at == '\0' ? "a [ has no ]"
                                                : "[:class:] is not supported, write \\d, \\w or \\s");
    if (*parser->at != '\\') {
        *ret = next_character(&parser->at, parser->at + strlen(parser->at));
        return 0;
    }
    parser->at++;
    if (!add_class(parser->pattern, *parser->at))
        r = escaped_character(parser, *parser->at, ret);
    parser->at++;
    return r;
}

static int parse_set(struct parser *parser)
{
    const size_t first_range = parser->pattern->range_count;
    const bool negated = *parser->at == '^';
    bool first = true;

    parser->at += negated;
    for (; *parser->at != ']' || first; first = false) {
        uint32_t from = 0, to;
        int r = parse_member(parser, &from);

        if (r == 1)
            continue;
        to = from;
        if (r == 0 && parser->at[0] == '-' && parser->at[1] != ']') {
            parser->at++;
            r = parse_member(parser, &to);
            if (r == 1)
                r = fail(parser, "a range in [ ] does not end in a character");
        }
        if (r == 0 && to < from)
            r = fail(parser, "a range in [ ] ends before it begins");
        if (r < 0)
            return r;
        add_range(parser->pattern, from, to);
    }
    parser->at++;
    return emit_set(parser, first_range, negated);
}

static int parse_alternatives(struct parser *parser);

static int parse_group(struct parser *parser)
{
    int r;

    if (*parser->at == '?') {
        if (parser->at[1] != ':')
            return fail(parser, "(?: ) is the only supported (? group");
        parser->at += 2;
    }
    r = parse_alternatives(parser);
    if (r == 0 && *parser->at != ')')
        r = fail(parser, "a ( has no )");
    parser->at++;
    return r;
}

static int parse_backslash(struct parser *parser)
{
    const size_t first_range = parser->pattern->range_count, end = parser->pattern->count;
    const char letter = *parser->at++;
    uint32_t c = 0;
    int r;

    if (letter == 'b' || letter == 'B')
        return emit(parser, end, (struct step){.kind = letter == 'b' ? STEP_EDGE : STEP_NO_EDGE});
    if (!add_class(parser->pattern, letter)) {
        r = escaped_character(parser, letter, &c);
        if (r < 0)
            return r;
        add_range(parser->pattern, c, c);
    }
    return emit_set(parser, first_range, false);
}

static int parse_atom(struct parser *parser)
{
    const size_t first_range = parser->pattern->range_count, end = parser->pattern->count;
    uint32_t c;

    switch (*parser->at) {
    case '(': parser->at++; return parse_group(parser);
    case '[': parser->at++; return parse_set(parser);
    case '\\': parser->at++; return parse_backslash(parser);
    case '^': parser->at++; return emit(parser, end, (struct step){.kind = STEP_BEGIN});
    case '$': parser->at++; return emit(parser, end, (struct step){.kind = STEP_END});
    /* [^...]: no character of these ranges. */
    case '.': parser->at++; return emit_set(parser, first_range, true);
    case '*':
    case '+':
    case '?': return fail(parser, "there is nothing before a *, + or ? to repeat");
    default: break;
    }
    c = next_character(&parser->at, parser->at + strlen(parser->at));
    add_range(parser->pattern, c, c);
    return emit_set(parser, first_range, false);
}

/* Reads the number at '*at' and moves behind it. Larger numbers than REPETITION_MAX become REPETITION_MAX +
 * 1. */
static unsigned read_count(const char **at)
{
    char *end;
    const unsigned long count = strtoul(*at, &end, 10);

    *at = end;
    return count <= REPETITION_MAX ? (unsigned)count : REPETITION_MAX + 1;
}

/* Reads "{2,}" and similar. Returns false if the brace is an ordinary character. */
static bool read_repetition(struct parser *parser, unsigned *ret_min, unsigned *ret_max)
{
    const char *at = parser->at + 1;
    unsigned min, max;

    if (!isdigit((unsigned char)*at))
        return false;
    min = max = read_count(&at);
    if (*at == ',') {
        at++;
        max = isdigit((unsigned char)*at) ? read_count(&at) : ENDLESS;
    }
    if (*at != '}')
        return false;
    parser->at = at + 1;
    *ret_min = min;
    *ret_max = max;
    return true;
}

/* Makes the steps from 'start' on optional, or repeats them any number of times. */
static int make_optional(struct parser *parser, size_t start, bool many)
{
    const int size = (int)(parser->pattern->count - start);
    int r = emit(parser, start, (struct step){.kind = STEP_SPLIT, .to = 1, .or_to = size + 1 + many});

    if (r == 0 && many)
        r = emit(parser, parser->pattern->count, (struct step){.kind = STEP_JUMP, .to = -(size + 1)});
    return r;
}

static int copy_steps(struct parser *parser, size_t start, size_t size)
{
    int r = 0;

    for (size_t i = 0; i < size && r == 0; i++)
        r = emit(parser, parser->pattern->count, parser->pattern->steps[start + i]);
    return r;
}

/* Repeats the steps from 'start' on 'min' to 'max' times. ENDLESS: without a limit. */
static int repeat(struct parser *parser, size_t start, unsigned min, unsigned max)
{
    const size_t size = parser->pattern->count - start;
    const bool endless = max == ENDLESS;
    int r = 0;

    if (min > REPETITION_MAX || (!endless && (max > REPETITION_MAX || max < min)))
        return fail(parser, "a repetition in { } is invalid or above 1000");
    if (max == 0)
        parser->pattern->count = start;
    for (unsigned i = 1; i < (endless ? min : max) && r == 0; i++) {
        const size_t copy = parser->pattern->count;

        r = copy_steps(parser, start, size);
        if (r == 0 && i >= min)
            r = make_optional(parser, copy, false);
    }
    if (r == 0 && min == 0 && max > 0)
        r = make_optional(parser, start, endless);
    else if (r == 0 && endless) /* Repeats the last copy, or continues. */
        r = emit(parser, parser->pattern->count,
                 (struct step){.kind = STEP_SPLIT, .to = -(int)size, .or_to = 1});
    return r;
}

static int parse_piece(struct parser *parser)
{
    const size_t start = parser->pattern->count;
    int r = parse_atom(parser);

    while (r == 0) {
        unsigned min = 0, max = ENDLESS;

        if (*parser->at == '*' || *parser->at == '+' || *parser->at == '?') {
            min = *parser->at == '+';
            max = *parser->at == '?' ? 1 : max;
            parser->at++;
        } else if (*parser->at != '{' || !read_repetition(parser, &min, &max)) {
            break;
        }
        /* "As few as possible" does not change whether the pattern matches. */
        parser->at += *parser->at == '?';
        r = repeat(parser, start, min, max);
    }
    return r;
}

static int parse_alternatives(struct parser *parser)
{
    struct pattern *p = parser->pattern;
    const size_t start = p->count;
    size_t jump;
    int r = 0;

    while (r == 0 && *parser->at != '\0' && *parser->at != '|' && *parser->at != ')')
        r = parse_piece(parser);
    if (r < 0 || *parser->at != '|')
        return r;
    parser->at++;
    r = emit(parser, start, (struct step){.kind = STEP_SPLIT, .to = 1, .or_to = (int)(p->count - start) + 2});
    jump = p->count;
    if (r == 0)
        r = emit(parser, jump, (struct step){.kind = STEP_JUMP});
    if (r == 0)
        r = parse_alternatives(parser);
    if (r == 0)
        p->steps[jump].to = (int)(p->count - jump);
    return r;
}

static bool has_capital(const char *text)
{
    for (; *text != '\0'; text++) {
        if (text[0] == '\\' && text[1] != '\0')
            text++; /* \S is not a space. */
        else if (isupper((unsigned char)*text))
            return true;
    }
    return false;
}

int pattern_new(const char *text, struct pattern **ret, struct err *err)
{
    _cleanup_(pattern_freep) struct pattern *p = NEW0(struct pattern);
    struct parser parser = {.pattern = p, .whole = text, .at = text, .err = err};
    int r;

    if (strlen(text) > PATTERN_SIZE_MAX)
        return err_set(err, -EINVAL, "the pattern is longer than %u bytes", PATTERN_SIZE_MAX);
    p->fold = !has_capital(text);
    r = parse_alternatives(&parser);
    if (r == 0 && *parser.at != '\0')
        r = fail(&parser, "a ) has no (");
    if (r < 0)
        return r;
    p->seen = xcalloc(p->count + 1, sizeof *p->seen);
    p->now = xcalloc(p->count + 1, sizeof *p->now);
    p->next = xcalloc(p->count + 1, sizeof *p->next);
    *ret = TAKE_PTR(p);
    return 0;
}

void pattern_free(struct pattern *p)
{
    if (p == NULL)
        return;
    free(p->steps);
    free(p->ranges);
    free(p->seen);
    free(p->now);
    free(p->next);
    free(p);
}

/* ---- searching ---- */

/* Follows all steps from 'at' on that take no character. 'before' and 'behind' are the characters around this
 * position. Each step is visited once per turn, so the recursion is not deeper than the program is long. */
static void reach(struct pattern *p, size_t at, uint32_t before, uint32_t behind)
{
    const struct step *step;
    bool passes = true;

    if (p->seen[at] == p->turn)
        return;
    p->seen[at] = p->turn;
    if (at == p->count) {
        p->found = true;
        return;
    }
    step = &p->steps[at];
    switch (step->kind) {
    case STEP_SET: p->next[p->next_count++] = at; return;
    case STEP_SPLIT:
        reach(p, at + (size_t)step->or_to, before, behind);
        reach(p, at + (size_t)step->to, before, behind);
        return;
    case STEP_JUMP: reach(p, at + (size_t)step->to, before, behind); return;
    case STEP_BEGIN: passes = before == NO_CHARACTER; break;
    case STEP_END: passes = behind == NO_CHARACTER; break;
    case STEP_EDGE: passes = is_word(before) != is_word(behind); break;
    case STEP_NO_EDGE: passes = is_word(before) == is_word(behind); break;
    }
    if (passes)
        reach(p, at + 1, before, behind);
}

static bool is_in(const struct pattern *p, const struct step *step, uint32_t c)
{
    for (size_t i = step->range; i < step->range + step->count; i++)
        if (c >= p->ranges[i].from && c <= p->ranges[i].to)
            return true;
    return false;
}

static bool takes(const struct pattern *p, const struct step *step, uint32_t c)
{
    bool in = is_in(p, step, c);

    if (!in && p->fold && c < 0x80 && isalpha((int)c))
        in = is_in(p, step, c ^ 0x20);
    return in != step->negated;
}

bool pattern_matches(struct pattern *p, const char *text, size_t size)
{
    const char *at = text, *end = text + size;
    uint32_t before = NO_CHARACTER, c = size > 0 ? next_character(&at, end) : NO_CHARACTER;
    size_t now_count = 0;

    p->found = false;
    for (;;) {
        const uint32_t behind = c == NO_CHARACTER || at == end ? NO_CHARACTER : next_character(&at, end);
        size_t *swap;

        /* The pattern may begin at every position. */
        p->turn++;
        p->next_count = 0;
        for (size_t i = 0; i < now_count; i++)
            reach(p, p->now[i] + 1, before, c);
        reach(p, 0, before, c);
        if (p->found || c == NO_CHARACTER)
            return p->found;
        swap = p->now;
        p->now = p->next;
        p->next = swap;
        now_count = 0;
        for (size_t i = 0; i < p->next_count; i++)
            if (takes(p, &p->steps[p->now[i]], c))
                p->now[now_count++] = p->now[i];
        before = c;
        c = behind;
    }
}
