/* SPDX-License-Identifier: Apache-2.0 */
/* A container that waits for its check is written with TimeoutStartSec=infinity. This option of [Service]
 * then has the stored limit. systemd ignores it. */
#pragma once

#define START_LIMIT_OPTION "X-Fleet-TimeoutStartSec"
