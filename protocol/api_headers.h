/* SPDX-License-Identifier: Apache-2.0 */
/* The request headers with which a client repeats a change safely (fleet-api(7), "Retries"). */
#pragma once

#define API_HEADER_KEY   "Idempotency-Key"   /* The same random text in each attempt. */
#define API_HEADER_RETRY "Fleet-Retry-Since" /* From the second attempt on: "retrySince" of GET /status. */
