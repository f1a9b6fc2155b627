import Testing

/// The entry point of the edit build's test executable. SwiftPM's entry point imports every test target.
@main
enum SwiftTestsMain {
    static func main() async {
        await __swiftPMEntryPoint() as Never
    }
}
