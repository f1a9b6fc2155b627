internal import Bytes
internal import Compression
internal import ConnectDatabase
internal import SQLClient

/// A position in the binlog of one server.
struct BinlogCoordinates: Comparable, CustomStringConvertible {
    /// The position of the first event in each file.
    static let firstPosition: Int64 = 4

    let file: String
    var position: Int64
    /// The number at the end of the file's name.
    let sequence: Int

    init(file: String, position: Int64 = firstPosition) {
        (self.file, self.position) = (file, position)
        sequence = file.split(separator: ".").last.flatMap { Int($0) } ?? 0
    }

    /// Creates coordinates in the same file as `other`.
    init(_ other: BinlogCoordinates, position: Int64) {
        (file, sequence, self.position) = (other.file, other.sequence, position)
    }

    var baseName: Substring { file.prefix(upTo: file.lastIndex(of: ".") ?? file.endIndex) }
    var description: String { "\(file):\(position)" }

    static func < (a: Self, b: Self) -> Bool { (a.sequence, a.position) < (b.sequence, b.position) }
}

/// One event of the binlog, with its header decoded.
struct BinlogEvent {
    /// The types of events. The types from 160 on exist only in MariaDB.
    enum Kind: UInt8 {
        case query = 2, stop, rotate, integerVariable
        case appendBlock = 9
        case deleteFile = 11
        case randomSeed = 13, userVariable, formatDescription, commit, beginLoad, executeLoad,
            tableMap
        case insertV1 = 23, updateV1, deleteV1, incident, heartbeat, ignorable, rowsQuery
        case insert, update, delete, gtid, anonymousGTID, previousGTIDs, transactionContext,
            viewChange
        case xaPrepare, partialUpdate, compressedTransaction, heartbeatV2, taggedGTID
        case annotation = 160, checkpoint, mariaDBGTID, gtidList, startEncryption, compressedQuery
        case compressedInsertV1, compressedUpdateV1, compressedDeleteV1
        case compressedInsert, compressedUpdate, compressedDelete
    }

    static let headerSize = 19
    /// The maximum size of an event, which is the servers' limit for `max_allowed_packet`.
    static let bytesMax = 1 << 30

    /// The event's type, or nil if the type is unknown.
    let kind: Kind?
    /// The time at which the statement began, in seconds since 1970.
    let time: Int64
    /// The ID of the server that first wrote the event.
    let serverID: UInt32
    /// The lowest 32 bits of the position after the event, or 0 if the server does not report the position.
    let nextPosition: Int64
    let size: Int
    /// The position of the event in its file. An event inside a compressed transaction has the transaction's position.
    var position: Int64 = 0
    var body: BinlogCursor
    private let flags: Int

    /// Reads one whole event from `cursor`. The body includes the checksum, if the event has a checksum.
    init(_ cursor: inout BinlogCursor) throws(UndecodableEvent) {
        time = Int64(try cursor.integer(4))
        kind = Kind(rawValue: UInt8(try cursor.integer(1)))
        serverID = UInt32(try cursor.integer(4))
        size = try cursor.integer(4)
        nextPosition = Int64(try cursor.integer(4))
        flags = try cursor.integer(2)
        body = try cursor.section(size - Self.headerSize)
    }

    /// True if the server has generated the event for this connection, so that the event is not part of a file.
    var isArtificial: Bool { flags & 0x20 != 0 }
    /// True if a reader that does not know the event's type may skip the event.
    var isIgnorable: Bool { flags & 0x80 != 0 }
    /// True if a statement depends on its session, for example because it uses a temporary table.
    var isSessionSpecific: Bool { flags & 4 != 0 }
    var beginsTransaction: Bool {
        [.gtid, .anonymousGTID, .taggedGTID, .mariaDBGTID].contains(kind)
    }

    /// A copy of the event that does not keep the reader's buffer alive.
    var detached: BinlogEvent {
        var copy = self
        copy.body = BinlogCursor(Array(body.rest))
        return copy
    }
}

