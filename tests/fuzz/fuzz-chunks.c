/* SPDX-License-Identifier: Apache-2.0 */
/* An input is a list of chunks, and also the pattern of a file. An accepted list stays within its file and
 * has few chunks. The list of any file is accepted. */
#include <config.h>

#include <assert.h>

#include "protocol/chunks.h"
#include "tests/fuzz/fuzz.h"

#define FILE_SIZE (2 * CHUNK_SIZE_MAX + 1)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static uint8_t file[FILE_SIZE];
    const size_t count = size / sizeof(struct chunk);
    struct chunk_list list;
    uint64_t span = 0;

    for (size_t i = 0; i < count; i++)
        span += chunk_size((const struct chunk *)data + i);
    if (chunks_are_valid(data, size, FILE_SIZE))
        assert(span == FILE_SIZE && count <= FILE_SIZE / CHUNK_SIZE_MIN + 1);
    for (size_t i = 0; i < FILE_SIZE; i++)
        file[i] = size > 0 ? data[i % size] : 0;
    chunks_cut(file, FILE_SIZE, true, &list);
    assert(chunks_are_valid(list.items, list.count * sizeof *list.items, FILE_SIZE));
    return 0;
}
