"""Renders the Helm chart."""

import json
import os
import shutil
import subprocess
import unittest

import yaml

from support.cluster import ROOT

CHART = os.path.join(ROOT, "docker", "helm", "martlet")
HELM = shutil.which("helm") or shutil.which("helm", path=os.path.join(ROOT, ".build", "helm", "bin"))
needs_helm = unittest.skipUnless(
    HELM, "Helm is not installed. Put `helm` on the PATH, or run `make deps` with micromamba"
)
TIMEOUT = 120


def helm(*arguments, values):
    return subprocess.run(
        [HELM, *arguments, "--namespace", "kafka", "--values", "-"],
        input=json.dumps(values),
        capture_output=True,
        text=True,
        timeout=TIMEOUT,
    )


def render(values, *arguments):
    done = helm("template", "martlet", CHART, *arguments, values=values)
    assert done.returncode == 0, done.stderr
    return [manifest for manifest in yaml.safe_load_all(done.stdout) if manifest]


def of_kind(manifests, kind):
    return [manifest for manifest in manifests if manifest["kind"] == kind]
