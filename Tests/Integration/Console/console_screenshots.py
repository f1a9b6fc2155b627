"""Takes screenshots of the web console on a three-node cluster with the traffic of an imaginary shop.

Without options, it replaces the pictures in docs/images. With --all, it saves every page in both themes for review.
"""

import argparse
import contextlib
import json
import math
import os
import random
import struct
import subprocess
import threading
import time

from confluent_kafka import Producer

from support.cluster import ROOT, Cluster, run
from support.connect.standalone_worker import StandaloneWorker
from support.console.browser import LIMIT, Browser
from support.console.console_data import Member, client_settings, commit, register_schema
from support.streams.streams_application import Instance

# The number of partitions of each topic, and its average number of records per second.
TOPICS = {"orders": (12, 60), "payments": (6, 40), "page-views": (18, 220), "inventory": (6, 20), "shipments": (3, 5)}
SHIPMENT_FIELDS = [
    {"name": "order", "type": "string"},
    {"name": "weight_grams", "type": "int"},
    {"name": "carrier", "type": "string", "default": "post"},
    {"name": "tracking_url", "type": ["null", "string"], "default": None},
]
WARM_UP_SECONDS = 90

# Each entry has a name, a path, a query, and a selector that matches once the page has loaded.
PAGES = [
    ("records", ["topics", "orders"], {"tab": "records"}, ".record"),
    ("group", ["groups", "fraud-detection"], {}, ".chart canvas"),
    ("schema", ["schemas", "shipments-value"], {"against": 1}, "pre"),
    ("topic", ["topics", "orders"], {}, ".chart canvas"),
    ("decoded", ["topics", "shipments"], {"tab": "records"}, ".record"),
    ("configuration", ["topics", "orders"], {"tab": "configuration"}, "table"),
    ("members", ["groups", "billing"], {"tab": "members"}, "table"),
    ("rebalances", ["groups", "billing"], {"tab": "rebalances"}, ".card"),
    ("diagnosis", ["groups", "fraud-detection"], {"tab": "diagnosis"}, ".card"),
    ("topology", ["groups", "search-terms"], {"tab": "topology"}, ".topology"),
    ("broker", ["brokers", 1], {}, "table"),
    *(
        (page, [page], {}, ".card")
        for page in (
            "cluster",
            "brokers",
            "topics",
            "groups",
            "streams",
            "transactions",
            "schemas",
            "connectors",
            "acls",
            "users",
            "quotas",
            "reassignments",
        )
    ),
]
# The pictures in the documentation, with their themes.
DOCUMENTED = {"failover": "light", "timeline": "dark", "records": "dark", "group": "light", "schema": "light"}


def shop_record(topic, generator, schema_id):
    order = f"ord-{generator.randrange(10**5, 10**6)}"
    if topic == "shipments":
        # The value is an Avro record with the first two SHIPMENT_FIELDS. Lengths and integers are zigzag-encoded.
        return order, struct.pack(">bib", 0, schema_id, 2 * len(order)) + order.encode() + b"\xc4\x13"
    return order, json.dumps(
        {
            "customer": generator.choice(["amara", "bjorn", "chen", "dolores", "emeka", "farah"]),
            "total": round(generator.uniform(5, 300), 2),
            "currency": "EUR",
            "express": generator.random() < 0.3,
            "items": [{"sku": f"SKU-{generator.randrange(1000, 9999)}", "quantity": generator.randint(1, 4)}],
        }
    )


def send_traffic(cluster, schema_id, stopping):
    producer, generator = Producer(client_settings(cluster, linger_ms=200)), random.Random(1)
    while not stopping.wait(0.5):
        for topic, (_, rate) in TOPICS.items():
            for _ in range(round(rate / 2 * (1 + 0.3 * math.sin(time.monotonic() / 9)))):
                key, value = shop_record(topic, generator, schema_id)
                producer.produce(
                    topic, value, key, headers={"source": "checkout", "trace-id": f"{generator.getrandbits(64):016x}"}
                )
        producer.poll(0)
    producer.purge()


