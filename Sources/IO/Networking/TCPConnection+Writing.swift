internal import Bytes
internal import CPlatform
internal import Glibc
internal import Platform
internal import Ports

extension TCPConnection {
    /// The maximum number of file bytes in one zero-copy send. The connection first checks that they are in the page
    /// cache.
    static let fileStepMax = 1 << 20
    /// The maximum number of file bytes that a TLS connection reads into memory at a time to encrypt and send them.
    ///
    /// The size is not a multiple of 4 KiB. OpenSSL's buffer often follows this buffer in the heap, and `memcpy` is 20
    /// times slower on AMD Zen 3 if the target's position in its page is 1 to 31 bytes after the source's position.
    static let encryptedStepMax = 254 << 10
    /// The number of file bytes that the connection tries to send when the socket buffer appears full. It must still
    /// write, because epoll reports writability again only after a write has failed with EAGAIN.
    static let fileStepMin = 32 << 10
    /// The send queue size in bytes above which TCP_CORK is set, so that a partial packet is combined with the next
    /// write.
    static let corkMin = 256 << 10
    /// The maximum number of bytes per flush, for fairness between connections.
    static let flushBytesMax = 4 << 20

    func send(_ pieces: [OutgoingChunk]) {
        switch phase {
        case .finishing, .closed: return
        case .connecting, .handshaking: queue.append(pieces)
        case .open:
            queue.append(pieces)
            scheduleFlush()
        }
    }

    func scheduleFlush() {
        guard !isFlushScheduled else { return }
        isFlushScheduled = true
        network.flushAtEndOfIteration(self)
    }

    /// Flushes the data queued during this loop iteration.
    func flushQueuedWrites() {
        isFlushScheduled = false
        flush()
    }

    /// Writes as much as the socket accepts, and notifies the handler when a backlog has drained.
    func flush() {
        guard isOpen || isFinishing, let raw = socket?.raw else { return }
        // TLS sends record by record.
        let corkMin = tls == nil ? Self.corkMin : TLSStream.recordMax
        if !isCorked, queue.byteCount > corkMin { cork(raw, true) }
        sendQueued()
        guard !isClosed else { return }
        if isCorked, queue.isEmpty || isWaitingForDisk { cork(raw, false) }
        if peerHasEnded { return finish(.closedByPeer) }
        guard queue.isEmpty else {
            hasBacklog = true
            return
        }
        if isFinishing { return finish(.closedLocally) }
        if hasBacklog {
            hasBacklog = false
            handler?.drained(self)
        }
    }

    /// Sets TCP_CORK. A failure is ignored, because it only means that the same bytes are sent in more packets.
    private func cork(_ raw: Int32, _ isWanted: Bool) {
        isCorked = martlet_set_corked(raw, isWanted ? 1 : 0) == 0 && isWanted
    }

    private func sendQueued() {
        var sent = 0
        while isWritable, !isWaitingForDisk, !isClosed {
            guard sent < Self.flushBytesMax else {
                // Yield to other connections and continue in a later task.
                network.loop.post { self.flush() }
                return
            }
            switch queue.next {
            case .nothing:
                fileBuffer = nil
                return
            case .bytes:
                if let tls { sent += sendBytes(tls) } else { sent += sendBytes() }
            case .file(let file, let range):
                fileBuffer = nil
                let most = min(
                    range.count, services.limits.fileStepMax,
                    tls == nil ? Self.fileStepMax : Self.encryptedStepMax)
                let step = fileStep(of: most)
                if file.isResident(at: range.offset, count: step) {
                    if tls == nil {
                        sent += sendFile(file, at: range.offset, count: step)
                    } else {
                        readToEncrypt(file, at: range.offset, count: step)
                    }
                } else {
                    // Read a full step from disk, regardless of the free space in the socket buffer.
                    readFromDisk(
                        range, most, file.path, device: file.device, checked: file.markVerified
                    ) { offset, count throws(FileError) in
                        try file.read(at: offset, count: count)
                    }
                }
            case .other(let file, let range):
                let step = min(range.count, Self.fileStepMax)
                readFromDisk(range, step, file.path, device: nil, checked: file.markVerified) {
                    offset, count throws(FileError) in
                    try file.read(at: offset, count: count)
                }
            }
        }
    }

    /// Returns how many file bytes to send next, up to `most`. Once the socket buffer has been full, the result is
    /// limited to its free space, to avoid looking up pages that the socket would not accept.
    private func fileStep(of most: Int) -> Int {
        guard hasBeenFull, most > Self.fileStepMin, let raw = socket?.raw else { return most }
        let freeSpace = Int(martlet_send_buffer_space(raw))
        return freeSpace < 0 ? most : min(most, max(freeSpace, Self.fileStepMin))
    }

    private func sendBytes() -> Int {
        guard let raw = socket?.raw else {
            preconditionFailure("the open connection has no socket")
        }
        // SAFETY: the queue holds the blocks until `advance`; the kernel only reads.
        let parts = unsafe network.parts
        let (count, size, moreFollows) = unsafe queue.gather(
            parts, limit: EventLoopNetworkState.partsMax)
        let result = unsafe martlet_send(raw, parts, Int32(count), moreFollows ? 1 : 0)
        guard result > 0 else {
            sendFailed(Errno(Int32(truncatingIfNeeded: -result)))
            return 0
        }
        recordActivity()
        queue.advance(bytes: Int(result))
        // A short write means that the socket buffer is full. Wait for epoll to report writability.
        if result < size { isWritable = false }
        return Int(result)
    }

