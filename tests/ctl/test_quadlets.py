# SPDX-License-Identifier: Apache-2.0
"""Podman's Quadlet files: what fleetctl reads, refuses and sends, and under which names. Run by test_ctl.py."""

from __future__ import annotations

from collections.abc import Mapping

from bench import Bench
from test_directories import make, sent
from test_unit_files import TAKE_FILES, lack, manifest_of, sha, uploaded

WEB = "[Container]\nImage=example.org/web:1\n"
DIGEST = "sha256:" + "a" * 64
POD = {"shop@.pod": "[Pod]\nPublishPort=80:80\n[X-Fleet]\nReplicas=2\nUpdateOnFailure=rollback\nOnDisconnect=stop\n",
       "app@.container": WEB + "Pod=shop@%i.pod\nEnvironmentFile=app.env\n[X-Fleet]\nAnnounce=http:80\nNeeds=db cache\n",
       "cache@.container": WEB + "Pod=shop@.pod\n", "app.env": "A=1\n", "other.container": WEB}


def given(b: Bench, files: Mapping[str, str | bytes]) -> None:
    make(b, files, level=10)
    lack(b)


def applied(b: Bench, files: Mapping[str, str | bytes], *args: str) -> dict[str, list[str]]:
    given(b, files)
    b.expect(["apply", "--no-block", *(args or ["d"])], 0, None, "")
    return {name: lines for name, (_, lines) in sent(b).items()}


def store(b: Bench, name: str, file: str, more: str = "", **members: object) -> None:
    b.fake.add(name, f"{WEB}[X-Fleet-Quadlet]\nFile={file}\n{more}", "launched")
    b.fake.units[name].update(quadletFile=file, **members)


def test_a_quadlet_file_is_stored_under_its_service_with_its_drop_ins(b: Bench) -> None:
    files = {"web@.container": "\ufeff" + WEB.replace("\n", "\r\n"), "web@.container.d/a.conf": "[X-Fleet]\nReplicas=2\n",
             "container.d/b.conf": "[Container]\nUser=1\n", "web@.service.d/c.conf": "[Service]\nNice=1\n",
             "db.container": WEB + "ServiceName=store\n", "empty.pod": "[Pod]\n", "manual.pod": "=head1 NAME\n",
             "proxy.service": "[Service]\nExecStart=/bin/p\n[X-Fleet]\nMachineOf=db.container\n"}
    assert applied(b, files) == {
        "web@.service": ["Image=example.org/web:1", "Replicas=2", "User=1", "File=web@.container", "Nice=1"],
        "store.service": ["Image=example.org/web:1", "ServiceName=store", "User=1", "File=db.container"],
        "empty-pod.service": ["File=empty.pod", "Manifest=" + sha(manifest_of({"empty.pod": b"[Pod]\n"}))],
        "proxy.service": ["ExecStart=/bin/p", "MachineOf=store.service"]}


def test_instances_come_from_links_drop_ins_and_the_template(b: Bench) -> None:
    files = {"web@.container": WEB + "Volume=data@%i.volume:/data\nPod=shop@%i.pod\n", "data@.volume": "# Nothing.\n",
             "data@a.volume": "-> data@.volume", "shop@.pod": "[Pod]\n", "shop@a.pod": "-> shop@.pod",
             "web@a.container": "-> web@.container", "web@b.container.d/a.conf": "[Container]\nUser=1\n"}
    units = applied(b, files)
    assert "File=web@a.container" in units["web@a.service"] and {"User=1", "File=web@.container"} <= set(units["web@b.service"])
    assert [line for line in units["shop-pod@a.service"] if line.startswith("Member=")] == ["Member=web@.service"]
    for name in ("d/web@c", "d/web@c.container"):
        b.expect(["start", "--no-block", name], 0, None, "")
        assert "File=web@.container" in sent(b)["web@c.service"][1] and "shop-pod@c.service" in sent(b)


def test_a_volume_file_with_a_source_counts_under_podmans_name(b: Bench) -> None:
    given(b, {"web.container": WEB + "Volume=systemd-a:/a\nMount=type=volume,source=share,dst=/share\nVolume=systemd-c:/c\n",
              "a.volume": "[Volume]\nDevice=/dev/a\n", "b.volume": "[Volume]\nVolumeName=share\nType=nfs\nDevice=x:/\n",
              "c.volume": "[Volume]\nLabel=a=b\n"})
    b.expect(["apply", "--no-block", "d"], 0, None, ["c.volume: ignored"])
    assert sent(b)["web.service"][1][1:4] == ["Volume=a.volume:/a", "Mount=type=volume,source=b.volume,dst=/share",
                                              "Volume=systemd-c:/c"]
    given(b, {"web.container": WEB + "PodmanArgs=-v systemd-a:/a\n", "a.volume": "[Volume]\nDevice=/dev/a\n"})
    assert "a.volume: ignored" not in str(b.expect(["apply", "--no-block", "d"], 0, None, None))
    assert "VolumeName=a.volume systemd-a" in sent(b)["web.service"][1]


