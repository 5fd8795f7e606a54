# SPDX-License-Identifier: Apache-2.0
AC_PREREQ([2.71])
AC_INIT([fleet], [3.3.0], [], [fleet])
AC_CONFIG_AUX_DIR([build-aux])
AC_CONFIG_MACRO_DIRS([m4])
AC_CONFIG_SRCDIR([base/err.c])
AC_CONFIG_HEADERS([config.h])
AM_INIT_AUTOMAKE([1.16 foreign subdir-objects no-dist-gzip dist-xz -Wall -Wno-portability])
AM_SILENT_RULES([yes])

AC_USE_SYSTEM_EXTENSIONS
AC_PROG_CC
AM_PROG_AR
AC_PROG_RANLIB
# Automake's default has "u", which ar ignores with a warning for each library.
AC_SUBST([ARFLAGS], [${ARFLAGS-cr}])
AC_PROG_LN_S
AC_SYS_LARGEFILE
PKG_PROG_PKG_CONFIG

AC_ARG_ENABLE([sanitize],
    [AS_HELP_STRING([--enable-sanitize], [build everything with AddressSanitizer and UBSan])],
    [], [enable_sanitize=no])
AC_ARG_ENABLE([coverage],
    [AS_HELP_STRING([--enable-coverage], [build with gcov instrumentation])],
    [], [enable_coverage=no])
AC_ARG_ENABLE([fuzz],
    [AS_HELP_STRING([--enable-fuzz], [build the libFuzzer targets (needs clang)])],
    [], [enable_fuzz=no])
AC_ARG_ENABLE([werror],
    [AS_HELP_STRING([--enable-werror], [treat warnings as errors])],
    [], [enable_werror=no])

PKG_CHECK_MODULES([SYSTEMD], [libsystemd >= 252])
PKG_CHECK_MODULES([MNL], [libmnl >= 1.0.4])
PKG_CHECK_MODULES([UV], [libuv >= 1.44])
PKG_CHECK_MODULES([RAFT], [raft >= 0.15])
PKG_CHECK_MODULES([INIH], [inih])
PKG_CHECK_MODULES([PROTOBUF_C], [libprotobuf-c >= 1.4])
PKG_CHECK_MODULES([MICROHTTPD], [libmicrohttpd >= 0.9.75])
PKG_CHECK_MODULES([CURL], [libcurl >= 7.88])
PKG_CHECK_MODULES([YAML], [yaml-0.1 >= 0.2])
PKG_CHECK_MODULES([JANSSON], [jansson >= 2.14])
PKG_CHECK_MODULES([ZSTD], [libzstd >= 1.4])
PKG_CHECK_MODULES([NETTLE], [nettle >= 3.8])
PKG_CHECK_MODULES([GNUTLS], [gnutls >= 3.7])
PKG_CHECK_MODULES([CMOCKA], [cmocka >= 1.1.5], [have_cmocka=yes], [have_cmocka=no])
AM_CONDITIONAL([HAVE_CMOCKA], [test "$have_cmocka" = yes])
AC_CHECK_HEADER([uthash.h], [], [AC_MSG_ERROR([uthash.h is missing: install uthash-dev])])
AC_PATH_PROG([PROTOC_C], [protoc-c])
AS_IF([test -z "$PROTOC_C"], [AC_MSG_ERROR([protoc-c is missing: install protobuf-c-compiler])])
AC_PATH_PROG([PYTHON3], [python3], [python3])

# fleet is C23, for GCC 16. The packages for Debian 12 are built with that release's compiler, which knows it as "gnu2x".
# Since GCC 15, "{0}" clears only the first member of a union, and no padding, unless a flag asks for that.
AC_MSG_CHECKING([for the options of C23])
saved_CFLAGS=$CFLAGS
for STD_CFLAGS in "-std=gnu23 -fzero-init-padding-bits=all" -std=gnu23 -std=gnu2x ""; do
    CFLAGS="$saved_CFLAGS $STD_CFLAGS"
    AC_COMPILE_IFELSE([AC_LANG_PROGRAM([], [])], [break])
done
CFLAGS=$saved_CFLAGS
AC_MSG_RESULT([${STD_CFLAGS:-none}])
AS_IF([test -z "$STD_CFLAGS"], [AC_MSG_ERROR([$CC does not know C23: install GCC 16])])
AC_SUBST([STD_CFLAGS])

