# SPDX-License-Identifier: Apache-2.0
"""A headless Chromium, driven through its DevTools protocol on a pipe; and "fleetctl dashboard" for it to visit.

    with Dashboard(build, socket) as dashboard, Browser() as browser:
        tab = browser.open(dashboard.link)
        tab.wait_text("No known problems")

Both run on this machine, outside the lab's hosts, and use only its loopback interface.
"""

from __future__ import annotations

import base64
import itertools
import json
import os
import select
import shutil
import subprocess
import tempfile
from collections.abc import Callable
from pathlib import Path
from typing import Any

import patience
from kernel import wait_until
from testing import NotHere

DEADLINE_S = 30
FLAGS = ("--headless", "--remote-debugging-pipe", "--disable-gpu", "--disable-quic", "--no-first-run", "--hide-scrollbars",
         "--disable-background-networking", "--disable-component-update", "--disable-sync", "--disable-extensions",
         "--no-proxy-server", "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1")
KEY_CODES = {"Enter": 13, "Escape": 27, "Tab": 9, "ArrowLeft": 37, "ArrowDown": 40}


class Dashboard:
    """fleetctl dashboard for the fleetd behind a socket."""

    def __init__(self, build: Path, socket: Path, *options: str) -> None:
        self.process = subprocess.Popen([build / "fleetctl/fleetctl", f"--endpoint=unix://{socket}", "dashboard", *options],
                                        stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        assert self.process.stdout is not None
        self.link = self.process.stdout.readline().strip()
        assert self.link, self.process.communicate()[1]
        self.origin = self.link.split("/#")[0]

    def __enter__(self) -> Dashboard:
        return self

    def __exit__(self, *_: object) -> None:
        self.process.kill()
        self.process.communicate()


class Browser:
    def __init__(self) -> None:
        program = shutil.which("chromium")
        if program is None:
            raise NotHere("Chromium is not installed (tools/setup dashboard)")
        self.profile = tempfile.mkdtemp(prefix="fleet-browser-")
        self.faults: list[str] = []  # Uncaught exceptions and violations of the content security policy, in any tab.
        self._ids = itertools.count(1)
        self._unread = b""
        as_root = ["--no-sandbox"] if os.geteuid() == 0 else []  # Chromium refuses to start as root otherwise.
        # Chromium reads the descriptor 3 and writes to 4.
        self.process = subprocess.Popen(["sh", "-c", 'exec "$@" 3<&0 4>&1 </dev/null >/dev/null', "sh", program, *FLAGS, *as_root,
                                         f"--user-data-dir={self.profile}", "about:blank"], bufsize=0,
                                        stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL,
                                        env=os.environ | {"HOME": self.profile, "TMPDIR": self.profile})

    def __enter__(self) -> Browser:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        try:
            self.process.communicate(timeout=DEADLINE_S)  # It ends when its pipe closes.
        except subprocess.TimeoutExpired:
            self.process.kill()
            self.process.communicate()
        shutil.rmtree(self.profile, ignore_errors=True)
        assert kind is not None or not self.faults, self.faults

    def _receive(self) -> dict[str, Any]:
        assert self.process.stdout is not None
        while b"\0" not in self._unread:
            is_ready = select.select([self.process.stdout], [], [], 2 * DEADLINE_S * patience.FACTOR)[0]
            data = os.read(self.process.stdout.fileno(), 1 << 20) if is_ready else b""
            if not data:
                raise RuntimeError("Chromium does not answer")
            self._unread += data
        message, _, self._unread = self._unread.partition(b"\0")
        return dict(json.loads(message))

    def call(self, method: str, session: str | None = None, **params: Any) -> Any:
        assert self.process.stdin is not None
        request = {"id": next(self._ids), "method": method, "params": params} | ({"sessionId": session} if session else {})
        self.process.stdin.write(json.dumps(request).encode() + b"\0")
        while (message := self._receive()).get("id") != request["id"]:
            event = message.get("params", {})
            if message.get("method") == "Runtime.exceptionThrown" or event.get("entry", {}).get("source") == "security":
                self.faults.append(json.dumps(event)[:1000])
        assert "error" not in message, (method, message["error"])
        return message["result"]

    def open(self, url: str, *, window: bool = False, script: str = "") -> Tab:
        """A new tab hides the others, and a new window does not. 'script' runs before each page."""
        tab = Tab(self, self.call("Target.createTarget", url="about:blank", newWindow=window)["targetId"])
        tab.call("Page.addScriptToEvaluateOnNewDocument", source=script)
        tab.resize(1280, 800)
        tab.call("Page.navigate", url=url)
        return tab


class Tab:
    def __init__(self, browser: Browser, target: str) -> None:
        self.browser = browser
        self.session = browser.call("Target.attachToTarget", targetId=target, flatten=True)["sessionId"]
        for domain in ("Page", "Runtime", "Log"):
            self.call(f"{domain}.enable")

    def call(self, method: str, **params: Any) -> Any:
        return self.browser.call(method, self.session, **params)

    def evaluate(self, expression: str) -> Any:
        result = self.call("Runtime.evaluate", expression=expression, returnByValue=True, awaitPromise=True)
        assert "exceptionDetails" not in result, (expression[:200], result["result"].get("description"))
        return result["result"].get("value")

    def wait(self, expression: str, accept: Callable[[Any], Any] = bool, deadline_s: float = DEADLINE_S) -> Any:
        return wait_until(lambda: self.evaluate(expression), deadline_s, expression, accept=accept)

    def texts(self, selector: str) -> list[str]:
        return list(self.evaluate(f"[...document.querySelectorAll({json.dumps(selector)})].map((one) => one.innerText)"))

    def wait_text(self, text: str, selector: str = "main") -> None:
        wait_until(lambda: self.texts(selector), DEADLINE_S, f"{text!r} in {selector}",
                   accept=lambda texts: any(text in one for one in texts))

    def wait_loaded(self) -> None:
        self.wait("Boolean(document.querySelector('h1')) && !document.querySelector('[aria-busy]')")

    def wait_frame(self) -> None:
        self.evaluate("new Promise((done) => setTimeout(() => requestAnimationFrame(() => requestAnimationFrame(done))))")

    def visit(self, fragment: str) -> None:
        """Goes to another address within the page, and waits until it has all its data."""
        self.evaluate(f"location.hash = {json.dumps(fragment)}")
        self.wait_frame()
        self.wait_loaded()

    def click(self, selector: str, text: str = "") -> None:
        """Clicks with the mouse on the first such element that has the text."""
        wait_until(lambda: self._try_click(selector, text), DEADLINE_S, f"a click on {text!r} in {selector}")

    def _try_click(self, selector: str, text: str) -> bool:
        """New data can move the element before the click arrives. The page does not see a click that misses."""
        x, y = self.wait(f"""{{
            const one = [...document.querySelectorAll({json.dumps(selector)})]
                .find((element) => element.innerText.includes({json.dumps(text)}));
            one?.scrollIntoView({{block: "center"}});
            const box = one?.getClientRects()[0];
            window.labClick ??= {{handleEvent(event) {{
                this.hit = this.target.contains(event.target);
                if (!this.hit) {{ event.preventDefault(); event.stopImmediatePropagation(); }}
            }}}};
            Object.assign(labClick, {{target: one, hit: false}});
            if (box) addEventListener("click", labClick, {{capture: true, once: true}});
            box && [box.x + box.width / 2, box.y + box.height / 2] }}""")
        for kind in ("mousePressed", "mouseReleased"):
            self.call("Input.dispatchMouseEvent", type=kind, x=x, y=y, button="left", clickCount=1)
        return bool(self.evaluate("labClick.hit"))

    def press(self, *keys: str) -> None:
        """Each key is a character, or one of KEY_CODES."""
        for key in keys:
            text = key if len(key) == 1 else "\r" if key == "Enter" else ""
            self.call("Input.dispatchKeyEvent", type="keyDown", key=key, text=text, windowsVirtualKeyCode=KEY_CODES.get(key, 0))
            self.call("Input.dispatchKeyEvent", type="keyUp", key=key, windowsVirtualKeyCode=KEY_CODES.get(key, 0))

    def resize(self, width: int, height: int) -> None:
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False)

    def set_scheme(self, scheme: str) -> None:
        self.call("Emulation.setEmulatedMedia", features=[{"name": "prefers-color-scheme", "value": scheme}])

    def screenshot(self, path: Path) -> None:
        path.write_bytes(base64.b64decode(self.call("Page.captureScreenshot")["data"]))
