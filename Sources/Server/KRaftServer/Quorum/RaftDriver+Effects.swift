internal import Bytes
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Ports
internal import Raft
internal import Records
internal import ServerCore
internal import Telemetry

extension RaftDriver {
    /// Executes one effect of the Raft state machine. An effect that waits for the disk suspends the driver.
    func perform(_ effect: Raft.Effect) {
        switch effect {
        case .persist(let state): persist(state)
        case .send(let id, let peer, let address, let request): send(id, peer, address, request)
        case .cancel(_, let peer): peers[peer]?.cancelRequests()
        case .reply(let token, let response): reply(token, response, .empty)
        case .replyWithRecords(let token, let response, let range, let maxBytes):
            reply(token, .fetch(response), read(range, maxBytes))
        case .replyWithSnapshot(let token, let response, let range):
            replyWithSnapshot(token, response, range)
        case .appendLeaderChange(let change): append(change)
        case .appendVoters(let record): append(record)
        case .appendFetched(let bytes, let base, let term): append(bytes, at: base, term)
        case .truncate(let end): truncate(to: end)
        case .beginSnapshot, .writeSnapshot, .installSnapshot, .abandonSnapshot:
            performDownload(effect)
        case .highWatermarkAdvanced: break  // `settle` delivers commits after all effects.
        case .lostLogDataRecovered: removeDataLossMarker()
        case .newVoterCaughtUp: removeNewVoterMarker()
        case .leadershipChanged(let leadership):
            node.log.write(
                leadership.leader == nil ? logLevel(of: "no leader") : .info, "quorumLeaderChanged",
                [
                    "leader": leadership.leader?.rawValue ?? -1, "term": leadership.term.rawValue,
                ])
            if let leader = leadership.leader, leader != raft.configuration.id {
                leaderContact.track(leader)
            }
            let address = raft.leaderAddress
            leaderChanged?(leadership.leader, address)
            client?.post { $0.listener?.leadershipChanged(leadership, address: address) }
        case .report(let report): self.report(report)
        }
    }

    // MARK: Votes

    /// Writes `quorum-state` and suspends the driver until the file is durable, because a vote must be persisted before
    /// it is sent (Raft §5).
    private func persist(_ state: ElectionState) {
        suspend()
        storeElectionState(state) { driver, failure, duration in
            if let failure { return driver.fail("\(failure)") }
            driver.raft.persistTook(duration)
            driver.scheduleSyncProbe()
            driver.resume()
        }
    }

    /// Writes the `quorum-state` file on the flusher thread. `completion` receives the error, if any, and the duration
    /// of the write.
    func storeElectionState(
        _ state: ElectionState,
        _ completion: @escaping @Sendable (RaftDriver, LogError?, Duration) -> Void
    ) {
        let text = state.encoded(
            dataVersion: raft.log.voters.kraftVersion, voters: raft.voters.voters.map(\.key.id))
        let began = loop.now
        let (files, reserve) = (store.files, store.reserve)
        let bound = LoopBound(self, on: loop)
        flusher.perform {
            let failure: LogError?
            do throws(LogError) {
                let state = SharedBytes(utf8: text)
                if let reserve {
                    try reserve.withFallback { () throws(LogError) in
                        try files.writeQuorumState(state)
                    }
                } else {
                    try files.writeQuorumState(state)
                }
                failure = nil
            } catch {
                failure = error
            }
            let outcome = failure
            bound.post { completion($0, outcome, $0.loop.now - began) }
        }
    }

    /// Deletes the data loss marker after this replica has recovered all committed records.
    private func removeDataLossMarker() {
        node.log.info("metadataLogRecovered", ["logEnd": store.log.logEndOffset.rawValue])
        flusher.perform { [mark = store.dataLossMarker, log = node.log] in
            do throws(FileError) {
                try mark.remove()
            } catch {
                // This is safe. After a restart the node merely catches up again before it votes.
                log.warn("dataLossMarkerDeleteFailed", ["path": mark.path, "cause": error])
            }
        }
    }

    /// Deletes the new voter marker after this replica has caught up with a leader.
    private func removeNewVoterMarker() {
        flusher.perform { [marker = store.newVoterMarker, log = node.log] in
            do throws(FileError) {
                try marker.remove()
            } catch {
                // This is safe. After a restart, the node follows the rules for new voters until it has caught up.
                log.warn("newVoterMarkerDeleteFailed", ["path": marker.path, "cause": error])
            }
        }
    }

    // MARK: The log

    private func append(_ change: Raft.LeaderChange) {
        var controls = [(ControlRecordType.leaderChange, MetadataBatchCodec.value(change))]
        if let bootstrap = change.bootstrap {
            controls.append((.kraftVersion, MetadataBatchCodec.value(bootstrap.kraftVersion)))
            controls.append((.kraftVoters, MetadataBatchCodec.value(bootstrap.voters)))
        }
        let batch = MetadataBatchCodec.encodeControlBatch(
            controls, from: store.log.logEndOffset, term: change.term, timestamp: loop.wallTime)
        do throws(LogError) {
            let run = try write([batch])
            handleFirst { raft, now, effects in raft.appended(run, now: now, &effects) }
        } catch {
            fail("\(error)")
        }
    }

