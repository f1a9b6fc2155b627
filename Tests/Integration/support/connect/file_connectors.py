"""The files, settings and REST requests of the tests that run a worker's file connectors."""

import os
import subprocess
import urllib.error
import urllib.request

STRINGS = {"key.converter": "StringConverter", "value.converter": "org.apache.kafka.connect.storage.StringConverter"}


def append(path, lines):
    with open(path, "a") as file:
        file.writelines(f"{line}\n" for line in lines)


def lines_of(path):
    if not os.path.exists(path):
        return []
    with open(path) as file:
        return file.read().splitlines()


def states(worker, name):
    """Returns the states of a connector and of its tasks."""
    status = worker.request("GET", f"/connectors/{name}/status")[1]
    return [part.get("state") for part in (status.get("connector", {}), *status.get("tasks", []))]


def make_certificate(directory, name):
    """Creates a key with a self-signed certificate for 127.0.0.1. Returns the paths of a PEM file with both, and of the certificate."""
    pem, certificate = f"{directory}/{name}.pem", f"{directory}/{name}.crt"
    done = subprocess.run(
        [
            "openssl",
            "req",
            "-x509",
            "-newkey",
            "ec",
            "-pkeyopt",
            "ec_paramgen_curve:P-256",
            "-nodes",
            "-subj",
            "/CN=worker",
            "-addext",
            "subjectAltName=IP:127.0.0.1",
            "-keyout",
            pem,
        ],
        check=True,
        capture_output=True,
        text=True,
    )
    append(pem, [done.stdout])
    append(certificate, [done.stdout])
    return pem, certificate


def fetch(url, context=None, **headers):
    """Returns the status, the headers and the text of a response."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=context))
    try:
        response = opener.open(urllib.request.Request(url, headers=headers), timeout=120)
    except urllib.error.HTTPError as error:
        response = error
    with response:
        return response.status, response.headers, response.read().decode()
