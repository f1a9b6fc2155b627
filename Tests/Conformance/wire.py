"""A connection that sends raw requests in any version.

It encodes them with kafka-python's message schemas, or with Martlet's for the APIs that kafka-python lacks.
"""

import functools
import io
import os
import socket
import struct
import sys
import uuid
from dataclasses import dataclass
from typing import Callable

import kafka.protocol.admin as admin
import kafka.protocol.consumer as consumer
import kafka.protocol.metadata as metadata

sys.path.insert(0, os.path.join(os.path.dirname(__file__), "..", "Formats", "WireMessagesTests"))

import independent_codec  # noqa: E402

NO_TOPIC_ID = uuid.UUID(int=0)


own_messages = functools.cache(independent_codec.load)


@dataclass
class RequestSpec:
    """A test request: its class, its response class, a builder and a check of the response for each version."""

    request: type
    response: type
    make: Callable
    is_successful: Callable


class Connection:
    def __init__(self, address, source=None):
        """Connects to `address`. `source` is the local IP address to bind."""
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), 10, source and (source, 0))

    def close(self):
        self.socket.close()

    def versions(self):
        """Returns the range of versions that the server supports for each API key."""
        requested = RequestSpec(
            metadata.ApiVersionsRequest,
            metadata.ApiVersionsResponse,
            lambda _: metadata.ApiVersionsRequest(client_software_name="wire", client_software_version="1"),
            None,
        )
        reply = self.call(requested, 3)
        return {k.api_key: range(k.min_version, k.max_version + 1) for k in reply.api_keys}

    def call(self, spec, version):
        self.send(spec, version)
        return self.receive(spec, version)

    def ask(self, api, version, **fields):
        """Sends a request in a flexible version and returns the response. Field names follow `Definitions`."""
        request, response = own_messages()[f"{api}Request"], own_messages()[f"{api}Response"]
        body = independent_codec.encode(request, fields, version)
        frame = struct.pack(">hhih4sb", request["key"], version, 7, 4, b"wire", 0) + body
        self.socket.sendall(struct.pack(">i", len(frame)) + frame)
        reply = self.read(independent_codec.decode_binary(">i", self.read(4))[0])
        if reply[:5] != struct.pack(">ib", 7, 0):
            raise AssertionError(f"unexpected response header: {reply[:5]}")
        return independent_codec.decode(response, reply[5:], version)

    def send(self, spec, version):
        request = spec.make(version)
        request.API_VERSION = version
        request.with_header(7, "wire")
        frame = request.encode(header=True)
        self.socket.sendall(struct.pack(">i", len(frame)) + frame)

    def receive(self, spec, version):
        """Reads and decodes a response. Fails if any bytes remain after decoding."""
        reply = self.read(independent_codec.decode_binary(">i", self.read(4))[0])
        header = io.BytesIO(reply)
        spec.response.parse_header(header, version=version)
        flexible = spec.response.flexible_version_q(version)
        decode = spec.response._struct.compiled_decode_from(
            version, compact=flexible, tagged=flexible, data_class=spec.response[None]
        )
        decoded, end = decode(memoryview(reply), header.tell())
        if end != len(reply):
            raise AssertionError(f"{len(reply) - end} bytes after {decoded}")
        return decoded

    def read(self, count):
        data = b""
        while len(data) < count:
            piece = self.socket.recv(count - len(data))
            if not piece:
                raise AssertionError("the server closed the connection")
            data += piece
        return data


def request_specs(topic):
    """Returns requests that every broker can serve. `topic` must have one partition."""
    quorum = admin.DescribeQuorumRequest.TopicData
    named = metadata.MetadataRequest.MetadataRequestTopic
    offsets = consumer.ListOffsetsRequest.ListOffsetsTopic
    resource = admin.DescribeConfigsRequest.DescribeConfigsResource
    positions = {-1: 0, -2: 0, -3: 7, -4: 8, -5: 9, -6: 11, -99: 99}

    def listed(reply):
        return [partition.error_code for partition in reply.topics[0].partitions]

    return [
        RequestSpec(
            metadata.ApiVersionsRequest,
            metadata.ApiVersionsResponse,
            lambda _: metadata.ApiVersionsRequest(client_software_name="wire", client_software_version="1"),
            lambda reply, _: reply.error_code == 0,
        ),
        RequestSpec(
            metadata.MetadataRequest,
            metadata.MetadataResponse,
            lambda _: metadata.MetadataRequest(topics=[named(name=topic, topic_id=NO_TOPIC_ID)]),
            lambda reply, _: reply.topics[0].error_code == 0 and len(reply.brokers) == 3,
        ),
        *[
            RequestSpec(
                consumer.ListOffsetsRequest,
                consumer.ListOffsetsResponse,
                lambda _, position=position: consumer.ListOffsetsRequest(
                    replica_id=-1,
                    topics=[
                        offsets(
                            name=topic, partitions=[offsets.ListOffsetsPartition(partition_index=0, timestamp=position)]
                        )
                    ],
                ),
                # 35 is UNSUPPORTED_VERSION. 6 is NOT_LEADER_OR_FOLLOWER, if another node is the leader.
                lambda reply, version, first=first: listed(reply)[0] in ([35] if version < first else [0, 6]),
            )
            for position, first in positions.items()
        ],
        RequestSpec(
            admin.DescribeConfigsRequest,
            admin.DescribeConfigsResponse,
            lambda _: admin.DescribeConfigsRequest(
                resources=[resource(resource_type=2, resource_name=topic, configuration_keys=None)]
            ),
            lambda reply, _: reply.results[0].error_code == 0,
        ),
        RequestSpec(
            admin.DescribeClusterRequest,
            admin.DescribeClusterResponse,
            lambda _: admin.DescribeClusterRequest(endpoint_type=1),
            lambda reply, _: len(reply.brokers) == 3,
        ),
        RequestSpec(
            admin.DescribeQuorumRequest,
            admin.DescribeQuorumResponse,
            lambda _: admin.DescribeQuorumRequest(
                topics=[quorum(topic_name="__cluster_metadata", partitions=[quorum.PartitionData(partition_index=0)])]
            ),
            lambda reply, _: reply.error_code == 0 and len(reply.topics[0].partitions[0].current_voters) == 3,
        ),
    ]
