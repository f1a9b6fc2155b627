internal import Bytes
internal import Model
internal import Telemetry

/// The result of the last collection, which scrapes reuse for a short time. This limits the load that back-to-back
/// scrapes of a large cluster put on the data loops.
struct ScrapeCache {
    /// A collection is reused for this multiple of its own duration, up to `reuseMax`.
    static let reuseFactor = 4
    static let reuseMax = Duration.seconds(2)
    /// The size in bytes from which the rendered page is reused too. A smaller page gets current counters each time.
    /// Rendering a large page for each of many scrapes would delay the probes, which share the collector's loop.
    static let reusedPageSizeMin = 1 << 20

    private enum Content {
        case samples([MetricSample])
        case page(SharedBytes)
    }

    private var entry: (content: Content, expiry: Instant)?

    /// Stores a collection that ran from `began` to `now`, and returns the time at which it expires.
    mutating func store(_ samples: [MetricSample], page: SharedBytes, began: Instant, now: Instant)
        -> Instant
    {
        let expiry = now + min((now - began) * Self.reuseFactor, Self.reuseMax)
        entry = (page.count >= Self.reusedPageSizeMin ? .page(page) : .samples(samples), expiry)
        return expiry
    }

    /// Returns the page for a scrape, or nil if a new collection is needed.
    ///
    /// - Parameter render: Builds a page from the collected samples and the current counters.
    func page(at now: Instant, render: ([MetricSample]) -> SharedBytes) -> SharedBytes? {
        guard let entry, now < entry.expiry else { return nil }
        return switch entry.content {
        case .samples(let samples): render(samples)
        case .page(let page): page
        }
    }

    /// Frees the collection that expires at `expiry`, unless a later one has replaced it.
    mutating func evict(expiringAt expiry: Instant) {
        if entry?.expiry == expiry { entry = nil }
    }
}
