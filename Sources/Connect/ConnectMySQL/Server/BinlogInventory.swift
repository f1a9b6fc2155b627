internal import ConnectAPI
internal import ConnectDatabase

/// A summary of the binlog files and GTIDs that a server has. The connector uses the summary to decide whether
/// streaming can resume at a position without missing any changes (docs/design/capture.md).
struct BinlogInventory {
    /// The reason why streaming cannot resume at a position on this server.
    struct Gap: Equatable {
        var cause: String
        /// True if the server may be a replica that will receive the missing transactions.
        var mayClose = false
    }

    var serverIdentity: String
    /// The end position of each binlog file, from the oldest file to the newest file.
    var files: [BinlogCoordinates]
    /// The GTIDs of all transactions that the server has executed, or nil if the server does not assign GTIDs.
    var executed: GTIDSet?
    /// The transactions that the server has executed but that are not in its binlog files.
    var purged = GTIDSet()
    var isMariaDB = false

    /// Returns the reason why the stream would lack changes, or nil if streaming can resume at `position`.
    ///
    /// - Parameter creationTime: Returns the time at which the server created a binlog file.
    func gap(
        at position: BinlogPosition, sources: NameFilter, creationTime: (String) throws -> Int64
    ) throws -> Gap? {
        guard let coordinates = position.coordinates else { return nil }
        let usesGTIDs = position.gtids != nil && executed != nil
        guard usesGTIDs || position.serverIdentity ?? serverIdentity == serverIdentity else {
            return Gap(
                cause:
                    "The offset belongs to the server \(position.serverIdentity ?? ""), and without "
                    + "GTIDs the connector cannot find the same position on the server \(serverIdentity)"
            )
        }
        var isFileIntact = false
        if !usesGTIDs || hasCoordinates(of: position) {
            let file = files.first { $0.file == coordinates.file }
            // A missing file was either purged or removed by a reset of the binlog. After a reset, the server's purged
            // GTIDs do not include the transactions of the missing file.
            let mayBePurged =
                try !usesGTIDs || position.fileCreated == 0
                || purged.contains((position.gtids ?? GTIDSet()).filter(sources.accepts))
            if file == nil, mayBePurged, coordinates < files.last ?? coordinates {
                if !usesGTIDs {
                    return Gap(cause: "The server has purged the binlog file \(coordinates.file)")
                }
            } else {
                isFileIntact =
                    try file?.position ?? -1 >= coordinates.position
                    && (position.fileCreated == 0
                        || position.fileCreated == creationTime(coordinates.file))
                guard isFileIntact else {
                    return Gap(
                        cause:
                            "The server no longer has the binlog up to \(coordinates) that the connector has read, as "
                            + "after a reset of the binlog or a restore from a backup")
                }
            }
        }
        guard let gtids = position.gtids, let executed else { return nil }
        var delivered = gtids
        if let partial = position.partial, !partial.rows.isEmpty, let gtid = GTIDSet(partial.id) {
            delivered.formUnion(gtid)
        }
        delivered = try delivered.filter(sources.accepts)
        // Skip this check if the binlog file is intact, because a server sends a transaction shortly before it counts
        // the transaction as executed.
        guard isFileIntact || executed.contains(delivered, comparesServers: true) else {
            return Gap(
                cause:
                    "The server lacks transactions that the connector has already delivered, as after a failover to a "
                    + "replica that was behind. The connector has delivered \(delivered), and the "
                    + "server has \(executed)",
                mayClose: true)
        }
        // In MariaDB, all purged transactions precede an intact binlog file, even if their sequence numbers are higher
        // than the connector's position.
        if isMariaDB, isFileIntact { return nil }
        guard try !gtids.contains(purged.filter(sources.accepts)) else { return nil }
        return Gap(
            cause:
                "The server has purged transactions that the connector has not read, or has applied them without "
                + "logging them. The connector has read \(gtids), and the binlog begins after \(purged)"
        )
    }

    /// Converts `position` to the position at which the stream continues on this server. Call this only if `gap(at:)`
    /// returned nil.
    func adopt(_ position: BinlogPosition, sources: NameFilter) throws -> BinlogPosition {
        var result = position
        result.serverIdentity = serverIdentity
        if executed == nil { result.gtids = nil }
        // Add the purged transactions of the ignored GTID sources. The server rejects a dump request whose GTID set
        // lacks any purged transaction.
        result.gtids?.formUnion(try purged.filter { try !sources.accepts($0) })
        if result.gtids != nil, !hasCoordinates(of: position), let oldest = files.first {
            (result.coordinates, result.fileCreated) = (BinlogCoordinates(file: oldest.file), 0)
        } else if let end = position.coordinates, end.position > UInt32.max,
            let next = files.first(where: { $0.sequence > end.sequence })
        {
            // A dump cannot start at a position beyond 4 GiB. Only the last transaction of a file can end beyond that
            // position, so the stream can continue at the start of the next file.
            (result.coordinates, result.fileCreated) = (BinlogCoordinates(file: next.file), 0)
        }
        return result
    }

    /// Returns true if the file and the position of an offset are known to refer to this server's binlog.
    private func hasCoordinates(of position: BinlogPosition) -> Bool {
        position.serverIdentity == serverIdentity
            && position.coordinates?.baseName == files.last?.baseName
    }
}
