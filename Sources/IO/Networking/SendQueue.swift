internal import Bytes
internal import Glibc
internal import Platform
internal import Ports

/// A connection's FIFO queue of unsent buffers and file regions.
///
/// Each queued file region holds an `OpenFileReference`, so a segment that is closed in the meantime stays readable
/// until the region is sent.
struct SendQueue {
    private enum Item {
        case bytes(SharedBytes)
        case file(OpenFileReference, PendingFileRegion)
        /// A region of a file that cannot be sent with zero-copy, because the file is closed or is not a `LinuxFile`. A
        /// worker thread reads it, and the read fails if the file is closed.
        case other(any File, PendingFileRegion)
    }

    /// The next item to send from a connection's send queue.
    enum Next {
        case nothing
        case bytes
        case file(OpenFileReference, PendingFileRegion)
        case other(any File, PendingFileRegion)
    }

    /// The queued buffers and file regions. Sent items are set to nil to release their resources immediately.
    private var items: [Item?] = []
    private var head = 0
    /// The number of bytes of the head item that were already written, if it is a buffer.
    private var sentOfHead = 0
    /// The total number of unsent bytes.
    private(set) var byteCount = 0

    var isEmpty: Bool { head == items.count }

    mutating func append(_ pieces: [OutgoingChunk]) {
        for piece in pieces {
            guard piece.count > 0 else { continue }
            byteCount += piece.count
            switch piece {
            case .bytes(let bytes): items.append(.bytes(bytes))
            case .file(let file, let offset, let count, let check):
                precondition(offset >= 0, "the file offset must not be negative")
                let range = PendingFileRegion(
                    offset: offset, count: count, check: check, unit: offset)
                if let use = (file as? LinuxFile)?.use() {
                    items.append(.file(use, range))
                } else {
                    items.append(.other(file, range))
                }
            }
        }
    }

    var next: Next {
        guard head < items.count else { return .nothing }
        switch items[head] {
        case .bytes: return .bytes
        case .file(let file, let range): return .file(file, range)
        case .other(let file, let range): return .other(file, range)
        case nil: preconditionFailure("the head of the send queue was already sent")
        }
    }

    /// Fills `parts` with the buffers up to the next file region. The pointers are valid until the queue is modified.
    @unsafe
    func gather(
        _ parts: UnsafeMutablePointer<iovec>, limit: Int
    ) -> (count: Int, size: Int, moreFollows: Bool) {
        var count = 0
        var size = 0
        var index = head
        var skip = sentOfHead
        while count < limit, index < items.count, case .bytes(let bytes) = items[index] {
            unsafe bytes.withUnsafeBytes { buffer in
                unsafe parts[count] = iovec(
                    iov_base: UnsafeMutableRawPointer(
                        mutating: buffer.baseAddress.map { unsafe $0 + skip }),
                    iov_len: buffer.count - skip)
            }
            size += bytes.count - skip
            skip = 0
            count += 1
            index += 1
        }
        return (count, size, index < items.count)
    }

    /// Removes `count` buffered bytes from the head of the queue after they were written to the socket.
    mutating func advance(bytes count: Int) {
        byteCount -= count
        var rest = count
        while rest > 0 {
            guard head < items.count, case .bytes(let bytes) = items[head] else {
                preconditionFailure("more bytes were written than were queued")
            }
            let left = bytes.count - sentOfHead
            guard rest >= left else {
                sentOfHead += rest
                return
            }
            rest -= left
            sentOfHead = 0
            dropHead()
        }
    }

    /// Advances the file region at the head of the queue by the number of bytes sent.
    mutating func advanceFile(by sent: Int) {
        byteCount -= sent
        shortenFile(by: sent)
    }

    /// Replaces the start of the first queued file region with `bytes`, which were read from that region. If they were
    /// verified, the remaining region starts at a verification boundary, such as the start of a record batch.
    mutating func replaceFile(by bytes: SharedBytes, wereChecked: Bool) {
        shortenFile(by: bytes.count, toUnit: wereChecked)
        if head > 0 {
            head -= 1
            items[head] = .bytes(bytes)
        } else {
            items.insert(.bytes(bytes), at: 0)
        }
    }

    private mutating func shortenFile(by taken: Int, toUnit isUnit: Bool = false) {
        switch items[head] {
        case .file(let file, let range):
            items[head] = range.advanced(taken, isUnit).map { .file(file, $0) }
        case .other(let file, let range):
            items[head] = range.advanced(taken, isUnit).map { .other(file, $0) }
        case .bytes, nil: preconditionFailure("the head of the send queue must be a file")
        }
        if items[head] == nil { dropHead() }
    }

    private mutating func dropHead() {
        items[head] = nil
        head += 1
        if head == items.count {
            items.removeAll(keepingCapacity: items.capacity <= 1024)
            head = 0
        } else if head >= 1024, head > items.count / 2 {
            items.removeSubrange(..<head)
            head = 0
        }
    }

    /// Discards all queued items and releases their resources.
    mutating func discardAll() { self = SendQueue() }
}
