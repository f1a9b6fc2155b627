internal import Bytes
internal import HTTP
internal import Platform
internal import Ports

/// The handler that serves the console's pages, scripts and style sheets.
struct StaticFiles: Sendable {
    private static let contentTypes = [
        "html": "text/html", "js": "text/javascript", "css": "text/css", "svg": "image/svg+xml",
    ]

    /// A folder whose files take precedence over the embedded files.
    let directory: String?

    func response(to request: HTTPRequest) throws(APIError) -> HTTPResponse {
        guard request.method == "GET" || request.method == "HEAD" else {
            throw APIError(.methodNotAllowed, "Use GET or HEAD.")
        }
        let segments = request.segments.isEmpty ? ["assets", "index.html"] : request.segments
        let path = segments.dropFirst().joined(separator: "/")
        guard segments[0] == "assets", !path.contains(".."), !path.contains("\0"),
            let type = path.split(separator: ".").last.flatMap({ Self.contentTypes[String($0)] }),
            let bytes = try contents(of: path)
        else { throw APIError(.notFound, "The requested console file does not exist.") }
        let tag = "\"\(bytes.count)-\(bytes.crc32c(0..<bytes.count))\""
        let headers = [HTTPHeaderField("ETag", tag), HTTPHeaderField("Cache-Control", "no-cache")]
        guard request.header("If-None-Match") != tag else {
            return HTTPResponse(status: 304, headers: headers)
        }
        return HTTPResponse(
            status: 200,
            headers: headers + [HTTPHeaderField("Content-Type", type + "; charset=utf-8")],
            body: .bytes(bytes))
    }

    private func contents(of path: String) throws(APIError) -> SharedBytes? {
        let files = LinuxFileSystem()
        guard let directory, files.isRegularFile("\(directory)/\(path)") else {
            return EmbeddedAssets.text(of: path).map(SharedBytes.init(utf8:))
        }
        do { return SharedBytes(try files.bytes(of: "\(directory)/\(path)")) } catch {
            throw APIError(.unavailable, "\(error)")
        }
    }
}
