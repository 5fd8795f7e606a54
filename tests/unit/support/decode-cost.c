/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "tests/unit/support/decode-cost.h"

#include <assert.h>
#include <float.h>
#include <limits.h>
#include <malloc.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <time.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "protocol/fleet.pb-c.h"
#include "protocol/limits.h"

#define ATTEMPTS_LEAST 3u /* For a verdict against fresh measurements of the correct message. */
#define ATTEMPTS_MAX   100u
#define REPORT_MAX     256u /* The most bytes of one encoded report. */
#define HONEST_SIZE    (256u * 1024)
#define SIZE_LEAST     4096u /* With shorter messages, an interrupt would change the result. */

/* Copying lists again and again took 16,000 times as long as a correct message. */
const struct decode_type decode_types[] = {
    {&fleet__hello__descriptor, HELLO_FRAME_MAX, 20},
    {&fleet__welcome__descriptor, HELLO_FRAME_MAX, 20},
    {&fleet__join_request__descriptor, JOIN_FRAME_MAX, 5},
    {&fleet__join_reply__descriptor, FRAME_MAX, 20},
    {&fleet__session_up__descriptor, FRAME_MAX, 20},
    {&fleet__session_down__descriptor, FRAME_MAX, 20},
    {&fleet__raft_frame__descriptor, FRAME_MAX, 20},
    {&fleet__service_records__descriptor, FRAME_MAX, 20},
    {&fleet__command__descriptor, COMMAND_MAX, 100},
    {&fleet__snapshot_record__descriptor, COMMAND_MAX, 100},
    {&fleet__watch_services__descriptor, FRAME_MAX, 20},
    {&fleet__store_report__descriptor, FRAME_MAX, 20},
    {&fleet__store_order__descriptor, FRAME_MAX, 20},
    {&fleet__piece__descriptor, FRAME_MAX, 20},
    {&fleet__piece_request__descriptor, FRAME_MAX, 20},
};
const size_t decode_type_count = sizeof decode_types / sizeof *decode_types;

static uint64_t allocated;

void *__real_xmalloc(size_t size);
void *__wrap_xmalloc(size_t size);

void *__wrap_xmalloc(size_t size)
{
    allocated += size + DECODE_ALLOC_OVERHEAD;
    return __real_xmalloc(size);
}

static uint64_t thread_ns(void)
{
    struct timespec now;

    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &now);
    return (uint64_t)now.tv_sec * 1000000000 + (uint64_t)now.tv_nsec;
}

struct decode_cost decode_measure(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t size)
{
    uint64_t begin_ns = thread_ns(), before = allocated;
    void *message = decode(type, bytes, size);
    struct decode_cost cost = {.decoded = message != NULL, .allocated = allocated - before};

    decode_free(message);
    cost.ns = thread_ns() - begin_ns;
    return cost;
}

uint8_t *decode_honest(size_t size, const char *prefix, bool gone, size_t *ret_size)
{
    size_t room = size / 16 + 1;
    _cleanup_(freep) Fleet__UnitReport *reports = xcalloc(room, sizeof *reports);
    _cleanup_(freep) Fleet__UnitReport **pointers = xcalloc(room, sizeof *pointers);
    _cleanup_(freep) char(*names)[32] = xcalloc(room, sizeof *names);
    Fleet__Reports list = FLEET__REPORTS__INIT;
    Fleet__SessionUp message = FLEET__SESSION_UP__INIT;
    uint8_t *bytes;

    message.message_case = FLEET__SESSION_UP__MESSAGE_REPORTS;
    message.reports = &list;
    list.reports = pointers;
    for (size_t used = 16; list.n_reports < room && (list.n_reports == 0 || used < size); list.n_reports++) {
        Fleet__UnitReport *report = &reports[list.n_reports];

        fleet__unit_report__init(report);
        snprintf(names[list.n_reports], sizeof *names, "%s%03x.service", prefix, (unsigned)list.n_reports);
        report->name = names[list.n_reports];
        report->generation = 1000 + list.n_reports;
        report->gone = gone;
        if (!gone) {
            report->load_state = (char *)"loaded";
            report->active_state = (char *)"active";
            report->sub_state = (char *)"running";
            report->hash = (char *)"0123456789abcdef0123456789abcdef01234567";
            report->result = (char *)"done";
            report->launched = true;
        }
        pointers[list.n_reports] = report;
        used += fleet__unit_report__get_packed_size(report) + 2;
        if (used > size && list.n_reports > 0)
            break;
    }
    *ret_size = fleet__session_up__get_packed_size(&message);
    assert(*ret_size <= size + REPORT_MAX);
    bytes = xmalloc(*ret_size);
    fleet__session_up__pack(&message, bytes);
    return bytes;
}

