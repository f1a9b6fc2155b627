"""The end of a round: the operator asks whether a random node is safe to stop, and the clients judge the answer."""

import contextlib
import json
import random
import subprocess
import time

from support.game_day.clients import COORDINATED, wait_until

SAFE, NOT_NOW = 0, 2
# The seconds that the health model needs in order to report the failures of a new leader.
EXPOSURE = 20
# A success counts only if it occurs this many seconds after the stop, when the failover has ended.
FAILOVER = 5
# The seconds after the failover within which each activity must succeed again.
RECOVERY = 60


def judge(exit_code, is_healthy, interrupted, has_differing_settings=False):
    """Returns the category of an answer of `safe-to-stop`. A category that starts with "wrong" fails the round.

    `interrupted` lists the activities that worked before an approved stop and not afterwards. The settings of the nodes
    differ during every rolling change, so the command cannot reject a setting that only a new coordinator would apply.
    """
    if exit_code != SAFE:
        return "wrong no" if exit_code == NOT_NOW and is_healthy else "no"
    if not interrupted:
        return "right yes"
    is_unobservable = has_differing_settings and set(interrupted) <= COORDINATED
    return "yes that exposed a coordinator's setting" if is_unobservable else "wrong yes"


def stop(node):
    """Stops a node as a service manager does."""
    with contextlib.suppress(subprocess.TimeoutExpired):
        node.terminate(15)
    node.kill()


def ask_and_stop(site, clients):
    """Asks about a random node, stops that node if the answer is yes, and returns the result."""
    node = random.Random(f"stop {site.plan.seed}").choice(site.nodes)
    if site.has_restarted and len(site.nodes) > 1:
        # A restarted node leads nothing, so no client has used its settings. The controller would hold this election
        # within five minutes.
        site.elect_preferred_leaders()
        time.sleep(EXPOSURE)
    was_healthy = site.status().returncode == 0
    done = site.operate("safe-to-stop", "--node", str(node.number))
    assert done.returncode in (0, 1, 2, 3), done.stderr
    is_healthy = was_healthy and done.returncode == NOT_NOW and site.status().returncode == 0
    working, interrupted = [], []
    if done.returncode == SAFE:
        working = clients.working()
        stop(node)
        since = time.monotonic() + FAILOVER
        wait_until(lambda: not clients.without_success(working, since), since + RECOVERY)
        interrupted = clients.without_success(working, since)
    described = json.loads(done.stdout)["nodes"] if done.returncode != 1 else []
    return {
        "node": node.number,
        "outcome": judge(done.returncode, is_healthy, interrupted, site.has_differing_settings),
        "obstacles": [each for one in described if one["id"] == node.number for each in one["obstacles"]],
        "working": len(working),
        "interrupted": interrupted,
    }
