# The DNS server for the names of services, and what the host's programs ask it with.
noinst_LIBRARIES += dns/libdns.a dns/client/libdnsclient.a
dns_libdns_a_SOURCES = \
	dns/answer.c dns/answer.h \
	dns/known_names.c dns/known_names.h \
	dns/listeners.c dns/listeners.h \
	dns/query.c dns/query.h \
	dns/record.c dns/record.h \
	dns/resolver.c dns/resolver.h \
	dns/sockets.c dns/sockets.h \
	dns/tcp.c dns/tcp.h \
	dns/udp.c dns/udp.h \
	dns/zone.c dns/zone.h
dns_client_libdnsclient_a_SOURCES = \
	dns/client/lookup.c dns/client/lookup.h \
	dns/client/names_conf.c dns/client/names_conf.h

libexec_PROGRAMS += dns/fleet-dns
dns_fleet_dns_SOURCES = dns/main.c
dns_fleet_dns_LDADD = dns/libdns.a dns/client/libdnsclient.a net/libnet.a protocol/libprotocol.a base/libbase.a \
	$(PROTOBUF_C_LIBS) $(UV_LIBS) $(SYSTEMD_LIBS) -lresolv

# A module of glibc's name service switch (nss(5)). It runs in programs that have neither the sanitizers nor gcov.
nssdir = $(libdir)
nss_PROGRAMS = dns/libnss_fleet.so.2
dns_libnss_fleet_so_2_SOURCES = dns/client/nss.c $(dns_client_libdnsclient_a_SOURCES)
dns_libnss_fleet_so_2_CFLAGS = $(AM_CFLAGS) -fPIC -fvisibility=hidden
dns_libnss_fleet_so_2_LDFLAGS = $(AM_LDFLAGS) -shared -Wl,-soname,libnss_fleet.so.2 -Wl,-z,defs
dns_libnss_fleet_so_2_LDADD = -lresolv
dns/libnss_%.so.2: CFLAGS += -fno-sanitize=all -fno-profile-arcs -fno-test-coverage
dns/libnss_%.so.2: LDFLAGS += -fno-sanitize=all
