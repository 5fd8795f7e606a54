/* SPDX-License-Identifier: Apache-2.0 */
/* The certificates that credentials hold. The leader parses each value once, in at most a tenth of
 * its time. Only their times leave it. */
#pragma once

#include <stddef.h>
#include <stdint.h>

/* The issuer stores a certificate under this prefix and the host name, with "_" for "*". */
#define CERTIFICATE_ISSUED_PREFIX "publish.cert."

struct api;
struct strlist;

/* The latest end of the proxies' certificates for this name that have begun; 0: there is none. */
uint64_t api_certificate_end_ms(struct api *api, const char *name);

/* Adds the published names that have a valid certificate, and would have none if the credential got this
 * value. */
void api_certificates_find_uncovered(struct api *api, const char *credential, const void *value, size_t size,
                                     struct strlist *ret);

/* Says which credentials hold a certificate in the last sixth of its life; "": none. */
void api_certificates_find_ending(struct api *api, char *ret, size_t size);

void api_certificates_forget(struct api *api);
