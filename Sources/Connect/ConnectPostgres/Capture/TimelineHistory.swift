internal import ConnectAPI
internal import SQLClient

/// The identity of a WAL history. An LSN has a meaning only within one database cluster and one timeline.
struct WALIdentity: Equatable {
    /// The system identifier, which `initdb` generates and which a primary shares with its standbys and backups.
    var systemID: String
    /// The timeline ID, which changes with each promotion of a standby and with each point-in-time recovery.
    var timeline: UInt32
}

/// The PostgreSQL server's current timeline and its ancestor timelines. This history shows whether the connector's
/// stored source offset is still valid after a database failover (docs/design/capture.md).
struct TimelineHistory {
    let identity: WALIdentity
    /// For each ancestor timeline, the LSN at which the server's history branches off from that timeline.
    let switchPoints: [UInt32: LSN]

    /// Moves `position` to the server's current timeline. If the position lies after the LSN at which the timelines
    /// diverge, and the task has returned no event from beyond that LSN, the position moves back to that LSN.
    ///
    /// - Returns: nil on success, or an explanation if the task has emitted events that the server's history lacks.
    func moveToCurrentTimeline(_ position: inout CapturePosition) -> String? {
        guard let stored = position.wal, let commit = position.commit, stored != identity else {
            position.wal = identity
            return nil
        }
        guard stored.systemID == identity.systemID else {
            return
                "The offset belongs to the database system \(stored.systemID), but the server's system "
                + "identifier is \(identity.systemID), as after an upgrade or a restore from a dump"
        }
        guard let switchPoint = switchPoints[stored.timeline] else {
            return
                "The offset belongs to timeline \(stored.timeline), which is not an ancestor of the server's "
                + "timeline \(identity.timeline), as on a former primary or after a restore from a backup"
        }
        guard position.endOfEvents <= switchPoint else {
            return
                "After a failover or a recovery, the server's timeline \(identity.timeline) leaves timeline "
                + "\(stored.timeline) at \(switchPoint). The topics have events for later transactions, which the "
                + "server has lost"
        }
        if commit > switchPoint {
            position.commit = switchPoint
            position.generation += 1
        }
        position.wal = identity
        return nil
    }
}

extension TimelineHistory {
    /// Queries the server on a replication connection that is not streaming.
    init(on replication: PostgresConnection) throws {
        let system = try replication.replicationCommand("IDENTIFY_SYSTEM")
        guard let systemID = system[0].text, let timeline = system[1].text.flatMap({ UInt32($0) })
        else { throw PostgresConnection.unexpectedResult }
        // The first timeline has no history file.
        let file =
            timeline > 1
            ? try replication.replicationCommand("TIMELINE_HISTORY \(timeline)")[1].text : nil
        self.init(WALIdentity(systemID: systemID, timeline: timeline), historyFile: file ?? "")
    }

    /// Parses a timeline history file, in which each line has an ancestor's ID, its switch point and a comment.
    init(_ identity: WALIdentity, historyFile: String) {
        var switchPoints: [UInt32: LSN] = [:]
        for line in historyFile.split(whereSeparator: \.isNewline) {
            let fields = line.split(whereSeparator: \.isWhitespace)
            guard fields.count >= 2, let ancestor = UInt32(fields[0]) else { continue }
            switchPoints[ancestor] = LSN(text: String(fields[1]))
        }
        self.init(identity: identity, switchPoints: switchPoints)
    }
}

extension PostgresConnection {
    /// Runs a replication command, and returns its row, which has at least two columns.
    fileprivate func replicationCommand(_ command: String) throws -> [SQLValue] {
        try startScript(command)
        guard let row = try nextRow(), row.count >= 2 else { throw Self.unexpectedResult }
        return row
    }
}
