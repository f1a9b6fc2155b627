"""Tests that every kind of text file means the same however it was saved.

The flags that take a file come from the generated reference, so a new flag fails a test until it has a kind.
"""

import dataclasses
import json
import pathlib
import re
import shlex
import subprocess

import pytest

from support import ROOT
from support.cluster import BINARY, Cluster, run


def windows(text):
    return text.replace("\n", "\r\n")


READABLE = {
    "UTF-8 with a mark": lambda text: text.encode("utf-8-sig"),
    "UTF-16 with CRLF": lambda text: ("\ufeff" + windows(text)).encode("utf-16-le"),
    "big-endian UTF-16": lambda text: ("\ufeff" + text).encode("utf-16-be"),
    "CRLF and empty rows": lambda text: windows(text + "\n\n").encode(),
}
UNREADABLE = {
    "UTF-16 without a mark": lambda text: text.encode("utf-16-le"),
    "a mark before Latin-1": lambda text: b"\xef\xbb\xbf" + text.encode() + b"\xfc\n",
}


@dataclasses.dataclass
class Kind:
    """A sample file, a command in which FILE is its path, and a part of the output that shows that it was read."""

    text: str
    command: str
    output: str
    is_properties: bool = False
    name: str = "sample"
    variables: str = ""


def properties(key, command):
    """Returns the kind of a properties file whose first setting is invalid, so that the error repeats its value."""
    return Kind(f"{key}=größe\n# A comment.\n", command, "größe", is_properties=True)


def partitions(**more):
    return json.dumps({"version": 1, "partitions": [{"topic": "orders", "partition": 0, **more}]}, indent=1) + "\n"


