internal import Bytes
internal import CPlatform
internal import Glibc
internal import Platform
internal import Ports

extension TCPConnection {
    /// A file goes out in steps of at most so much, each after a look whether it is in memory.
    static let fileStepMax = 1 << 20
    /// The same where it is encrypted, and so read.
    static let encryptedStepMax = 256 << 10
    /// What is offered to a socket that seems full: only its refusal has epoll tell of room.
    static let fileStepMin = 32 << 10
    /// A queue of more bytes leaves in whole frames: what a step ends with waits for the next one.
    static let corkMin = 256 << 10
    /// Bytes of one connection in one flush, before others have theirs.
    static let flushBytesMax = 4 << 20

    func send(_ pieces: [OutgoingPiece]) {
        switch phase {
        case .finishing, .closed: return
        case .connecting, .shakingHands: queue.append(pieces)
        case .open:
            queue.append(pieces)
            planFlush()
        }
    }

    func planFlush() {
        guard !isFlushPlanned else { return }
        isFlushPlanned = true
        network.flushAtEndOfTurn(self)
    }

    /// What the turn has gathered leaves.
    func endOfTurn() {
        isFlushPlanned = false
        flush()
    }

    /// Sends as much as the kernel takes, and says so if that was all.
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
            hadToQueue = true
            return
        }
        if isFinishing { return finish(.closedLocally) }
        if hadToQueue {
            hadToQueue = false
            handler?.drained(self)
        }
    }

    /// Without corks more frames go out, the same bytes: a refusal costs nothing else.
    private func cork(_ raw: Int32, _ isWanted: Bool) {
        isCorked = martlet_set_corked(raw, isWanted ? 1 : 0) == 0 && isWanted
    }

    private func sendQueued() {
        var sent = 0
        while isWritable, !isWaitingForDisk, !isClosed {
            guard sent < Self.flushBytesMax else {
                // Others first; then on with this one.
                network.loop.post { self.flush() }
                return
            }
            switch queue.next {
            case .nothing: return
            case .bytes:
                if let tls { sent += sendBytes(tls) } else { sent += sendBytes() }
            case .file(let file, let range):
                let most = min(range.count, tls == nil ? Self.fileStepMax : Self.encryptedStepMax)
                let step = fileStep(of: most)
                if file.isResident(at: range.offset, count: step) {
                    if tls == nil {
                        sent += sendFile(file, at: range.offset, count: step)
                    } else {
                        readToEncrypt(file, at: range.offset, count: step)
                    }
                } else {
                    // The disk is asked for much at once, whatever the socket takes.
                    readFromDisk(
                        range, most, file.path, device: file.device, checked: file.noteChecked
                    ) { offset, count throws(FileError) in
                        try file.read(at: offset, count: count)
                    }
                }
            case .other(let file, let range):
                let step = min(range.count, Self.fileStepMax)
                readFromDisk(range, step, file.path, device: nil, checked: file.noteChecked) {
                    offset, count throws(FileError) in
                    try file.read(at: offset, count: count)
                }
            }
        }
    }

    /// How many of `most` bytes of a file go next. Pages that the socket does not take were looked up for nothing, so
    /// one that has been full is asked for its room.
    private func fileStep(of most: Int) -> Int {
        guard hasBeenFull, most > Self.fileStepMin, let raw = socket?.raw else { return most }
        let room = Int(martlet_send_room(raw))
        return room < 0 ? most : min(most, max(room, Self.fileStepMin))
    }

    private func sendBytes() -> Int {
        guard let raw = socket?.raw else { preconditionFailure("an open connection has a socket") }
        // SAFETY: the queue holds the blocks until `advance`; the kernel only reads.
        let parts = unsafe network.parts
        let (count, size, moreFollows) = unsafe queue.gather(parts, limit: LoopNetwork.partsMax)
        let answer = unsafe martlet_send(raw, parts, Int32(count), moreFollows ? 1 : 0)
        guard answer > 0 else {
            sendFailed(Errno(Int32(truncatingIfNeeded: -answer)))
            return 0
        }
        noteActivity()
        queue.advance(bytes: Int(answer))
        // A part left over means a full socket; epoll says when it has room.
        if answer < size { isWritable = false }
        return Int(answer)
    }

    private func sendBytes(_ tls: TLSStream) -> Int {
        // SAFETY: as in plaintext; the library keeps what it has encrypted itself.
        let parts = unsafe network.parts
        let (count, _, _) = unsafe queue.gather(parts, limit: LoopNetwork.partsMax)
        let (sent, next) = unsafe tls.write(
            parts, count, scratch: network.recordScratch.unsafeMutableBytes.baseAddress, to: peer)
        if sent > 0 {
            noteActivity()
            queue.advance(bytes: sent)
        }
        switch next {
        case .goOn: break
        // Without renegotiation writing never waits for reading.
        case .waitToWrite, .waitToRead: isWritable = false
        case .ended: finish(isFinishing ? .closedLocally : .closedByPeer)
        case .failed(let error): finish(isFinishing ? .closedLocally : .failed(error))
        }
        return sent
    }

    /// Puts bytes that are in memory in front of the file's rest: nobody but this process can encrypt them.
    private func readToEncrypt(_ file: FileUse, at offset: Int64, count: Int) {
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

    private func sendFile(_ file: FileUse, at offset: Int64, count: Int) -> Int {
        do throws(Errno) {
            guard let raw = socket?.raw else { return 0 }
            let sent = try file.send(
                to: raw, at: offset, count: count, through: &network.pages)
            guard sent > 0 else {
                fileEndedEarly(file.path)
                return 0
            }
            noteActivity()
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
        // The peer's reset may be the answer to bytes it has not read; what it sent before is still
        // here.
        finish(isFinishing ? .closedLocally : failure(errno, "send"))
    }

    /// The length was announced to the peer, so nothing but the end can tell it that bytes are
    /// missing.
    private func fileEndedEarly(_ path: String) {
        finish(
            .failed(
                NetworkError(
                    .failed, operation: "send", address: peer,
                    reason: "\(path) ended before the piece to be sent")))
    }

    // MARK: Cold pages

    /// Reads a piece on a thread that may wait for the disk; nothing behind it leaves before it.
    private func readFromDisk(
        _ range: FileRange, _ step: Int, _ path: String, device: UInt64?,
        checked: @escaping @Sendable (Range<Int64>) -> Void,
        _ read: @escaping @Sendable (Int64, Int) throws(FileError) -> SharedBytes
    ) {
        isWaitingForDisk = true
        services.coldReads.run(device: device) { () throws(FileError) in
            try range.load(about: step, path: path, checked: checked, read)
        } _: { outcome in
            self.network.loop.post {
                self.diskAnswered(outcome, path, wereChecked: range.check != nil)
            }
        }
    }

    private func diskAnswered(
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
