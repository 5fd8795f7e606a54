# SPDX-License-Identifier: Apache-2.0
"""fleetctl convert: the routes of Traefik, caddy-docker-proxy and nginx-proxy. Run by test_ctl.py."""

from __future__ import annotations

import json
import re
from collections.abc import Mapping

from bench import Bench
from test_convert import commands_of, container, convert, docker, has

HASH = "$$2y$$05$$abcdefghijklmnopqrstuv" + "w" * 31
SOCKET = "/var/run/docker.sock:/var/run/docker.sock"
HOST = "routers.a.rule=Host(`a.test`)"
SITE = [HOST, "routers.a.tls=true", "services.a.loadbalancer.server.port=8080"]
Service = Mapping[str, object]


def traefik(*labels: str, **keys: object) -> Service:
    return {"labels": [f"traefik.http.{label}" for label in labels], **keys}


def guarded(*options: str) -> Service:
    return traefik(*SITE, "routers.a.middlewares=m@docker", *(f"middlewares.m.{option}" for option in options))


def caddy(*labels: str) -> Service:
    return {"labels": ["caddy=a.test", "caddy.reverse_proxy={{upstreams 8080}}", *(f"caddy{label}" for label in labels)]}


def routes(b: Bench, web: Service, code: int = 0, files: Mapping[str, str] = {}, **others: Service) -> tuple[list[str], str]:
    """The lines of the service "web" that begin with Publish, and all output."""
    written, output = convert(b, json.dumps({"services": {"web": {"image": "web", **web}, **others}}), files, code)
    assert "abcdefgh" not in str(written) + output and "Label=" not in str(written), written
    return re.findall(r"^Publish(?!Port).*", written["shop-web.container"], re.M), output


def test_convert_publishes_tcp_ports(b: Bench) -> None:
    def unit(*publish: str, **keys: object) -> str:
        written, output = convert(b, json.dumps({"services": {"web": {"image": "web", "x-fleet": {"Publish": publish}, **keys}}}))
        return written["shop-web.container"] + output

    text = unit("tcp://git.test:2222 22", "https://git.test 3000", ports=["2222:22", "3000:3000"])
    assert "\nPublish=tcp://git.test:2222 22\n" in text and "\nPublish=https://git.test\n" in text, text
    assert "\nAnnounce=3000\n" in text and "DynamicPort=yes" in text and "PublishPort" not in text, text
    text = unit("tcp://git.test:2222", ports=["2222:22"])
    assert "\nPublish=tcp://git.test:2222 22\n" in text and "HealthCheck" not in text and "UpdateOnFailure=rollback" in text, text
    assert "\nPublish=tcp://mq.test:1883 1883\n" in unit("tcp://mq.test:1883", expose=[9001, 1883])
    assert '"tcp://git.test:2222 22"' in unit("tcp://git.test:2222", expose=[22, 3000])
    assert "expected a name and a port" in unit("tcp://git.test 22")


