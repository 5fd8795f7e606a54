#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# Shows the guestbook. The body of a POST is a new entry. Needs=entries sets the two variables.
store="http://$ENTRIES_SERVICE_HOST:$ENTRIES_SERVICE_PORT/cgi-bin/index.cgi"

set --
if [ "$REQUEST_METHOD" = POST ]; then
    set -- --post-data "$(head -c "${CONTENT_LENGTH:-0}" | head -c 200)"
fi
if entries=$(wget -q -O - "$@" "$store"); then
    printf 'Content-Type: text/plain; charset=utf-8\r\n\r\nGuestbook\n%s\n' "$entries"
else
    printf 'Status: 503 Service Unavailable\r\nContent-Type: text/plain\r\n\r\nThe store does not respond.\n'
fi
