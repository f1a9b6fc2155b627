internal import CPlatform
internal import Glibc
internal import Model
internal import Platform
internal import Ports

extension TCPConnection {
    /// The maximum number of reads per connection in one loop iteration, for fairness between connections.
    static let readsPerIterationMax = 4
    /// The time budget for one connection's reads in one event loop iteration. Handling the frames of a single read can
    /// be expensive.
    static let readingMax = Duration.milliseconds(2)
    /// The range of values for `SO_RCVLOWAT`, in bytes. While an incomplete frame lacks at least the minimum, the event
    /// loop wakes only once the rest of the frame, capped at the maximum, has arrived.
    static let lowWaterMarkRange = (16 << 10)...(1 << 20)

    func setReading(_ isReading: Bool) {
        guard isReading != isReadingEnabled else { return }
        isReadingEnabled = isReading
        if isReading { scheduleRead() }
    }

    func setFrameLimit(_ limit: Int) { reader.setLimit(limit) }

    func lastReceiveTime() -> Instant? {
        guard isOpen, let raw = socket?.raw else { return lastRead }
        // Bytes may wait in the socket: below the low-water mark, or because this process was not scheduled.
        var byte: UInt8 = 0
        // SAFETY: the kernel writes at most one byte into `byte`.
        guard unsafe recv(raw, &byte, 1, Int32(MSG_PEEK | MSG_DONTWAIT)) > 0 else {
            return lastRead
        }
        isReadable = true
        scheduleRead()
        return network.loop.now
    }

    /// Schedules a read as a separate task, so that it does not run reentrantly inside the handler.
    func scheduleRead() {
        guard isReadable, !isReadScheduled else { return }
        isReadScheduled = true
        network.loop.post {
            self.isReadScheduled = false
            self.readAll()
        }
    }

    /// Reads until the socket is drained or the budget for this loop iteration is used up.
    func readAll() {
        if awaitsHandOffDecision, !offerForHandOff() { return }
        var reads = 0
        let began = network.loop.clock
        while isOpen, isReadable, isReadingEnabled {
            guard
                reads < Self.readsPerIterationMax,
                reads == 0 || network.loop.clock - began < Self.readingMax
            else { return scheduleRead() }
            reads += 1
            if let tls { readOnce(tls) } else { readOnce() }
        }
        if isOpen, !isReadable { updateLowWaterMark() }
    }

    /// Raises the receive low-water mark, so that the rest of a large frame wakes the loop once instead of once per
    /// packet.
    private func updateLowWaterMark() {
        // OpenSSL may hold an incomplete record, whose bytes will not arrive again.
        let missing = reader.missingByteCount - (tls == nil ? 0 : TLSStream.recordMax)
        let range = Self.lowWaterMarkRange
        setLowWaterMark(missing < range.lowerBound ? 1 : min(missing, range.upperBound))
    }

    /// Sets `SO_RCVLOWAT` to `count` bytes. The kernel still reports readability earlier if the receive buffer is full.
    func setLowWaterMark(_ count: Int) {
        guard count != receiveLowWaterMark else { return }
        receiveLowWaterMark = count
        setSocketOption(SO_RCVLOWAT, to: count)
    }

    /// Sets an option of the level `SOL_SOCKET`. A failure closes the connection.
    func setSocketOption(_ option: Int32, to value: Int) {
        do throws(Errno) {
            try socket?.set(SOL_SOCKET, option, value)
        } catch {
            finish(failure(error, "receive"))
        }
    }

    private func readOnce() {
        guard let raw = socket?.raw else {
            preconditionFailure("the open connection has no socket")
        }
        // SAFETY: `prepare` returns pointers into the unshared parts of buffers that the reader and the loop own. The
        // kernel writes only within those parts.
        let parts = unsafe network.parts
        let (count, size) = unsafe reader.prepare(parts, &network.arena)
        let got = unsafe martlet_read_into(raw, parts, count)
        guard got > 0 else {
            isReadable = false
            if got == 0 { return endOfStream() }
            let errno = Errno(Int32(truncatingIfNeeded: -got))
            return errno.wouldBlock ? () : finish(failure(errno, "receive"))
        }
        if got < size, !mustReadToEnd { isReadable = false }
        processReceived(Int(got))
    }

    private func readOnce(_ tls: TLSStream) {
        // SAFETY: the same as for plaintext reads, except that OpenSSL writes to the buffers.
        let parts = unsafe network.parts
        let (count, _) = unsafe reader.prepare(parts, &network.arena)
        let (got, next) = unsafe tls.read(parts, count, from: peer)
        if got > 0 { processReceived(got) }
        guard !isClosed else { return }
        switch next {
        case .proceed: break
        case .waitToRead: isReadable = false
        case .waitToWrite:
            // The peer requested a TLS key update, and the socket is too full to send the reply.
            isReadable = false
            (isWritable, readsOnceWritable) = (false, true)
        case .ended:
            // A handler that has paused reading still holds frames. The next read reports the end again.
            guard isReadingEnabled else { return }
            isReadable = false
            endOfStream()
        case .failed(let error): finish(.failed(error))
        }
    }

    /// Decodes and delivers `count` bytes that were read into the buffers from `FrameReader.prepare`.
    private func processReceived(_ count: Int) {
        recordActivity()
        lastRead = network.loop.now
        do throws(FrameReader.InvalidLength) {
            try reader.received(count, &network.arena, &network.frames)
            deliver()
            if !isClosed, let length = reader.takeStartedFrameLength() {
                handler?.frameStarted(frameOf: length, on: self)
            }
        } catch {
            deliver()
            finish(.invalidFrame(length: error.length))
        }
        countTowardsAutomaticBuffer(count)
    }

    /// Passes the frames decoded from one socket read to the connection's handler.
    private func deliver() {
        guard !network.frames.isEmpty else { return }
        if unconfirmedAddress != nil { countTowardsConfirmation(frames: network.frames.count) }
        handler?.received(network.frames, on: self)
        network.frames.removeAll(keepingCapacity: true)
        network.arena.recycle()
    }

    /// Handles end of stream from the peer. Responses queued during this loop iteration are still sent.
    private func endOfStream() {
        if tls == nil, let length = reader.lengthOfAlert {
            return finish(.invalidFrame(length: length))
        }
        peerHasEnded = true
        scheduleFlush()
    }
}
