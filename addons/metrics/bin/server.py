# SPDX-License-Identifier: Apache-2.0
"""A TCP server in the background, with a thread for each client."""

import socket
import threading
from collections.abc import Callable
from contextlib import suppress

CLIENTS_MAX = 64
IDLE_S = 120


def start(host: str, port: int, serve: Callable[[socket.socket], object]) -> int:
    """Returns the port. The host "" means all addresses."""
    both = not host and socket.has_dualstack_ipv6()
    listener = socket.create_server((host, port), family=socket.AF_INET6 if both else socket.AF_INET, dualstack_ipv6=both)
    slots = threading.Semaphore(CLIENTS_MAX)

    def serve_next() -> None:
        with slots, suppress(OSError):
            try:
                connection, _ = listener.accept()
            finally:
                threading.Thread(target=serve_next, daemon=True).start()
            with connection:
                connection.settimeout(IDLE_S)
                serve(connection)

    threading.Thread(target=serve_next, daemon=True).start()
    return int(listener.getsockname()[1])
