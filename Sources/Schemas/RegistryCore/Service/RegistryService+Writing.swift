internal import Bytes
internal import ClientRuntime
internal import HTTP
internal import Model
internal import Ports
internal import Telemetry
internal import TextFormats

// MARK: - Forwarding

extension RegistryService {
    private static let retryBackoff = Duration.milliseconds(100)
    /// The maximum size in bytes of a batch. The records of a change are written atomically if they fit in one batch.
    private static let batchBytesMax = 512 << 10

    /// Queues a change if this instance is the writer, and otherwise forwards its request or waits for an election.
    func routeWrite(_ pending: PendingRequest, _ change: PendingWrite) {
        guard !pending.isDone else { return }
        let election = joinGroup()
        if election.isWriter {
            writeQueue.append((pending, change))
            if writeQueue.count == 1 { processNextWrite() }
            return
        }
        pending.timeoutError = RegistryError(
            .unknownLeader, "Leader not known. \(election.diagnosis)")
        if pending.isForwarded {
            pending.fail(pending.timeoutError)
        } else if let url = election.writerURL {
            forwardToWriter(pending, change, to: url)
        } else {
            routeWriteAfterBackoff(pending, change)
        }
    }

    private func routeWriteAfterBackoff(_ pending: PendingRequest, _ change: PendingWrite) {
        loop.scheduleTimer(at: loop.now + Self.retryBackoff) { self.routeWrite(pending, change) }
    }

    /// Sends the request to the writer with the client's credentials. The writer authenticates and authorizes it again.
    private func forwardToWriter(_ pending: PendingRequest, _ change: PendingWrite, to url: String)
    {
        let original = pending.request.http
        let path = original.segments.map(PercentEncoding.encode)
        let query = original.query.map {
            PercentEncoding.encode($0.name) + "=" + PercentEncoding.encode($0.value)
        }
        var request = HTTPClientRequest(
            method: original.method,
            url: "\(url)/\(path.joined(separator: "/"))?\(query.joined(separator: "&"))",
            headers: original.headers.filter { $0.name.lowercased() == "authorization" } + [
                HTTPHeaderField("Content-Type", "application/json"),
                HTTPHeaderField(PendingRequest.forwardedHeader, "true"),
            ], body: original.body)
        // The timeout exceeds the session timeout, so the group has time to replace an unresponsive writer.
        request.timeout = configuration.election.sessionTimeout * 3 / 2
        (request.connectTimeout, request.tls) = (
            configuration.election.sessionTimeout / 2, configuration.forwardingTLS
        )
        let finish = LoopBound(
            { [self] (result: Result<HTTPClientResponse, HTTPClientError>) in
                switch result {
                case .success(let response):
                    let code =
                        response.status == 500
                        ? JSONValue(bytes: response.body)?["error_code"]?.number?.int64 : nil
                    guard code != Int64(RegistryError.Code.unknownLeader.rawValue) else {
                        return routeWriteAfterBackoff(pending, change)
                    }
                    pending.finish(status: response.status, body: response.body)
                case .failure(let error):
                    pending.timeoutError = RegistryError(
                        .forwardingFailed,
                        "Error while forwarding the request to the leader at \(url): \(error). "
                            + "Retry the request. If the error "
                            + "persists, check that instance's host.name and listeners.")
                    guard error.isRetriable, pending.request.isIdempotent else {
                        return pending.fail(pending.timeoutError)
                    }
                    routeWriteAfterBackoff(pending, change)
                }
            }, on: loop)
        http.send(request) { result in finish.post { $0(result) } }
    }
}

// MARK: - Writing

extension RegistryService {
    /// Processes the first change in the write queue. The change's records are appended only if this instance holds the
    /// writer fence and the store has not changed since the records were computed.
    private func processNextWrite() {
        writeQueue.removeFirst(writeQueue.prefix { $0.request.isDone }.count)
        guard let (pending, change) = writeQueue.first else { return }
        guard isWriter else {
            return finishCurrentWrite { routeWriteAfterBackoff(pending, change) }
        }
        pending.timeoutError = RegistryError(
            .timeout,
            "The write to the schemas topic timed out, and may still take effect. "
                + "Check that the brokers are reachable, and retry the request.")
        let (isHeld, revision) = store.read { (fence.isHeld(in: $0), $0.revision) }
        guard isHeld, topicReader.hasLoaded else { return claimWriterFence(for: pending) }
        guard revision != change.revision else {
            return appendInBatches(change.records[...], of: change, for: pending)
        }
        decide(pending) { [self] decision, revision in
            switch decision {
            case .success(let success): pending.succeed(success)
            case .failure(let error): pending.fail(error)
            case .write(let records, let success):
                writeQueue[0].change = PendingWrite(
                    records: records, success: success, revision: revision)
            case .needsPermissions:
                preconditionFailure(
                    "decide(_:then:) must load missing permissions instead of returning needsPermissions"
                )
            }
            scheduleNextWrite()
        }
    }

