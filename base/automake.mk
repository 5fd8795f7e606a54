# Small things that every directory uses. libc only.
noinst_LIBRARIES += base/libbase.a
base_libbase_a_SOURCES = \
	base/alloc.c base/alloc.h \
	base/architecture.c base/architecture.h \
	base/budget.c base/budget.h \
	base/bridge.c base/bridge.h \
	base/cleanup.h \
	base/directory.c base/directory.h \
	base/disk_space.c base/disk_space.h \
	base/err.c base/err.h \
	base/file.c base/file.h \
	base/hash_free.h \
	base/heap.c base/heap.h \
	base/hex.c base/hex.h \
	base/hostname.c base/hostname.h \
	base/ini_limits.c base/ini_limits.h \
	base/libexec.c base/libexec.h \
	base/listen.c base/listen.h \
	base/log.c base/log.h \
	base/name_index.c base/name_index.h \
	base/name_map.c base/name_map.h \
	base/name_servers.c base/name_servers.h \
	base/name_set.c base/name_set.h \
	base/network.c base/network.h \
	base/numbering.c base/numbering.h \
	base/ordered.c base/ordered.h \
	base/origin.c base/origin.h \
	base/parse.c base/parse.h \
	base/pattern.c base/pattern.h \
	base/podman_generator.c base/podman_generator.h \
	base/podman_runtime.c base/podman_runtime.h \
	base/size.c base/size.h \
	base/shared_texts.c base/shared_texts.h \
	base/socket_table.c base/socket_table.h \
	base/str.c base/str.h \
	base/times.c base/times.h \
	base/utf8.c base/utf8.h
