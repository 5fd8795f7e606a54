# The rules for connections to service addresses, and for private ports.
noinst_LIBRARIES += forward/libforward.a
forward_libforward_a_SOURCES = \
	forward/bridges.c forward/bridges.h \
	forward/flows.c forward/flows.h \
	forward/forwarder.c forward/forwarder.h \
	forward/gates.c forward/gates.h \
	forward/hairpin.c forward/hairpin.h \
	forward/host/task.c forward/host/task.h \
	forward/host/udp_ports.c forward/host/udp_ports.h \
	forward/host/verdicts.c forward/host/verdicts.h \
	forward/host_entries.c forward/host_entries.h \
	forward/kernel.c forward/kernel.h \
	forward/nft.c forward/nft.h \
	forward/packet.c forward/packet.h \
	forward/pools.c forward/pools.h \
	forward/port_guard.c forward/port_guard.h \
	forward/port_rules.c forward/port_rules.h \
	forward/refusals.c forward/refusals.h \
	forward/resets.c forward/resets.h \
	forward/rules.c forward/rules.h \
	forward/table_watch.c forward/table_watch.h

libexec_PROGRAMS += forward/fleet-forward
forward_fleet_forward_SOURCES = forward/main.c
forward_fleet_forward_LDADD = forward/libforward.a net/libnet.a protocol/libprotocol.a base/libbase.a \
	$(PROTOBUF_C_LIBS) $(UV_LIBS) $(SYSTEMD_LIBS) $(MNL_LIBS)

libexec_PROGRAMS += forward/fleet-ports
forward_fleet_ports_SOURCES = forward/ports_main.c
forward_fleet_ports_LDADD = forward/libforward.a base/libbase.a $(UV_LIBS) $(SYSTEMD_LIBS) $(MNL_LIBS)

libexec_PROGRAMS += forward/fleet-host
forward_fleet_host_SOURCES = forward/host/main.c
forward_fleet_host_LDADD = forward/libforward.a base/libbase.a $(JANSSON_LIBS) $(UV_LIBS) $(SYSTEMD_LIBS) $(MNL_LIBS)
