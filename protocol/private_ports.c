/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "protocol/private_ports.h"

#include <string.h>

#include <nettle/sha2.h>

uint64_t ports_address_digest(const char *address)
{
    struct sha256_ctx context;
    uint8_t bytes[SHA256_DIGEST_SIZE];
    uint64_t digest = 0;

    sha256_init(&context);
    sha256_update(&context, strlen(address), (const uint8_t *)address);
    sha256_digest(&context, sizeof bytes, bytes);
    for (size_t i = 0; i < sizeof digest; i++)
        digest = digest << 8 | bytes[i];
    return digest;
}