def test_convert_publishes_routes(b: Bench) -> None:
    site = "Publish=https://a.test"
    www = ("routers.a.rule=Host(`a.test`) || Host(`www.a.test`)", *SITE[1:], "routers.a.middlewares=m")
    cases: list[tuple[Service, list[str]]] = [
        (traefik(*SITE), [site]),
        (traefik(HOST, expose=[81]), ["Publish=http://a.test"]),
        (traefik(HOST, "routers.a.entryPoints=websecure", image="traefik/whoami"), [site]),
        (traefik(*SITE, "routers.b.rule=Host(`a.test`)", "routers.b.entrypoints=web", "routers.b.middlewares=m",
                 "middlewares.m.redirectscheme.scheme=https"), [site]),
        (traefik("routers.a.rule=(Host(`a.test`, `B.test`)) && (PathPrefix(`/x/`))", *SITE[1:]),
         [f"{site}/x", "Publish=https://b.test/x"]),
        (traefik(*SITE, "routers.a.service=a", "routers.b.rule=Host(`b.test`)", "routers.b.service=b",
                 "services.b.loadbalancer.server.port=81"), [site, "Publish=http://b.test p81"]),
        (guarded("compress=true"), [site]),
        ({"labels": ["traefik.enable=false", f"traefik.http.{HOST}"]}, []),
        (caddy(".encode=gzip"), [site]),
        ({"labels": {"caddy_0": "http://a.test, b.test", "caddy_0.reverse_proxy": "/x/* {{ upstreams http 81 }}"}},
         ["Publish=http://a.test/x", "Publish=https://b.test/x"]),
        ({"environment": ["VIRTUAL_HOST=a.test, b.test", "VIRTUAL_PORT=81", "LETSENCRYPT_HOST=a.test"]},
         [site, "Publish=https://b.test"]),
        (guarded("ipallowlist.sourcerange=192.0.2.0/24, ::1"), [site, "PublishAllow=192.0.2.0/24 ::1"]),
        (guarded(f"basicauth.users=a:{HASH}"), [site, "PublishPassword=shop-web"]),
        (traefik(*SITE, "routers.b.rule=Host(`a.test`) && PathPrefix(`/admin`)", "routers.b.tls=true", "routers.b.middlewares=c",
                 "middlewares.c.chain.middlewares=m", "middlewares.m.ipwhitelist.sourcerange=::1"),
         [site, "PublishAllow=/admin ::1"]),
        (traefik(*SITE, "routers.b.rule=Host(`a.test`) && PathPrefix(`/admin`)", "routers.b.middlewares=m, s",
                 "middlewares.s.redirectscheme.scheme=https", "middlewares.m.ipwhitelist.sourcerange=::1"),
         [site, "PublishAllow=/admin ::1"]),
        (traefik(*www, r"middlewares.m.redirectregex.regex=^https?://www\.(.+)",
                 "middlewares.m.redirectregex.replacement=https://$${1}"), [site, "PublishRedirect=www.a.test a.test"]),
        (traefik(*www, r"middlewares.m.redirectregex.regex=^https://a\.test/(.*)",
                 "middlewares.m.redirectregex.replacement=https://www.a.test/$${1}"),
         ["PublishRedirect=a.test www.a.test", "Publish=https://www.a.test"]),
        (caddy("_1=www.a.test", "_1.redir=https://a.test{uri} permanent", ".basic_auth=/admin/*", f".basic_auth.Ann={HASH}"),
         [site, "PublishPassword=/admin shop-web", "PublishRedirect=www.a.test a.test"]),
        (caddy(".@out.not=remote_ip 192.0.2.1", ".respond=@out 403"), [site, "PublishAllow=192.0.2.1"])]
    for web, wanted in cases:
        assert (found := routes(b, web))[0] == wanted, (web, found)
    assert "fleetctl set-credential publish.password.shop-web --new --compose=shop/compose.yaml" in commands_of(
        routes(b, guarded(f"basicauth.users=a:{HASH}"))[1])


def test_convert_keeps_a_site_offline_without_its_protection(b: Bench) -> None:
    admin = ("routers.b.rule=Host(`a.test`) && PathPrefix(`/admin`)", "routers.b.middlewares=login@file")
    cases: list[tuple[Service, str]] = [
        (guarded("forwardauth.address=http://login"), "m@docker (forwardauth) has no equivalent"),
        (guarded(), "does not define the middleware m@docker"),
        (traefik(*SITE, *admin), "does not define the middleware login@file"),
        (guarded("chain.middlewares=m,m"), "form a cycle"),
        (guarded("ipallowlist.sourcerange=::1", "ipwhitelist.sourcerange=::2"), "two allow-lists"),
        (guarded("ipallowlist.sourcerange="), "allow-list is empty"),
        (guarded("ipallowlist.sourcerange=/a ::1"), "more than addresses"),
        (guarded("ipallowlist.sourcerange=::1", "ipallowlist.ipstrategy.depth=1"), "(ipallowlist) has no"),
        (guarded("redirectregex.regex=^https://a.test/admin(.*)", "redirectregex.replacement=https://a.test/$$1"),
         "redirectregex"),
        (traefik(*SITE, "routers.a.entrypoints=lan"), "the entry point lan may be closed"),
        (traefik(*SITE, "routers.a.tls.options=mtls@file"), "tls.options of its router"),
        (traefik(*SITE, "services.a.loadbalancer.server.scheme=https"), "plain HTTP"),
        (traefik(*SITE, "routers.b.rule=Host(`b.test`)", "routers.b.middlewares=m", "middlewares.m.ipallowlist.sourcerange=::1"),
         "lacks a protection of b.test"),
        (traefik(HOST), "its port is unknown"),
        (traefik("routers.a.rule=Host(`a.test\nExecStart=x`)", *SITE[1:]), "cannot be published"),
        ({"labels": ["traefik.frontend.rule=Host:a.test"]}, "Traefik 1"),
        (traefik(*SITE[1:]), "add the label traefik.http.routers.a.rule="),
        (caddy(".forward_auth=login:9091"), "forward_auth of Caddy"), (caddy(".import=login"), "import of Caddy"),
        (caddy(".1_basic_auth=/a/*", f".1_basic_auth.ann={HASH}", ".2_basic_auth=/b/*", f".2_basic_auth.bo={HASH}"),
         "several logins"),
        (traefik("routers.a.rule=Host(`$UNSET`)", *SITE[1:]), "an empty name"),
        (caddy(".tls.client_auth.mode=require"), "tls of Caddy"), (caddy(".respond=@other 403"), "a matcher"),
        ({"environment": ["VIRTUAL_HOST=a.test", "VIRTUAL_PROTO=fastcgi"]}, "VIRTUAL_PROTO")]
    cases += [(traefik(f"routers.a.rule={rule}", *SITE[1:]), "the rule of its router") for rule in (
        "Host(`a.test`) && ClientIP(`::1`)", "Host(`a.test`) && !PathPrefix(`/admin`)", "PathPrefix(`/`)", "(" * 99, "Host(`a")]
    for web, reason in cases:
        lines, output = routes(b, web, 1)
        assert not lines and "web stays offline" in output and reason in output, (web, lines, output)
    for users in ("a:$$apr1$$abcdefgh", "a:abcdefgh", "", f"a:{HASH.replace('05', '14')}", f"a:{HASH[:-1]}", f"a/b:{HASH}"):
        lines, output = routes(b, guarded(f"basicauth.users={users}"), 1)
        assert "PublishPassword=shop-web" in lines and "until it has a new password" in output and "--compose" not in output


