# SPDX-License-Identifier: Apache-2.0
# A registry chooses its errors, and an image its output. Such a text only ever becomes a part of one line.

def plain: (. // "no response") | tostring | gsub("[\\p{Cc}\\p{Cf}\\p{Zl}\\p{Zp}]+"; " ") | .[:300];

# The form of a digest in topics, and in the messages of releases.
def short: ltrimstr("sha256:")[:12];
