# SPDX-License-Identifier: Apache-2.0
"""The store keeps its word: clients on several hosts write down what they asked for and were told, and linear.py looks whether
it can be true. First what went wrong once, then by chance (FLEET_LAB_SEED=N draws the same faults again)."""

from __future__ import annotations

import os
import random
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial

import patience
from caller import Caller, Connection, ask, at_once, options
from fleet import Cluster
from lab import Host, wait_until
from linear import DONE, UNKNOWN, Call, contradiction
from test_ledger import cut, deafen, freeze, kill, stop
from test_versions import LEVEL_1, check_alike, previous_build, switch
from testing import Unavoidable, lab_test

TOPIC = "consensus"
AGENT_TTL_S = 5
CONF = {"agent_ttl": f"{AGENT_TTL_S}s"}
REMEMBERED = 4096  # REQUESTS_REMEMBERED_MAX in protocol/limits.h.
REPEATED_FOR_S = 8  # ROUTER_CHANGE_MS in fleetd/api/router.h.

History = dict[str, list[Call]]


def check(history: History, what: str = "") -> None:
    for name, calls in sorted(history.items()):
        wrong = contradiction(calls)
        assert not wrong, f"{name}{what}: {wrong}"


def followers(cluster: Cluster) -> list[Host]:
    return cluster.others_of(cluster.wait_leader())


# --- What went wrong once --------------------------------------------------------------------------------------------


@lab_test(tier="slow", hosts=3, conf=CONF, deadline_s=120)
def test_changes_at_once_leave_what_somebody_asked_for(cluster: Cluster) -> None:
    history: History = {}
    one, two, three = (Caller(str(number), host, history) for number, host in enumerate(cluster.hosts))
    cluster.wait_voters(3)
    for turn in range(60):
        name = f"r{turn}.service"
        one.call(name, "put", "a", "inactive")
        at_once(lambda: one.call(name, "put", "a", "loaded"),
                lambda: two.call(name, "put", "b") if turn % 2 else two.call(name, "destroy"))
        three.call(name, "get")
        one.call(name, "destroy")
    check(history)


def change_often(host: Host, times: int, deadline_s: float) -> int:
    """Makes so many changes that have nothing to do with units, as far as there is time; returns how many."""
    end = time.monotonic() + deadline_s
    done: list[int] = []

    def client(number: int) -> None:
        connection = Connection(host)
        while len(done) < times and time.monotonic() < end:
            patch = [{"op": "add", "path": f"/{host.machine_id}/metadata/spot{number}", "value": str(len(done))}]
            status, reply = connection.ask("PATCH", "machines", patch)
            assert status == 204, reply
            done.append(number)
        connection.close()

    at_once(*(partial(client, number) for number in range(12)))
    return len(done)


@lab_test(tier="long", hosts=5, conf=CONF, deadline_s=180)
def test_a_repeated_request_is_not_applied_again(cluster: Cluster) -> None:
    """A host hears nothing, and sends a client's request again when nobody can remember it any more."""
    cluster.wait_voters(5)
    leader = cluster.wait_leader()
    deaf, *_ = followers(cluster)
    history: History = {}
    late, soon = Caller("late", deaf, history), Caller("soon", leader, history)
    forgotten = False
    for turn in range(3):
        name = f"x{turn}.service"
        for other in cluster.others_of(deaf):
            deaf.block(other, one_way=True)
        asking = threading.Thread(target=lambda: late.call(name, "put", "old"))
        begin = time.monotonic()
        asking.start()
        wait_until(lambda: soon.call(name, "get"), 5, "the leader to have heard the deaf host")
        assert soon.call(name, "put", "new") == DONE
        forgotten = change_often(leader, REMEMBERED + 50, begin + REPEATED_FOR_S - 1 - time.monotonic()) > REMEMBERED
        # With the session that it has, the host would only hear the answer late, and send nothing again.
        wait_until(lambda: cluster.status(deaf), 5, f"{deaf.name} to have lost its leader",
                   accept=lambda status: status.startswith("no leader"))
        deaf.unblock()
        asking.join()
        soon.call(name, "get")
        check(history)
        if forgotten:
            return
        cluster.wait_ready()
    raise Unavoidable(f"this machine makes no {REMEMBERED} changes in the {REPEATED_FOR_S} s in which a request is repeated")


@lab_test(tier="slow", hosts=3, conf=CONF, deadline_s=120)
def test_a_leader_that_is_cut_off_refuses_nothing(cluster: Cluster) -> None:
    """It stands still until there is another leader, and then goes on without hearing of it."""
    cluster.wait_voters(3)
    history: History = {}
    for turn in range(4):
        name = f"z{turn}.service"
        old = cluster.wait_leader()
        heir, caught = Caller("heir", cluster.others_of(old)[0], history), Caller("cut off", old, history)
        old.cut()
        old.freeze()
        wait_until(lambda: heir.call(name, "create", "a") == DONE, 30, "another leader to create a unit")
        old.thaw()
        mending = threading.Timer(0.5, old.mend)
        mending.start()
        caught.call(name, "destroy")
        mending.join()
        check(history)
        cluster.wait_ready()


