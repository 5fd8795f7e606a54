/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/grants.h"

#include "units/requirements.h"

#define TOPIC_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"

/* Whether the word is a topic that is followed by 'end'. */
static bool is_topic_before(const char *word, const char *end)
{
    const size_t size = strspn(word, TOPIC_CHARACTERS);

    return size > 0 && size <= NOTICE_TOPIC_MAX && streq(word + size, end);
}

bool notice_topic_is_valid(const char *topic)
{
    return is_topic_before(topic, "");
}

const char *grants_parse_notify(struct requirements *r, const char *value)
{
    if (!notice_topic_is_valid(value) && !is_topic_before(value, "*"))
        return "expected a topic, or its beginning and \"*\"; " NOTICE_TOPIC_RULE;
    strlist_add(&r->grants.topics, value);
    return NULL;
}

const char *grants_parse_read(struct requirements *r, const char *value)
{
    if (streq(value, "problems"))
        r->grants.reads_problems = true;
    else if (streq(value, "data"))
        r->grants.reads_data = true;
    else if (streq(value, "machines"))
        r->grants.reads_machines = true;
    else if (streq(value, "metrics"))
        r->grants.reads_metrics = true;
    else
        return "expected problems, data, machines or metrics";
    if (r->grants.reads_metrics && r->era < REQUIREMENTS_REPLICATION)
        r->era = REQUIREMENTS_REPLICATION;
    return NULL;
}

const char *grants_parse_claim(struct requirements *r, const char *value)
{
    if (!is_topic_before(value, ""))
        return "expected a key of metadata, with 1 to 64 letters, digits and the characters ._-";
    strlist_add(&r->grants.claims, value);
    return NULL;
}

bool grants_may_notify(const struct grants *grants, const char *topic)
{
    for (size_t i = 0; i < grants->topics.count; i++)
        if (credential_matches(grants->topics.items[i], topic))
            return true;
    return false;
}