CLIENT = "cluster cluster-id --command-config"
TRUST = "ssl.truststore.type=PEM", "ssl.truststore.location=FILE"
USER = "apiVersion: kafka.strimzi.io/v1\nkind: KafkaUser\nmetadata:\n  name: bob\nspec:\n  authentication:\n"
CONNECTOR = {"name": "größe", "config": {"connector.class": "FileStreamSink", "topics": "orders"}}
KINDS = {
    "--command-config": properties("security.protocol", f"{CLIENT} FILE"),
    "--controller-config": properties("security.protocol", "migrate status --controller-config FILE"),
    "--catalog-config": Kind(
        "s3.endpoint=größe\n# A comment.\n",
        "copy postgres://app@CLOSED/shop DIR/lake --catalog-config FILE",
        "s3.endpoint must be",
        is_properties=True,
    ),
    "--config": properties("process.roles", "storage info --config FILE"),
    "--launch": properties("process.roles", "container-start --launch FILE"),
    "--create-topics": properties("process.roles", "container-start --create-topics FILE"),
    "--add-config-file": properties(
        "cleanup.policy", "configs --alter --entity-type topics --entity-name orders --add-config-file FILE"
    ),
    "--mirror-config": Kind(
        "mirror.größe=1\n", "cluster-mirrors --create --mirror m --mirror-config FILE", "größe", True
    ),
    "--rest-config": properties("ssl.truststore.location", "connect list --url https://CLOSED --rest-config FILE"),
    "--worker-config": properties("offset.flush.interval.ms", "connect-internal-topics create --worker-config FILE"),
    "--formatter-config": properties("value.deserializer", "console-consumer --topic orders --formatter-config FILE"),
    "--reader-config": Kind(
        "null.marker=:\n", "console-producer --topic orders --reader-config FILE", "may not be equal", True
    ),
    "server properties": properties("process.roles", "server-start FILE"),
    "worker properties": properties("offset.flush.interval.ms", "connect-standalone FILE"),
    "registry properties": Kind(
        "listeners=größe\nkafkastore.bootstrap.servers=unused.invalid:9092\n",
        "schema-registry-start FILE",
        "größe",
        True,
    ),
    "file config provider": properties("p", f"{CLIENT} DIR/file-provider"),
    "directory config provider": Kind("größe\n", f"{CLIENT} DIR/directory-provider", "größe"),
    "connector properties": Kind(
        "name=größe\nconnector.class=FileStreamSink\ntopics=orders\n",
        "connect check FILE",
        "größe",
        True,
        "c.properties",
    ),
    "connector JSON": Kind(json.dumps(CONNECTOR, ensure_ascii=False), "connect check FILE", "größe", name="c.json"),
    "--record": Kind(
        '{"value": "a"}\n', "connect dry-run DIR/sink.json --url http://CLOSED --record FILE", "127.0.0.1"
    ),
    "JAAS": Kind(
        "KafkaClient {\n  com.example.Größe required;\n};\n",
        f"{CLIENT} DIR/sasl",
        "has no username",
        variables="KAFKA_OPTS=-Djava.security.auth.login.config=FILE",
    ),
    "PEM": Kind("CERTIFICATE", "connect list --url https://CLOSED --rest-config DIR/pem", "127.0.0.1"),
    "--offset-json-file": Kind(partitions(offset=0), "delete-records --offset-json-file FILE", "orders-0"),
    "--path-to-json-file": Kind(
        partitions(), "leader-election --election-type preferred --path-to-json-file FILE", "orders-0"
    ),
    "--reassignment-json-file": Kind(
        partitions(replicas=[1]), "reassign-partitions --verify --reassignment-json-file FILE", "orders-0"
    ),
    "--topics-to-move-json-file": Kind(
        '{"version": 1,\n"topics": [{"topic": "orders"}]}\n',
        "reassign-partitions --generate --broker-list 1 --topics-to-move-json-file FILE",
        '"orders"',
    ),
    "--from-file": Kind(
        "größe,orders,0,0\n", "consumer-groups --reset-offsets --group größe --dry-run --from-file FILE", "orders"
    ),
    "--file": Kind(
        USER.replace("bob", "größe") + "    type: tls-external\n  quotas: {producerByteRate: 1}\n",
        "apply --dry-run --file FILE",
        "größe",
    ),
    "--secrets-dir": Kind(
        "größe\n", "apply --dry-run --file DIR/user.yaml --secrets-dir DIR", "bob", name="bob/password"
    ),
    "--key-file": Kind("A" * 43 + "=\n", "backup list --from file://DIR/bob --key-file FILE", "no backup"),
    "--payload-file": Kind(
        "größe\n",
        "producer-perf-test --topic orders --num-records 1 --throughput -1 --payload-file FILE",
        "1 records sent",
    ),
    "schema": Kind(
        '{"type": "enum",\n"name": "E", "symbols": ["A"]}\n',
        "schemas register FILE --subject s --url REGISTRY",
        "1",
        name="s.avsc",
    ),
}
# The flags whose file is written, is binary, or is passed on to a flag above.
OTHER_FLAGS = {"--configure", "--snapshot", "--apply"}


@pytest.fixture(scope="module")
def cluster():
    cluster = Cluster(1)
    cluster.registry = f"http://127.0.0.1:{cluster.port_base + 55}"
    cluster.nodes[1].write_config(schema_registry_listeners=cluster.registry)
    with cluster:
        cluster.start()
        run("topics", "--bootstrap-server", cluster.bootstrap, "--create", "--topic", "orders")
        yield cluster


@pytest.fixture
def read(cluster, tmp_path):
    """Returns a function that saves a file, runs the command of its kind, and returns the exit code and the output."""
    providers = "config.providers=p\nconfig.providers.p.class=org.apache.kafka.common.config.provider."
    (tmp_path / "bob").mkdir()
    for name, text in {
        "file-provider": providers + "FileConfigProvider\nsecurity.protocol=${p:FILE:p}",
        "directory-provider": providers + "DirectoryConfigProvider\nsecurity.protocol=${p:DIR:sample}",
        "sasl": "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=PLAIN",
        "pem": "\n".join(TRUST),
        "user.yaml": USER + "    type: scram-sha-512\n",
        "sink.json": json.dumps(CONNECTOR),
    }.items():
        (tmp_path / name).write_text(text.replace("FILE", "DIR/sample").replace("DIR", str(tmp_path)))

    def read(kind, content):
        (tmp_path / kind.name).write_bytes(content)
        line = f"env MARTLET_BOOTSTRAP_SERVER={cluster.bootstrap} {kind.variables} MARTLET_PATH {kind.command}"
        values = {"FILE": tmp_path / kind.name, "DIR": tmp_path, "REGISTRY": cluster.registry, "MARTLET_PATH": BINARY}
        values["CLOSED"] = f"127.0.0.1:{cluster.port_base + 56}"
        line = re.sub("|".join(values), lambda word: shlex.quote(str(values[word[0]])), line)
        done = subprocess.run(shlex.split(line), input="", capture_output=True, text=True, timeout=120)
        return done.returncode, done.stdout + done.stderr

    return read


