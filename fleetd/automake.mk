# The daemon: a library for each directory.
include fleetd/leader/automake.mk
include fleetd/membership/automake.mk
include fleetd/worker/automake.mk
include fleetd/api/automake.mk
include fleetd/filestore/automake.mk
include fleetd/http/automake.mk
include fleetd/agent/automake.mk
include fleetd/machine/automake.mk
include fleetd/security/automake.mk
include fleetd/scheduler/automake.mk
include fleetd/config/automake.mk
include fleetd/journal/automake.mk

sbin_PROGRAMS += fleetd/fleetd
fleetd_fleetd_SOURCES = \
	fleetd/api_service.c fleetd/api_service.h \
	fleetd/cluster.c fleetd/cluster.h \
	fleetd/daemon.c fleetd/daemon.h \
	fleetd/debug_dump.c fleetd/debug_dump.h \
	fleetd/main.c \
	fleetd/metrics_source.c fleetd/metrics_source.h \
	fleetd/monitoring.c fleetd/monitoring.h \
	fleetd/parts.h \
	fleetd/reload.c fleetd/reload.h \
	fleetd/startup_timeout.c fleetd/startup_timeout.h \
	fleetd/stream_gateway.c fleetd/stream_gateway.h \
	fleetd/status.c fleetd/status.h
fleetd_fleetd_LDADD = $(FLEET_LIBS) $(SYSTEM_LIBS)
