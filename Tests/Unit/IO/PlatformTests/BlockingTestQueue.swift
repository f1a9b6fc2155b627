import Dispatch
import Synchronization

/// A blocking queue through which other threads pass values to a test. `take` throws after a 30-second timeout.
final class BlockingTestQueue<Element: Sendable>: Sendable {
    struct TimedOut: Error {}

    private let elements = Mutex<[Element]>([])
    private let count = DispatchSemaphore(value: 0)

    func put(_ element: Element) {
        elements.withLock { $0.append(element) }
        count.signal()
    }

    func take() throws -> Element {
        guard count.wait(timeout: .now() + 30) == .success else { throw TimedOut() }
        return elements.withLock { $0.removeFirst() }
    }

    func take(_ wanted: Int) throws -> [Element] { try (0..<wanted).map { _ in try take() } }
}
