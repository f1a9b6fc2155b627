internal import Bytes
internal import Model
internal import Platform
internal import Ports
internal import Records
internal import ToolKit

/// A printer for an `.index` or `.timeindex` file. It verifies the entries against the log segment.
struct IndexDump {
    private let file: any File
    private let path: String
    private let options: LogDump.Options
    private let host: ToolContext
    private(set) var problems: [String] = []

    private var isTimeIndex: Bool { path.hasSuffix(".timeindex") }
    private var entrySize: Int { isTimeIndex ? 12 : 8 }

    /// An upper bound on the index size, which `segment.index.bytes` limits. A larger file is not a valid index.
    private static let bytesMax: Int64 = 1 << 30

    init(_ file: any File, path: String, options: LogDump.Options, host: ToolContext) {
        self.file = file
        self.path = path
        self.options = options
        self.host = host
    }

    mutating func run() throws(FileError) {
        let size = try file.size()
        guard size <= Self.bytesMax, size % Int64(entrySize) == 0 else {
            problems.append(
                "\(path): the size \(size) is too large or not a multiple of the entry size")
            return
        }
        if size == 0, !isTimeIndex {
            host.output.line("\(path) is empty.")
            return
        }
        let bytes = try file.read(at: 0, count: Int(size))
        if options.isSanityCheck { return try checkSanity(bytes) }
        let log = openLog()
        defer { log?.close() }
        // A preallocated index file ends in zeros.
        let starts = stride(from: 0, to: bytes.count, by: entrySize).prefix {
            $0 == 0 || !isZero(bytes, $0)
        }
        if isTimeIndex {
            try dumpTimeIndex(bytes, starts, log)
        } else {
            try dumpOffsetIndex(bytes, starts, log)
        }
    }

    private var baseOffset: Int64 {
        let name = path.split(separator: "/").last ?? ""
        return Int64(name.split(separator: ".").first ?? "") ?? 0
    }

    /// Compares the last entry with the first entry and the base offset, as a broker does when it loads a segment.
    private func checkSanity(_ bytes: SharedBytes) throws(FileError) {
        let starts = stride(from: 0, to: bytes.count, by: entrySize)
        if let last = starts.reversed().first(where: { !isZero(bytes, $0) }) {
            let delta: Int32 = bytes.integer(at: isTimeIndex ? last + 8 : last)
            let isOrdered =
                !isTimeIndex
                || bytes.integer(at: last, as: Int64.self) >= bytes.integer(at: 0, as: Int64.self)
            guard delta >= 0, isOrdered else {
                throw FileError(
                    .failed, operation: "read", path: path,
                    reason: "the index is corrupt, because its last entry precedes its start")
            }
        }
        host.output.line("\(path) passed sanity check.")
    }

    private mutating func dumpOffsetIndex(
        _ bytes: SharedBytes, _ starts: [Int], _ log: (any File)?
    ) throws(FileError) {
        let base = baseOffset
        var mismatches: [String] = []
        for at in starts {
            let offset = base &+ Int64(bytes.integer(at: at, as: Int32.self))
            let position: Int32 = bytes.integer(at: at + 4)
            if !options.isVerifyOnly { host.output.line("offset: \(offset) position: \(position)") }
            guard let log else { continue }
            let found = try header(at: Int64(position), in: log)?.lastOffset.rawValue
            guard found != offset else { continue }
            let text = found.map { String($0) } ?? "none, no batch at \(position)"
            mismatches.append("  Index offset: \(offset), log offset: \(text)")
        }
        report("Mismatches in", mismatches.reversed())
    }

    private mutating func dumpTimeIndex(
        _ bytes: SharedBytes, _ starts: [Int], _ log: (any File)?
    ) throws(FileError) {
        let base = baseOffset
        var (mismatches, unordered, missing) = ([String](), [String](), [String]())
        var previous: (time: Int64, offset: Int64) = (-1, -1)
        // The search continues at the batch of the previous entry, so that it reads each header once.
        var position: Int64 = 0
        for at in starts {
            let time: Int64 = bytes.integer(at: at)
            let offset = base &+ Int64(bytes.integer(at: at + 8, as: Int32.self))
            if !options.isVerifyOnly { host.output.line("timestamp: \(time) offset: \(offset)") }
            defer { previous = (time, offset) }
            guard let log else { continue }
            if offset < previous.offset { position = 0 }
            var batch = try header(at: position, in: log)
            while let earlier = batch, earlier.lastOffset.rawValue < offset {
                position += Int64(earlier.sizeInBytes)
                batch = try header(at: position, in: log)
            }
            guard let batch, batch.lastOffset.rawValue == offset else {
                let found = batch?.lastOffset.rawValue ?? -1
                missing.append("Indexed offset: \(offset), found log offset: \(found)")
                continue
            }
            let entry = "  Index timestamp: \(time)"
            if batch.maxTimestamp.rawValue != time {
                mismatches.append("\(entry), log timestamp: \(batch.maxTimestamp.rawValue)")
            }
            if previous.time >= time {
                unordered.append("\(entry), Previously indexed timestamp: \(previous.time)")
            }
        }
        report("Found timestamp mismatch in", mismatches)
        report("Found out of order timestamp in", unordered)
        report("The following indexed offsets are not found in", missing)
    }