    private func sendBytes(_ tls: TLSStream) -> Int {
        // SAFETY: the same as for plaintext writes. OpenSSL keeps encrypted bytes in its own buffer.
        let parts = unsafe network.parts
        let (count, _, _) = unsafe queue.gather(parts, limit: EventLoopNetworkState.partsMax)
        let (sent, next) = unsafe tls.write(
            parts, count, scratch: network.recordScratch.unsafeMutableBytes.baseAddress, to: peer)
        if sent > 0 {
            recordActivity()
            queue.advance(bytes: sent)
        }
        switch next {
        case .proceed: break
        // Renegotiation is disabled, so a write never waits for a read.
        case .waitToWrite, .waitToRead: isWritable = false
        case .ended: finish(isFinishing ? .closedLocally : .closedByPeer)
        case .failed(let error): finish(isFinishing ? .closedLocally : .failed(error))
        }
        return sent
    }

    /// Reads cached file bytes into the send queue. Zero-copy is not possible, because TLS encrypts in user space.
    private func readToEncrypt(_ file: OpenFileReference, at offset: Int64, count wanted: Int) {
        fileBuffer = services.fileBuffers.reserve(wanted)
        let count = fileBuffer == nil ? min(wanted, FileBufferBudget.unreservedBytesMax) : wanted
        do throws(FileError) {
            let bytes = try file.read(at: offset, count: count)
            guard bytes.count == count else { return fileEndedEarly(file.path) }
            queue.replaceFile(by: bytes, wereChecked: false)
        } catch {
            finish(
                .failed(
                    NetworkError(
                        .failed, operation: "send", address: peer, reason: error.description)))
        }
    }

    private func sendFile(_ file: OpenFileReference, at offset: Int64, count: Int) -> Int {
        do throws(Errno) {
            guard let raw = socket?.raw else { return 0 }
            let sent = try file.send(
                to: raw, at: offset, count: count, through: &network.pages)
            guard sent > 0 else {
                fileEndedEarly(file.path)
                return 0
            }
            recordActivity()
            queue.advanceFile(by: sent)
            return sent
        } catch {
            hasBeenFull = error.wouldBlock
            sendFailed(error)
            return 0
        }
    }

    private func sendFailed(_ errno: Errno) {
        isWritable = false
        guard !errno.wouldBlock else { return }
        // The peer may have reset the connection because of unread bytes. Data that it sent earlier is still buffered
        // locally.
        finish(isFinishing ? .closedLocally : failure(errno, "send"))
    }

    /// Fails the connection. The frame length was already sent, so closing is the only way to signal missing bytes.
    private func fileEndedEarly(_ path: String) {
        finish(
            .failed(
                NetworkError(
                    .failed, operation: "send", address: peer,
                    reason: "\(path) is shorter than the region to send")))
    }

    // MARK: Uncached reads

    /// Reads part of a file region on a worker thread. Later items in the queue wait until the read completes.
    private func readFromDisk(
        _ range: PendingFileRegion, _ step: Int, _ path: String, device: UInt64?,
        checked: @escaping @Sendable (Range<Int64>) -> Void,
        _ read: @escaping @Sendable (Int64, Int) throws(FileError) -> SharedBytes
    ) {
        isWaitingForDisk = true
        services.diskReads.run(device: device) { () throws(FileError) in
            try range.load(about: step, path: path, checked: checked, read)
        } _: { outcome in
            var (kept, wereChecked) = (outcome, range.check != nil)
            var reservation: FileBufferBudget.Reservation?
            if case .success(let bytes) = outcome, bytes.count > FileBufferBudget.unreservedBytesMax
            {
                reservation = self.services.fileBuffers.reserve(bytes.count)
                // Without memory, keep only the start. The rest is now verified and in the page cache.
                if reservation == nil {
                    kept = .success(bytes[0..<FileBufferBudget.unreservedBytesMax])
                    wereChecked = false
                }
            }
            // A slice would retain the whole buffer of the read.
            if reservation == nil { kept = kept.map { $0.detached() } }
            self.network.loop.post { [kept, wereChecked, reservation] in
                if !self.isClosed { self.fileBuffer = reservation }
                self.handleDiskRead(kept, path, wereChecked: wereChecked)
            }
        }
    }

    private func handleDiskRead(
        _ outcome: Result<SharedBytes, FileError>, _ path: String, wereChecked: Bool
    ) {
        isWaitingForDisk = false
        guard !isClosed else { return }
        switch outcome {
        case .success(let bytes):
            guard !bytes.isEmpty else { return fileEndedEarly(path) }
            queue.replaceFile(by: bytes, wereChecked: wereChecked)
            flush()
        case .failure(let error):
            finish(
                .failed(
                    NetworkError(
                        .failed, operation: "send", address: peer, reason: error.description)))
        }
    }
}