def test_verify_advises_no_cycle(b: Bench) -> None:
    given(b, {"app.container": WEB + "Volume=v:/v\n[Unit]\nRequires=db.service\n", "db.container": WEB + "Volume=v:/v\n"})
    assert "MachineOf=app" not in str(b.expect(["verify", "d"], 0, None, ["add MachineOf=db.service"]))


def test_verify_warns_of_a_released_containers_pod_and_volumes(b: Bench) -> None:
    app, bind = WEB + "Pod=shop.pod\n", "[Volume]\nType=none\nOptions=bind\nDevice=/etc\n"
    for pod, own, other, volume, warning in [
            ("Network=host", "", "", "", "shop.pod: Network=host"),
            ("Volume=/etc:/e:ro", "", "", "", "shop.pod: Volume=/etc:/e:ro"),
            ("PodmanArgs=--pid host", "", "", "", "shop.pod: --pid=host"),
            ("PodmanArgs=--share=net,pid", "", "", "", "shop.pod: --share=net,pid"),
            ("Volume=v.volume:/v", "", "", bind, "v.volume: Device=/etc"),
            ("", "Volume=v.volume:/v", "", bind, "v.volume: Device=/etc"),
            ("", "", "Volume=v.volume:/v\nAddDevice=/dev/a", bind, None),
            ("Network=host\nNetwork=", "Volume=v.volume:/v", "", "[Volume]\nType=nfs\nDevice=nas:/v\n", None),
            ("Volume=v.volume:/v", "", "", "[Volume]\nType=cifs\nDevice=//nas/v\n", None)]:
        for client in ("ci", ""):
            given(b, {"shop.pod": f"[Pod]\n{pod}\n", "app.container": f"{app}{own}\n[X-Fleet]\nReleasedBy={client}\n",
                      "other.container": f"{app}{other}\n", **({"v.volume": volume} if volume else {})})
            code, _, err = b.run("verify", "d")
            found = [line for line in err.splitlines() if "reach its host" in line]
            assert code == 0 and len(found) == bool(client and warning), (pod, own, client, err)
            assert all(f"app.container: {warning} lets" in line for line in found), err


def test_verify_refuses_a_cycle(b: Bench) -> None:
    given(b, {f"{unit}.container": f"{WEB}[X-Fleet]\nMachineOf={peer}.service\n" for unit, peer in zip("ab", "ba")})
    b.expect(["verify", "d"], 1, None, ["MachineOf forms a cycle"])


def test_networks_volumes_and_relative_files_travel_with_the_unit(b: Bench) -> None:
    text = WEB + "Volume=data.volume:/data\nVolume=./conf:/etc/web:ro\nNetwork=app.network\nEnvironmentFile=web.env\n"
    travelling = {"app.network": b"[Network]\n", "conf/a": b"a",
                  "data.volume": b"[Volume]\nUser=1\nVolumeName=pg\n", "web.env": b"A=1"}
    for words in (["apply", "--no-block", "d"], ["submit", "d/web.container", "d/data.volume"], ["submit", "d/web"]):
        make(b, {"web.container": text, **travelling, "data.volume": "# comment\n[Volume]\nUser=1\n",
                 "data.volume.d/a.conf": "[Volume]\nVolumeName=pg\n"}, level=10)
        lack(b, manifest_of(travelling), *travelling.values())
        b.expect(words, 0, None, "")
        assert sorted(uploaded(b)) == sorted([manifest_of(travelling), *travelling.values()])
        assert "VolumeName=data.volume pg" in sent(b)["web.service"][1]


def test_a_pod_is_sent_and_changed_as_a_whole(b: Bench) -> None:
    units = applied(b, POD, "d/cache@.container")
    assert sorted(units) == ["app@.service", "cache@.service", "shop-pod@.service"]
    assert {"MachineOf=shop-pod@%i.service", "Replicas=2", "UpdateOnFailure=rollback",
            "OnDisconnect=stop"} <= set(units["cache@.service"])
    assert {"Member=app@.service", "Member=cache@.service", "Needs=db"} <= set(units["shop-pod@.service"])

    def manifests(units: Mapping[str, list[str]]) -> list[str]:
        return [line for lines in units.values() for line in lines if line.startswith("Manifest=")]

    for change in ({"app.env": "A=2\n"}, {"cache@.container": POD["cache@.container"] + "User=1\n"}):
        assert not set(manifests(applied(b, {**POD, **change}, "d/shop@.pod"))) & set(manifests(units))
    scaled = applied(b, {**POD, "shop@.pod": POD["shop@.pod"].replace("=2", "=3")}, "d/shop@.pod")
    assert manifests(scaled) == manifests(units) and "Replicas=3" in scaled["app@.service"]


