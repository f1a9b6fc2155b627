package import ConnectAPI
package import IcebergFormat

/// The connector and the branch to which a table position belongs.
package struct PositionOwner: Hashable, Sendable {
    static let propertyPrefix = "martlet.position."

    package let connector: String
    package let branch: String

    package init(connector: String, branch: String) {
        (self.connector, self.branch) = (connector, branch)
    }

    /// The name of the table property. The branch's dots are escaped, so that two owners never share a name.
    var property: String {
        let escaped = branch.replacing("%", with: "%25").replacing(".", with: "%2E")
        return "\(Self.propertyPrefix)\(escaped).\(connector)"
    }

    /// Returns the owner's position, which is empty if the table has none, and the other positions on the branch.
    func positions(in table: TableMetadata, named name: TableIdentifier) throws(ConnectError) -> (
        own: TablePosition, others: [TablePosition]
    ) {
        let all = try table.positions(named: name).filter { $0.owner.branch == branch }
        return (
            all.first { $0.owner == self } ?? TablePosition(owner: self),
            all.filter { $0.owner != self }
        )
    }

    /// Returns the position of the next epoch, with the offsets that an operator has requested.
    ///
    /// - Parameter logs: The state of the partitions that `change` names.
    /// - Throws: An error of the kind `config` if the request is invalid.
    package func position(
        after change: SinkOffsetChange, in table: TableMetadata, named name: TableIdentifier,
        logs: [SinkPartition: SinkPartitionState]
    ) throws(ConnectError) -> TablePosition {
        let (current, others) = try positions(in: table, named: name)
        var position = TablePosition(owner: self, epoch: current.epoch + 1)
        position.supersededConnectors = others.map(\.owner.connector)
        guard case .alter(let offsets) = change else { return position }
        position.partitions = current.partitions.filter { !offsets.keys.contains($0.key) }
        if !current.isInHistory(of: table), let omitted = position.partitions.keys.min() {
            throw ConnectError(
                .config,
                "The table \(name) was rolled back or replaced, so it may lack records of \(omitted).",
                remedy: "Set the offsets of all partitions in one request.")
        }
        for case (let partition, let offset?) in offsets.sorted(by: { $0.key < $1.key }) {
            guard let log = logs[partition], offset <= log.offsets.upperBound else {
                throw ConnectError(
                    .config,
                    "The partition \(partition) does not exist, or ends before offset \(offset).",
                    remedy: "Choose an offset up to the end of the partition.")
            }
            position.partitions[partition] = PartitionPosition(
                topicID: log.topicID, nextOffset: offset)
        }
        return position
    }
}

extension TableMetadata {
    /// Returns the positions of all connectors and branches, in the order of their properties' names.
    func positions(named name: TableIdentifier) throws(ConnectError) -> [TablePosition] {
        let stored = properties.filter { $0.key.hasPrefix(PositionOwner.propertyPrefix) }
        return try stored.sorted { $0.key < $1.key }.map { property, text throws(ConnectError) in
            guard let position = TablePosition(property: text), position.owner.property == property
            else { throw SinkStop.malformedPosition(name, property: property).error }
            return position
        }
    }

    /// Throws if the table was rolled back behind a position that is still in use. An expiry would then remove the
    /// snapshots that prove the rollback to that position's connector.
    package func checkPositionsBeforeExpiry(named name: TableIdentifier) throws(ConnectError) {
        let all = try positions(named: name)
        for position in all where !position.isInHistory(of: self) {
            let isSuperseded = all.contains {
                $0.owner.branch == position.owner.branch
                    && $0.supersededConnectors.contains(position.owner.connector)
            }
            // A deleted branch proves the rollback without any snapshot.
            guard !isSuperseded, head(of: position.owner.branch) != nil else { continue }
            throw ConnectError(
                .failed,
                "The table was rolled back behind the position of the connector \(position.owner.connector).",
                remedy:
                    "Set the offsets of that connector, or remove the table property \(position.owner.property)."
            )
        }
    }
}
