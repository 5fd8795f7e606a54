# SPDX-License-Identifier: Apache-2.0
"""Power cuts that lose the page cache of a host that is no virtual machine.

The host's disks are on an ext4 of their own. The cut shuts that file system down, without a flush of its data or its journal.
"""

from __future__ import annotations

import fcntl
import struct
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from typing import TYPE_CHECKING

from kernel import REMOVE_DEADLINE_S, wait_until

if TYPE_CHECKING:
    from host import Host

EXT4_IOC_SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2
# The image needs no barriers, because this machine's page cache outlives the cut. So does the host's log, to explain failures.
MOUNT = "mount -o loop,commit=600,noinit_itable,nobarrier $0.img $0; mkdir -p $0/journal; mount --bind $0.journal $0/journal"


def _in_keeper(host: Host, script: str) -> str:
    return subprocess.check_output(["nsenter", f"--mount=/proc/{host.lab.keeper_pid}/ns/mnt", "sh", "-ec", script, host.own_dir],
                                   text=True)


def give_own_disk(host: Host) -> None:
    """The host must be off."""
    _in_keeper(host, "mke2fs -q -t ext4 -E lazy_journal_init $0.img 6G; mv $0/journal $0.journal; mv $0 $0.old; mkdir $0; "
                     f"{MOUNT}; cp -a $0.old/. $0; rm -r $0.old; sync -f $0")


def has_own_disk(host: Host) -> bool:
    return host.dir.stat().st_dev != host.dir.parent.stat().st_dev


@contextmanager
def dropped(host: Host) -> Iterator[None]:
    """The block kills the frozen host. Its disk is cut before that, because the end of the host's mounts would sync it."""
    if not has_own_disk(host):
        yield
        return
    witness = host.dir / "unsynced"
    with open(witness, "wb", buffering=0) as file:
        file.write(b"x")
        fcntl.ioctl(file, EXT4_IOC_SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))
    yield
    _in_keeper(host, "umount -cl $0")
    wait_until(lambda: not _in_keeper(host, "losetup -j $0.img"), REMOVE_DEADLINE_S, f"the disk of {host.name} to be detached")
    _in_keeper(host, MOUNT)
    assert not witness.exists() or witness.read_bytes() != b"x"
    witness.unlink(missing_ok=True)
