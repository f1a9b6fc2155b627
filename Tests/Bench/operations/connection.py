"""A connection that sends pre-encoded requests, and checks every error code of every response at little cost."""

import operator
import re
import ssl
import time
from collections.abc import Callable, Collection
from typing import Any, NamedTuple

from support.clients import raw_client, schemas

CLIENT_ID = "bench"
# The versions that Kafka's Java client 4.x sends.
VERSIONS = dict(
    AlterUserScramCredentials=0,
    ApiVersions=4,
    ConsumerGroupDescribe=1,
    ConsumerGroupHeartbeat=1,
    CreateAcls=3,
    CreatePartitions=3,
    CreateTopics=7,
    DeleteAcls=3,
    DeleteGroups=2,
    DeleteRecords=2,
    DeleteTopics=6,
    DescribeAcls=3,
    DescribeClientQuotas=1,
    DescribeCluster=2,
    DescribeConfigs=4,
    DescribeGroups=6,
    DescribeLogDirs=4,
    DescribeProducers=0,
    DescribeQuorum=2,
    DescribeTopicPartitions=0,
    EndTxn=5,
    Fetch=17,
    FindCoordinator=6,
    Heartbeat=4,
    IncrementalAlterConfigs=1,
    InitProducerId=5,
    JoinGroup=9,
    LeaveGroup=5,
    ListGroups=5,
    ListOffsets=10,
    ListPartitionReassignments=0,
    Metadata=13,
    OffsetCommit=9,
    OffsetFetch=9,
    OffsetForLeaderEpoch=4,
    Produce=13,
    SaslAuthenticate=2,
    SaslHandshake=1,
    ShareFetch=1,
    ShareGroupHeartbeat=1,
    SyncGroup=5,
    TxnOffsetCommit=5,
)
TIMEOUT_SECONDS = 120

# A message, or a structure in a message, as a dictionary with the field names of the schema.
Fields = dict[str, Any]


class Request(NamedTuple):
    api: str
    frame: bytes


class ErrorResponse(Exception):
    def __init__(self, api: str, codes: Collection[int]) -> None:
        super().__init__(f"the response to {api} has the error codes {sorted(codes)}")


def request(api: str, **fields: Any) -> Request:
    return Request(api, raw_client.frame(api, VERSIONS[api], CLIENT_ID, **fields))


def decode(api: str, response: bytes, allowed: Collection[int] = ()) -> Fields:
    """Decodes a response. Raises ErrorResponse if any of its error codes is neither NONE nor in `allowed`."""
    decoded = raw_client.decode(api, VERSIONS[api], response)
    if codes := schemas.error_codes(decoded).difference(allowed):
        raise ErrorResponse(api, codes)
    return decoded


def with_error_codes(value: Any, code: int) -> Any:
    """Returns a copy of a decoded value in which every error code is `code`."""
    if isinstance(value, dict):
        return {key: code if key.endswith("ErrorCode") else with_error_codes(item, code) for key, item in value.items()}
    return [with_error_codes(item, code) for item in value] if isinstance(value, list) else value


class ResponseChecker:
    """Checks responses for errors. Decoding a response in Python costs far more than the broker's work on it.

    The checker therefore decodes only the first response of each API and length, and keeps the byte positions of its
    error codes. Of a later response with that length, it reads only those bytes, unless one of them is not zero.
    """

    def __init__(self) -> None:
        self._readers: dict[tuple[str, int], Callable[[bytes], tuple[int, ...]]] = {}

    def check(self, api: str, response: bytes) -> None:
        reader = self._readers.get((api, len(response)))
        if reader and not any(reader(response)):
            return
        message, version = schemas.response(api), VERSIONS[api]
        decoded = schemas.project(message, decode(api, response), version)
        body, marked = (raw_client.codec.encode(message, with_error_codes(decoded, code), version) for code in (0, -1))
        # A response with unknown tagged fields is not encoded to the same bytes, and is decoded every time.
        if response.endswith(body):
            difference = (int.from_bytes(body) ^ int.from_bytes(marked)).to_bytes(len(response))
            positions = [match.start() for match in re.finditer(b"\xff", difference)]
            self._readers[api, len(response)] = operator.itemgetter(*positions) if positions else lambda _: ()


CHECKER = ResponseChecker()


class Connection(raw_client.RawClient):
    def __init__(self, port: int, tls: ssl.SSLContext | None = None) -> None:
        super().__init__(port, timeout=TIMEOUT_SECONDS, client_id=CLIENT_ID)
        self.socket: Any = tls.wrap_socket(self.socket, server_hostname="localhost") if tls else self.socket

    def receive_checked(self, api: str) -> bytes:
        response = self.expect_response()
        CHECKER.check(api, response)
        return response

    def ask(self, encoded: Request) -> bytes:
        """Sends a pre-encoded request, and returns the bytes of its response, which has no error."""
        self.send(encoded.frame)
        return self.receive_checked(encoded.api)

    def query(self, api: str, allowed: Collection[int] = (), **fields: Any) -> Fields:
        """Sends a request, and returns the decoded response, which has no error except those in `allowed`."""
        self.send(request(api, **fields).frame)
        return decode(api, self.expect_response(), allowed)

    def retry(self, encoded: Request) -> bytes:
        """Repeats a request until its response has no error, for example while a coordinator is loading."""
        deadline, backoff = time.monotonic() + TIMEOUT_SECONDS, 0.002
        while True:
            try:
                return self.ask(encoded)
            except ErrorResponse:
                if time.monotonic() > deadline:
                    raise
                time.sleep(backoff := min(2 * backoff, 0.5))
