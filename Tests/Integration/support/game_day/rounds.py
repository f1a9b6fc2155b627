"""One round of the game day: a cluster, its clients, one fault, and the comparison of the verdict with the clients."""

import contextlib
import dataclasses
import json
import random
import time

from support.game_day.clients import OUTAGE, Clients, start_noise, wait_until
from support.game_day.faults import FAULTS
from support.game_day.site import PROTOCOLS, TIMEOUT, Site
from support.game_day.stops import ask_and_stop

# The seconds after the fault at which the operator checks the cluster for the first time.
EARLY_CHECK = 12
# The seconds after the fault at which a round ends whose clients neither keep failing nor keep succeeding.
UNDECIDED_AFTER = 100
NO_VERDICT = "no verdict"
LOSS_CHECKS = {"lost-records", "missing-records", "corrupt-records"}


@dataclasses.dataclass(frozen=True)
class Plan:
    seed: int
    fault: str
    nodes: int = 1
    security: str = "plaintext"
    # True if the operator uses the listener of the clients.
    shares_listener: bool = False
    # True if the operator's round trip takes 400 ms.
    is_distant: bool = False
    # True if each node and the tool have a tenth of a core.
    is_starved: bool = False
    # True if health checks, a port scanner and a misconfigured client connect too.
    has_noise: bool = False

    @classmethod
    def of(cls, seed, nodes=None):
        """Returns the round of a seed. `nodes` replaces the number of nodes that the seed has chosen."""
        draw = random.Random(seed)
        (name,) = draw.choices(list(FAULTS), [each.weight for each in FAULTS.values()])
        fault = FAULTS[name]
        security = fault.security or draw.choice(
            [each for each in PROTOCOLS if each != "oauth" or not fault.is_on_path]
        )
        drawn = fault.nodes or draw.choice([1, 3])
        return cls(
            seed,
            name,
            nodes=fault.nodes or nodes or drawn,
            security=security,
            shares_listener=security != "oauth" and (fault.is_on_path or draw.random() < 0.25),
            is_distant=draw.random() < 0.25,
            is_starved=draw.random() < 0.2,
            has_noise=draw.random() < 0.3,
        )


def objection(experience, verdict, findings, has_lost_records=False):
    """Returns the reason why the output of `status` contradicts the experience of the clients, or None.

    The clients do not read old records again, so they succeed after a loss of acknowledged records. If the fault has
    caused such a loss, the findings that report the loss are right.
    """
    if has_lost_records and experience == "succeeding":
        findings = [each for each in findings if each["check"] not in LOSS_CHECKS]
        if not any(each["severity"] == "error" for each in findings):
            verdict = "degraded"
    if experience == "failing" and verdict == "healthy":
        return f"clients have failed for {OUTAGE} s, but the verdict is healthy"
    if experience == "succeeding" and verdict == "unavailable":
        return "clients succeed, but the verdict is unavailable"
    if experience == "succeeding" and any(each["discardsData"] for one in findings for each in one["remedies"]):
        return "clients succeed, but a remedy discards data"
    return None


def check(site, clients):
    """Runs `status`, and compares its output with what the clients have experienced before and during the command."""
    started = time.monotonic()
    done = site.status()
    # Exit code 1 means that the tool could not examine the cluster, which is no verdict.
    assert done.returncode in (0, 1, 2, 3), done.stderr
    report = json.loads(done.stdout) if done.returncode != 1 else {"health": NO_VERDICT, "problems": []}
    failing = clients.failing(started)
    experience = "failing" if failing else "succeeding" if clients.are_succeeding(started) else "undecided"
    return {
        "clients": experience,
        "failing": failing,
        "last_error": clients.errors[-1][1] if clients.errors else None,
        "verdict": report["health"],
        "tool_error": done.stderr.strip(),
        "findings": report["problems"],
        "objection": objection(experience, report["health"], report["problems"], site.has_lost_records),
    }


def play(plan, port_base):
    """Plays a round and returns its result. The clients keep running, so the process must end afterwards."""
    with contextlib.ExitStack() as stack:
        site = Site(plan, port_base, stack)
        site.start()
        clients = Clients(site.client_settings)
        is_working = wait_until(clients.have_all_succeeded, time.monotonic() + TIMEOUT)
        assert is_working, f"the clients failed before the fault: {clients.errors[-3:]}"
        if plan.has_noise:
            ports = [site.advertised_port(node, "CLIENTS") for node in site.nodes]
            start_noise(ports, site.client_settings | site.mistake)
        detail = FAULTS[plan.fault].inject(site, random.Random(f"fault {plan.seed}"))
        injected = time.monotonic()
        time.sleep(EARLY_CHECK)
        # This early, only a false alarm can be wrong.
        result = check(site, clients) if clients.are_succeeding(time.monotonic()) else None
        if not (result and result["objection"]):
            time.sleep(max(0, injected + OUTAGE - time.monotonic()))
            wait_until(
                lambda: clients.failing(time.monotonic()) or clients.are_succeeding(time.monotonic()),
                injected + UNDECIDED_AFTER,
            )
            result = check(site, clients)
        return {**dataclasses.asdict(plan), "detail": detail, **result, "stop": ask_and_stop(site, clients)}
