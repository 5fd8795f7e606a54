# SPDX-License-Identifier: Apache-2.0
"""tools/release in a small repository, with a fake tools/package. test_portable.py and test_packages.py test the real one."""

from __future__ import annotations

from fleet import TOP
from lab import Lab
from testing import lab_test

TOPIC = "packages"
FILES = {
    ".gitignore": "/build-*\n",
    "configure.ac": "AC_INIT([fleet], [9.1.0])\n",
    "CHANGELOG.md": "## 9.1.0 (not released), feature level 40\n",
    "raftstore/registry/feature_level.h": "#define FEATURE_LEVEL 40u\n",
    "tests/lab/year/expected.py": "EXPECTED: list[Expected] = [fault]\n",
    "tools/package": '#!/bin/sh\nmkdir -p "$3" && echo "$@" >"$3/package$1" && [ "$1" != "$BROKEN" ]\n',
}
COMMIT = "git add . && git commit -qm step"


@lab_test(tier="long", hosts=1)
def test_only_a_complete_release_is_tagged(lab: Lab) -> None:
    def run(command: str, status: int = 0) -> str:
        result = host.run(["sh", "-c", f"cd /root/fleet && {command}"], check=False)
        assert result.returncode == status, result
        return result.stdout + result.stderr

    [host] = lab.hosts
    for name, text in FILES.items():
        host.write(f"/root/fleet/{name}", text, 0o755)
    run(f"git init -q && git config user.name test && git config user.email test@fleet.invalid && {COMMIT}")
    host.install(TOP / "tools/release", "/root/fleet/tools/release")
    assert "uncommitted changes" in run("tools/release", 1)
    assert "CHANGELOG.md lacks" in run(f"{COMMIT} && tools/release", 1)
    assert "no sample data" in run(f"sed -i 's/not released/2030-01-02/' CHANGELOG.md && {COMMIT} && tools/release", 1)
    assert "expected failures" in run("mkdir -p tests/data/store-40 && tools/release", 1)
    run(f"sed -i s/fault// tests/lab/year/expected.py && {COMMIT} && tools/release --check && test ! -e build-release")
    run("BROKEN=--arch=arm64 tools/release", 1)
    assert run("git tag") == ""

    run("tools/release")
    assert run("cd build-release/9.1.0 && sha256sum --check SHA256SUMS").count(": OK\n") == 5
    assert run("cat build-release/9.1.0/SHA256SUMS") in run("git cat-file tag v9.1.0")
    assert "released already" in run("tools/release", 1)
