# Who this host is: ids, certificate, member file.
noinst_LIBRARIES += fleetd/machine/libmachine.a
fleetd_machine_libmachine_a_SOURCES = \
	fleetd/machine/credentials.c fleetd/machine/credentials.h \
	fleetd/machine/data_lock.c fleetd/machine/data_lock.h \
	fleetd/machine/identity.c fleetd/machine/identity.h \
	fleetd/machine/known_members.c fleetd/machine/known_members.h \
	fleetd/machine/interfaces.c fleetd/machine/interfaces.h \
	fleetd/machine/last_ip.c fleetd/machine/last_ip.h \
	fleetd/machine/learn_members.c \
	fleetd/machine/local_machine.c fleetd/machine/local_machine.h \
	fleetd/machine/member_file.c fleetd/machine/member_file.h \
	fleetd/machine/podman_version.c fleetd/machine/podman_version.h \
	fleetd/machine/registration.c \
	fleetd/machine/state.h