    private mutating func report(_ heading: String, _ lines: [String]) {
        guard !lines.isEmpty else { return }
        problems += ["\(heading) :\(DumpLogSegments.absolute(path))"] + lines
    }

    private func isZero(_ bytes: SharedBytes, _ at: Int) -> Bool {
        (at..<at + entrySize).allSatisfy { bytes[$0] == 0 }
    }

    private func openLog() -> (any File)? {
        guard let dot = path.lastIndex(of: ".") else { return nil }
        do { return try host.fileSystem.open(path[..<dot] + ".log", .read) } catch { return nil }
    }

    /// Returns the header of the batch at `position`, or nil if no batch starts there.
    private func header(at position: Int64, in log: any File) throws(FileError)
        -> RecordBatchHeader?
    {
        guard position >= 0 else { return nil }
        let probe = try log.read(at: position, count: RecordBatchHeader.size)
        do { return try RecordBatchHeader(probe) } catch { return nil }
    }
}

/// Prints `.txnindex` and producer `.snapshot` files.
enum TransactionStateDump {
    private static let bytesMax: Int64 = 1 << 30

    private static func read(_ file: any File) throws(FileError) -> SharedBytes {
        let size = try file.size()
        guard size <= bytesMax else {
            throw FileError(
                .failed, operation: "read", path: file.path,
                reason: "the file is too large (\(size) bytes)")
        }
        return try file.read(at: 0, count: Int(size))
    }

    static func transactions(_ file: any File, output: ToolOutput) throws(FileError) {
        let bytes = try read(file)
        let entrySize = 34
        for index in 0..<bytes.count / entrySize {
            let at = index * entrySize
            output.line(
                "version: \(bytes.integer(at: at, as: Int16.self)) "
                    + "producerId: \(bytes.integer(at: at + 2, as: Int64.self)) "
                    + "firstOffset: \(bytes.integer(at: at + 10, as: Int64.self)) "
                    + "lastOffset: \(bytes.integer(at: at + 18, as: Int64.self)) "
                    + "lastStableOffset: \(bytes.integer(at: at + 26, as: Int64.self))")
        }
    }

    static func producers(_ file: any File, output: ToolOutput) throws(FileError) {
        let bytes = try read(file)
        let headSize = 10
        let entrySize = 46
        guard bytes.count >= headSize else {
            throw FileError(
                .failed, operation: "read", path: file.path,
                reason: "the producer snapshot is truncated (\(bytes.count) bytes)")
        }
        let stored: UInt32 = bytes.integer(at: 2)
        guard stored == bytes.crc32c(6..<bytes.count) else {
            throw FileError(
                .failed, operation: "read", path: file.path,
                reason: "the producer snapshot is corrupt (CRC mismatch)")
        }
        for index in 0..<(bytes.count - headSize) / entrySize {
            output.line(
                producer(bytes[headSize + index * entrySize..<headSize + (index + 1) * entrySize]))
        }
    }

    /// Formats one entry of a producer snapshot. A producer without a batch has no sequence fields.
    static func producer(_ entry: SharedBytes) -> String {
        let lastSequence: Int32 = entry.integer(at: 10)
        let lastOffset: Int64 = entry.integer(at: 14)
        let delta: Int32 = entry.integer(at: 22)
        let timestamp: Int64 = entry.integer(at: 26)
        let transaction: Int64 = entry.integer(at: 38)
        let first = Int64(lastSequence) - Int64(delta)
        let firstSequence = first >= 0 || lastSequence < 0 ? first : first + 1 << 31
        let state =
            "producerId: \(entry.integer(at: 0, as: Int64.self)) "
            + "producerEpoch: \(entry.integer(at: 8, as: Int16.self)) "
            + "coordinatorEpoch: \(entry.integer(at: 34, as: Int32.self)) "
            + "currentTxnFirstOffset: "
            + (transaction < 0 ? "OptionalLong.empty" : "OptionalLong[\(transaction)]")
            + " lastTimestamp: \(timestamp)"
        guard lastOffset >= 0 else { return state }
        return state + " firstSequence: \(firstSequence) "
            + "lastSequence: \(lastSequence) lastOffset: \(lastOffset) offsetDelta: \(delta) "
            + "timestamp: \(timestamp)"
    }
}