def test_what_cannot_run_is_refused_with_its_cause(b: Bench) -> None:
    cases = [("web.container", {"web.container": WEB, "web.service": "[Service]\nExecStart=/bin/x\n"}, "are both unit"),
             ("web.container", {"web.container": WEB + "Network=lan.network\n"}, "it needs lan.network, which is not"),
             ("web.container", {"web.container": WEB + "Volume=./data:/data\n", "data/x": ""}, "option ro"),
             ("web.container", {"web.container": WEB + "EnvironmentFile=web.env\n"}, "names web.env: no such file"),
             ("app@.container", {**POD, "shop@.pod": "[Pod]\n[X-Fleet]\nReplicas=2\n"}, "add PublishPort=80:80 to shop@.pod"),
             ("app@.container", {**POD, "app@.container": WEB + "Pod=shop@.pod\n[X-Fleet]\nReplicas=5\n"},
              "move Replicas= to shop@.pod"),
             ("web.kube", {"web.kube": "[Kube]\nYaml=a.yaml\n"}, "does not run .kube files"),
             ("web.build", {"web.build": "[Build]\nImageTag=a\n"}, "does not run .build files")]
    for name, files, why in cases:
        given(b, files)
        for words in TAKE_FILES:
            code, _, err = b.run(*words, f"d/{name}")
            assert code != 0 and why in err and b.posted() == [], (words, name, err)
    given(b, {"compose.yaml": "services:\n"})
    b.expect(["apply", "d"], 1, None, ["name the file itself"])
    b.expect(["start", "d/compose.yaml"], 1, None, ["only apply, diff"])
    given(b, {"data.volume": "[Volume]\n"})
    b.expect(["start", "d/data.volume"], 1, None, ["it is sent with the containers"])


def test_what_is_left_out_or_relies_on_one_host_is_named(b: Bench) -> None:
    shared = WEB + "Network=app.network\n"
    files = {"a.container": shared, "b.container": "[Unit]\nRequires=a.container\n" + shared, "app.network": "[Network]\n"}
    given(b, {**files, "old.volume": "[Volume]\n", "x.image": "[Image]\nImage=x\n", "meson.build": "project('x')\n"})
    err = b.expect(["verify", "d"], 0, None, ["old.volume: ignored: none of the containers", "x.image: ignored: fleet does",
                                              "it shares app.network with a.container", "it requires a.service"])[2]
    assert len(err.splitlines()) == 4, err
    given(b, {"a.container": "[Unit]\nOnFailure=alert@%n.service\n" + WEB, "alert@.container": WEB})
    b.expect(["verify", "d"], 0, None, ["systemd cannot make alert@a.service.service from alert@.container"])
    applied(b, {**files, "b.container.d/a.conf": "[X-Fleet]\nMachineOf=a.container\n"})


def test_every_type_of_unit_is_warned_of_a_required_unit_elsewhere(b: Bench) -> None:
    for name, text in (("k.target", ""), ("k.service", "[Service]\nExecStart=/bin/true\n")):
        given(b, {name: "[Unit]\nRequires=kdb.service\n" + text, "kdb.container": WEB})
        b.expect(["verify", "--fatal-warnings", "d"], 1, None, [f"{name}: it requires kdb.service"])
        given(b, {name: "[Unit]\nRequires=kdb.service\n" + text + "[X-Fleet]\nMachineOf=kdb.service\n", "kdb.container": WEB})
        b.expect(["verify", "--fatal-warnings", "d"], 0, None, "")


def test_two_containers_with_one_name_get_a_warning(b: Bench) -> None:
    given(b, {"a.container": WEB + "ContainerName=%p\n", "b.container": WEB + "ContainerName=a\n"})
    b.expect(["verify", "d"], 0, None, ["b.container: it has the same ContainerName= as a.container"])
    applied(b, {name: WEB + "ContainerName=%p\n" for name in ("a.container", "b.container")})


def test_commands_take_either_name(b: Bench) -> None:
    b.clean()
    store(b, "web.service", "web.container")
    store(b, "store.service", "db.container")
    b.fake.add("plain.service", "[Service]\nExecStart=/bin/x\n")
    b.fake.add("my.pod.service", "[Service]\nExecStart=/bin/mine\n")
    b.expect(["cat", "web.container"], 0, ["File=web.container"], "")
    b.expect(["cat", "db.container"], 0, ["File=db.container"], "")
    b.expect(["cat", "my.pod"], 0, ["/bin/mine"], "")
    b.expect(["destroy", "--no-block", "*.container"], 0, None, None)
    assert sorted(b.fake.units) == ["my.pod.service", "plain.service"]


