import Testing

/// The listings in `docs/api` make every change of the public API visible in a review (docs/design/build-and-tests.md).
@Suite("Public API")
struct PublicAPITests {
    private let tree = SourceTree.shared
    private let api = PublicAPI.shared

    /// Reports each public declaration for which `isIncomplete` is true.
    private func expectNone(_ isIncomplete: (PublicDeclaration) -> Bool, _ problem: String) {
        for (_, declarations) in api.declarations.sorted(by: { $0.key < $1.key }) {
            for declaration in declarations where isIncomplete(declaration) {
                Issue.record("\(declaration.location): \(problem): \(declaration.signature)")
            }
        }
    }

    @Test func `the scan covers the library products and the modules that they re-export`() {
        #expect(api.products.contains("MartletClient"))
        #expect(api.modules["MartletConnect"]?.contains("Settings") == true)
        #expect(api.declarations["Serialization"]?.contains { $0.isThrowing } == true)
    }

    @Test func `every public declaration has a docstring`() {
        expectNone(\.lacksDocstring, "no docstring")
    }

    @Test func `every throwing public function documents its errors`() {
        expectNone(\.lacksThrowsField, "no `- Throws:` field")
    }

    @Test func `the public API of each product matches its recorded listing`() {
        for product in api.products {
            let (path, listing) = ("docs/api/\(product).txt", api.listing(of: product))
            if SourceTree.isRegenerating, !tree.write(path, listing) {
                Issue.record("\(path) cannot be written")
            }
            let recorded = (tree.text(path) ?? "").splitIntoLines()
            let changes = listing.splitIntoLines().difference(from: recorded).map { change in
                switch change {
                case .remove(_, let line, _): "- \(line)\n"
                case .insert(_, let line, _): "+ \(line)\n"
                }
            }
            guard !changes.isEmpty else { continue }
            Issue.record(
                "The API differs from \(path):\n\(changes.joined())If that is intended, run `make api`."
            )
        }
    }
}

@Suite("Public API checks on synthetic input")
struct PublicAPICheckTests {
    private let declarations = PublicDeclaration.all(in: [
        SourceTree.File(
            path: "A.swift",
            text: """
                /// A box.
                public struct Box<T>: Sendable
                where T: Sendable {
                    /// A kind.
                    public enum Kind { case small, large }
                    /// A size.
                    public private(set) var size: Int = 1
                    public var isOpen = false  // A comment.
                    package var hidden = 0
                    /// A label.
                    public var label: String {
                        get { "" }
                        set {}
                    }
                    public var description: String { "" }

                    /// Opens the box.
                    @inlinable
                    @discardableResult
                    public func open(
                        with key: String = "{(",
                        then: () -> Void = {}
                    ) async throws(Failure)
                        -> T
                    {
                        switch key {
                        case "": break
                        }
                    }

                    /// Visits the box.
                    public func visit(_ body: () throws -> Void) rethrows {}
                }

                /// A lid.
                public protocol Lid {
                    /// Closes the lid.
                    ///
                    /// - Throws: An error.
                    func close() throws
                    var weight: Int { get throws }
                }

                extension Box: Equatable where T: Equatable {}

                enum Secret {
                    case a
                }

                extension Secret: Lid {
                    public func close() throws {}
                }
                """)
    ])

    @Test func `the listing contains exactly the public declarations, without their bodies`() {
        let expected = """

            Box
                struct Box<T>: Sendable where T: Sendable
                @discardableResult func open(with key: String = "{(", then: () -> Void = {}) async throws(Failure) -> T
                func visit(_ body: () throws -> Void) rethrows
                var description: String { get }
                var isOpen = false { get set }
                var label: String { get set }
                var size: Int { get }

            Box where T: Equatable
                extension Box: Equatable where T: Equatable

            Box.Kind
                enum Kind
                case small, large

            Lid
                protocol Lid
                func close() throws
                var weight: Int { get throws }
            """
        #expect(PublicAPI.lines(for: declarations).joined(separator: "\n") == expected)
    }

    @Test func `missing docstrings and missing Throws fields are reported`() {
        let undocumented = declarations.filter(\.lacksDocstring).map(\.location)
        let withoutErrors = declarations.filter(\.lacksThrowsField).map(\.location)
        #expect(undocumented == ["A.swift:5", "A.swift:8", "A.swift:41"])
        #expect(withoutErrors == ["A.swift:20", "A.swift:41"])
    }
}