def test_convert_sees_the_login_of_another_service_on_a_site_of_caddy(b: Bench) -> None:
    api, login = ["caddy=a.test", "caddy.reverse_proxy=/api/* {{upstreams 81}}"], f".basic_auth.ann={HASH}"
    for image in ("front", "a/caddy-docker-proxy"):
        lines, output = routes(b, {"labels": api}, 1, front={"image": image, **caddy(login)})
        assert not lines and "front has rules for the same site" in output, output
    assert len(routes(b, {"labels": [*api, f"caddy{login}"]}, front={"image": "front", **caddy(login)})[0]) == 2
    assert routes(b, {"labels": api}, front={"image": "front", **caddy(".encode=gzip")})[0]
    assert routes(b, {"labels": ["caddy=b.test", api[1]]}, front={"image": "front", **caddy(login)})[0]


def test_convert_publishes_nothing_that_the_proxy_has_hidden(b: Bench) -> None:
    proxy, tunnel = {"image": "traefik"}, {"image": "cloudflare/cloudflared"}
    for value in ("false", "False", "0"):
        assert not routes(b, traefik(*SITE), proxy={**proxy, "command": f"--providers.docker.exposedByDefault={value}"})[0]
    assert not routes(b, traefik(*SITE), 1, proxy={**proxy, "network_mode": "container:vpn"})[0]
    assert not routes(b, traefik(*SITE), 1, proxy=proxy, tunnel=tunnel)[0]
    assert routes(b, traefik(*SITE), proxy={**proxy, "ports": ["443:443"]}, tunnel=tunnel)[0]


def test_convert_refuses_one_url_for_two_services(b: Bench) -> None:
    lines, output = routes(b, caddy(), 1, twin={"image": "web", **caddy()})
    assert not lines and "web stays offline, because twin has a.test, too" in output, output


