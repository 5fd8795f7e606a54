/* SPDX-License-Identifier: Apache-2.0 */
/* Where a built image is among the files of its unit (docs/design/containers.md). */
#pragma once

#define IMAGES_DIRECTORY ".images/" /* Below %Y/, with a subdirectory for the image. */