extension BinlogCursor {
    /// Decompresses the remaining bytes, which MariaDB has compressed as part of an event or as a column's value. The
    /// data starts with a header byte and the uncompressed length. The header byte holds the format and the size of the
    /// length field.
    mutating func inflatingRest() throws(UndecodableEvent) -> BinlogCursor {
        let header = try integer(1)
        guard header & 0xF0 == 0x80, (1...4).contains(header & 7) else { throw .malformed }
        let size = Int(try bigEndian(header & 7))
        let hasZlibHeader = header & 8 == 0
        if hasZlibHeader { try skip(2) }
        let inflated: SharedBytes
        do {
            inflated = try RawCompression.inflate(
                SharedBytes(rest), limit: min(size, BinlogEvent.bytesMax))
        } catch {
            throw UndecodableEvent(
                reason: "its compressed data is invalid: \(error)",
                remedy: UndecodableEvent.malformed.remedy)
        }
        guard inflated.count == size else { throw .malformed }
        return BinlogCursor(inflated.array)
    }
}

/// The contents of an event that begins a transaction.
struct GTIDEvent {
    /// The transaction's GTID, or nil if the server does not assign GTIDs.
    var gtid: GTID?
    /// The time of the commit on the original server in microseconds since 1970, or nil if the event lacks it.
    var commitTime: Int64?
    /// True if the event also acts as the transaction's BEGIN statement, as it does in MariaDB.
    var impliesBegin = false
    /// True if the event also acts as the transaction's XA START statement, as it does in MariaDB.
    var impliesXAStart = false
    /// True if the transaction only announces or cancels an ALTER TABLE, as with `binlog_alter_two_phase`.
    var isUncommittedAlter = false

    /// - Parameter sources: A cache of the last server UUID and its text, which avoids formatting the UUID for each
    ///   event.
    init(_ event: BinlogEvent, sources: inout (uuid: [UInt8], text: String))
        throws(UndecodableEvent)
    {
        var body = event.body
        if event.kind == .mariaDBGTID { try readMariaDB(&body, serverID: event.serverID) }
        if event.kind == .taggedGTID { try readTagged(&body) }
        guard event.kind == .gtid || event.kind == .anonymousGTID else { return }
        try body.skip(1)
        let (uuid, number) = (try body.slice(16), try body.littleEndian(8))
        guard event.kind == .gtid else { return }
        if !uuid.elementsEqual(sources.uuid) { sources = (Array(uuid), GTID.uuidText(Array(uuid))) }
        gtid = GTID(source: sources.text, number: number)
        // In MySQL 8, the commit times follow the logical clock. The highest bit of the first time indicates that a
        // second time follows.
        guard body.remaining >= 24 else { return }
        try body.skip(17)
        let immediate = try body.integer(7)
        let original = immediate >> 55 == 0 ? immediate : try body.integer(7)
        if original != 0 { commitTime = Int64(original) }
    }

    private mutating func readMariaDB(_ body: inout BinlogCursor, serverID: UInt32)
        throws(UndecodableEvent)
    {
        let (number, domain, flags) = (
            try body.littleEndian(8), try body.integer(4), try body.integer(1)
        )
        let (isStandalone, hasCommitID, isPrepared, endsXA) = (
            flags & 1 != 0, flags & 2 != 0, flags & 64 != 0, flags & 128 != 0
        )
        gtid = GTID(source: String(domain), serverID: serverID, number: number)
        (impliesBegin, impliesXAStart) = (!isStandalone && !isPrepared && !endsXA, isPrepared)
        if hasCommitID { try body.skip(8) }
        // The extra flags 2 and 8 mark START ALTER and ROLLBACK ALTER.
        if !isPrepared, !endsXA, !body.isAtEnd {
            isUncommittedAlter = try body.integer(1) & 0x0A != 0
        }
    }

