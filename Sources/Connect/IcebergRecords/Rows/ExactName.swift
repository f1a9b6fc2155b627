internal import Bytes

/// A name that equals only a name with the same bytes. `String` also merges canonically equivalent code points.
struct ExactName: Hashable {
    private let text: String

    init(_ text: String) { self.text = text }

    static func == (left: Self, right: Self) -> Bool {
        left.text.compareBytes(to: right.text) == 0
    }

    func hash(into hasher: inout Hasher) { hasher.combine(text) }
}
