# What leaves a process: messages, limits, the format of a backup.
noinst_LIBRARIES += protocol/libprotocol.a
protocol_libprotocol_a_SOURCES = \
	protocol/api_headers.h protocol/api_reasons.h \
	protocol/backup_file.c protocol/backup_file.h \
	protocol/base64.c protocol/base64.h \
	protocol/bundle.h \
	protocol/channel.c protocol/channel.h \
	protocol/chunks.c protocol/chunks.h \
	protocol/file_limits.h \
	protocol/data_query.h \
	protocol/disk_uses.h \
	protocol/decode.c protocol/decode.h \
	protocol/history.c protocol/history.h \
	protocol/host_findings.h \
	protocol/lease_stops.h \
	protocol/limits.h \
	protocol/log_text.c protocol/log_text.h \
	protocol/message.h \
	protocol/service_ranges.c protocol/service_ranges.h \
	protocol/metrics_port.h \
	protocol/pipe.h \
	protocol/console.h \
	protocol/container_trial.h \
	protocol/contacts.h \
	protocol/port_check.h \
	protocol/unit_log.c protocol/unit_log.h \
	protocol/upload_limits.h \
	protocol/url_probe.h \
	protocol/variables_file.c protocol/variables_file.h \
	protocol/move_task.h \
	protocol/private_ports.c protocol/private_ports.h \
	protocol/record_queue.c protocol/record_queue.h \
	protocol/report_pieces.c protocol/report_pieces.h \
	protocol/share_values.c protocol/share_values.h \
	protocol/watch.c protocol/watch.h \
	protocol/wire.c protocol/wire.h
protocol_libprotocol_a_SOURCES += protocol/fleet.proto
nodist_protocol_libprotocol_a_SOURCES = protocol/fleet.pb-c.c protocol/fleet.pb-c.h
BUILT_SOURCES += protocol/fleet.pb-c.h
CLEANFILES += protocol/fleet.pb-c.c protocol/fleet.pb-c.h

protocol/fleet.pb-c.h: protocol/fleet.proto
	$(AM_V_GEN)$(MKDIR_P) protocol && $(PROTOC_C) --c_out=. -I$(top_srcdir) $(top_srcdir)/protocol/fleet.proto
protocol/fleet.pb-c.c: protocol/fleet.pb-c.h
