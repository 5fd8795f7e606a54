/* SPDX-License-Identifier: Apache-2.0 */
/* The input of fleet-stream and its client: any frames, for both ends of a channel; and any EnvironmentFile=.
 */
#include <config.h>

#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/cleanup.h"
#include "programs/stream/environment_file.h"
#include "protocol/channel.h"
#include "tests/fuzz/fuzz.h"

struct peer {
    int fd;
    const uint8_t *data;
    size_t size;
    unsigned reads;
};

/* The flows' descriptors have endless bytes, and take all. */
static ssize_t peer_io(int fd, void *bytes, size_t size, bool writes, void *data)
{
    struct peer *peer = data;

    if (writes || fd != peer->fd)
        return (ssize_t)size;
    if (++peer->reads % 2 == 0)
        return -EAGAIN;
    size = MIN(size, peer->size);
    memcpy(bytes, peer->data, size);
    peer->data += size;
    peer->size -= size;
    return (ssize_t)size;
}

static void feed_channel(bool is_client, const uint8_t *data, size_t size)
{
    _cleanup_(closep) int stream = open("/dev/null", O_RDWR), local = open("/dev/null", O_RDWR);
    _cleanup_(freep) struct channel *channel = channel_new(is_client);
    struct peer peer = {stream, data, size, 0};

    channel->io = peer_io;
    channel->io_data = &peer;
    channel_attach(channel, stream);
    while (channel_turn(channel, NULL, 0, 0) == 0)
        for (struct flow *flow = channel->flows; flow < channel->flows + FLOW_COUNT; flow++) {
            assert(flow->end - flow->begin <= CHANNEL_WINDOW && flow->told <= flow->end);
            flow->fd = local;
        }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    _cleanup_(freep) char *text = xstrndup((const char *)data, size);
    _cleanup_(strlist_done) struct strlist variables = {0};

    feed_channel(true, data, size);
    feed_channel(false, data, size);
    environment_file_parse(text, &variables);
    for (size_t i = 0; i < variables.count; i++)
        assert(strchr(variables.items[i] + 1, '=') != NULL);
    return 0;
}
