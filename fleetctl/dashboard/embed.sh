#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# embed.sh DIRECTORY FILE...
# Prints the definition of dashboard_files[] (files.h). Each FILE is named by its path below DIRECTORY.
set -eu

content_type() {
    case $1 in
    *.css) echo 'text/css; charset=utf-8' ;;
    *.html) echo 'text/html; charset=utf-8' ;;
    *.js) echo 'text/javascript; charset=utf-8' ;;
    *.svg) echo 'image/svg+xml' ;;
    *) echo "$0: $1 has no known content type" >&2 && exit 1 ;;
    esac
}

directory=$1
shift
echo '#include "fleetctl/dashboard/files.h"'
echo 'const struct dashboard_file dashboard_files[] = {'
for file; do
    type=$(content_type "$file")
    bytes=$(od -An -v -tu1 "$file")
    echo "{\"${file#"$directory"/}\", \"$type\", (const unsigned char[]){"
    echo "$bytes" | sed 's/[0-9][0-9]*/&,/g'
    echo "0}, $(wc -c <"$file")},"
done
echo '{0}};'