def test_commands_on_a_pod_reach_its_containers(b: Bench) -> None:
    for words in (["stop", "shop@.pod"], ["restart", "shop-pod@"], ["scale", "shop@.pod=3"], ["start", "shop@.pod"],
                  ["destroy", "shop@.pod"]):
        b.clean()
        store(b, "shop-pod@.service", "shop@.pod", "Member=app@.service\n", replicas=2)
        store(b, "app@.service", "app@.container", replicas=2)
        b.run(words[0], "--no-block", words[1])
        assert [unit["name"] for unit in b.posted()[0]["units"]] == ["shop-pod@.service", "app@.service"], words
    b.fake.add("app@.service", f"{WEB}Pod=shop@.pod\n[X-Fleet]\nMachineOf=shop-pod@%i.service\n"
                               "[X-Fleet-Quadlet]\nFile=app@.container\n")
    b.expect(["scale", "app@=1"], 1, "", ["scale shop@.pod instead"])


def test_an_older_cluster_gets_no_quadlet_file(b: Bench) -> None:
    make(b, {"web.container": WEB}, level=9)
    for words in TAKE_FILES[2:]:
        b.expect([*words, "d/web.container"], 1, None, ["requires fleet 2.10.0"])
    assert b.posted() == []


def test_pull_asks_once_for_each_image_and_its_digest_is_no_difference(b: Bench) -> None:
    given(b, {"web.container": WEB, "twin.container": WEB})
    b.fake.on("POST", "/pull", times=1, json={"machineID": "m", "pending": True})
    b.fake.on("POST", "/pull", json={"machineID": "m", "digest": DIGEST})
    b.expect(["apply", "--no-block", "--pull", "d"], 0, None, ["Pulling example.org/web:1"])
    assert [request[3].get("machineID") for request in b.fake.requests("POST", "/pull")] == [None, "m"]
    assert all(lines[-1] == f"Digest={DIGEST}" for _, lines in sent(b).values())

    store(b, "web.service", "web.container", f"Digest={DIGEST}\n", imageDigest=DIGEST)
    b.expect(["diff", "d/web.container"], 0, "", "")
    b.expect(["submit", "d/web.container"], 0, None, "")


def test_a_printed_digest_counts_only_for_its_tag(b: Bench) -> None:
    printed = f"{WEB}[X-Fleet-Quadlet]\nFile=web.container\nDigestOf=example.org/web:1\nDigest={DIGEST}\n"
    assert applied(b, {"web.container": printed})["web.service"][-1] == f"Digest={DIGEST}"
    edited = printed.replace("Image=example.org/web:1", "Image=example.org/web:2")
    assert applied(b, {"web.container": edited}) == {"web.service": ["Image=example.org/web:2", "File=web.container"]}


def test_a_failed_pull_changes_nothing(b: Bench) -> None:
    given(b, {"web.container": WEB})
    b.fake.on("POST", "/pull", status=409, json={"error": {"code": 409, "message": "manifest unknown"}})
    b.expect(["apply", "--pull", "d"], 1, None, ["example.org/web:1", "manifest unknown"])
    assert b.posted() == []


def test_an_environment_file_with_a_byte_order_mark_is_named(b: Bench) -> None:
    given(b, {"web.container": WEB + "EnvironmentFile=./a.env\nEnvironmentFile=b.env\nEnvironmentFile=plain.env\n",
              "db.service": "[Service]\nExecStart=/bin/db\nEnvironmentFile=-%Y/c.env\n",
              "plain.env": "A=1\r\n", **{f"{name}.env": "\ufeffA=1\r\n" for name in "abc"}})
    said = b.run("verify", "d")[2]
    named = [name for name in ("a", "b", "c", "plain") if f"{name}.env begins with a byte order mark" in said]
    assert named == ["a", "b", "c"], said


def test_an_environment_file_that_overrides_the_dynamic_port_is_named(b: Bench) -> None:
    """A container listens on its own port."""
    dynamic = "[X-Fleet]\nAnnounce=http:80\nDynamicPort=yes\n"
    given(b, {"a.service": "[Service]\nExecStart=/bin/a\nEnvironmentFile=-%Y/a.env\n" + dynamic,
              "b.service": "[Service]\nExecStart=/bin/b\nEnvironmentFile=%Y/b.env\n",
              "c.container": WEB + "EnvironmentFile=c.env\n" + dynamic, **{f"{name}.env": "A=1\nPORT=80\n" for name in "abc"}})
    said = b.run("verify", "d")[2]
    assert [name for name in "abc" if f"PORT= in {name}.env overrides" in said] == ["a"], said
