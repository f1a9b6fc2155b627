/// Returns a count with its noun, such as `1 partition` or `3 partitions`.
package func counted(_ count: Int, _ noun: String) -> String {
    "\(count) \(noun)\(count == 1 ? "" : "s")"
}
