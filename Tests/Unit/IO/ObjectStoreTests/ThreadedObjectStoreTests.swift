import Bytes
import Model
import ObjectAccess
import Platform
import Ports
import Testing

@testable import ObjectStore

@Suite final class ThreadedObjectStoreTests: Sendable {
    /// The results of requests, in the order of their completion. A success is nil.
    private final class Outcomes: Sendable {
        private let kinds = ConditionMonitor<[ObjectStorageError.Kind?]>([])

        func record<Value>(_ result: Result<Value, ObjectStorageError>) {
            let kind: ObjectStorageError.Kind? =
                if case .failure(let error) = result { error.kind } else { nil }
            kinds.changeAndWakeAll { $0.append(kind) }
        }

        func wait(for count: Int) -> [ObjectStorageError.Kind?]? {
            kinds.wait(before: SystemClock.monotonic() + .seconds(120)) {
                $0.count >= count ? $0 : nil
            }
        }
    }

    /// Content that blocks its upload until the test ends.
    private final class StalledContent: ObjectContent {
        let isReleased = ConditionMonitor(false)

        func nextPiece() throws(ObjectStorageError) -> SharedBytes? {
            isReleased.wait { $0 ? () : nil }
            throw ObjectStorageError(.unreadableContent, "The test has ended.")
        }
    }

    private let files = LinuxFileSystem()
    private let root = "/tmp/martlet-objects-\(UUID.random(LinuxEntropy().next))"
    private let outcomes = Outcomes()
    private let stalled = StalledContent()

    init() throws { try files.createDirectory(root, withParents: false) }

    deinit {
        stalled.isReleased.changeAndWakeAll { $0 = true }
        try? files.removeTree(root)
    }

    private func makeStore(writeThreads: Int, queuedRequests: Int) -> ThreadedObjectStore {
        var limits = ObjectStoreLimits()
        (limits.writeThreads, limits.queuedRequests) = (writeThreads, queuedRequests)
        return ThreadedObjectStore(.directory(path: root), limits: limits) { _ in }
    }

    @Test func `a read proceeds while the queue of uploads is full`() {
        let store = makeStore(writeThreads: 1, queuedRequests: 1)
        for _ in 0..<3 {
            store.write("a", content: stalled, mode: .overwrite, completion: outcomes.record)
        }
        #expect(outcomes.wait(for: 1) == [.tooManyRequests])
        store.read("a", range: 0..<1, completion: outcomes.record)
        #expect(outcomes.wait(for: 2) == [.tooManyRequests, .noSuchKey])
    }

    @Test func `a shutdown fails stalled, queued and later requests without waiting`() {
        let store = makeStore(writeThreads: 1, queuedRequests: 1)
        for _ in 0..<2 {
            store.write("a", content: stalled, mode: .overwrite, completion: outcomes.record)
        }
        store.shutDown()
        store.delete("a", completion: outcomes.record)
        #expect(outcomes.wait(for: 3) == [.unavailable, .unavailable, .unavailable])
    }

    @Test func `exactly one of several concurrent uploads creates an object`() {
        let store = makeStore(writeThreads: 8, queuedRequests: 0)
        for number in 0..<UInt8(8) {
            store.write("a/b", bytes: [number], mode: .createOnly, completion: outcomes.record)
        }
        let kinds = outcomes.wait(for: 8) ?? []
        #expect(kinds.count { $0 == nil } == 1 && kinds.count { $0 == .alreadyExists } == 7)
    }

    @Test func `reading a whole object fails if the object exceeds the size limit`() {
        let store = makeStore(writeThreads: 1, queuedRequests: 1)
        store.write("a", bytes: [1, 2], mode: .overwrite, completion: outcomes.record)
        for (count, limit) in [(1, 2), (2, 1)] {
            _ = outcomes.wait(for: count)
            store.readWhole("a", sizeLimit: limit, completion: outcomes.record)
        }
        #expect(outcomes.wait(for: 3) == [nil, nil, .rejected])
    }

    @Test(
        arguments: [[], [1], [2 << 20], [3, 0, 5 << 20, 4_097], [(2 << 20) - 1, 1, 2 << 20]]
            as [[Int]])
    func
        `an upload that bypasses the page cache has exactly its bytes, whatever the sizes of the pieces`(
            sizes: [Int]
        ) throws
    {
        let store = DirectoryObjectStore(root: root, bypassesPageCache: true) {
            Issue.record("\($0)")
        }
        // The length of the pattern is a prime number, so a misplaced block changes the bytes.
        let pattern = String((0..<251).map { Character(Unicode.Scalar(UInt8(32 + $0 % 89))) })
        let source = SharedBytes(utf8: String(repeating: pattern, count: 24_000))
        var (pieces, end) = ([SharedBytes](), 0)
        for size in sizes {
            pieces.append(source[end..<end + size])
            end += size
        }
        try store.write("k", content: InMemoryContent(pieces), mode: .createOnly)
        let isEqual = try store.read("k", range: 0..<8 << 20) == source[0..<end]
        #expect(isEqual)
    }

    @Test func `a directory lists keys in byte order for every prefix and starting key`() throws {
        let store = DirectoryObjectStore(root: root) { Issue.record("\($0)") }
        let keys = ["a-b", "a.c", "a/b/c", "a/b0", "a/c", "a0", "ab/c", "é"]
        for key in keys { try store.write(key, content: InMemoryContent([]), mode: .createOnly) }
        let bounds = keys + ["", "a", "a/", "a/b", "a/b/", "a0/", "a0/x/", "a//", "/", "../", "z"]
        for prefix in bounds {
            for start in bounds {
                let expected = keys.filter {
                    $0.hasPrefix(prefix) && $0.compareBytes(to: start) > 0
                }
                let listed = try store.list(prefix: prefix, after: start).objects.map(\.key)
                #expect(listed == expected, "prefix \(prefix), after \(start)")
            }
        }
    }
}
