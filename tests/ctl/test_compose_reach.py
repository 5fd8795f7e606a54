# SPDX-License-Identifier: Apache-2.0
"""Which services of a Compose file reach each other, and what an edit or an older cluster changes of that."""

from __future__ import annotations

import json
import re
from typing import Any

from bench import Bench
from test_compose_edits import changes, given, text_of

Services = dict[str, dict[str, Any]]
NETWORKS = {"front": {}, "back": {}, "one": {"name": "same"}, "two": {"name": "same"}}
REACH = "AllPorts|Announce|OptionalPorts|Needs|WaitsFor|MachineOf|Network|NetworkAlias|After"
TIERS: Services = {"proxy": {"expose": [80], "networks": ["front"]}, "app": {"expose": [80], "networks": ["front", "back"]},
                   "db": {"expose": [5432], "networks": ["back"]}}


def apply(b: Bench, services: Services, stored: dict[str, str] = {}, level: int = 15,
          *options: str) -> tuple[dict[str, str], str]:
    """Returns the unit file of each service, and the messages."""
    file = {"name": "shop", "services": {name: {"image": "a", **keys} for name, keys in services.items()}, "networks": NETWORKS}
    given(b, json.dumps(file), {}, {
        "/level": {"level": level}, **{f"/history/shop-{name}.service": {"unitFile": text} for name, text in stored.items()}})
    code, _, err = b.run("apply", "--no-block", "--force", *options, "shop/compose.yaml")
    assert code == 0, err
    return {unit["name"].removeprefix("shop-").removesuffix(".service"): text_of(unit["options"])
            for unit in changes(b)[-1]["units"]}, err


def reach(text: str) -> str:
    return " ".join(re.findall(f"^(?:{REACH})=.*", text, re.M)).replace("shop-", "").replace("AllPorts=yes", "all")


def renewed(before: dict[str, str], after: dict[str, str]) -> str:
    return " ".join(sorted(name for name in after if after[name] != before.get(name)))


def test_compose_services_reach_those_on_their_networks(b: Bench) -> None:
    front, back = {"networks": ["front"]}, {"networks": ["back"]}
    aliased = {"networks": {"front": {"aliases": ["www"]}, "back": {"aliases": ["api"]}}}
    rows: list[tuple[Services, dict[str, str]]] = [
        ({"a": {}}, {"a": "all"}),
        ({"a": {"environment": {"URL": "http://db:81"}}, "db": {"image": "postgres", "volumes": ["/rows"]}, "worker": {}},
         {"a": "all Needs=-db:db Needs=-worker:worker", "db": "all Needs=-a:a Needs=-worker:worker"}),
        ({"a": {"depends_on": ["b"]}, "b": {"expose": [80, "53/udp"]}},
         {"a": "all Needs=b:b", "b": "Announce=80 Announce=b:p53-udp:53/udp all Needs=-a:a"}),
        (TIERS, {"proxy": "Announce=80 all Needs=-app:app", "app": "Announce=80 all Needs=-db:db Needs=-proxy:proxy",
                 "db": "Announce=5432 all Needs=-app:app"}),
        ({"a": {}, "b": front}, {"a": "all", "b": "all"}),
        ({"a": {}, "b": {"networks": ["default"]}}, {"a": "all Needs=-b:b"}),
        ({"a": {"networks": ["one"]}, "b": {"networks": ["two"]}}, {"a": "all Needs=-b:b"}),
        ({"a": front, "b": aliased, "c": back}, {"a": "all Needs=-b:b Needs=-b:www", "c": "all Needs=-b:b Needs=-b:api"}),
        ({"a": {"links": ["b:store"]}, "b": {}, "c": {}},
         {"a": "all Needs=b:store Needs=b:b Needs=-c:c", "c": "all Needs=-a:a Needs=-b:b"}),
        ({"a": front | {"depends_on": ["b"]}, "b": back}, {"a": "all WaitsFor=b", "b": "all"}),
        ({"a": front | {"x-fleet": {"Needs": "-b"}}, "b": back}, {"a": "all Needs=-b:b Needs=-b", "b": "all"}),
        ({"a": {"depends_on": {"b": {"condition": "service_completed_successfully"}}}, "b": {}},
         {"a": "all Needs=b.service", "b": "Needs=-a:a"}),
        ({"a": {"network_mode": "none"}, "b": {}}, {"a": "Network=none", "b": "all"}),
        ({"a": {"expose": [80], "x-fleet": {"AllPorts": "no"}}, "b": {}}, {"a": "Announce=80 Needs=-b:b AllPorts=no"}),
    ]
    for services, expected in rows:
        units, _ = apply(b, services)
        assert {name: reach(units[name]) for name in expected} == expected, (services, units)