def start_shop(stack, has_every_feature):
    cluster = Cluster(3, offsets_topic_num_partitions=3, transaction_state_log_num_partitions=3)
    stack.callback(cluster.stop)
    registry = f"http://127.0.0.1:{cluster.port_base + 70}"
    for number, node in cluster.nodes.items():
        node.write_config(broker_rack=f"zone-{'abc'[number - 1]}")
    cluster.nodes[1].write_config(
        schema_registry_listeners=registry, console_connect_urls=f"http://127.0.0.1:{cluster.port_base + 60}"
    )
    cluster.start()
    for topic, (partitions, _) in TOPICS.items():
        cluster.create_topic(topic, partitions)
    schema_ids = [
        register_schema(
            registry,
            "shipments-value",
            {"type": "record", "name": "Shipment", "namespace": "shop", "fields": SHIPMENT_FIELDS[:count]},
        )
        for count in (2, 3, 4)
    ]
    stopping = threading.Event()
    traffic = threading.Thread(target=send_traffic, args=(cluster, schema_ids[0], stopping))
    traffic.start()
    stack.callback(traffic.join)
    stack.callback(stopping.set)
    for group, topics, records_per_poll, client in (
        ("billing", ["orders", "payments"], 1000, "billing-1"),
        ("billing", ["orders", "payments"], 1000, "billing-2"),
        ("fraud-detection", ["payments"], 6, "fraud-1"),
        ("warehouse", ["orders", "inventory"], 1000, "picker-1"),
    ):
        stack.callback(Member(cluster, group, topics, records_per_poll, client_id=client).close)
    commit(cluster, ["nightly-export"], "page-views", [0] * TOPICS["page-views"][0])
    if has_every_feature:
        add_other_features(stack, cluster)
    return cluster


def add_other_features(stack, cluster):
    worker = StandaloneWorker(
        cluster, cluster.directory, cluster.port_base + 60, file_connector_directories=cluster.directory
    )
    stack.callback(worker.kill)
    worker.start().create(
        "inventory-archive",
        {
            "connector.class": "FileStreamSink",
            "topics": "inventory",
            "file": os.path.join(cluster.directory, "archive"),
            "key.converter": "StringConverter",
            "value.converter": "StringConverter",
        },
    )
    for topic in "search-terms-in", "search-terms-out":
        cluster.create_topic(topic, 2)
    stack.callback(
        Instance(
            "count",
            {
                "application.id": "search-terms",
                "bootstrap.servers": cluster.bootstrap,
                "state.dir": os.path.join(cluster.directory, "state"),
            },
        ).kill
    )
    producer = Producer(client_settings(cluster, transactional_id="refunds-1", transaction_timeout_ms=900_000))
    producer.init_transactions(LIMIT)
    producer.begin_transaction()
    producer.produce("search-terms-out", "pending")
    producer.flush(LIMIT)
    for config in "SCRAM-SHA-512=[password=example]", "producer_byte_rate=10485760":
        run(
            "configs",
            "--bootstrap-server",
            cluster.bootstrap,
            "--alter",
            "--entity-type",
            "users",
            "--entity-name",
            "checkout",
            "--add-config",
            config,
        )


def save(browser, name, directory):
    """Saves the page in both themes to `directory`, or in its documented theme to docs/images."""
    for theme in ("light", "dark") if directory else (DOCUMENTED[name],):
        browser.prefer_theme(theme)
        browser.until("the theme", lambda: browser.count(f"[data-theme={theme}]"))
        path = f"{directory}/{name}-{theme}.png" if directory else f"{ROOT}/docs/images/console-{name}.png"
        subprocess.run(
            ["pngquant", "--nofs", "--force", "--output", path, "-"],
            input=browser.driver.get_screenshot_as_png(),
            check=True,
        )


def photograph(browser, cluster, directory):
    browser.driver.execute_cdp_cmd("Emulation.setScrollbarsHidden", {"hidden": True})
    browser.load(f"http://127.0.0.1:{cluster.http_port(1)}")
    # The console records history only while it is open.
    time.sleep(WARM_UP_SECONDS)
    for name, path, query, selector in PAGES:
        if directory or name in DOCUMENTED:
            browser.go(*path, **query)
            browser.until(name, lambda: browser.count(selector) and not browser.count(".loading"))
            if selector == ".record":
                browser.element(".record:nth-child(3)").click()
            save(browser, name, directory)
    browser.go("cluster")
    browser.element("h1").click()  # This moves the pointer off the map.
    browser.element(".chart canvas")
    cluster.nodes[2].kill()
    browser.element(".move")
    # The page animates the leader moves. The script waits for them, and then pauses the animation before it fades.
    time.sleep(1.5)
    browser.script("document.getAnimations().forEach((animation) => animation.pause())")
    save(browser, "failover", directory)
    if directory:
        browser.go("doctor")
        browser.element(".finding")
        save(browser, "doctor", directory)
    cluster.nodes[2].start()
    browser.go("cluster")
    browser.shows("Healthy", ".page-title")
    browser.click("Timeline")
    browser.element(".events")
    save(browser, "timeline", directory)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--all", metavar="DIRECTORY", help="save every page in both themes to this directory")
    directory = parser.parse_args().all
    if directory:
        os.makedirs(directory, exist_ok=True)
    with contextlib.ExitStack() as stack:
        cluster = start_shop(stack, has_every_feature=bool(directory))
        browser = stack.enter_context(contextlib.closing(Browser(1440, 920)))
        photograph(browser, cluster, directory)
        assert not (errors := browser.errors()), errors


if __name__ == "__main__":
    main()