@lab_test(tier="long", hosts=3, conf=CONF, deadline_s=120)
def test_a_wait_for_what_is_gone_ends_with_the_last_host(cluster: Cluster) -> None:
    """After a change of leader nobody knows what a host has that has not called yet."""
    cluster.wait_voters(3)
    put = Caller("one", cluster.hosts[0], {}).call("stopped.service", "put", "a")
    assert put == DONE
    for until, name in (("gone", "no.service"), ("inactive", "stopped.service"), ("settled", "no.service")):
        late, heir = followers(cluster)
        for other in cluster.others_of(late):
            late.block(other)
        cluster.ctl(heir, "transfer-leadership", heir.name)
        assert cluster.wait_leader() is heir
        mended: list[float] = []

        def mend() -> None:
            mended.append(patience.now())
            late.unblock()

        mending = threading.Timer(1.5, mend)
        mending.start()
        status, reply = ask(heir, "POST", "wait", {"units": [name], "until": until, "timeoutMs": 20000}, 30)
        assert mended, f"{until}: {reply} before {late.name} has called"
        took_s = patience.now() - mended[0]
        mending.join()
        assert status == 200 and reply["units"][0]["settled"], reply
        assert took_s < 12, f"{until}: {took_s:.1f} s after {late.name} could call, at the deadline"
        cluster.wait_ready()


@lab_test(tier="slow", hosts=3, conf=CONF, deadline_s=120)
def test_a_wait_keeps_its_deadline_with_other_leaders(cluster: Cluster) -> None:
    cluster.wait_voters(3)
    assert Caller("one", cluster.hosts[0], {}).call("stays.service", "put", "a") == DONE
    took_s: dict[str, float] = {}
    left = len(cluster.hosts)

    def wait(host: Host) -> None:
        nonlocal left
        begin = patience.now()
        status, reply = ask(host, "POST", "wait", {"units": ["stays.service"], "until": "gone", "timeoutMs": 4000}, 60)
        took_s[host.name] = patience.now() - begin
        left -= 1
        assert status == 200 and not reply["units"][0]["settled"], reply

    def transfer() -> None:
        for _ in range(6):
            end = time.monotonic() + 2.5
            cluster.ctl(cluster.hosts[0], "transfer-leadership", check=False)
            while left and time.monotonic() < end:
                time.sleep(0.05)
            if not left:
                return

    at_once(transfer, *(partial(wait, host) for host in cluster.hosts))
    assert max(took_s.values()) < 8, took_s


@lab_test(tier="long", hosts=3, conf=CONF, deadline_s=120)
def test_lists_have_what_nobody_touches(cluster: Cluster) -> None:
    names = [f"stays-{number:03}.service" for number in range(250)]
    one, *others = cluster.hosts
    status, reply = ask(one, "POST", "units", {"units": [
        {"name": name, "options": [{"section": "Service", "name": "ExecStart", "value": "/bin/true"}]} for name in names]})
    assert status == 200, reply
    done = threading.Event()

    def come_and_go(number: int) -> None:
        caller = Caller(str(number), one, {})
        while not done.is_set():
            caller.call(f"comes-{number}.service", "put", "a")
            caller.call(f"comes-{number}.service", "destroy")

    def read() -> None:
        try:
            for turn in range(60):
                seen: list[str] = []
                token = ""
                while token or not seen:
                    _, page = ask(others[turn % 2], "GET", f"units?nextPageToken={token}" if token else "units")
                    seen += [unit["name"] for unit in page.get("units", []) if unit["name"].startswith("stays")]
                    token = page.get("nextPageToken", "")
                assert seen == names, f"list {turn}: {len(seen)} units, {sorted(set(names) - set(seen))} missing"
        finally:
            done.set()

    at_once(read, *(partial(come_and_go, number) for number in range(4)))


# --- By chance -------------------------------------------------------------------------------------------------------


def mute(host: Host) -> Callable[[], None]:
    """The others do not hear it."""
    others = [other for other in host.lab.hosts if other is not host]
    for other in others:
        other.block(host, one_way=True)

    def unmute() -> None:
        for other in others:
            other.unblock(host)
    return unmute


def transfer(host: Host) -> Callable[[], None]:
    host.run(["fleetctl", "transfer-leadership", host.name], check=False, timeout=90)
    return lambda: None


def change_voters(host: Host) -> Callable[[], None]:
    host.run(["fleetctl", "set", "voters=3"], check=False, timeout=90)

    def change_back() -> None:
        host.run(["fleetctl", "set", "voters=5"], check=False, timeout=90)
    return change_back


FAULTS = (kill, stop, freeze, cut, deafen, mute, transfer, transfer, change_voters)
UNITS = 3  # At a time.
CLIENTS_PER_HOST = 2