def test_convert_leaves_the_proxy_out_but_not_its_protections(b: Bench) -> None:
    proxy: Service = {"image": "traefik:v3", "volumes": [SOCKET], "ports": ["80:80", "443:443"]}
    lines, output = routes(b, traefik(*SITE, depends_on=["proxy"]), proxy=proxy)
    assert lines == ["Publish=https://a.test"] and "proxy is left out" in output and "shop-proxy" not in output, output
    assert "WARNING" not in output and "WARNING" in routes(b, traefik(*SITE), proxy={**proxy, "command": "--api"})[1]
    with_files: Service = {**proxy, "volumes": [SOCKET, "./traefik.yml:/traefik.yml", "./rules:/rules"]}
    static = "entryPoints: {main: {address: ':443', http: {middlewares: [office@file]}}}"
    files = {"traefik.yml": static, "rules/a.yml": "http: {middlewares: {office: {ipAllowList: {sourceRange: ['::1', '::2']}}}}"}
    assert routes(b, traefik(*SITE, "routers.a.entrypoints=main"), 0, files, proxy=with_files)[0][1:] == ["PublishAllow=::1 ::2"]
    cases: list[tuple[Service, str]] = [
        ({**proxy, "command": "--entryPoints.web.http.middlewares=login@file"}, ""),
        ({**proxy, "environment": ["TRAEFIK_ENTRYPOINTS_WEB_HTTP_MIDDLEWARES=login@file"]}, ""),
        ({**proxy, "ports": ["10.0.0.1:443:443"]}, ""), ({**proxy, "command": "--entrypoints.lan.address=:8080"}, ""),
        ({**proxy, "volumes": [SOCKET, "settings:/etc/traefik"]}, ""), (with_files, static), (with_files, static + "{{"),
        ({"image": "nginxproxy/nginx-proxy", "volumes": ["./a:/etc/nginx/htpasswd"]}, "")]
    for other, text in cases:
        assert not routes(b, traefik(*SITE), 1, {"traefik.yml": text}, proxy=other)[0], other


def test_convert_reads_the_proxy_of_another_project(b: Bench) -> None:
    def running(*variables: str, image: str = "traefik:v3", **members: object) -> dict[str, str]:
        return {"docker": docker(container("edge", "proxy", "", {"Image": image, "Env": variables}, **members)),
                "../edge/traefik.yml": "entryPoints: {websecure: {address: ':443', http: {middlewares: [office@file]}}}",
                "../edge/rules.yml": "http: {middlewares: {office: {ipAllowList: {sourceRange: ['::1']}}}}"}

    def mount(source: str, target: str) -> list[dict[str, str]]:
        return [{"Source": f"{b.folder}/{source}", "Destination": target}]

    def bound(address: str) -> dict[str, object]:
        return {"PortBindings": {"443/tcp": [{"HostIp": address, "HostPort": "443"}]}}

    web, login = traefik(*SITE, "routers.a.entrypoints=websecure"), "--entrypoints.websecure.http.middlewares=login@docker"
    for files, rule in ((running("TOKEN=a.test", Args=["--entrypoints.websecure.address=:443"], HostConfig=bound("")), ""),
                        (running(Args=[login], State={"Running": False}), ""),
                        (running(Mounts=mount("edge", "/etc/traefik")), "PublishAllow=::1")):
        lines, output = routes(b, web, 0, files)
        assert lines == ["Publish=https://a.test", *rule.split()] and "WARNING" not in output, (lines, output)
    for service, files in ((web, running(Args=[login])), (web, running("TRAEFIK_ENTRYPOINTS_WEBSECURE_HTTP_MIDDLEWARES=a@file")),
                           (web, running(HostConfig=bound("10.0.0.1"))), (web, running(HostConfig=bound("fd00::1"))),
                           (caddy(), running(image="a/caddy-docker-proxy", Mounts=mount("a", "/etc/caddy/Caddyfile"))),
                           ({"environment": ["VIRTUAL_HOST=a.test", "VIRTUAL_PORT=80"]},
                            running(image="a/nginx-proxy", Mounts=mount("a", "/etc/nginx/htpasswd")))):
        lines, output = routes(b, service, 1, files)
        assert not lines and "web stays offline" in output, output


def test_convert_keeps_a_site_offline_that_expects_the_login_of_a_proxy(b: Bench) -> None:
    for variable in ("GF_AUTH_PROXY_ENABLED=true", "USER_HEADER=Remote-User", "TRUSTED=HTTP_X_AUTHENTIK_USERNAME",
                     "SONARR__AUTH__METHOD=External", "DISABLE_AUTH=1", "WEBUI_AUTH=False"):
        lines, output = routes(b, traefik(*SITE, environment=[variable]), 1)
        assert not lines and f"{variable.partition('=')[0]} leaves the login to a proxy" in output, output
        assert "WARNING" not in routes(b, {"environment": [variable]})[1]
    harmless = ["GF_AUTH_PROXY_ENABLED=false", "OAUTH_ENABLED=false", "SMTP_AUTH_METHOD=none", "IP_HEADER=X-Forwarded-For"]
    assert "WARNING" not in routes(b, traefik(*SITE, environment=harmless))[1]


