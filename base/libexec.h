/* SPDX-License-Identifier: Apache-2.0 */
/* Where fleet's helper programs are installed. */
#pragma once

/* The directory that "configure" has chosen. The portable build (-DRELOCATABLE) serves several prefixes, so
 * it uses ../libexec beside the directory of the running program. Static, and safe in any thread. */
const char *libexec_directory(void);