    /// Processes the next write in a later iteration of the event loop, so that a long queue does not grow the stack.
    private func scheduleNextWrite(after delay: Duration = .zero) {
        loop.scheduleTimer(at: loop.now + delay) { self.processNextWrite() }
    }

    private func finishCurrentWrite(_ completion: () -> Void) {
        writeQueue.removeFirst()
        if !writeQueue.isEmpty { scheduleNextWrite() }
        completion()
    }

    /// Appends a claim record that fences all earlier writers, and reads the schemas topic up to that record.
    private func claimWriterFence(for pending: PendingRequest) {
        topicReader.createsTopic = true
        topicReader.catchUp(until: pending.deadline) { [self] error in
            if let error { pending.fail(error) }
            guard error == nil, topicReader.isOpen, isWriter else { return scheduleNextWrite() }
            let batch = fence.makeClaim(after: store.snapshot, nonce: runtime.entropy.next())
            appendAndReadBack(batch, for: pending) { [self] error in
                switch error {
                case nil: fence.claimAcknowledged()
                case let error? where error.isFencing: fence.claimRejected()
                case let error?: pending.fail(registryErrorForFailedWrite(error))
                }
                scheduleNextWrite(after: error == nil ? .zero : .milliseconds(1))
            }
        }
    }

    private func appendInBatches(
        _ records: ArraySlice<EncodedRecord>, of change: PendingWrite, for pending: PendingRequest
    ) {
        guard !records.isEmpty else {
            return finishCurrentWrite { pending.succeed(change.success) }
        }
        var bytes = 0
        let fitting = records.prefix {
            bytes += $0.sizeInBytes
            return bytes <= Self.batchBytesMax
        }
        let next = records.prefix(max(fitting.count, 1))
        guard let batch = fence.makeBatch(Array(next)) else {
            preconditionFailure("the registry must hold the writer fence before it appends records")
        }
        appendAndReadBack(batch, for: pending) { [self] error in
            guard let error else {
                return appendInBatches(records.dropFirst(next.count), of: change, for: pending)
            }
            // Retry an idempotent request after a fencing error. The retry first checks whether the write succeeded.
            guard error.isFencing, pending.request.isIdempotent else {
                return finishCurrentWrite { pending.fail(registryErrorForFailedWrite(error)) }
            }
            scheduleNextWrite(after: Self.retryBackoff)
        }
    }

    private func appendAndReadBack(
        _ batch: FencedBatch, for pending: PendingRequest, then: @escaping (ClientError?) -> Void
    ) {
        let finish = { [self] (error: ClientError?) in
            if error != nil { fence.release() }
            then(error)
        }
        appender.append(batch, until: pending.deadline) { [self] result in
            guard let offset = result.value else { return finish(result.error) }
            topicReader.read(through: offset, until: pending.deadline) { error in
                finish(error.map { .rejected(.requestTimedOut, message: $0.description) })
            }
        }
    }

    private func registryErrorForFailedWrite(_ error: ClientError) -> RegistryError {
        let topic = configuration.settings.topic
        switch error {
        case .rejected(.messageTooLarge, _), .rejected(.recordListTooLarge, _):
            return RegistryError(
                .schemaTooLarge,
                "Register operation failed because the schema is too large. Raise max.message.bytes of topic "
                    + "\(topic), or split the schema with references.")
        default:
            return RegistryError(
                error.isTransient ? .timeout : .storeFailure,
                "The write to topic \(topic) failed, and may still take effect. Cause: \(error)")
        }
    }
}

extension ClientError {
    /// True if the broker has rejected the producer epoch or the sequence number of a batch.
    fileprivate var isFencing: Bool {
        guard case .rejected(let code, _) = self else { return false }
        let codes: [ErrorCode] = [
            .invalidProducerEpoch, .outOfOrderSequenceNumber, .duplicateSequenceNumber,
            .unknownProducerId,
        ]
        return codes.contains(code)
    }
}
