# The small programs that support fleetd on each host: a directory for each.
# They are built beside fleetd, where the lab finds those of every version.

# The parts that unit tests and fuzz targets link, too.
noinst_LIBRARIES += programs/libprograms.a
programs_libprograms_a_SOURCES = \
	programs/health/probe.c programs/health/probe.h \
	programs/pipe/buffers.c programs/pipe/buffers.h \
	programs/stream/environment_file.c programs/stream/environment_file.h

# Checks the health of a service from within its sandbox. Static, because the sandbox may have no libraries.
libexec_PROGRAMS += fleetd/fleet-health
fleetd_fleet_health_SOURCES = \
	programs/health/checker.c \
	programs/health/console.c programs/health/console.h \
	programs/health/signal_trial.c programs/health/signal_trial.h \
	programs/health/start_checks.c programs/health/start_checks.h
fleetd_fleet_health_LDADD = programs/libprograms.a fleetd/agent/libagent.a units/libunits.a base/libbase.a
fleetd_fleet_health_LDFLAGS = $(AM_LDFLAGS) $(STATIC_LDFLAGS)

# Notes that a job has succeeded, without fleetd. It runs once for each job, so it links few libraries.
libexec_PROGRAMS += fleetd/fleet-job-done
fleetd_fleet_job_done_SOURCES = \
	programs/job_done/job_done.c \
	programs/job_done/shared_recorder.c programs/job_done/shared_recorder.h
fleetd_fleet_job_done_LDADD = fleetd/agent/libagent.a units/libunits.a base/libbase.a $(SYSTEMD_LIBS) $(NETTLE_LIBS)

# Keeps the lease that units with OnDisconnect=stop are bound to, without fleetd.
libexec_PROGRAMS += fleetd/fleet-lease
fleetd_fleet_lease_SOURCES = \
	programs/lease/cgroup_kill.c programs/lease/cgroup_kill.h \
	programs/lease/keeper.c \
	programs/lease/term.h
fleetd_fleet_lease_LDADD = fleetd/agent/libagent.a units/libunits.a base/libbase.a $(SYSTEMD_LIBS) $(NETTLE_LIBS) -lpthread

# Holds the standard streams of a job of "fleetctl run --pipe", without fleetd.
libexec_PROGRAMS += fleetd/fleet-pipe
fleetd_fleet_pipe_SOURCES = \
	programs/pipe/fd_store.h \
	programs/pipe/relay.c
fleetd_fleet_pipe_LDADD = programs/libprograms.a fleetd/worker/libworker.a fleetd/agent/libagent.a protocol/libprotocol.a \
	base/libbase.a $(PROTOBUF_C_LIBS) $(UV_LIBS) $(SYSTEMD_LIBS)

# Says that this host is there while fleetd does not run. Without libraft: the less it needs, the more can be broken.
libexec_PROGRAMS += fleetd/fleet-stand-in
fleetd_fleet_stand_in_SOURCES = programs/stand_in/stand_in.c
fleetd_fleet_stand_in_LDADD = fleetd/agent/libagent.a fleetd/machine/libmachine.a fleetd/config/libconfig.a \
	raftstore/libraftstore.a raftstore/registry/libregistry.a net/libnet.a protocol/libprotocol.a units/libunits.a \
	pki/libpki.a base/libbase.a \
	$(GNUTLS_LIBS) $(NETTLE_LIBS) $(PROTOBUF_C_LIBS) $(INIH_LIBS) $(UV_LIBS) $(SYSTEMD_LIBS)

# The far end of "fleetctl exec" and "fleetctl port-forward", outside of fleetd's sandbox.
libexec_PROGRAMS += fleetd/fleet-stream
fleetd_fleet_stream_SOURCES = \
	programs/stream/container.c programs/stream/container.h \
	programs/stream/enter.c programs/stream/enter.h \
	programs/stream/exec.c programs/stream/exec.h \
	programs/stream/guard.c programs/stream/guard.h \
	programs/stream/main.c \
	programs/stream/unit.c programs/stream/unit.h \
	programs/stream/user.c programs/stream/user.h
fleetd_fleet_stream_LDADD = $(fleetd_fleet_pipe_LDADD) $(JANSSON_LIBS)
