/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "dns/zone.h"

#include <ctype.h>
#include <errno.h>
#include <string.h>

#include "base/str.h"
#include "protocol/watch.h"

#define LABEL_MAX_SIZE 63u
#define LABELS_MAX     128u

size_t zone_labels(const char *text, uint8_t *labels, size_t labels_size)
{
    size_t size = 0;

    while (*text != '\0') {
        size_t length = strcspn(text, ".");

        if (length == 0 || length > LABEL_MAX_SIZE || size + 1 + length >= labels_size)
            return 0;
        labels[size++] = (uint8_t)length;
        for (; length > 0; length--, text++) {
            if (*text <= ' ' || *text > '~')
                return 0;
            labels[size++] = (uint8_t)tolower(*text);
        }
        if (*text == '.' && *++text == '\0')
            return 0;
    }
    return size;
}

int zone_set(struct zone *ret, const char *domain)
{
    struct zone zone = {0};
    size_t size = zone_labels(domain, zone.wire, sizeof zone.wire);

    if (size == 0)
        return -EINVAL;
    zone.wire_size = size + 1;
    for (size_t i = 0; domain[i] != '\0'; i++)
        zone.text[i] = (char)tolower(domain[i]);
    *ret = zone;
    return 0;
}

/* Writes labels as text, with dots between them. False: a label has bytes that no name of fleet has. */
static bool labels_text(const uint8_t *labels, const uint8_t *end, char ret[ZONE_NAME_MAX])
{
    char *out = ret;

    while (labels < end) {
        size_t length = *labels++;

        if (out != ret)
            *out++ = '.';
        for (; length > 0; length--, labels++) {
            if (*labels <= ' ' || *labels > '~' || *labels == '.')
                return false;
            *out++ = (char)*labels;
        }
    }
    *out = '\0';
    return true;
}

static bool label_is(const uint8_t *label, const char *word)
{
    return *label == strlen(word) && memcmp(label + 1, word, *label) == 0;
}

/* _http._tcp.web and _tcp.web. */
static int read_port(const uint8_t *const *labels, size_t count, struct zone_name *ret)
{
    const uint8_t *protocol = labels[count - 2];
    char text[ZONE_NAME_MAX];

    if (count > 3 || (!label_is(protocol, "_tcp") && !label_is(protocol, "_udp")))
        return -ENOENT;
    ret->udp = label_is(protocol, "_udp");
    ret->selector = count == 2 ? ZONE_PARENT : ZONE_PORT;
    if (count == 2)
        return 0;
    if (!labels_text(labels[0], protocol, text) || text[0] != '_')
        return -ENOENT;
    memmove(ret->part, text + 1, strlen(text));
    return 0;
}

static int read_service(const uint8_t *const *labels, size_t count, const uint8_t *end, struct zone_name *ret)
{
    const uint8_t *service = labels[count - 1];

    if (!labels_text(service, end, ret->record) || ret->record[0] == '_')
        return -ENOENT;
    if (count == 1)
        ret->selector = ZONE_ANY;
    else if (count == 2 && label_is(labels[0], "all"))
        ret->selector = ZONE_ALL;
    else if (count == 2 && label_is(labels[0], "nearest"))
        ret->selector = ZONE_NEAREST;
    else if (labels[count - 2][0] > 0 && labels[count - 2][1] == '_')
        return read_port(labels, count, ret);
    else if (labels_text(labels[0], service, ret->part))
        ret->selector = ZONE_INSTANCE;
    else
        return -ENOENT;
    return 0;
}

static int read_machine(const uint8_t *labels, const uint8_t *end, struct zone_name *ret)
{
    ret->selector = ZONE_MACHINE;
    return labels_text(labels, end, ret->record) ? 0 : -ENOENT; /* A host name may have dots. */
}

int zone_read(const struct zone *zone, const uint8_t *wire, size_t wire_size, struct zone_name *ret)
{
    const uint8_t *labels[LABELS_MAX], *end;
    size_t count = 0;
    int r;

    *ret = (struct zone_name){0};
    if (wire_size < zone->wire_size)
        return -EXDEV;
    end = wire + wire_size - zone->wire_size;
    while (wire < end && count < LABELS_MAX) {
        labels[count++] = wire;
        wire += 1 + *wire;
    }
    /* The domain must begin where a label does. */
    if (wire != end || memcmp(end, zone->wire, zone->wire_size) != 0)
        return -EXDEV;
    if (count == 0 || (count == 1 && label_is(labels[0], "machine"))) {
        ret->selector = count == 0 ? ZONE_APEX : ZONE_MACHINES;
        return 0;
    }
    r = label_is(labels[count - 1], "machine") ? read_machine(labels[0], end, ret)
                                               : read_service(labels, count, end, ret);
    return r >= 0 && !watch_name_is_valid(ret->record) ? -ENOENT : r;
}