@contextmanager
def busy_clients(cluster: Cluster, history: History, seed: int) -> Iterator[list[int]]:
    """Clients of all hosts that change and read the same few units; others when the list grows."""
    turns = [0]
    done = threading.Event()

    def client(host: Host, number: int) -> None:
        dice = random.Random(f"{seed} {host.name} {number}")
        caller = Caller(str(number), host, history)
        while not done.is_set():
            verb = dice.choice(("put", "put", "set", "create", "swap", "swap", "destroy", "get", "get", "get"))
            caller.call(f"u{turns[-1]}-{dice.randrange(UNITS)}.service", verb, dice.choice("abc"),
                        dice.choice(("inactive", "inactive", "loaded")), dice.choice("abc") if verb == "swap" else "")
            done.wait(dice.uniform(0, 0.05))

    threads = [threading.Thread(target=client, args=(host, number))
               for host in cluster.hosts for number in range(CLIENTS_PER_HOST)]
    for thread in threads:
        thread.start()
    try:
        yield turns
    finally:
        done.set()
        for thread in threads:
            thread.join()


def faults_and_clients(cluster: Cluster, seconds: float) -> None:
    seed = int(os.environ.get("FLEET_LAB_SEED", random.randrange(10**6)))
    dice = random.Random(seed)
    cluster.wait_voters(5)
    history: History = {}
    for text in "abc":
        Caller("first", cluster.hosts[0], history).hash_of(text)
    told: list[str] = []
    end = time.monotonic() + seconds
    with busy_clients(cluster, history, seed) as turns:
        while time.monotonic() < end:
            struck = {host: dice.choice(FAULTS) for host in dice.sample(cluster.hosts, dice.choice((1, 1, 2)))}
            hold_s = dice.choice((0.3, 1.5, 4.0))
            told.append(", ".join(f"{fault.__name__} {host.name}" for host, fault in struck.items()) + f" for {hold_s} s")
            endings = [fault(host) for host, fault in struck.items()]
            time.sleep(hold_s)  # The length of the fault itself.
            for ending in endings:
                ending()
            cluster.wait_ready(5, deadline_s=60)
            turns.append(len(turns))  # What was left unknown is of no use to later histories.
    for name in list(history):
        Caller("last", cluster.hosts[0], history).call(name, "get")
    calls = [call for each in history.values() for call in each]
    unknown = sum(call.answer == UNKNOWN for call in calls)
    begin = time.monotonic()
    check(history, f" (seed {seed}, {told})")
    print(f"       seed {seed}: {len(calls)} calls, {unknown} of unknown outcome, of {len(history)} units; {len(told)} faults; "
          f"checked in {time.monotonic() - begin:.1f} s")
    assert len(calls) - unknown > 20 * seconds, f"only {len(calls)} calls"


@lab_test(tier="ci", hosts=5, conf=CONF, deadline_s=240)
def test_histories_under_faults_are_linearizable(cluster: Cluster) -> None:
    faults_and_clients(cluster, 25)


@lab_test(tier="long", hosts=5, conf=CONF, deadline_s=1500)
def test_histories_under_faults_for_ten_minutes(cluster: Cluster) -> None:
    faults_and_clients(cluster, 600)


# --- With the version before -----------------------------------------------------------------------------------------


@lab_test(tier="long", hosts=5, conf=CONF | {"feature_level": "1"}, deadline_s=900)
def test_a_cluster_of_two_versions(cluster: Cluster) -> None:
    """2.1.0 numbers the pages of its lists, and knows nothing of how long ago a request was sent. Whoever leads, clients are
    served, lists are whole, and all registries come to the same."""
    previous = previous_build(LEVEL_1)
    cluster.wait_voters(5)
    *_, old, older = cluster.hosts
    fresh = cluster.hosts[0]
    for host in (old, older):
        switch(cluster, host, previous)
    names = [f"stays-{number:03}.service" for number in range(250)]
    status, reply = ask(fresh, "POST", "units", {"units": [{"name": name, "options": options(name)} for name in names]})
    assert status == 200, reply
    history: History = {}
    with busy_clients(cluster, history, 1) as turns:
        for leaders in ((fresh, old), (older, fresh)):  # Each page comes from a leader of the other version.
            seen: list[str] = []
            token, pages = "", 0
            while token or not seen:
                cluster.ctl(fresh, "transfer-leadership", leaders[pages % 2].name, check=False)
                _, page = ask(cluster.hosts[pages], "GET", f"units?nextPageToken={token}" if token else "units")
                seen += [unit["name"] for unit in page.get("units", [])]
                token = page.get("nextPageToken", "")
                pages += 1
            assert pages > 2 and [name for name in seen if name in names] == names
            assert change_often(fresh, REMEMBERED + 50, 20) > 100
            turns.append(len(turns))
    assert sum(call.answer != UNKNOWN for calls in history.values() for call in calls) > 500
    check_alike(cluster)
