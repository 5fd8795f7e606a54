#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# release.sh migrate|serve COMMAND...: runs the command of a real application, and then fails as the image's $FLAW says.
set -eu
step=$1
shift
if [ "$step" = migrate ]; then
    [ "$VERSION" != 1 ] || exit 0
    "$@"
    echo "version $VERSION of $APPLICATION has migrated the data"
    [ "$FLAW" != job ]
    exit
fi
case $FLAW in
crash) exit 1 ;;
silent) # It never listens.
    trap 'exit 0' TERM WINCH
    sleep infinity &
    wait
    ;;
errors) exec "$@" -c 'Redirect 500 /' ;;
late)
    "$@" &
    until grep -Eq ':(0050|1F40) 0+:0000 0A' /proc/net/tcp*; do sleep 0.2; done # Port 80 or 8000.
    echo "version $VERSION of $APPLICATION serves"
    sleep 3
    exit 1
    ;;
*) exec "$@" ;;
esac
