# SPDX-License-Identifier: Apache-2.0
"""What fleetctl asks of a builder, and what it refuses. Run by test_ctl.py. The lab has the tests with Docker and Podman."""

from __future__ import annotations

import os
import re
import signal
from collections.abc import Mapping, Sequence

from bench import Bench
from test_directories import make, sent
from test_unit_files import lack

CONTAINER = "[Container]\nImage=web.build\n"
BUILD = "[Build]\nSetWorkingDirectory=src\n"
# Prints its input, and fails.
PRINTER = '#!/bin/sh\nprintf "<%s>" "$@"; echo; env | grep -E "^(A|.*TOKEN|LD_AUDIT|FLEET_BUILD.*)="; cat; exit 3\n'


def given(b: Bench, files: Mapping[str, str], architectures: Sequence[str] = ("amd64",), level: int = 14) -> None:
    make(b, {"src/Containerfile": "", "bin/docker": PRINTER, "bin/podman": PRINTER, **files}, level=level)
    lack(b)
    for name in ("docker", "podman"):
        os.chmod(f"{b.folder}/d/bin/{name}", 0o755)
    b.fake.machines = [{"id": str(i) * 32, "hostname": f"node{i}", "metadata": {"podman": "5.4.2", "arch": name}}
                       for i, name in enumerate(architectures)]


def refused(b: Bench, *parts: str, builder: str = "podman", source: str = "d") -> str:
    said = b.expect(["apply", source], 1, "", list(parts), env={"FLEETCTL_BUILDER": f"d/bin/{builder}"})[2]
    assert b.posted() == []
    return said


def test_a_build_file_becomes_the_command(b: Bench) -> None:
    for lines, parts in {
            "": ["<--platform=linux/amd64><--file=d/src/Containerfile><d/src>", "exited with status 3"],
            "SetWorkingDirectory=file\nFile=src/Containerfile": ["<d/src/.>"],
            "SetWorkingDirectory=unit\nFile=src/Containerfile": ["<--file=d/src/Containerfile><d/.>"],
            "File=Containerfile": ["<--file=d/src/Containerfile><d/src>"],
            'BuildArg="A=x y" GIT_TOKEN=t GIT_PW=p': [
                "=A><--build-arg=GIT_TOKEN><--build-arg=GIT_PW>", "\nA=x y\n", "\nGIT_TOKEN=t\n"],
            "BuildArg=LD_AUDIT=a UNSET": ["<--build-arg=LD_AUDIT=a><d/src>"],
            "Label=a=1\nLabel=\nLabel=b=2\nTLSVerify=no": ["Containerfile><--label=b=2><--tls-verify=false>"],
            "Secret=id=a,src=token": ["/d/token>"]}.items():
        given(b, {"web.container": CONTAINER, "web.build": BUILD, "web.build.d/a.conf": f"[Build]\n{lines}\n"})
        assert "\nLD_AUDIT" not in refused(b, *parts)


def test_what_cannot_be_built_is_refused_before_the_builder_runs(b: Bench) -> None:
    for lines, why in {"GlobalArgs=--root=/a": "cannot pass GlobalArgs=", "[Service]\nExecStartPre=make": "ExecStartPre=",
                       "File=%h/a": "specifier", "Network=a.network": "only on the cluster", "File=absent": "cannot read",
                       "SetWorkingDirectory=": "no context", "SetWorkingDirectory=https://hush@example.org/a": "a login",
                       "BuildArg=GOPROXY=http://one,http://a:hush@proxy": "has a password"}.items():
        given(b, {"web.container": CONTAINER, "web.build": f"{BUILD}{lines}\n"})
        said = refused(b, why)
        assert "<build>" not in said and "hush" not in said, said
        b.expect(["verify", "d"], 1, None, [why])
    files = {"web.container": CONTAINER, "web.build": BUILD + "DNS=none\n"}
    given(b, files)
    refused(b, "no equivalent of DNS=", builder="docker")
    refused(b, "not installed", builder="absent")
    b.expect(["verify", "--fatal-warnings", "d"], 0, None, "")
    given(b, files, level=13)
    refused(b, "require fleet 3.2.0")


def test_no_program_runs_before_all_files_are_read(b: Bench) -> None:
    for name, text in {"worker.service": "[Service]\nExecStart=/bin/true\n[X-Fleet]\nReplicas=many\n",
                       "web.container": CONTAINER + "[X-Fleet]\nUpdateWatchSec=soon\n"}.items():
        given(b, {"web.container": CONTAINER, "web.build": BUILD, name: text, ".git/config": "[core]\n",
                  "bin/git": "#!/bin/sh\n: >git-has-run\n"})
        os.chmod(f"{b.folder}/d/bin/git", 0o755)
        env = {"FLEETCTL_BUILDER": "d/bin/podman", "PATH": f"{b.folder}/d/bin:{os.environ['PATH']}"}
        said = b.expect(["apply", "d"], 1, "", [f"d/{name}: "], env=env)[2]
        assert "<build>" not in said and not os.path.exists(f"{b.folder}/git-has-run"), said


def test_the_platform_is_that_of_the_machines_that_fit(b: Bench) -> None:
    for placement, build, part in [("", "", "with amd64 and with arm64"), ("MachineID=node0", "", "<--platform=linux/amd64>"),
                                   ("MachineMetadata=arch=arm64", "", "<--platform=linux/arm64>"),
                                   ("", "Arch=aarch64", "<--platform=linux/aarch64>"), ("", "Arch=s390x", "would run on"),
                                   ("MachineID=node0", "Arch=arm64", "would run on"), ("MachineID=gone", "", "is unknown")]:
        given(b, {"web.container": f"{CONTAINER}[X-Fleet]\n{placement}\n", "web.build": BUILD + build}, ["x86_64", "arm64"])
        refused(b, part)


