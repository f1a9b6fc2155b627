internal import Bytes
internal import Model
internal import Ports

/// One simulated process's client of a `SimulatedObjectStore`. It simulates the worker threads of the real client.
final class SimulatedObjectStoreClient: ObjectStorage, @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    let url = "s3://simulated"
    private let store: SimulatedObjectStore
    private let process: SimulatedProcess
    private var time: VirtualTime { process.time }

    init(store: SimulatedObjectStore, process: SimulatedProcess) {
        self.store = store
        self.process = process
    }

    func read(_ key: String, range: Range<Int64>, completion: @escaping Completion<SharedBytes>) {
        precondition(!range.isEmpty && range.lowerBound >= 0, "the byte range is empty or negative")
        send("GET \(key)", changing: nil, completion) { [store] in store.read(key, range: range) }
    }

    func write(
        _ key: String, content: any ObjectContent, mode: ObjectWriteMode,
        completion: @escaping Completion<Void>
    ) {
        // The content is read later, so that the simulation finds callers that close or change a file too early.
        runInProcess(after: store.randomTravelTime()) { [self] in
            var writer = ByteWriter()
            do throws(ObjectStorageError) {
                while let piece = try content.nextPiece() { writer.bytes(piece) }
            } catch {
                return completion(.failure(error))
            }
            let bytes = writer.finish()
            send("PUT \(key)", changing: key, completion) { [store] in
                store.change(key, to: bytes, mode: mode)
            }
        }
    }

    func delete(_ key: String, completion: @escaping Completion<Void>) {
        send("DELETE \(key)", changing: key, completion) { [store] in
            store.change(key, to: nil, mode: .overwrite)
        }
    }

    func list(prefix: String, after key: String?, completion: @escaping Completion<ObjectListing>) {
        send("LIST \(prefix)", changing: nil, completion) { [store] in
            .success(store.list(prefix: prefix, after: key))
        }
    }

    private func send<Value>(
        _ request: String, changing key: String?, _ completion: @escaping Completion<Value>,
        effect: @escaping () -> Result<Value, ObjectStorageError>
    ) {
        guard process.isAlive else { return }
        time.schedule(after: time.lag + store.randomTravelTime()) { [self] in
            let result = store.handle(request, changing: key, effect: effect)
            runInProcess(after: store.randomTravelTime()) { completion(result) }
        }
    }

    /// Runs `work` outside the event loops, unless the process has ended. A paused process runs `work` when the process
    /// resumes.
    private func runInProcess(after delay: Duration, _ work: @escaping () -> Void) {
        time.schedule(after: time.lag + delay) { [self] in
            guard process.mayRun(orLater: { [self] in runInProcess(after: .zero, work) }) else {
                return
            }
            _ = time.run(as: self, work)
        }
    }
}
