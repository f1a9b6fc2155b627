internal import Bytes
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Ports
internal import Raft
internal import ServerCore
internal import Telemetry

/// Snapshot transfer from the leader to followers. Blocking disk I/O runs on the flusher thread.
extension RaftDriver {
    // MARK: Sending

    func replyWithSnapshot(
        _ token: Raft.RequestToken, _ response: Raft.Response.FetchSnapshotResponse,
        _ range: Range<Int64>
    ) {
        let (files, log) = (store.files, node.log)
        let bound = LoopBound(self, on: loop)
        flusher.perform {
            var bytes: SharedBytes?
            do throws(LogError) {
                let reader = try MetadataStore.reader(of: response.id, in: files)
                defer { reader.file.close() }
                if range.lowerBound <= reader.size {
                    bytes = try reader.read(at: range.lowerBound, count: range.count)
                }
            } catch {
                log.warn(
                    "snapshotReadFailed", ["snapshot": files.path(response.id), "cause": error])
            }
            let read = bytes
            bound.post { $0.sendSnapshotChunk(read, token, response) }
        }
    }

    private func sendSnapshotChunk(
        _ bytes: SharedBytes?, _ token: Raft.RequestToken,
        _ response: Raft.Response.FetchSnapshotResponse
    ) {
        if let bytes {
            reply(token, .fetchSnapshot(response), bytes)
            return
        }
        // The snapshot was deleted during the transfer. The follower starts over with a Fetch request.
        let rejection = Raft.Response.FetchSnapshotResponse(
            error: .snapshotNotFound, knownLeader: response.knownLeader, id: response.id)
        reply(token, .fetchSnapshot(rejection), .empty)
    }

    // MARK: Receiving

    func performDownload(_ effect: Raft.Effect) {
        do throws(LogError) {
            switch effect {
            case .beginSnapshot(let id): try store.beginDownload(id)
            case .writeSnapshot(_, let position, let bytes):
                try store.writeDownload(bytes, at: position)
            case .abandonSnapshot: try store.abandonDownload()
            case .installSnapshot: if store.isDownloading { install() }
            default: preconditionFailure("expected a snapshot effect")
            }
        } catch  where error.isNoSpace {
            abortDownload(error)
        } catch {
            fail("\(error)")
        }
    }

    /// Abandons the snapshot download and frees its disk space. Called when the disk is full and the reserved space is
    /// used up.
    private func abortDownload(_ error: LogError) {
        do throws(LogError) {
            try store.abandonDownload()
            rejectSnapshot("\(error)")
        } catch {
            fail("\(error)")
        }
    }

    /// Rejects the downloaded snapshot. The follower fetches the snapshot again after a backoff.
    private func rejectSnapshot(_ cause: String) {
        node.log.write(
            .warn, "snapshotRejected", peer: store.directory,
            ["directory": store.directory, "cause": cause])
        handleFirst { raft, now, effects in raft.snapshotRejected(now: now, &effects) }
    }

    /// Validates and syncs the downloaded snapshot on the flusher thread. The driver is suspended in the meantime.
    private func install() {
        let received = store.finishDownload()
        suspend()
        let files = store.files
        let bound = LoopBound(self, on: loop)
        flusher.perform {
            let outcome: Result<MetadataSnapshot, MetadataStoreError>
            do throws(MetadataStoreError) {
                outcome = .success(try MetadataStore.install(received, from: files))
            } catch {
                outcome = .failure(error)
            }
            bound.post { $0.finishInstall(outcome) }
        }
    }

    private func finishInstall(_ outcome: Result<MetadataSnapshot, MetadataStoreError>) {
        guard !isStopped else { return }
        switch outcome {
        case .success(let snapshot):
            return setAsideLog(replacedBy: snapshot.id) { [self] destination in
                replaceLog(with: snapshot, movingSegmentsTo: destination)
            }
        case .failure(.corrupt(let path, let cause)): rejectSnapshot("\(path) is corrupt: \(cause)")
        case .failure(.log(let error)) where error.isNoSpace: rejectSnapshot("\(error)")
        case .failure(let error):
            fail("\(error)")
            return
        }
        resume()
    }

    private func replaceLog(with snapshot: MetadataSnapshot, movingSegmentsTo destination: String?)
    {
        do throws(LogError) {
            try store.withReserve { () throws(LogError) in
                try store.log.truncateFully(
                    andStartAt: snapshot.id.offset, now: loop.wallTime,
                    movingSegmentsTo: destination)
            }
        } catch {
            fail("\(error)")
            return
        }
        node.log.info(
            "snapshotInstalled",
            ["offset": snapshot.id.offset.rawValue, "records": snapshot.records.count])
        store.requiredFreeBytes = 0
        let (file, membership) = (snapshot.file, snapshot.membership)
        deliverSnapshot(snapshot)
        handleFirst { raft, now, effects in
            raft.snapshotInstalled(file, membership: membership, now: now, &effects)
        }
    }
}
