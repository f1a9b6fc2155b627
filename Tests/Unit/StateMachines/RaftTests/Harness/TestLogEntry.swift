import Bytes
import Model
import Raft

/// One record of the simulated log.
struct TestLogEntry: Hashable, CustomStringConvertible {
    enum Kind: UInt8 {
        case data, leaderChange, kraftVersion, voters
    }

    let term: Int32
    let kind: Kind
    let value: Int64

    var description: String {
        switch kind {
        case .data: "\(value)@\(term)"
        case .voters: "voters\(Self.voters(value).voters.map(\.key.id.rawValue))@\(term)"
        case .leaderChange, .kraftVersion: "\(kind)@\(term)"
        }
    }

    // MARK: Voters

    /// Encodes a voter set as a bit mask. Each of nodes 1 to 15 has three bits: for its original directory, for its
    /// replacement directory, and for a changed address.
    static func value(_ set: VoterSet) -> Int64 {
        set.voters.reduce(0) { bits, voter in
            let number = Int(voter.key.id.rawValue)
            let isFirst = voter.key.directoryID == TestQuorum.directory(number)
            let isMoved = voter.endpoints != TestQuorum.voter(number).endpoints
            return bits | 1 << Int64(number + (isFirst ? 0 : 16))
                | (isMoved ? 1 << Int64(number + 32) : 0)
        }
    }

    static func voters(_ value: Int64) -> VoterSet {
        VoterSet(
            (1...15).compactMap { number in
                let isMoved = value & 1 << Int64(number + 32) != 0
                if value & 1 << Int64(number) != 0 {
                    return TestQuorum.voter(number, isMoved: isMoved)
                }
                if value & 1 << Int64(number + 16) != 0 {
                    return TestQuorum.voter(
                        number, TestQuorum.secondDirectory(number), isMoved: isMoved)
                }
                return nil
            })
    }

    static func encode(_ entries: some Sequence<TestLogEntry>) -> SharedBytes {
        var bytes: [UInt8] = []
        for entry in entries {
            bytes.append(entry.kind.rawValue)
            for shift in stride(from: 24, through: 0, by: -8) {
                bytes.append(UInt8(truncatingIfNeeded: entry.term >> Int32(shift)))
            }
            for shift in stride(from: 56, through: 0, by: -8) {
                bytes.append(UInt8(truncatingIfNeeded: entry.value >> Int64(shift)))
            }
        }
        return SharedBytes(bytes)
    }

    static func decode(_ bytes: SharedBytes) -> [TestLogEntry] {
        var reader = ByteReader(bytes)
        var entries: [TestLogEntry] = []
        while reader.remaining > 0 {
            guard let kind = try? Kind(rawValue: UInt8(bitPattern: reader.int8())),
                let term = try? reader.int32(), let value = try? reader.int64()
            else { fatalError("the test network must not corrupt bytes") }
            entries.append(TestLogEntry(term: term, kind: kind, value: value))
        }
        return entries
    }
}

/// A node's simulated persistent state.
struct TestRaftDisk {
    var election = ElectionState.initial
    /// All entries from offset 0. Entries below the log start offset stand in for the snapshot's contents.
    var entries: [TestLogEntry] = []
    /// The offset below which entries have been fsynced.
    var durable = 0
    /// Whether the node has lost durable entries and not yet caught up.
    var hasLostLogData = false
    /// Whether the node started with an empty log and has not yet caught up.
    var isNewVoter = false
    var start = 0
    var snapshots: [OffsetAndEpoch: SharedBytes] = [:]
    var oldestSnapshot: OffsetAndEpoch?
}
