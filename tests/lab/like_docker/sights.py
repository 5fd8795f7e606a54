# SPDX-License-Identifier: Apache-2.0
"""What one process sees: of itself, of its files, and of the network. Each function returns texts by aspect and subject."""

from __future__ import annotations

import math
import re
import signal
from collections.abc import Iterable

from like_docker.case import Service
from like_docker.probes import Process
from like_docker.programs import split_listener

Sights = dict[tuple[str, str], str]

STATUS = {"Uid": "user", "Gid": "group", "Umask": "umask", "NoNewPrivs": "no new privileges"}
CAPABILITIES = ("chown dac_override dac_read_search fowner fsetid kill setgid setuid setpcap linux_immutable net_bind_service "
                "net_broadcast net_admin net_raw ipc_lock ipc_owner sys_module sys_rawio sys_chroot sys_ptrace sys_pacct "
                "sys_admin sys_boot sys_nice sys_resource sys_time sys_tty_config mknod lease audit_write audit_control "
                "setfcap").split()
# The runtime's own mounts: the kernel's file systems, the files of the resolver, and the program of "init".
RUNTIME_MOUNTS = re.compile(r"/(proc|sys|dev(?!/shm$))(/.*)?|/etc/(hosts|hostname|resolv\.conf)|.*/(docker|podman)-init"
                            r"|/run/(\.containerenv|notify)")
# Not those of job control, which the two programs of "init" treat differently.
SIGNALS = sorted(set(signal.Signals) - {signal.SIGTSTP, signal.SIGTTIN, signal.SIGTTOU})
CONTAINER_ID = re.compile(r"[0-9a-f]{12}")
TIMEOUTS_S = {"tcp": 20, "udp": 3}
FAILURES = {"ENOENT": "unknown name", "ECONNREFUSED": "no connection", "EHOSTUNREACH": "no connection",
            "ENETUNREACH": "no connection", "EINPROGRESS": "no connection", "EAGAIN": "no answer",
            "ECONNRESET": "closed at once", "": "closed at once"}


def without_id(text: str) -> str:
    return "the container's id" if CONTAINER_ID.fullmatch(text) else text


def of_user(process: Process) -> Sights:
    status = dict(line.split(":", 1) for line in process.ask("read", "/proc/self/status").splitlines())
    effective, ignored = int(status["CapEff"], 16), int(status["SigIgn"], 16) | int(status["SigBlk"], 16)
    groups = sorted({status["Gid"].split()[1], *status["Groups"].split()})
    return ({("user", subject): " ".join(dict.fromkeys(status[key].split())) for key, subject in STATUS.items()}
            | {("capability", name): "effective" for bit, name in enumerate(CAPABILITIES) if effective >> bit & 1}
            | {("user", "all groups"): " ".join(groups),
               ("process", "is the first"): str(status["Pid"].strip() == "1"),
               ("process", "ignores"): " ".join(each.name for each in SIGNALS if ignored >> (each - 1) & 1)})


def describe_tmpfs(options: str) -> str:
    """The size is rounded to a power of two, because one runtime counts 64 MB, and the other one 64 MiB."""
    size = re.search(r"size=(\d+)k", options)
    return (" tmpfs" + (" noexec" if "noexec" in options.split(",") else "")
            + (f" of {2 ** round(math.log2(int(size[1])))} KiB" if size else ""))


def of_mounts(process: Process) -> Sights:
    sights = {}
    for line in process.ask("read", "/proc/self/mountinfo").splitlines():
        (*_, target, options), (kind, _, more) = line.split()[:6], line.partition(" - ")[2].split()
        if RUNTIME_MOUNTS.fullmatch(target):
            continue
        # A file's mount may be on any file system of the host, so only a directory counts as a tmpfs.
        is_memory = kind == "tmpfs" and line.split()[3] == "/"
        sights["mount", target] = options[:2] + (describe_tmpfs(f"{options},{more}") if is_memory else "")
    return sights


def of_itself(service: Service, process: Process) -> Sights:
    rows = process.ask("read", "/proc/self/limits").splitlines()
    limits = {row[:26].strip(): " ".join(row[26:].split()[:2]) for row in rows}
    return (of_user(process) | of_mounts(process)
            | {("variable", name): without_id(value) for name, value in process.variables.items()}
            | {("limit", name): limits[name] for name in service.script.limits}
            | {("address", name): process.ask("resolve", name) for name in service.script.resolves}
            | {("process", "arguments"): repr(process.arguments),
               ("process", "directory"): process.ask("readlink", "/proc/self/cwd"),
               ("process", "has a terminal"): str(process.ask("readlink", "/proc/self/fd/1").startswith("/dev/pts/")),
               ("host name", ""): without_id(process.ask("read", "/proc/sys/kernel/hostname").strip())})


def of_files(service: Service, process: Process) -> Sights:
    sights = {}
    for path in service.script.reads + service.script.writes:
        content = process.ask("read", path)
        entries = sorted(set(content.split("\0")) - {"", ".", "..", ".containerenv"})
        sights["owner and mode", path] = process.ask("stat", path)
        sights["content", path] = " ".join(entries) if "\0" in content else content
    return sights


def of_writing(service: Service, process: Process, name: str) -> Sights:
    """Writes the file 'name' into each directory."""
    return {("write", path): process.ask("append", f"{path}/{name}", "written") or "done" for path in service.script.writes}


def of_reach(process: Process, names: Iterable[str], listeners: Iterable[str], aspect: str = "reach") -> Sights:
    sights = {}
    for _, port, protocol in map(split_listener, listeners):
        for name in names:
            answer = process.ask("reach", name, port, protocol, TIMEOUTS_S[protocol])
            seen = FAILURES.get(answer, answer)
            # A sender of UDP cannot count on a refusal.
            sights[aspect, f"{name}:{port}/{protocol}"] = "no answer" if (protocol, seen) == ("udp", "no connection") else seen
    return sights