def test_compose_name_of_two_services_leads_to_one(b: Bench) -> None:
    twin = {"networks": {"default": {"aliases": ["api"]}}}
    units, err = apply(b, {"a": {}, "b": twin, "c": twin})
    assert reach(units["a"]) == "all Needs=-b:b Needs=-b:api Needs=-c:c" and "several services have the name api" in err, err


def test_compose_likely_servers_come_first_among_too_many_names(b: Bench) -> None:
    services: Services = {f"s{number:02}": {} for number in range(70)}
    units, err = apply(b, services | {"a": {"depends_on": ["s69"], "command": "ping s68"}, "z": {"expose": [80]}})
    assert reach(units["a"]).startswith("all Needs=s69:s69 Needs=-s68:s68 Needs=-z:z Needs=-s00:s00"), units["a"]
    assert units["a"].count("Needs=") == 64 and err.count("resolves only 64 names") == 1, err


def test_compose_cluster_of_3_2_gets_the_ports_that_the_file_names(b: Bench) -> None:
    units, err = apply(b, TIERS | {"cache": {"networks": ["back"]}, "job": {"networks": ["back"], "depends_on": ["cache"]},
                                   "edge": {"networks": ["front"], "expose": [81], "depends_on": ["db"]}}, level=14)
    assert not any(re.search("AllPorts|WaitsFor", text) for text in units.values()), units
    assert reach(units["edge"]) == "Announce=81 Needs=db Needs=-app:app Needs=-proxy:proxy", units
    assert "NetworkAlias=cache" in units["cache"] and "MachineOf=shop-cache.service" in units["job"], units
    assert re.search("cache names no port.*add expose, or upgrade all machines", err), err


def test_compose_edit_names_the_reach_that_changes(b: Bench) -> None:
    stored, _ = apply(b, TIERS)
    moved = TIERS | {"db": TIERS["db"] | {"networks": ["one"]}}
    units, err = apply(b, moved, stored)
    assert renewed(stored, units) == "app db", err
    assert "service app no longer reaches db" in err and "service db no longer reaches app" in err, err
    units, err = apply(b, TIERS | {"db": TIERS["db"] | {"networks": ["back", "front"]}}, stored)
    assert renewed(stored, units) == "db" and "proxy is unchanged, and cannot reach db until it is renewed" in err, err

    # Version 3.2 has ignored the networks.
    earlier = {name: text.replace("AllPorts=yes\n", "Needs=-shop-db:db\n" if name == "proxy" else "")
               for name, text in stored.items()}
    for name, services in (("", TIERS), ("app", TIERS | {"app": TIERS["app"] | {"init": True}})):
        units, err = apply(b, services, earlier)
        assert renewed(earlier, units) == name and "proxy is unchanged, and reaches db without a shared network" in err, err
    units, err = apply(b, TIERS | {"proxy": TIERS["proxy"] | {"init": True}}, earlier)
    assert renewed(earlier, units) == "proxy" and "service proxy no longer reaches db" in err, err


def test_compose_change_of_one_service_keeps_the_earlier_ways_to_it(b: Bench) -> None:
    services: Services = {"a": {"depends_on": ["b"]}, "b": {}, "c": {"depends_on": ["d"]}, "d": {}, "e": {"expose": [80]}}
    stored, _ = apply(b, services, level=14)
    stored["e"] = stored["e"].replace("Announce=80\n", "Announce=80\nAnnounce=shop-e:p8125-udp:8125/udp\n")
    assert apply(b, services, stored)[0] == stored
    for name, lines in (("a", ["Network=shop.network", "MachineOf=shop-b.service"]), ("b", ["NetworkAlias=b"]),
                        ("e", ["Announce=shop-e:p8125-udp:8125/udp"])):
        units, err = apply(b, services | {name: services[name] | {"init": True}}, stored)
        assert renewed(stored, units) == name and "no longer" not in err, err
        assert {"AllPorts=yes", *lines} <= set(units[name].splitlines()), units[name]
    units, _ = apply(b, services | {"f": {"depends_on": ["d"]}}, stored)
    assert renewed(stored, units) == "d f", "the new service would wait for a name that the stored one lacks"
    units, err = apply(b, services, stored, 15, "--regenerate")
    assert reach(units["a"]) == "all Needs=b:b Needs=-e:e Needs=-c:c Needs=-d:d", units["a"]
    assert "service a no longer reaches other applications" in err, err
