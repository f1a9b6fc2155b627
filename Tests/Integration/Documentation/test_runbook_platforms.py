"""Compares the runbooks' shell functions for each platform with the Debian package, the Compose file and the chart.

The functions run with substitutes for the platforms' commands, which only record their arguments.
"""

import json
import pathlib
import re
import shlex
import subprocess
import sys
import unittest

import yaml

from support.cluster import ROOT
from support.helm import needs_helm, of_kind, render

# An argument that must reach the node unchanged.
ARGUMENT = "it's $HOME; *"
RECORDER = "import json, sys; print(json.dumps(sys.argv[1:]), file=sys.stderr)"


def read(*path):
    return pathlib.Path(ROOT, *path).read_text()


def setting(text, name):
    return re.search(rf"(?m)^{re.escape(name)}=(.*)", text)[1]


class Platform:
    """The shell functions below one heading of the runbooks' index. `outputs` has the output of each substitute."""

    def __init__(self, heading, **outputs):
        self.section = read("docs/operations/runbooks/README.md").split(f"### {heading}\n")[1].split("\n### ")[0]
        self.script = re.search(r"```sh\n(.*?)```", self.section, re.S)[1]
        for name, output in outputs.items():
            record = f'{sys.executable} -S -c {shlex.quote(RECORDER)} {name} "$@"'
            self.script += f"{name}() {{ {record}; echo {output}; }}\n"
        self.servers, self.config, self.data = self.run("echo $MARTLET_BOOTSTRAP_SERVER $config $data").stdout.split()

    def run(self, command):
        script = self.script + command
        return subprocess.run(
            ["bash", "-euc", script], capture_output=True, text=True, check=True, timeout=60, input=""
        )

    def calls(self, *words):
        """Returns the commands that a function runs."""
        return [json.loads(line) for line in self.run(shlex.join(words)).stderr.splitlines()]


class Platforms(unittest.TestCase):
    def test_the_text_of_the_runbooks_names_the_unit_the_services_and_the_values_that_exist(self):
        text = "".join(page.read_text() for page in pathlib.Path(ROOT, "docs/operations/runbooks").glob("*.md"))
        units = {path.stem for path in pathlib.Path(ROOT, "docker/packaging/debian").glob("*.service")}
        values = yaml.safe_load(read("docker/helm/martlet/values.yaml"))
        sections = {name: section for name, section in values.items() if isinstance(section, dict)}
        keys = {f"{name}.{key}" for name, section in sections.items() for key in section}
        kubernetes = "".join(re.findall(r"(?m)^\| Kubernetes \|.*", text))
        release = Platform("Kubernetes", kubectl="", helm="").calls("stop_node", "1")[0][5]
        for pattern, place, existing in [
            (r"journalctl -u ([\w-]+)", text, units),
            (r"docker compose logs ([\w-]+)", text, yaml.safe_load(read("docker/compose.yaml"))["services"]),
            (r"`(\w+\.\w+)`", kubernetes, keys),
            (r"`kubectl --namespace kafka (?:logs |rollout restart statefulset/)([a-z]+)", text, {release}),
        ]:
            names = set(re.findall(pattern, place))
            self.assertTrue(names and names <= set(existing), (pattern, names))

    def test_the_functions_for_systemd_use_the_unit_the_user_and_the_paths_of_the_package(self):
        platform, unit = Platform("systemd", ssh=""), read("docker/packaging/debian/martlet.service")
        self.assertEqual(platform.config, setting(unit, "ExecStart").split()[-1])
        self.assertEqual(platform.data, setting(read("docker/packaging/debian/server.properties"), "log.dirs"))
        for action in "stop", "start":
            expected = ["ssh", "-n", "kafka-2", "sudo", "systemctl", action, "martlet"]
            self.assertEqual(platform.calls(f"{action}_node", "2"), [expected])
        # ssh joins its arguments, and the remote shell splits them again.
        [[_, host, *words]] = platform.calls("on_node", "2", "echo", ARGUMENT)
        remote = ["sudo", "-u", setting(unit, "User"), "echo", ARGUMENT]
        self.assertEqual((host, shlex.split(" ".join(words))), ("kafka-2", remote))

    def test_the_functions_for_compose_use_the_services_and_the_volumes_of_the_compose_file(self):
        platform = Platform("Docker Compose", docker="kafka-2")
        services = yaml.safe_load(read("docker/compose.yaml"))["services"]
        for number, server in enumerate(platform.servers.split(","), 1):
            service = services[f"kafka-{number}"]
            self.assertIn(f"PLAINTEXT://{server}", service["environment"]["KAFKA_ADVERTISED_LISTENERS"])
            self.assertEqual(service["volumes"], [f"kafka-{number}:{platform.data}"])
        # A temporary container has the host name of its service, so it could not reach the running node of that name.
        for words, mode, name in [
            (["on_node", "1", "echo"], "run", "kafka-1"),
            (["on_node", "2", "echo"], "exec", "kafka-2"),
            (["martlet"], "exec", "kafka-2"),
        ]:
            call = platform.calls(*words, ARGUMENT)[-1]
            self.assertEqual((call[2], call[call.index("bash") - 1], call[-1]), (mode, name, ARGUMENT))

    @needs_helm
    def test_the_functions_for_kubernetes_use_the_resources_and_the_paths_of_the_chart(self):
        platform = Platform("Kubernetes", kubectl="pod/martlet-1", helm="")
        manifests = render({})
        (stateful_set,), (config_map, _) = of_kind(manifests, "StatefulSet"), of_kind(manifests, "ConfigMap")
        name, (container,) = stateful_set["metadata"]["name"], stateful_set["spec"]["template"]["spec"]["containers"]
        start = config_map["data"]["start"]
        self.assertEqual(platform.config, setting(start, "properties"))
        self.assertEqual(platform.data, setting(config_map["data"]["server.properties"], "log.dirs"))
        addresses = [
            f"{service['metadata']['name']}.kafka.svc.cluster.local:{port['port']}"
            for service in of_kind(manifests, "Service")
            for port in service["spec"]["ports"]
        ]
        self.assertIn(platform.servers, addresses)

        orphan, debug, delete, _ = (call[3:] for call in platform.calls("stop_node", "1"))
        self.assertEqual((orphan[:3], delete), (["delete", "statefulset", name], ["delete", "pod", f"{name}-1"]))
        self.assertEqual((debug[1], f"--container={container['name']}" in debug), (f"{name}-1", True))
        # The copy of the pod must write the configuration, but must neither format the volume nor start the server.
        shorten, path = re.match(r"(sed '.*') (\S+) \|", debug[-1]).groups()
        self.assertEqual(path, container["command"][-1])
        remainder = subprocess.run(shlex.split(shorten), input=start, capture_output=True, text=True, check=True).stdout
        self.assertIn('} > "$properties"', remainder)
        self.assertNotRegex(remainder, "storage format|server-start")
        call = platform.calls("on_node", "1", "echo", ARGUMENT)[-1]
        self.assertEqual((call[call.index("-c") + 1], call[-1]), (container["name"], ARGUMENT))
        # The tools must not depend on the first pod, which may be the pod that has failed.
        lookup = Platform("Kubernetes", kubectl="martlet-2").calls("martlet", "status")[1]
        self.assertEqual(lookup[3:7], ["get", "pod", "stopped-2", "martlet-2"])
