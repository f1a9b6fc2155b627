internal import Bytes
package import Controller
package import Model
package import Wire

/// The results of a broker's attempts to connect to other brokers, sent as a tagged field of the BrokerHeartbeat
/// request (docs/design/replication.md). Apache Kafka's controllers ignore the field.
package struct PeerReachabilityReport: Equatable {
    static let tag: UInt32 = 0x4d74
    /// The size of one entry: the broker ID (int32) and the `PeerReachability` (int8).
    private static let entrySize = 5

    package let peers: [BrokerID: PeerReachability]

    init(peers: [BrokerID: PeerReachability]) { self.peers = peers }

    /// Decodes the report, or returns nil if the request has none. Entries with an unknown result are skipped, and so
    /// are the entries beyond the number of peers that a broker probes.
    package init?(in fields: [RawTaggedField]) {
        guard let data = fields.first(where: { $0.tag == Self.tag })?.data else { return nil }
        var peers: [BrokerID: PeerReachability] = [:]
        for index in 0..<min(data.count / Self.entrySize, PeerProbeSchedule.peersMax) {
            let start = index * Self.entrySize
            peers[BrokerID(data.integer(at: start, as: Int32.self))] = PeerReachability(
                rawValue: data.integer(at: start + 4, as: Int8.self))
        }
        self.peers = peers
    }

    var field: RawTaggedField {
        var writer = ByteWriter(capacity: PeerProbeSchedule.peersMax * Self.entrySize)
        for (id, reachability) in peers.sorted(by: { $0.key < $1.key }) {
            writer.int32(id.rawValue)
            writer.int8(reachability.rawValue)
        }
        return RawTaggedField(tag: Self.tag, data: writer.finish())
    }
}

/// An empty tagged field of the BrokerHeartbeat request. The field makes the controller commit a metadata record before
/// it responds. A broker with stalled storage uses the field to test whether the controller can still commit
/// (`StallFencing`).
///
/// Apache Kafka's controllers ignore the field. They need no such request, because they already commit a no-op record
/// twice a second.
package enum CommitRequest {
    package static let field = RawTaggedField(tag: 0x4d7b, data: .empty)
}

/// The controller's additions to the BrokerHeartbeat response, sent as a tagged field to a broker whose request had a
/// `PeerReachabilityReport`.
package struct HeartbeatFeedback: Equatable {
    static let tag: UInt32 = 0x4d75
    /// The size of the field: the offset (int64) and the flag (int8).
    private static let size = 9

    /// The last committed offset of the metadata log.
    let committedOffset: Offset
    /// True if the other brokers cannot connect to the broker.
    let isUnreachable: Bool

    package init(committedOffset: Offset, isUnreachable: Bool) {
        self.committedOffset = committedOffset
        self.isUnreachable = isUnreachable
    }

    /// Decodes the feedback, or returns nil if the response has none, as responses from Apache Kafka do.
    init?(in fields: [RawTaggedField]) {
        guard let data = fields.first(where: { $0.tag == Self.tag })?.data, data.count >= Self.size
        else { return nil }
        committedOffset = Offset(data.integer(at: 0, as: Int64.self))
        isUnreachable = data[8] != 0
    }

    package var field: RawTaggedField {
        var writer = ByteWriter(capacity: Self.size)
        writer.int64(committedOffset.rawValue)
        writer.bool(isUnreachable)
        return RawTaggedField(tag: Self.tag, data: writer.finish())
    }
}
