# SPDX-License-Identifier: Apache-2.0
"""The upload of a large file on a slow link, with a proxy, a second host or a lapsed reservation. Run by test_ctl.py."""

from __future__ import annotations

import ctypes
import hashlib
import random
import time
from collections.abc import Callable

from bench import Bench
from fake_fleetd import Fake, Handler, Json
from test_laptop import other_host
from test_unit_files import USES_CONF

MIB = 1024 * 1024
LINK_S = 0.05  # fleetctl compresses if a request takes more than 21 ms.
SLOW_LINK_S = 0.5  # It sends plain pieces if compression is slower than the link. Even a busy computer outruns this one.
RENEW_S = 5.1  # Then fleetctl renews its reservation.


def text(size: int, seed: int = 1) -> bytes:
    """It shrinks to about a half."""
    return random.Random(seed).randbytes(size).translate(b"0123456789abcdef" * 16)


def decompress(frame: bytes, size: int) -> bytes:
    plain = ctypes.create_string_buffer(size)
    assert ctypes.CDLL("libzstd.so.1").ZSTD_decompress(plain, ctypes.c_size_t(size), frame, ctypes.c_size_t(len(frame))) == size
    return plain.raw


class Store:
    """The file store of a pretend fleetd. 'meddle' sees each piece with bytes first, and returns whether it has dealt with it."""

    def __init__(self, fake: Fake, can_decompress: bool = True, meddle: Callable[[Handler], bool] = lambda _: False) -> None:
        self.can_decompress, self.meddle = can_decompress, meddle
        self.files: dict[str, bytes] = {}
        self.is_reserved = False
        self.link_s = LINK_S
        self.pieces: list[tuple[int, bool]] = []  # The size of each that has arrived, and whether it is compressed.
        fake.on("GET", "/level", json={"level": 15})
        fake.on("POST", "/units", json={"version": 9, "units": []})
        fake.on("POST", "/missing-files", json={"missing": []})
        fake.on("POST", "/file-store", call=self.reserve)
        fake.on("POST", "/uploads", handle=self.upload)

    def reserve(self, body: Json) -> Json:
        self.is_reserved = True
        return {"pending": [file | {"state": "missing"} for file in body["files"]
                            if hashlib.sha256(self.files.get(file["sha256"], b"")).hexdigest() != file["sha256"]]}

    def upload(self, h: Handler, body: Json) -> None:
        time.sleep(self.link_s)
        if h.piece:
            self.pieces.append((len(h.piece), "uncompressedSize" in body))
            if self.meddle(h):
                return
        if not self.is_reserved:
            return h.reply(409, {"error": {"code": 409, "reason": "not-reserved", "message": "the file has no reservation"}})
        file = self.files.get(body["sha256"], b"")
        if body["offset"] == len(file):
            file += decompress(h.piece, body["uncompressedSize"]) if "uncompressedSize" in body else h.piece
        self.files[body["sha256"]], missing = file, body["size"] - len(file)
        h.reply(200, {"offset": len(file), "complete": missing == 0, "wanted": min(missing, MIB),
                      **({"canDecompress": True, "missing": missing} if self.can_decompress else {})})


def apply(b: Bench, files: list[bytes], *options: str, code: int = 0) -> str:
    b.file("d/web.service", USES_CONF)
    for number, file in enumerate(files):
        b.file(f"d/conf/{number}", file)
    return b.expect([*options, "apply", "--no-block", "d"], code, None, None)[2]


def releases(b: Bench) -> list[Json]:
    return [body for body in b.posted() if not body.get("dryRun")]


def proxy(limit: int) -> Callable[[Handler], bool]:
    def refuse(h: Handler) -> bool:
        if int(h.headers["Content-Length"]) <= limit:
            return False
        h.reply(413, raw=b"<html>Request Entity Too Large</html>")
        return True

    return refuse


def test_uploads_fall_back_to_pieces_that_a_proxy_accepts(b: Bench) -> None:
    files = [text(9 * MIB), text(7 * MIB, 2)]
    store = Store(b.fake, meddle=proxy(MIB + 1024))
    assert ", compressed" in apply(b, files)
    assert sorted(store.files.values()) == sorted(files) and sum(size > MIB for size, _ in store.pieces) == 1, store.pieces


def test_uploads_fail_if_a_proxy_refuses_the_smallest_pieces(b: Bench) -> None:
    store = Store(b.fake, meddle=proxy(MIB // 2))
    assert "status 413" in apply(b, [text(3 * MIB)], code=1)
    assert len(store.pieces) == 1 and releases(b) == [], store.pieces


def test_uploads_are_plain_for_an_older_host_after_a_lost_renewal(b: Bench) -> None:
    def vanish(h: Handler) -> bool:
        time.sleep(RENEW_S)
        new.rules.insert(0, {"method": "POST", "path": "/file-store", "times": None, "stale": None, "close": True})
        return False

    file = text(3 * MIB)
    with other_host(b, cluster="aa", session=True) as (new, option):
        first, second = Store(new, meddle=vanish), Store(b.fake, can_decompress=False)
        second.is_reserved = True
        apply(b, [file], option)
    assert [is_compressed for _, is_compressed in first.pieces] == [True], first.pieces
    assert list(second.files.values()) == [file] and not any(is_compressed for _, is_compressed in second.pieces), second.pieces


def test_uploads_are_plain_for_an_older_host_after_a_lost_poll(b: Bench) -> None:
    """The first request for a small file has all its bytes."""
    def vanish(h: Handler) -> bool:
        new.rules.insert(0, {"method": "POST", "path": "/file-store", "times": None, "stale": None, "close": True})
        return False

    files = [text(MIB - 1), text(MIB - 1, 2)]
    with other_host(b, cluster="aa", session=True) as (new, option):
        first, second = Store(new, meddle=vanish), Store(b.fake, can_decompress=False)
        apply(b, files, option)
    assert first.pieces[-1][1] and sorted(second.files.values()) == sorted(files), first.pieces
    assert not any(is_compressed for _, is_compressed in second.pieces), second.pieces


def test_uploads_outlast_their_reservation(b: Bench) -> None:
    """The host may have deleted the partial file, too."""
    def lapse(h: Handler) -> bool:
        if len(store.pieces) == 2:
            store.is_reserved = False
            store.files = store.files if keeps_part else {}
        return False

    file = text(8 * MIB)
    for keeps_part in (True, False):
        b.clean()
        store = Store(b.fake, meddle=lapse)
        store.link_s = SLOW_LINK_S
        apply(b, [file])
        assert list(store.files.values()) == [file] and len(releases(b)) == 1 and store.pieces[-1][1], store.pieces
        accepted = sum(size for size, _ in store.pieces) - store.pieces[1][0]
        assert (accepted < len(file) // 2 + store.pieces[0][0] // 2) == keeps_part, store.pieces
