"""Plays rounds of the game day, each in its own process, and exits with 1 if a verdict or an answer is wrong."""

import argparse
import collections
import concurrent.futures
import dataclasses
import json
import os
import queue
import subprocess
import sys
import traceback

from support import ROOT
from support.cluster import PORT_BASE
from support.game_day.rounds import NO_VERDICT, Plan, play

PORTS_PER_ROUND = 250
ROUND_TIMEOUT = 600


def play_in_process(plan, port_base):
    """Returns the result of a round. Raises AssertionError if the round could not be played."""
    done = subprocess.run(
        [sys.executable, "-m", "support.game_day", "--plan", json.dumps(dataclasses.asdict(plan))],
        cwd=os.path.join(ROOT, "Tests/Integration"),
        env={**os.environ, "MARTLET_TEST_PORT_BASE": str(port_base)},
        capture_output=True,
        text=True,
        timeout=ROUND_TIMEOUT,
    )
    assert done.returncode == 0, f"{plan} could not be played:\n{done.stderr[-3_000:]}"
    return json.loads(done.stdout)


def describe(result):
    conditions = [name for name in ("shares_listener", "is_distant", "is_starved", "has_noise") if result[name]]
    checks = sorted({finding["check"] for finding in result["findings"]})
    line = (
        f"seed {result['seed']}: {result['fault']} {result['detail']} "
        f"[{', '.join([str(result['nodes']), result['security'], *conditions])}]: "
        f"clients {result['clients']}, {result['verdict']} {checks}"
    )
    if result["verdict"] == NO_VERDICT:
        line += f"\n  status: {result['tool_error']}"
    if result["clients"] == "undecided":
        line += f"\n  last error of a client: {result['last_error']}"
    stop = result["stop"]
    line += f"\n  safe-to-stop --node {stop['node']}: {stop['outcome']} {[each['check'] for each in stop['obstacles']]}"
    if stop["outcome"] == "wrong no":
        line += "".join(f"\n    {each['reason']}" for each in stop["obstacles"])
    if stop["working"]:
        line += f", {stop['working']} activities worked before the stop, interrupted: {stop['interrupted']}"
    if not result["objection"]:
        return line
    findings = "".join(f"\n    {each['severity']}: {each['what']} ({each['evidence']})" for each in result["findings"])
    return f"{line}\n  WRONG: {result['objection']}; {result['failing']}; {result['last_error']}{findings}"


def outcome_of(result):
    """Returns the category of a round. Only a category that starts with "right" shows that a verdict was right."""
    if result["objection"]:
        return "wrong"
    if result["verdict"] == NO_VERDICT:
        return f"without a verdict (clients {result['clients']})"
    return "undecided" if result["clients"] == "undecided" else f"right (clients {result['clients']})"


def play_seeds(seeds, jobs, nodes):
    """Prints the result of each round and a summary. Returns true if all rounds were played and none was wrong."""
    port_bases = queue.SimpleQueue()
    for job in range(jobs):
        port_bases.put(PORT_BASE - job * PORTS_PER_ROUND)

    def play_seed(seed):
        port_base = port_bases.get()
        try:
            result = play_in_process(Plan.of(seed, nodes), port_base)
        except (AssertionError, subprocess.TimeoutExpired) as error:
            print(f"seed {seed}: {error}", flush=True)
            return "not played", "not asked"
        finally:
            port_bases.put(port_base)
        print(describe(result), flush=True)
        return outcome_of(result), result["stop"]["outcome"]

    with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
        verdicts, answers = map(collections.Counter, zip(*pool.map(play_seed, seeds), strict=True))
    for title, outcomes in (f"{len(seeds)} rounds", verdicts), ("safe-to-stop", answers):
        print(f"{title}: " + ", ".join(f"{count} {name}" for name, count in sorted(outcomes.items())))
    return not any(name.startswith(("wrong", "not played")) for name in verdicts + answers)


def seeds_in(text):
    ranges = [[int(end) for end in part.split("-")] for part in text.split(",")]
    return [seed for ends in ranges for seed in range(ends[0], ends[-1] + 1)]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=seeds_in, default="1-100", help="seeds and ranges, such as 1-20,31")
    parser.add_argument("--jobs", type=int, default=3 * os.cpu_count(), help="the number of concurrent rounds")
    parser.add_argument("--nodes", type=int, choices=[1, 3], help="the number of nodes, unless a fault needs three")
    parser.add_argument("--plan", type=json.loads, help="play this round in this process, and print its result as JSON")
    options = parser.parse_args()
    if options.plan is None:
        sys.exit(0 if play_seeds(options.seeds, options.jobs, options.nodes) else 1)
    # The clients of a broken cluster can block the shutdown of the interpreter, so the process ends without it.
    try:
        print(json.dumps(play(Plan(**options.plan), PORT_BASE)), flush=True)
    except Exception:
        traceback.print_exc()
        os._exit(1)
    os._exit(0)


if __name__ == "__main__":
    main()
