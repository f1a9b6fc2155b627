internal import Bytes
internal import Model
public import Telemetry

/// The part of a node's `ClusterChangeLog` that the child process has not yet copied. The console shows these changes
/// as its timeline.
public struct ChangeLogUpdate: Sendable {
    let changes: [ClusterChange]
    /// The sequence number that the next change will have in the node's log.
    let nextSequence: Int
    let lastModified: Instant

    /// Creates an update with the changes of `log` whose sequence numbers are at least `sequence`.
    public init(of log: ClusterChangeLog, from sequence: Int) {
        changes = Array(
            log.changes.dropFirst(max(sequence, log.discardedCount) - log.discardedCount))
        nextSequence = log.discardedCount + log.changes.count
        lastModified = log.lastModified
    }

    /// Appends the changes to the child's copy of the log.
    func apply(to log: inout ClusterChangeLog) {
        for change in changes { log.append(change) }
        log.lastModified = lastModified
    }
}

extension ChangeLogUpdate: ChannelValue {
    init(from reader: inout ByteReader) throws {
        changes = try reader.read()
        nextSequence = try reader.read()
        // Both processes use the same monotonic clock.
        lastModified = Instant(nanoseconds: try reader.int64())
    }

    func write(to writer: inout ByteWriter) {
        writer.write(changes, nextSequence, lastModified.nanoseconds)
    }
}

extension ClusterChange: ChannelValue {
    init(from reader: inout ByteReader) throws {
        self.init(time: Timestamp(try reader.int64()))
        if let epoch = try reader.read(Int32?.self) {
            newController = (Term(epoch), try reader.read(BrokerID?.self))
        }
        for _ in 0..<(try reader.uint32()) {
            brokerEvents.append((try reader.read(BrokerID.self), try reader.read(BrokerEvent.self)))
        }
        for broker in try reader.read([BrokerID].self) { inactiveBrokers[broker] = .shuttingDown }
        for broker in try reader.read([BrokerID].self) { inactiveBrokers[broker] = .fenced }
        (createdTopics, deletedTopics) = (try reader.read(), try reader.read())
        var states: [(partition: TopicPartition, before: PartitionState, after: PartitionState)] =
            []
        for _ in 0..<(try reader.uint32()) {
            let (before, after) = (
                try PartitionState(from: &reader), try PartitionState(from: &reader)
            )
            states += try reader.read([TopicPartition].self).map { ($0, before, after) }
        }
        setTransitions(states)
    }

    func write(to writer: inout ByteWriter) {
        writer.write(time.rawValue, (newController?.epoch.rawValue) as Int32?)
        if let newController { writer.write(newController.id) }
        writer.uint32(UInt32(brokerEvents.count))
        for (broker, event) in brokerEvents { writer.write(broker, event) }
        var (shuttingDown, fenced): ([BrokerID], [BrokerID]) = ([], [])
        for (broker, state) in inactiveBrokers.sorted(by: { $0.key < $1.key }) {
            switch state {
            case .shuttingDown: shuttingDown.append(broker)
            case .fenced: fenced.append(broker)
            }
        }
        writer.write(shuttingDown, fenced, createdTopics, deletedTopics)
        writer.uint32(UInt32(transitions.count))
        for transition in transitions {
            writer.write(transition.before, transition.after, transition.partitions)
        }
    }
}

extension ClusterChange.BrokerEvent: ChannelValue {
    init(from reader: inout ByteReader) throws {
        let index = Int(try reader.uint16())
        guard index < Self.allCases.count else { throw InvalidChannelValue("broker event") }
        self = Self.allCases[index]
    }

    func write(to writer: inout ByteWriter) {
        writer.uint16(UInt16(Self.allCases.prefix { $0 != self }.count))
    }
}

extension ClusterChange.PartitionState: ChannelValue {
    init(from reader: inout ByteReader) throws {
        self.init(
            leader: try reader.read(), replicas: try reader.read(), isr: try reader.read(),
            isReassigning: try reader.bool())
    }

    func write(to writer: inout ByteWriter) { writer.write(leader, replicas, isr, isReassigning) }
}