static void *affordable_alloc(void *data, size_t size)
{
    uint64_t *left = data, cost = size + DECODE_ALLOC_OVERHEAD;

    *left = cost > *left ? 0 : *left - cost;
    return *left > 0 ? malloc(size) : NULL;
}

static void affordable_free(void *data, void *p)
{
    free(p);
}

bool decode_is_affordable(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t size)
{
    uint64_t left = decode_budget(type, bytes, size) + 1;
    ProtobufCAllocator allocator = {affordable_alloc, affordable_free, &left};
    ProtobufCMessage *message = protobuf_c_message_unpack(type, &allocator, size, bytes);

    if (message != NULL)
        protobuf_c_message_free_unpacked(message, &allocator);
    return message != NULL;
}

/* The processor time for a correct message, in nanoseconds per byte. */
static double honest_ns(void)
{
    size_t size;
    _cleanup_(freep) uint8_t *bytes = decode_honest(HONEST_SIZE, "unit-", false, &size);
    struct decode_cost cost = decode_measure(&fleet__session_up__descriptor, bytes, size);

    assert(cost.decoded);
    return (double)cost.ns / (double)size;
}

/* Otherwise earlier cases decide whether the kernel must map a large message's memory again for each attempt,
 * which doubles its time. The correct message is too small to pay that. */
static void keep_heap(void)
{
    mallopt(M_TRIM_THRESHOLD, INT_MAX);
    mallopt(M_MMAP_MAX, 0);
}

static double slowness_of(uint64_t ns, size_t size, double honest)
{
    return (double)ns / (double)(size + SIZE_LEAST) / honest;
}

/* The least time per byte of the correct message, as of the first call. */
static double first_honest_ns(void)
{
    static double least = DBL_MAX;

    if (least < DBL_MAX)
        return least;
    keep_heap();
    for (unsigned i = 0; i < ATTEMPTS_MAX; i++) {
        const double next = honest_ns();

        least = MIN(least, next);
    }
    return least;
}

/* Other load makes single measurements up to four times as long, and never shorter. So the least times count.
 */
bool decode_is_slow(const ProtobufCMessageDescriptor *type, const uint8_t *bytes, size_t size, double times,
                    struct decode_cost *cost)
{
    const double first = first_honest_ns();
    double honest = DBL_MAX;

    *cost = decode_measure(type, bytes, size);
    cost->slowness = slowness_of(cost->ns, size, first);
    if (cost->slowness <= times)
        return false;
    for (unsigned i = 1; i <= ATTEMPTS_MAX; i++) { /* The processor may have become slower. */
        const double next_honest = honest_ns();
        const uint64_t next_ns = decode_measure(type, bytes, size).ns;

        honest = MIN(honest, next_honest);
        cost->ns = MIN(cost->ns, next_ns);
        cost->slowness = slowness_of(cost->ns, size, honest);
        if (cost->slowness > 10 * times)
            return true;
        if (cost->slowness <= times && i >= ATTEMPTS_LEAST)
            return false;
    }
    return true;
}
