internal import CPlatform
internal import Glibc
internal import Model
internal import Platform
internal import Ports

extension TCPConnection {
    /// Reads of one connection in a turn, before others have theirs.
    static let readsPerTurnMax = 4
    /// And so much time: what one read brings may be dear.
    static let readingMax = Duration.milliseconds(2)
    /// When at least the first is missing of a frame, the loop is woken for all of it at once, or for the second.
    static let awaitedRange = (16 << 10)...(1 << 20)

    func setReading(_ isReading: Bool) {
        guard isReading != isReadingWanted else { return }
        isReadingWanted = isReading
        if isReading { readAgain() }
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
        readAgain()
        return network.loop.now
    }

    /// Reads later, not inside the handler that asks for it.
    func readAgain() {
        guard isReadable, !isReadingAgain else { return }
        isReadingAgain = true
        network.loop.post {
            self.isReadingAgain = false
            self.readAll()
        }
    }

    /// Reads until the kernel has no more or the turn's share is used up.
    func readAll() {
        var reads = 0
        let began = network.loop.clock
        while isOpen, isReadable, isReadingWanted {
            guard
                reads < Self.readsPerTurnMax,
                reads == 0 || network.loop.clock - began < Self.readingMax
            else { return readAgain() }
            reads += 1
            if let tls { readOnce(tls) } else { readOnce() }
        }
        if tls == nil, isOpen, !isReadable { awaitRest() }
    }

    /// Has the kernel wake the loop once for what is missing of a large frame, not for each packet of it.
    private func awaitRest() {
        let missing = reader.missingByteCount
        let range = Self.awaitedRange
        setAwaited(missing < range.lowerBound ? 1 : min(missing, range.upperBound))
    }

    /// Has the kernel tell of no less than `count` bytes. It tells of fewer when it has no room for them.
    func setAwaited(_ count: Int) {
        guard count != awaitedByteCount else { return }
        awaitedByteCount = count
        do throws(Errno) {
            try socket?.set(SOL_SOCKET, SO_RCVLOWAT, count)
        } catch {
            finish(failure(error, "receive"))
        }
    }

    private func readOnce() {
        guard let raw = socket?.raw else { preconditionFailure("an open connection has a socket") }
        // SAFETY: `prepare` points into blocks that the reader and the arena hold, and that nobody
        // else can see behind what was handed out; the kernel writes inside the parts only.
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
        take(Int(got))
    }

    private func readOnce(_ tls: TLSStream) {
        // SAFETY: as in plaintext, with the library in the kernel's place.
        let parts = unsafe network.parts
        let (count, _) = unsafe reader.prepare(parts, &network.arena)
        let (got, next) = unsafe tls.read(parts, count, from: peer)
        if got > 0 { take(got) }
        guard !isClosed else { return }
        switch next {
        case .goOn: break
        case .waitToRead: isReadable = false
        case .waitToWrite:
            // New keys were asked for, and the socket has no room to say so.
            isReadable = false
            (isWritable, readsOnceWritable) = (false, true)
        case .ended:
            isReadable = false
            endOfStream()
        case .failed(let error): finish(.failed(error))
        }
    }

    /// Takes in bytes that lie where the reader wanted them.
    private func take(_ count: Int) {
        noteActivity()
        lastRead = network.loop.now
        do throws(FrameReader.InvalidLength) {
            try reader.received(count, &network.arena, &network.frames)
            deliver()
            if !isClosed, let length = reader.takeBegun() {
                handler?.began(frameOf: length, on: self)
            }
        } catch {
            deliver()
            finish(.invalidFrame(length: error.length))
        }
    }

    /// Hands the frames of one read to the handler.
    private func deliver() {
        guard !network.frames.isEmpty else { return }
        if unprovenAddress != nil { countTowardsProof(frames: network.frames.count) }
        handler?.received(network.frames, on: self)
        network.frames.removeAll(keepingCapacity: true)
        network.arena.recycle()
    }

    /// The peer has ended its direction. What this turn has gathered for it still leaves.
    private func endOfStream() {
        if tls == nil, let length = reader.lengthOfAlert {
            return finish(.invalidFrame(length: length))
        }
        peerHasEnded = true
        planFlush()
    }
}