    /// Reads the event of a tagged GTID. The event has a header of three integers, followed by fields that each start
    /// with a field ID.
    private mutating func readTagged(_ body: inout BinlogCursor) throws(UndecodableEvent) {
        for _ in 0..<6 { _ = try body.serializedInteger() }
        var uuid: [UInt8] = []
        for _ in 0..<16 { uuid.append(UInt8(truncatingIfNeeded: try body.serializedInteger())) }
        guard try body.serializedInteger() == 2 else { throw .malformed }
        // The lowest bit of a signed integer is its sign.
        let number = try body.serializedInteger() >> 1
        guard try body.serializedInteger() == 3 else { throw .malformed }
        let count = Int(clamping: try body.serializedInteger())
        let tag = try body.slice(count).string
        gtid = GTID(source: GTID.uuidText(uuid) + (tag.isEmpty ? "" : ":\(tag)"), number: number)
        // Field 6 is the commit time on this server. Field 7 is present if the original commit time differs.
        while !body.isAtEnd, case let id = try body.serializedInteger(), id <= 7 {
            let value = try body.serializedInteger()
            if id >= 6, (1..<1 << 55).contains(value) { commitTime = Int64(value) }
        }
    }
}

/// The contents of an event that holds a SQL statement.
struct QueryEvent {
    let thread: Int64
    let isSessionSpecific: Bool
    /// The statement's bytes, in the character set of the client that sent the statement.
    let text: ArraySlice<UInt8>
    private let databaseName: ArraySlice<UInt8>
    private let variables: BinlogCursor

    init(_ event: BinlogEvent) throws(UndecodableEvent) {
        var body = event.body
        isSessionSpecific = event.isSessionSpecific
        thread = Int64(try body.integer(4))
        try body.skip(4)
        let (nameSize, _, variablesSize) = (
            try body.integer(1), try body.skip(2), try body.integer(2)
        )
        // A LOAD DATA event has additional fields, which locate the file name in the statement.
        if event.kind == .executeLoad { try body.skip(13) }
        variables = try body.section(variablesSize)
        databaseName = try body.slice(nameSize + 1).dropLast()
        text = event.kind == .compressedQuery ? try body.inflatingRest().rest : body.rest
    }

    /// The session's default database, or an empty string if the session has no default database.
    var database: String { databaseName.string }

    /// Returns the session variables that determine the statement's meaning. A collation ID is 0 if the event does not
    /// contain that collation.
    func session() throws(UndecodableEvent) -> (
        sqlMode: UInt64, clientCollation: Int, serverCollation: Int
    ) {
        var (cursor, sqlMode) = (variables, UInt64(0))
        // Servers write the variables that this method needs first. The method stops at any other variable, because the
        // size of that variable depends on the server's version.
        while !cursor.isAtEnd {
            switch try cursor.integer(1) {
            case 0, 3: try cursor.skip(4)
            case 1: sqlMode = try cursor.littleEndian(8)
            case 6: _ = try cursor.packedBytes()
            case 4:
                let (client, _, server) = (
                    try cursor.integer(2), try cursor.skip(2), try cursor.integer(2)
                )
                return (sqlMode, client, server)
            default: return (sqlMode, 0, 0)
            }
        }
        return (sqlMode, 0, 0)
    }
}

/// The contents of the event that ends the first phase of an XA transaction.
struct XAPrepareEvent {
    /// True if the event also commits the transaction, as after XA COMMIT ... ONE PHASE.
    let commits: Bool
    /// The transaction's XID in lowercase, in the form in which it appears in an XA COMMIT statement in the binlog.
    let id: String

    init(_ event: BinlogEvent) throws(UndecodableEvent) {
        var body = event.body
        commits = try body.integer(1) != 0
        let (format, globalSize, branchSize) = (
            try body.integer(4), try body.integer(4), try body.integer(4)
        )
        let (global, branch) = (
            Array(try body.slice(globalSize)), Array(try body.slice(branchSize))
        )
        id = "x'\(global.hexadecimal)',x'\(branch.hexadecimal)',\(format)"
    }
}