# Assertions are for our own bugs and always on (CONTRIBUTING.md).
WARN_CFLAGS="-Wall -Wextra -Wshadow -Wstrict-prototypes -Wmissing-prototypes -Wformat=2 -Wvla -Wno-unused-parameter"
AS_IF([test "$enable_werror" = yes], [WARN_CFLAGS="$WARN_CFLAGS -Werror"])
AS_IF([test "$enable_sanitize" = yes], [
    SAN_FLAGS="-fsanitize=address,undefined -fno-sanitize-recover=undefined -fno-omit-frame-pointer"
    CFLAGS="$CFLAGS $SAN_FLAGS"
    LDFLAGS="$LDFLAGS $SAN_FLAGS"])
AS_IF([test "$enable_coverage" = yes], [
    CFLAGS="$CFLAGS --coverage -O0"
    LDFLAGS="$LDFLAGS --coverage"])
AS_IF([test "$enable_fuzz" = yes], [
    FUZZ_FLAGS="-fsanitize=address,undefined -fno-sanitize-recover=undefined -fno-omit-frame-pointer"
    CFLAGS="$CFLAGS -fsanitize=fuzzer-no-link $FUZZ_FLAGS"
    LDFLAGS="$LDFLAGS $FUZZ_FLAGS"
    AC_MSG_CHECKING([whether $CC can build fuzz targets])
    AC_LINK_IFELSE([AC_LANG_PROGRAM([], [])], [AC_MSG_RESULT([yes])], [AC_MSG_RESULT([no])
        AC_MSG_ERROR([--enable-fuzz needs clang and its libFuzzer: install clang and libclang-rt-dev, and give CC=clang])])])
AM_CONDITIONAL([FUZZ], [test "$enable_fuzz" = yes])
AC_SUBST([WARN_CFLAGS])

# For fleet-health. The sanitizers need the dynamic loader.
AC_MSG_CHECKING([how to link statically])
saved_LDFLAGS=$LDFLAGS
for STATIC_LDFLAGS in -static-pie -static ""; do
    LDFLAGS="$saved_LDFLAGS $STATIC_LDFLAGS"
    AS_CASE([$CFLAGS], [*-fsanitize=*], [], [AC_LINK_IFELSE([AC_LANG_PROGRAM([], [])], [break])])
done
LDFLAGS=$saved_LDFLAGS
AC_MSG_RESULT([${STATIC_LDFLAGS:-not at all: health checks need libc in a RootDirectory=}])
AC_SUBST([STATIC_LDFLAGS])

AC_ARG_WITH([systemdsystemunitdir],
    [AS_HELP_STRING([--with-systemdsystemunitdir=DIR], [where fleetd.service goes])],
    [], [with_systemdsystemunitdir='${prefix}/lib/systemd/system'])
AC_SUBST([systemdsystemunitdir], [$with_systemdsystemunitdir])

# The configuration is in /etc whatever the prefix, as that of every system service, unless --sysconfdir says otherwise.
# fleetd reads it where "make install" puts it.
AS_IF([test "$prefix" = NONE], [prefix=$ac_default_prefix])
AS_IF([test "$exec_prefix" = NONE], [exec_prefix=$prefix])
AS_IF([test "$sysconfdir" = '${prefix}/etc'], [sysconfdir=/etc])
eval "sysconfdir=\"$sysconfdir\""
AC_DEFINE_UNQUOTED([CONFIG_DIR], ["$sysconfdir/fleet"], [Where fleet.conf is.])
eval "helpers=\"$libexecdir\""
eval "helpers=\"$helpers\""
AC_DEFINE_UNQUOTED([LIBEXEC_DIR], ["$helpers"], [Where the programs are that systemd starts for units of the cluster.])

# polkit reads rules in /usr/share and in /etc only.
AS_CASE([$prefix], [/usr], [polkitdir='${datadir}/polkit-1/rules.d'], [polkitdir='${sysconfdir}/polkit-1/rules.d'])
AC_SUBST([polkitdir])

AC_CONFIG_FILES([Makefile])
AC_OUTPUT

# As far as ${...} can be replaced: one name can stand for another.
shown()
{
    eval "shown_path=\"$1\""
    eval "shown_path=\"$shown_path\""
    AS_ECHO(["$shown_path"])
}
AC_MSG_NOTICE([$PACKAGE_STRING is configured:
    programs         $(shown "$bindir")/fleetctl, $(shown "$sbindir")/fleetd
    configuration    $sysconfdir/fleet/fleet.conf (--sysconfdir)
    systemd's units  $(shown "$systemdsystemunitdir") (--with-systemdsystemunitdir)
    compiler         $CC $CFLAGS
    unit tests       $have_cmocka (cmocka)
Next: "make", then "make install" as root.])
