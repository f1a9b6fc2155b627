"""Pre-encoded Kafka requests, and a connection that checks their error codes without decoding the responses."""

import time
from typing import NamedTuple

from support.clients.raw_client import RawClient, batch, commit_fields, frame, produce_fields, record
from support.cluster import decode_binary_at

CLIENT_ID = "bench"


class ErrorResponse(Exception):
    pass


class Request(NamedTuple):
    frame: bytes
    # The byte position of the error code in the response, or None if the response has several error codes.
    error_at: int | None

    def check(self, response):
        error = 0 if self.error_at is None else decode_binary_at(">h", response, self.error_at)[0]
        if error != 0:
            raise ErrorResponse(f"the broker returned error {error}")


def records(count, size):
    """A batch of `count` records with values of `size` letters."""
    return batch(b"".join(record(b"x" * size, offset_delta=number) for number in range(count)), count)


def produce(topic, data, partition=0, acks=1):
    request = frame("Produce", 7, CLIENT_ID, **produce_fields(topic, [(partition, data)], acks))
    return Request(request, 4 + 4 + 2 + len(topic) + 4 + 4)


def fetch(topic, offset, most, partition=0):
    """Fetch, version 11, with a maximum wait time of zero."""
    partitions = [{"Partition": partition, "FetchOffset": offset, "PartitionMaxBytes": most}]
    request = frame("Fetch", 11, CLIENT_ID, MaxBytes=most, Topics=[{"Topic": topic, "Partitions": partitions}])
    return Request(request, 4 + 4 + 2 + 4 + 4 + 2 + len(topic) + 4 + 4)


def metadata(topic):
    """Metadata, version 7, for one existing topic."""
    return Request(frame("Metadata", 7, CLIENT_ID, Topics=[{"Name": topic}], AllowAutoTopicCreation=False), None)


def commit(group, topic, offset):
    """OffsetCommit, version 2, from a client that is not a group member."""
    return Request(frame("OffsetCommit", 2, CLIENT_ID, **commit_fields(group, topic, {0: offset})), -2)


def find_coordinator(group):
    return Request(frame("FindCoordinator", 0, CLIENT_ID, Key=group), 4)


class Connection(RawClient):
    def __init__(self, port):
        super().__init__(port, timeout=30, client_id=CLIENT_ID)

    def ask(self, request):
        self.send(request.frame)
        response = self.expect_response()
        request.check(response)
        return response

    def retry(self, request, seconds=30):
        """Retries the request until it succeeds, for example while a new leader or coordinator is still loading."""
        deadline = time.monotonic() + seconds
        while True:
            try:
                return self.ask(request)
            except ErrorResponse:
                if time.monotonic() > deadline:
                    raise
                time.sleep(0.05)
