internal import Bytes
internal import Platform

/// A reader of single key presses. The terminal does not echo them, and Ctrl-C arrives as a key.
final class KeyPressReader {
    /// The byte that Ctrl-C sends.
    static let interrupt: UInt8 = 3

    /// True if a user can type to this process and see its output.
    static var isAvailable: Bool {
        StandardStreams.isForeground && StandardStreams.isOutputTerminal
    }

    private let mode: TerminalMode

    /// Takes over terminal input and calls `onKey`, on a separate thread, for each byte typed. If the terminal is
    /// closed, `onKey` receives `interrupt`.
    init(onKey: @escaping @Sendable (UInt8) -> Void) throws(Errno) {
        try SystemThread(name: "keyboard") {
            while let key = Self.readKey() { onKey(key) }
            onKey(Self.interrupt)
        }.detach()
        mode = try TerminalMode()
    }

    /// Restores the terminal's previous mode.
    func restore() { mode.restore() }

    private static func readKey() -> UInt8? {
        do { return try StandardStreams.read(atMost: 1).array.first } catch { return nil }
    }
}
