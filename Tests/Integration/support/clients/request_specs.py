"""Requests that kafka-python encodes and decodes, for `RawClient.call_spec`."""

import uuid
from dataclasses import dataclass
from typing import Callable

import kafka.protocol.admin as admin
import kafka.protocol.consumer as consumer
import kafka.protocol.metadata as metadata

NO_TOPIC_ID = uuid.UUID(int=0)


@dataclass
class RequestSpec:
    """A test request: its class, its response class, a builder and a check of the response for each version."""

    request: type
    response: type
    make: Callable
    is_successful: Callable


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
            lambda _: metadata.ApiVersionsRequest(client_software_name="raw", client_software_version="1"),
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
