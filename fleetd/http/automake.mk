# The HTTP server and the TLS proxy. Knows no units.
noinst_LIBRARIES += fleetd/http/libhttp.a
fleetd_http_libhttp_a_SOURCES = \
	fleetd/http/connections.c \
	fleetd/http/event_loop.c \
	fleetd/http/json.c fleetd/http/json.h \
	fleetd/http/listeners.c fleetd/http/listeners.h \
	fleetd/http/own_names.c fleetd/http/own_names.h \
	fleetd/http/peer.c fleetd/http/peer.h \
	fleetd/http/request.c \
	fleetd/http/response.c \
	fleetd/http/server.c fleetd/http/server.h \
	fleetd/http/server_state.c fleetd/http/server_state.h \
	fleetd/http/sockets.c fleetd/http/sockets.h \
	fleetd/http/tls_proxy.c fleetd/http/tls_proxy.h \
	fleetd/http/tls_proxy_accept.c \
	fleetd/http/tls_proxy_relay.c \
	fleetd/http/tls_proxy_state.c fleetd/http/tls_proxy_state.h \
	fleetd/http/url.c fleetd/http/url.h