def test_convert_publishes_by_option(b: Bench) -> None:
    text = "services: {web: {image: web, ports: ['80:3000', '22:22']}}"
    files, _ = convert(b, text, options=["--publish=web:3000=https://a.test/x"])
    has(files["shop-web.container"], "Announce=3000", "Publish=https://a.test/x", "PublishPort=22:22")
    assert "80:3000" not in files["shop-web.container"]
    assert "its port is unknown" in convert(b, text, code=1, options=["--publish=web=https://a.test"])[1]
    for option in ("db=https://a.test", "web=a.test", "web"):
        files, output = convert(b, text, code=1, options=[f"--publish={option}"])
        assert not files and "expected a service" in output
    text = json.dumps({"services": {"web": {"image": "web", **guarded()}}})
    assert "\nPublish" not in convert(b, text, code=1, options=["--publish=web=https://b.test"])[0]["shop-web.container"]


def test_convert_names_a_port_that_it_guesses(b: Bench) -> None:
    cases: list[tuple[Service, int, str]] = [
        (traefik(HOST), 3000, "name the port in expose"),
        (traefik(HOST, expose=[22, 3000]), 3000, "name the port with the URL"),
        (traefik(HOST, expose=[81]), 81, ""),
        (traefik(*SITE), 8080, "")]
    for web, port, remedy in cases:
        files, output = convert(b, json.dumps({"services": {"web": {"image": "gitea/gitea", **web}}}))
        has(files["shop-web.container"], f"Announce={port}")
        assert re.findall("port 3000, a guess from its image's name: (.*)", output) == ([remedy] if remedy else []), output


def test_convert_takes_the_port_from_the_dockerfile(b: Bench) -> None:
    stages = "FROM x AS base\nexpose \\\n# 80\n 81/tcp\nFROM --platform=a y AS dev\r\nEXPOSE 82\r\nFROM base\nRUN \\\n expose 83"
    for build, port in (("app", 81), ({"context": "app", "target": "dev"}, 82), ({"dockerfile": "app/Dockerfile"}, 81),
                        ({"dockerfile_inline": "FROM x\nEXPOSE 84"}, 84), ({"dockerfile_inline": "FROM x\nEXPOSE 1\nFROM y"}, 0),
                        ({"dockerfile_inline": "FROM x\nEXPOSE 22 $$PORT"}, 0)):
        files, output = convert(b, json.dumps({"services": {"web": traefik(HOST, build=build)}}), {"app/Dockerfile": stages},
                                0 if port else 1, verifies=False)
        assert f"\nAnnounce={port}\n" in files["shop-web.container"] if port else "its port is unknown" in output, files


def test_convert_makes_only_guessed_ports_optional(b: Bench) -> None:
    running = docker(container("shop", "web", "", {"ExposedPorts": {"8080/tcp": {}, "81/tcp": {}, "82/tcp": {}, "53/udp": {}}}))
    web = traefik(*SITE, image="web", expose=[81])
    files, _ = convert(b, json.dumps({"services": {"web": web}}), {"docker": running})
    optional = [line for line in files["shop-web.container"].splitlines() if line.startswith("OptionalPorts=")]
    assert optional == ["OptionalPorts=82", "OptionalPorts=53/udp"], files


def test_convert_reads_the_default_rule(b: Bench) -> None:
    def proxy(action: str, *more: str) -> Service:
        return {"image": "traefik", "command": [f"--providers.docker.defaultRule=Host(`{{{{ {action} }}}}.test`)", *more]}

    for action, name in (("normalize .Name", "web-shop"), ("trimPrefix `/` .Name", "web-shop"),
                         (".ContainerName | normalize", "my-web"), ('index .Labels "com.docker.compose.service"', "web")):
        assert routes(b, traefik(*SITE[1:], container_name="my_web"), proxy=proxy(action))[0] == [f"Publish=https://{name}.test"]
    for action in ("upper .Name", ".Names", 'index .Labels "none"'):
        assert routes(b, traefik(*SITE[1:]), 1, proxy=proxy(action))[0] == []
    enabled = {"labels": ["traefik.enable=true"], "expose": [80]}
    assert routes(b, enabled, proxy=proxy(".ContainerName"))[0] == ["Publish=http://shop-web-1.test"]
    assert routes(b, enabled, 1, proxy=proxy(".Name", "--entrypoints.web.http.middlewares=login@file"))[0] == []
    assert routes(b, {"expose": [80]}, 1, proxy=proxy(".Name"))[0] == []
