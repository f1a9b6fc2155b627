package import TextFormats

/// An action that resolves a health finding. The extensions of this type define all remedies (docs/design/health.md).
package struct Remedy: Hashable, Sendable, CustomStringConvertible {
    /// What the operator should do, and under which condition.
    package let action: String
    /// The shell command that performs the action, or nil. `FILE` stands for a node's `server.properties`.
    package let command: String?
    /// The data that the action discards, or nil if the action keeps all data.
    package let loss: String?

    package init(action: String, command: String?, loss: String?) {
        (self.action, self.command, self.loss) = (action, command, loss)
    }

    /// The prefix of a remedy's `description` if the remedy discards data.
    static let lossLabel = "DATA LOSS"

    static func keepingData(_ action: String, run command: String? = nil) -> Remedy {
        Remedy(action: action, command: command, loss: nil)
    }

    static func discarding(_ loss: String, _ action: String, run command: String? = nil) -> Remedy {
        Remedy(action: action, command: command, loss: loss)
    }

    package var discardsData: Bool { loss != nil }

    /// The remedy as one line of text. The shell command comes last, so that the operator can easily copy the command.
    package var description: String {
        (loss.map { "\(Self.lossLabel), discards \($0): " } ?? "") + action
            + (command.map { ": \($0)" } ?? "")
    }

    package var json: JSONValue {
        ["action": action, "command": command, "discardsData": discardsData, "loss": loss]
    }
}

extension [Remedy] {
    /// The remedies that keep all data, followed by the remedies that discard data.
    var safestFirst: [Remedy] { filter { !$0.discardsData } + filter(\.discardsData) }

    /// The remedies as one line for a log event or an error message. The remedies that keep all data come first.
    package var text: String { safestFirst.map(\.description).joined(separator: "; ") }
}
