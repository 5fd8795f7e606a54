/* SPDX-License-Identifier: Apache-2.0 */
/* Where a built image is among the files of its unit (docs/design/containers.md). */
#pragma once

#define IMAGES_DIRECTORY ".images/" /* Below %Y/, with a subdirectory for the image. */

/* That subdirectory is "ID-FINGERPRINT", with these numbers of hex digits. */
#define SHORT_ID_SIZE          12 /* As the builders print an image's ID. */
#define IMAGE_FINGERPRINT_SIZE 20
