# SPDX-License-Identifier: Apache-2.0
# One non-recursive make; each directory owns its automake.mk.

ACLOCAL_AMFLAGS = -I m4
# The same for all, so each source is compiled once. tools/lint checks which directory may use what.
AM_CPPFLAGS = -I$(top_srcdir) -I$(top_builddir) -DSOURCE_DIR='"$(top_srcdir)"' \
	$(SYSTEMD_CFLAGS) $(UV_CFLAGS) $(MNL_CFLAGS) $(RAFT_CFLAGS) $(PROTOBUF_C_CFLAGS) $(MICROHTTPD_CFLAGS) $(CURL_CFLAGS) $(YAML_CFLAGS) \
	$(JANSSON_CFLAGS) $(INIH_CFLAGS) $(GNUTLS_CFLAGS) $(NETTLE_CFLAGS) $(ZSTD_CFLAGS)
AM_CFLAGS = $(STD_CFLAGS) $(WARN_CFLAGS) $(CMOCKA_CFLAGS)

# fleetd's, from the top of the architecture to its bottom; and what they need of the system.
FLEET_LIBS = \
	fleetd/leader/libleader.a fleetd/membership/libmembership.a fleetd/worker/libworker.a fleetd/api/libapi.a \
	fleetd/filestore/libfilestore.a \
	fleetd/http/libhttp.a fleetd/agent/libagent.a fleetd/machine/libmachine.a fleetd/security/libsecurity.a \
	fleetd/scheduler/libscheduler.a fleetd/config/libconfig.a fleetd/journal/libjournal.a \
	raftstore/libraftstore.a raftstore/raft/libconsensus.a raftstore/registry/libregistry.a \
	dns/client/libdnsclient.a net/libnet.a constraints/libconstraints.a protocol/libprotocol.a units/libunits.a pki/libpki.a base/libbase.a
SYSTEM_LIBS = $(RAFT_LIBS) $(UV_LIBS) $(SYSTEMD_LIBS) $(MICROHTTPD_LIBS) $(GNUTLS_LIBS) $(NETTLE_LIBS) \
	$(PROTOBUF_C_LIBS) $(JANSSON_LIBS) $(INIH_LIBS) $(ZSTD_LIBS) -lpthread
# What is installed goes to the prefix that distcheck chooses, /etc included.
AM_DISTCHECK_CONFIGURE_FLAGS = --sysconfdir="$$dc_install_base/etc"

BUILT_SOURCES =
CLEANFILES =
EXTRA_DIST = bootstrap LICENSE README.md .clang-format .clang-tidy .flake8 .ci/run tests/COMPATIBILITY.md \
	CHANGELOG.md CONTRIBUTING.md SECURITY.md docs mkdocs.yml .github/workflows/check.yml .github/workflows/release.yml
EXTRA_DIST += debian/control debian/copyright debian/rules debian/source/format debian/fleetd.alternatives \
	debian/fleetctl.alternatives debian/fleetctl.postinst debian/fleetd.postinst debian/fleetd.postrm \
	debian/fleetd.preinst debian/fleetd.prerm debian/fleetd.docs
noinst_LIBRARIES =
check_LIBRARIES =
sbin_PROGRAMS =
libexec_PROGRAMS =
bin_PROGRAMS =
check_PROGRAMS =
TESTS =
SUFFIXES =

include base/automake.mk
include units/automake.mk
include pki/automake.mk
include protocol/automake.mk
include constraints/automake.mk
include net/automake.mk
include raftstore/automake.mk
include fleetd/automake.mk
include transfer/automake.mk
include programs/automake.mk
include dns/automake.mk
include forward/automake.mk
include fleetctl/automake.mk
include tests/automake.mk
include man/automake.mk
include data/automake.mk
include examples/automake.mk

.PHONY: format fuzzers lint
format:
	cd $(top_srcdir) && git ls-files '*.c' '*.h' | xargs clang-format -i
fuzzers: $(BUILT_SOURCES)
	$(MAKE) $(AM_MAKEFLAGS) $(FUZZ_TARGETS)
lint:
	$(top_srcdir)/tools/lint