    /// Appends a voter set change. If the disk is full, the log stays unchanged and the requester receives an error.
    private func append(_ record: Raft.VotersRecord) {
        var controls: [(ControlRecordType, SharedBytes)] = []
        if let version = record.kraftVersion {
            controls.append((.kraftVersion, MetadataBatchCodec.value(version)))
        }
        controls.append((.kraftVoters, MetadataBatchCodec.value(record.voters)))
        let voters = record.voters.voters.map { "\($0.key)" }.joined(separator: ",")
        do throws(LogError) {
            try writeQueuedBatches { offset in
                node.log.info("votersProposed", ["voters": voters, "offset": offset.rawValue])
                return MetadataBatchCodec.encodeControlBatch(
                    controls, from: offset, term: raft.term, timestamp: loop.wallTime)
            }
        } catch  where error.isNoSpace {
            node.log.warn("votersWriteFailed", ["cause": "\(error)"])
            handleFirst { raft, now, effects in raft.votersNotAppended(now: now, &effects) }
        } catch {
            fail("\(error)")
        }
    }

    /// Appends batches fetched from the leader after validating their offsets, checksums, epochs and control records.
    private func append(_ bytes: SharedBytes, at base: Offset, _ term: Term) {
        let run: AppendedBatches
        do throws(MetadataBatchError) {
            let batches = try MetadataBatchCodec.split(bytes)
            guard let read = try MetadataBatchCodec.summarize(of: batches), read.base == base,
                raft.log.accepts(read, in: term)
            else { throw .malformed(base) }
            run = read
        } catch {
            rejectFetched("\(error)")
            return
        }
        do throws(LogError) {
            try appendAtomically(bytes)
            metrics.fetched(base..<store.log.logEndOffset)
            handleFirst { raft, now, effects in raft.appended(run, now: now, &effects) }
        } catch .unexpectedOffset, .staleLeaderEpoch, .corruptBatch, .batchTooLarge {
            // The leader sent invalid data. The disk is healthy, and nothing was written.
            rejectFetched("the leader sent batches that the log cannot append")
        } catch  where error.isNoSpace {
            // The reserved space is exhausted too. The follower refetches the records until space is available.
            rejectFetched("\(error)")
        } catch {
            fail("\(error)")
        }
    }

    /// Appends batches atomically: either all of them are written or none.
    func appendAtomically(_ bytes: SharedBytes) throws(LogError) {
        let log = store.log
        let (end, now) = (log.logEndOffset, loop.wallTime)
        do throws(LogError) {
            _ = try store.withReserve { () throws(LogError) in
                // A first attempt may have written some batches before a segment roll. Remove them to avoid duplicates.
                if log.logEndOffset > end { try log.truncate(to: end, now: now) }
                return try log.appendAfterSavingEpochs(replicated: bytes, now: now)
            }
        } catch {
            if error.isNoSpace, log.logEndOffset > end { try log.truncate(to: end, now: now) }
            throw error
        }
    }

    private func rejectFetched(_ cause: String) {
        node.log.warn("fetchedMetadataRejected", ["cause": cause])
        handleFirst { raft, now, effects in raft.fetchedRecordsRejected(now: now, &effects) }
    }

    private func truncate(to end: Offset) {
        precondition(end >= deliveredEnd, "delivered records must never be truncated")
        node.log.info(
            "metadataTruncated",
            ["from": store.log.logEndOffset.rawValue, "to": end.rawValue])
        setAsideTail(from: end) { [self] destination in
            do throws(LogError) {
                _ = try store.log.truncate(
                    to: end, now: loop.wallTime, movingSegmentsTo: destination)
            } catch {
                fail("\(error)")
            }
        }
    }

    private func read(_ range: Range<Offset>, _ maxBytes: Int) -> SharedBytes {
        guard !range.isEmpty else { return .empty }
        do throws(LogError) {
            return try store.log.read(
                from: range.lowerBound, upTo: range.upperBound, maxBytes: maxBytes,
                minOneBatch: true
            ).load()
        } catch {
            fail("\(error)")
            return .empty
        }
    }

    // MARK: Logging

    private func report(_ report: Raft.DiagnosticEvent) {
        switch report {
        case .roleChanged(let from, let to, let term):
            beginOutage()
            node.log.write(
                logLevel(of: "\(from) to \(to)"), "quorumRoleChanged",
                ["from": "\(from)", "to": "\(to)", "term": term.rawValue])
            metrics.roleChanged(to: "\(to)")
        case .quorumLost(let term):
            node.log.warn(
                "quorumLost",
                [
                    "term": term.rawValue,
                    "cause": "A majority of the voters has stopped fetching from this leader.",
                ])
        case .conflictingLeaders(let term, let known, let claimed):
            node.log.error(
                "conflictingLeaders",
                ["term": term.rawValue, "known": known.rawValue, "claimed": claimed.rawValue])
        case .truncationBelowHighWatermark(let to, let highWatermark):
            node.log.error(
                "truncationRejected",
                ["to": to.rawValue, "highWatermark": highWatermark.rawValue])
        case .snapshotBelowHighWatermark(let id, let highWatermark):
            node.log.error(
                "snapshotOlderThanCommitted",
                ["offset": id.offset.rawValue, "highWatermark": highWatermark.rawValue])
        }
    }
}
