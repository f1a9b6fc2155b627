"""Tests that a broker's retry of CreateDelegationToken creates no second token."""

import contextlib
import socket
import threading
import unittest

from support.clients.raw_client import RawClient
from support.schemas.schema_registry import LIMIT, wait_until
from support.security.logins import PASSWORDS, LoginCluster

CLIENT_ID = "token-retries"


class LossyProxy:
    """A TCP proxy that closes the connection instead of delivering the first response to a forwarded CreateDelegationToken."""

    def __init__(self, port, target):
        self.listener, self.target, self.attempts = socket.create_server(("127.0.0.1", port)), target, 0
        threading.Thread(target=self.accept, daemon=True).start()

    def close(self):
        # Closing alone would not end a blocked `accept`, which keeps the port in use.
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self):
        while self.listener.fileno() >= 0:
            with contextlib.suppress(OSError):
                broker = self.listener.accept()[0]
                controller, is_doomed = socket.create_connection(("127.0.0.1", self.target)), threading.Event()
                for source, destination in (broker, controller), (controller, broker):
                    threading.Thread(
                        target=self.copy, args=(source, destination, source is broker, is_doomed), daemon=True
                    ).start()

    def copy(self, source, destination, is_request, is_doomed):
        with source, contextlib.suppress(OSError):
            while data := source.recv(65536):
                if is_request and CLIENT_ID.encode() in data:
                    self.attempts += 1
                    if self.attempts == 1:
                        is_doomed.set()
                elif not is_request and is_doomed.is_set():
                    break
                destination.sendall(data)
            destination.shutdown(socket.SHUT_RDWR)


class TokenRetries(unittest.TestCase):
    def call(self, api, **fields):
        """Sends version 1 of a request, and returns the response, which must have no error."""
        response = self.client.call(api, 1, **fields)
        self.assertEqual(response["ErrorCode"], 0)
        return response

    def token_ids(self):
        return [token["TokenId"] for token in self.call("DescribeDelegationToken", Owners=None)["Tokens"]]

    def test_a_lost_response_of_the_controller_does_not_create_a_second_token(self):
        cluster = self.enterContext(LoginCluster(2, delegation_token_secret_key="between nodes"))
        proxy = LossyProxy(cluster.port_base + 50, cluster.controller_port(1))
        self.addCleanup(proxy.close)
        address = f"127.0.0.1:{cluster.port_base + 50}"
        cluster.nodes[1].write_config(
            controller_quorum_voters=f"1@{address}",
            advertised_listeners=f"SASL://127.0.0.1:{cluster.port(1)},CONTROLLER://{address}",
        )
        cluster.nodes[2].write_config(
            controller_quorum_voters=f"1@{address}",
            process_roles="broker",
            listeners=f"SASL://127.0.0.1:{cluster.port(2)}",
        )
        cluster.start(120)
        self.client = self.enterContext(RawClient(cluster.port(2), timeout=LIMIT, client_id=CLIENT_ID))
        self.client.log_in("ann", PASSWORDS["ann"])
        # The first request is sent to the controller twice. The second request is identical, but asks for another token.
        for expected in 1, 2:
            token_id = self.call("CreateDelegationToken", MaxLifetimeMs=-1)["TokenId"]
            wait_until(lambda: token_id in self.token_ids(), "the token")
            self.assertEqual(len(self.token_ids()), expected)
        self.assertEqual(proxy.attempts, 3)
