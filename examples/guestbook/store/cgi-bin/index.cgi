#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Prints the latest entries. The body of a POST is appended first.
touch /data/entries
if [ "$REQUEST_METHOD" = POST ]; then
    printf '%s\n' "$(head -c "${CONTENT_LENGTH:-0}" | tr -d '\000-\037')" >>/data/entries
    sync /data/entries
fi
printf 'Content-Type: text/plain; charset=utf-8\r\n\r\n'
tail -n 100 /data/entries
