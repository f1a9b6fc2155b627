internal import Bytes
package import Model
package import Ports
package import Replicas
internal import Shares
package import Wire

/// The encoder of ShareFetch responses (v1 and v2). Like `FetchResponseEncoder`, it does not copy the records.
package enum ShareFetchResponseRenderer {
    /// The result for one partition.
    package struct Partition {
        package let key: PartitionKey
        package let result: SharePartitionResult
        /// The error code of the request's acknowledgements for this partition.
        package let acknowledgement: ErrorCode

        package init(key: PartitionKey, result: SharePartitionResult, acknowledgement: ErrorCode) {
            self.key = key
            self.result = result
            self.acknowledgement = acknowledgement
        }
    }

    package struct TopLevelFields {
        package let correlationID: Int32
        var error = ErrorCode.none
        /// The acquisition lock timeout.
        package var lockTimeout = Duration.zero
        package var throttleTime = Duration.zero

        package init(
            correlationID: Int32, error: ErrorCode = .none, lockTimeout: Duration = .zero,
            throttleTime: Duration = .zero
        ) {
            self.correlationID = correlationID
            self.error = error
            self.lockTimeout = lockTimeout
            self.throttleTime = throttleTime
        }
    }

    /// Returns the complete frame, including its length prefix. Partitions of the same topic must be adjacent.
    package static func render(
        _ fields: TopLevelFields, _ partitions: [Partition], nodes: [LeaderEndpoints.LeaderEndpoint]
    ) throws(EncodeError) -> [OutgoingChunk] {
        var frame = FrameWriter(
            correlationID: fields.correlationID, isFlexible: true,
            capacity: 64 + partitions.count * 80)
        frame.writer.int32(Int32(clamping: fields.throttleTime.inMilliseconds))
        frame.writer.int16(fields.error.rawValue)
        frame.writer.compactString(nil)
        frame.writer.int32(Int32(clamping: fields.lockTimeout.inMilliseconds))
        let topics = partitions.chunked { $0.key.topicID == $1.key.topicID }
        frame.writer.unsignedVarint(UInt32(topics.count + 1))
        for topic in topics {
            guard let id = topic.first?.key.topicID else { continue }
            frame.writer.uint64(id.uuid.high)
            frame.writer.uint64(id.uuid.low)
            frame.writer.unsignedVarint(UInt32(topic.count + 1))
            for partition in topic { write(partition, into: &frame) }
            frame.writer.unsignedVarint(0)
        }
        frame.writer.unsignedVarint(UInt32(nodes.count + 1))
        for node in nodes {
            frame.writer.int32(node.id.rawValue)
            frame.writer.compactString(node.host)
            frame.writer.int32(node.port)
            frame.writer.compactString(node.rack?.text)
            frame.writer.unsignedVarint(0)
        }
        frame.writer.unsignedVarint(0)
        return try frame.finish()
    }

    private static func write(_ partition: Partition, into frame: inout FrameWriter) {
        let result = partition.result
        frame.writer.int32(partition.key.partition)
        frame.writer.int16(result.error.rawValue)
        frame.writer.compactString(nil)
        frame.writer.int16(partition.acknowledgement.rawValue)
        frame.writer.compactString(nil)
        let leader = result.leaderFields(withAcknowledgementError: partition.acknowledgement)
        frame.writer.int32(leader.id)
        frame.writer.int32(leader.epoch)
        frame.writer.unsignedVarint(0)
        frame.writer.unsignedVarint(UInt32(result.recordBytes + 1))
        frame.add(result.records)
        frame.writer.unsignedVarint(UInt32(result.acquired.count + 1))
        for records in result.acquired {
            frame.writer.int64(records.first.rawValue)
            frame.writer.int64(records.end.rawValue - 1)
            frame.writer.int16(records.deliveryCount)
            frame.writer.unsignedVarint(0)
        }
        frame.writer.unsignedVarint(0)
    }
}

extension Array {
    /// Splits the array into runs in which `belongs` holds for each pair of adjacent elements.
    package func chunked(_ belongs: (Element, Element) -> Bool) -> [ArraySlice<Element>] {
        var chunks: [ArraySlice<Element>] = []
        var begin = startIndex
        for index in indices.dropFirst() where !belongs(self[index - 1], self[index]) {
            chunks.append(self[begin..<index])
            begin = index
        }
        if begin < endIndex { chunks.append(self[begin...]) }
        return chunks
    }
}

extension SharePartitionResult {
    /// Returns the current leader for a ShareFetch or ShareAcknowledge response. Both values are -1 if the broker is
    /// not the leader and knows no other one. As in Kafka, they are 0 if the response has no error about the leader.
    package func leaderFields(withAcknowledgementError other: ErrorCode = .none) -> (
        id: Int32, epoch: Int32
    ) {
        if let currentLeader { return (currentLeader.id.rawValue, currentLeader.epoch.rawValue) }
        let isStale = [error, other].contains {
            $0 == .notLeaderOrFollower || $0 == .fencedLeaderEpoch
        }
        return isStale ? (-1, -1) : (0, 0)
    }
}
