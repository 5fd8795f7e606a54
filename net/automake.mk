# The cluster port: connections, TLS, greeting.
noinst_LIBRARIES += net/libnet.a
net_libnet_a_SOURCES = \
	net/address.c net/address.h \
	net/cluster_port.c net/cluster_port.h \
	net/conn.c \
	net/conn_admit.c \
	net/conn_greet.c \
	net/conn_read.c \
	net/conn_secure.c \
	net/conn_state.c net/conn_state.h \
	net/conn_write.c \
	net/defer.c net/defer.h \
	net/fleetd_link.c net/fleetd_link.h \
	net/frame.c net/frame.h \
	net/greeting.c net/greeting.h \
	net/history_probe.c \
	net/identify.c net/identify.h \
	net/loop_wakeup.c net/loop_wakeup.h \
	net/proof.c net/proof.h \
	net/pulse.c net/pulse.h \
	net/pump.c net/pump.h \
	net/tls_alert.c net/tls_alert.h \
	net/tls_credentials.c net/tls_credentials.h \
	net/tls_handshake.c net/tls_handshake.h \
	net/tls_handshake_state.c net/tls_handshake_state.h \
	net/tls_session.c \
	net/tls_stream.c net/tls_stream.h \
	net/tls_thread.c
