import Health
import Testing

@Suite("The log events of a node in the health model")
struct FailureEventTests {
    private static let folders = [
        "Sources/Server/", "Sources/Mirror/MirrorRuntime/", "Sources/Adapters/RemoteLogClient/",
        "Sources/Executables/martlet/",
    ]
    /// The texts that precede the name of an error event in the sources, without white space.
    private static let errorCalls = [
        "log.error(", "log?.error(", ".write(.error,", ".logLevel,", "logCorruption(", "{error(",
        "}error(",
    ]

    /// The names of the events that a node may log as errors.
    private static var errorEvents: Set<String> {
        var names: Set<String> = []
        for file in SourceTree.shared.sources where folders.contains(where: file.path.hasPrefix) {
            let bytes = file.text.utf8.filter { $0 != 0x20 && $0 != 0x0A }
            let parts = bytes.split(separator: 0x22, omittingEmptySubsequences: false)
            for (code, literal) in zip(parts, parts.dropFirst())
            where errorCalls.contains(where: { code.reversed().starts(with: $0.utf8.reversed()) }) {
                names.insert(String(decoding: literal, as: UTF8.self))
            }
        }
        return names.filter { $0.allSatisfy(\.isLetter) }
    }

    @Test func `every error that a node logs has a place in the health model`() {
        let events = Self.errorEvents
        #expect(events.isSuperset(of: ["diskFull", "logCorrupt", "peerAuthenticationFailed"]))
        let unlisted = events.filter { FailureEvents.places[$0] == nil }.sorted()
        #expect(unlisted == [], "Add these events to FailureEvents (decision 0518).")
    }
}
