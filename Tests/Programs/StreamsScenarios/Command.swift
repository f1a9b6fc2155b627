import Bytes
import MartletStreams
import Platform
import Synchronization

/// The commands with which a test controls and queries the application. A command is one line on standard input.
enum Command {
    private final class BlockedFlag: Sendable { let isBlocked = Atomic(false) }

    static func serve(_ application: StreamsApplication, cancel: @escaping @Sendable () -> Void)
        throws
    {
        let (lines, input) = AsyncStream.makeStream(of: String.self)
        try SystemThread(name: "commands") {
            // `readLine` is not used, because it locks standard input, which would block the process's exit.
            var pending: [UInt8] = []
            while let bytes = try? StandardStreams.read(atMost: 4096), !bytes.isEmpty {
                pending += bytes.array
                while let end = pending.firstIndex(of: UInt8(ascii: "\n")) {
                    input.yield(String(decoding: pending[..<end], as: UTF8.self))
                    pending.removeFirst(end + 1)
                }
            }
        }.detach()
        Task.detached {
            for await line in lines {
                let words = line.split(separator: " ").map(String.init)
                if words == ["cancel"] { cancel() }
                do {
                    emit("response ok \(try await performCommand(words, on: application))")
                } catch {
                    emit(
                        "response error \((error as? QueryError).map { "\($0.kind) " } ?? "")\(error)"
                    )
                }
            }
        }
    }

    private static func performCommand(_ words: [String], on application: StreamsApplication)
        async throws
        -> String
    {
        switch words.first {
        case "cancel": break
        case "pause": application.pause()
        case "resume": application.resume()
        case "release-updater": UpdaterGate.setClosed(false)
        case "release-call": Scenario.slowCallGate.continuation.finish()
        case "stay": application.shutDown(CloseOptions(leavesGroup: false))
        case "add-thread": return String(try await application.addThread())
        case "remove-thread": return String(try await application.removeThread())
        case "metrics":
            return application.metrics.prometheusText.split(separator: "\n").joined(separator: "|")
        default: return try await runStoreQuery(words, on: application)
        }
        return ""
    }

    /// Cancels a query while its closure blocks the processing thread. Returns only if the cancellation ends the wait.
    private static func cancelQuery(_ query: StoreQuery<KeyValueStore<String, Int64>>) async throws
        -> String
    {
        let flag = BlockedFlag()
        defer { flag.isBlocked.store(false, ordering: .relaxed) }
        return try await withThrowingTaskGroup { group in
            group.addTask {
                try await query.read(partition: 0) { _ in
                    flag.isBlocked.store(true, ordering: .relaxed)
                    while flag.isBlocked.load(ordering: .relaxed) {}
                    return "completed"
                }.value
            }
            while !flag.isBlocked.load(ordering: .relaxed) { await Task.yield() }
            group.cancelAll()
            return try await group.next() ?? ""
        }
    }

    /// Performs `VERB STORE KEY [stale | lag=OFFSETS | TOPIC:PARTITION:OFFSET]`. For `range`, KEY is the lower bound.
    /// For `all-windows` and `all-sessions`, KEY is `KEY,KEY,TIME,TIME` with inclusive bounds.
    private static func runStoreQuery(_ words: [String], on application: StreamsApplication)
        async throws
        -> String
    {
        guard words.count >= 3 else { throw ScenarioError("Unknown command \(words).") }
        let (name, key) = (words[1], words[2])
        var options = QueryOptions(allowsStaleReads: words.last == "stale")
        if let last = words.last, last.hasPrefix("lag=") {
            options = QueryOptions(allowsStaleReads: true, maxLag: Int64(last.dropFirst(4)))
        }
        let bound = words.last?.split(separator: ":") ?? []
        if bound.count == 3, let partition = Int32(bound[1]), let offset = Int64(bound[2]) {
            options.positionBound = [
                InputPosition(topic: String(bound[0]), partition: partition, offset: offset)
            ]
        }
        func store<Store>(_ type: Store.Type) throws -> StoreQuery<Store> {
            try application.store(named: name, as: type, options: options)
        }
        func sortedText(_ items: [String]) -> String { items.sorted().joined(separator: " ") }
        switch words[0] {
        case "get":
            return "\(try await store(KeyValueStore<String, Int64>.self).get(key).value ?? 0)"
        case "text":
            return try await store(KeyValueStore<String, String>.self).get(key).value ?? "none"
        case "range":
            let results = try await store(KeyValueStore<String, Int64>.self).range(from: key)
            return sortedText(results.flatMap(\.value).map { "\($0.key)=\($0.value)" })
        case "locate":
            let location = try store(KeyValueStore<String, Int64>.self).locate(key)
            return
                "\(location.partition) \(location.activeHost?.description ?? "-") \(location.standbyHosts)"
        case "windows":
            let windows = try await store(WindowStore<String, Int64>.self).fetch(key).value
            return sortedText(windows.map { "\($0.key.window.start)=\($0.value)" })
        case "sessions":
            let sessions = try await store(SessionStore<String, Int64>.self).findSessions(key).value
            return sortedText(sessions.map { "\($0.key.window.start)=\($0.value)" })
        case "all-windows", "all-sessions":
            let bounds = key.split(separator: ",").map(String.init)
            let times = (Int64(bounds[2]) ?? 0)...(Int64(bounds[3]) ?? .max)
            let results =
                words[0] == "all-windows"
                ? try await store(WindowStore<String, Int64>.self).fetchAll(
                    fromKey: bounds[0], throughKey: bounds[1], starts: times)
                : try await store(SessionStore<String, Int64>.self).findAllSessions(
                    fromKey: bounds[0], throughKey: bounds[1], ends: times)
            return sortedText(
                results.flatMap(\.value).map { "\($0.key.key)@\($0.key.window.start)=\($0.value)" })
        case "cancel-query": return try await cancelQuery(store(KeyValueStore<String, Int64>.self))
        case "versions":
            let versions = try await store(VersionedStore<String, Int64>.self).versions(of: key)
                .value
            return sortedText(versions.map { "\($0.timestamp)=\($0.value)" })
        default: throw ScenarioError("Unknown command \(words).")
        }
    }
}
