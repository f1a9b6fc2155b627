package import Bytes
package import Platform

/// Suspends the current task. Returns false if the task was cancelled first.
@discardableResult
package func pause(for duration: Duration) async -> Bool {
    do {
        try await Task.sleep(for: duration)
        return true
    } catch {
        return false
    }
}

extension StandardStreams {
    /// Reads standard input, on a separate thread if the read has to wait. A blocking read on the cooperative pool
    /// would stop every other task on a machine with one processor, including the health monitor.
    package static func readAsynchronously(atMost limit: Int) async throws(Errno) -> SharedBytes {
        if hasInput { return try read(atMost: limit) }
        let result: Result<SharedBytes, Errno> = await withCheckedContinuation { continuation in
            do throws(Errno) {
                try SystemThread(name: "input") {
                    continuation.resume(
                        returning: Result { () throws(Errno) in try read(atMost: limit) })
                }.detach()
            } catch {
                continuation.resume(returning: .failure(error))
            }
        }
        return try result.get()
    }
}