@pytest.fixture(scope="module")
def certificate(tmp_path_factory):
    key = tmp_path_factory.mktemp("tls") / "key"
    command = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=ca -keyout".split()
    return subprocess.run([*command, key], check=True, capture_output=True, text=True).stdout


def test_every_flag_that_takes_a_file_has_a_kind():
    reference = pathlib.Path(ROOT, "docs/tools.md").read_text()
    flags = set(re.findall(r"(--[\w-]+) <(?:file|path)>`", reference))
    assert len(flags) > 15
    assert flags - OTHER_FLAGS - set(KINDS) == set()


@pytest.mark.parametrize("name", KINDS)
def test_a_file_gives_the_same_result_in_every_encoding_or_an_error_that_names_the_cause(name, read, certificate):
    kind = KINDS[name]
    text = kind.text.replace("CERTIFICATE", certificate)
    code, output = read(kind, text.encode())
    assert kind.output in output, output

    readable, unreadable = dict(READABLE), dict(UNREADABLE)
    if kind.is_properties:
        readable["Latin-1"] = lambda text: text.encode("latin-1")
    else:
        unreadable["Latin-1"] = lambda text: text.encode("latin-1") + b"\xfc\n"
    for form, encode in readable.items():
        found, output = read(kind, encode(text))
        assert found == code and kind.output in output and "encoding" not in output, f"{form}: {output}"
    for form, encode in unreadable.items():
        found, output = read(kind, encode(text))
        assert found > 0 and "encoding is" in output and kind.name.split("/")[-1] in output, f"{form}: {output}"


def test_the_console_producer_converts_marked_input_and_keeps_the_bytes_of_other_input(cluster):
    server = ["--bootstrap-server", cluster.bootstrap, "--topic", "typed"]
    run("topics", *server, "--create", "--partitions", "1")
    producer = [BINARY, "console-producer", *server, "--reader-property", "parse.key=true"]
    for content in [*(encode("k\tgröße\n") for encode in READABLE.values()), b"k\t\xfc\0\n"]:
        subprocess.run(producer, input=content, check=True, timeout=60)
    consumer = [BINARY, "console-consumer", *server, "--from-beginning", "--max-messages", "5"]
    consumer += ["--formatter-property", "print.key=true"]
    found = subprocess.run(consumer, check=True, capture_output=True, timeout=60).stdout
    assert found == "k\tgröße\n".encode() * 4 + b"k\t\xfc\0\n"


def test_the_console_producer_writes_the_same_records_for_each_kind_of_line_end(cluster):
    server = ["--bootstrap-server", cluster.bootstrap, "--topic", "line-ends"]
    run("topics", *server, "--create", "--partitions", "1")
    # The input is long enough that some line ends fall on the boundary between two reads.
    lines = [b"x" * (number % 3) for number in range(60_000)]
    for line_end in b"\n", b"\r\n", b"\r":
        content = b"".join(line + line_end for line in lines)
        subprocess.run([BINARY, "console-producer", *server], input=content, check=True, timeout=120)
    consumer = [BINARY, "console-consumer", *server, "--from-beginning", "--max-messages", str(3 * len(lines))]
    found = subprocess.run(consumer, check=True, capture_output=True, timeout=120).stdout
    assert found == b"".join(line + b"\n" for line in lines) * 3
