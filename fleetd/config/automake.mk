# fleet.conf and the command line.
noinst_LIBRARIES += fleetd/config/libconfig.a
fleetd_config_libconfig_a_SOURCES = \
	fleetd/config/command_line.c fleetd/config/command_line.h \
	fleetd/config/config.c fleetd/config/config.h \
	fleetd/config/load.c \
	fleetd/config/syntax.c fleetd/config/syntax.h