def test_a_dotenv_in_the_context_is_named(b: Bench) -> None:
    for ignored, warns in {"": True, ".env": False, "**/.env*\r\n": False, "/.env": False, "*\n!.env": True, "a/.env": True,
                           "#.env": True, "!.env\n.*": False}.items():
        given(b, {"web.container": CONTAINER, "web.build": BUILD, "src/.env": "A=1", "src/.env.example": "",
                  "src/.dockerignore": ignored})
        assert refused(b, "<build>").count("to .dockerignore") == warns, ignored


def test_keys_and_git_in_the_context_are_named(b: Bench) -> None:
    key = "-----BEGIN EC PRIVATE KEY-----\nAAAA\n-----END EC PRIVATE KEY-----\n"
    files = {"ci.pem": "-----BEGIN CERTIFICATE-----\n" + key, "deploy/a/id": key.replace("\n", "\r\n"), ".git/config": "",
             "node_modules/tls/test.key": key, "site.crt": "-----BEGIN CERTIFICATE-----\n", "sub/.git": "gitdir: ../.git"}
    for ignored, named in {"": ".git ci.pem deploy/a/id", ".git\n*.pem\ndeploy": "", "*\n!deploy/a": "deploy/a/id",
                           "**/id\n.git/": "ci.pem", "*": ""}.items():
        given(b, {"web.container": CONTAINER, "web.build": BUILD, "src/.dockerignore": ignored,
                  **{f"src/{path}": text for path, text in files.items()}})
        said = refused(b, "<build>")
        assert re.findall(r"add (\S+) to .dockerignore", said) == named.split(), (ignored, said)
        assert said.count("has a private key") == len(named.replace(".git", "").split()), said


def test_a_released_container_is_not_built(b: Bench) -> None:
    container = CONTAINER + "[X-Fleet]\nReleasedBy=ci\n"
    given(b, {"web.container": container, "web.build": BUILD + "ImageTag=localhost/web\n"})
    refused(b, "name an image in a registry")
    given(b, {"web.container": container, "web.build": BUILD + "ImageTag=example.org/web:1\n"})
    b.expect(["apply", "--no-block", "d"], 0, None, ["is not built"])
    assert "Image=example.org/web:1" in sent(b)["web.service"][1]


def composed(b: Bench, build: str, *parts: str, more: str = "", ignored: str = "") -> str:
    given(b, {"compose.yaml": f"name: shop\nservices:\n  web:\n    image: acme/app\n    build: {{context: src, {build}}}\n"
                              f"{more}\n"
                              "secrets: {a: {file: src/keys/a}, b: {environment: TOKEN}, c: {environment: UNSET}}\n",
              ".env": "TOKEN=hush\nA='a $b'\n", "src/keys/a": "", "src/.dockerignore": ignored})
    return refused(b, *parts, builder="docker", source="d/compose.yaml")


def test_a_compose_build_becomes_the_command(b: Bench) -> None:
    for build, parts in {
            "target: app, no_cache: true, pull: false": ["<--no-cache><--target=app><d/src>", "line 3: service web"],
            "args: [A, UNSET]": ["<--build-arg=A><d/src>", "\nA=a $b\n"],
            "dockerfile_inline: FROM scratch": ["<--file=->", "FROM scratch"],
            "secrets: [a, {source: b, target: npm}]": ["=id=a,src=d/src/keys/a><--secret=id=npm,env=", "SECRET_1=hush"],
            "ssh: [default], extra_hosts: [a=10.0.0.1]": ["<--add-host=a:10.0.0.1><--ssh=default>"],
            "additional_contexts: {up: ..}": ["<--build-context=up=d/..>", "outside of the project"],
            "ulimits: {nofile: {soft: 1, hard: 2}}, labels: {a: b}": ["<--label=a=b><--ulimit=nofile=1:2>"]}.items():
        assert "acme/app" not in composed(b, build, *parts)
    for ignored, warns in {"": True, "keys/": False, "**/a": False, "a": True}.items():
        assert ("add keys/a to .dockerignore" in composed(b, "", "<build>", ignored=ignored)) == warns, ignored
    composed(b, "", "another build has failed", more="  worker: {image: 'docker.io/acme/app:latest'}")


def test_a_compose_build_is_refused_with_its_line(b: Bench) -> None:
    for build, more, why in [
            ("cache_to: [a]", "", "compose.yaml: line 5"), ("privileged: true", "", "cannot pass privileged"),
            ("platforms: [linux/amd64, linux/arm64]", "", '"platform: linux/amd64"'), ("secrets: [c]", "", "UNSET"),
            ("additional_contexts: {a: 'service:b'}", "", "cannot pass service:b"),
            ("", "    profiles: [dev]\n  worker: {image: acme/app}", "profile is not active"),
            ("", "  worker: {build: {dockerfile_inline: FROM acme/app}}", "built from the image of web"),
            ("", "  worker: {build: src, x-fleet: {ReleasedBy: ci}}", "image: REGISTRY")]:
        assert "<build>" not in composed(b, build, why, more=more)


def test_an_interrupted_build_leaves_no_directory(b: Bench) -> None:
    given(b, {"compose.yaml": "name: shop\nservices: {web: {build: src}}\n", "tmp/kept": "",
              "bin/docker": "#!/bin/sh\nls $TMPDIR; kill -TERM $PPID; exec sleep 100\n"})
    b.expect(["apply", "d/compose.yaml"], -signal.SIGTERM, "", ["fleet-compose-"],
             env={"FLEETCTL_BUILDER": "d/bin/docker", "TMPDIR": f"{b.folder}/d/tmp"})
    assert os.listdir(f"{b.folder}/d/tmp") == ["kept"]
