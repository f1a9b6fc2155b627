public import Bytes
public import Ports

extension ObjectStorage {
    /// Uploads an object whose content is `bytes`.
    public func write(
        _ key: String, bytes: SharedBytes, mode: ObjectWriteMode,
        completion: @escaping Completion<Void>
    ) {
        write(key, content: InMemoryContent([bytes]), mode: mode, completion: completion)
    }

    /// Reads a whole object with one request. Fails with `rejected` if the object has more than `sizeLimit` bytes.
    public func readWhole(
        _ key: String, sizeLimit: Int, completion: @escaping Completion<SharedBytes>
    ) {
        read(key, range: 0..<Int64(min(sizeLimit, .max - 1)) + 1) { [url] result in
            if case .success(let bytes) = result, bytes.count > sizeLimit {
                let cause = "The object \(url)/\(key) is larger than \(sizeLimit) bytes."
                return completion(.failure(ObjectStorageError(.rejected, cause)))
            }
            completion(result)
        }
    }

    /// Lists all objects whose keys start with `prefix`. Fails with `rejected` if there are more than `countLimit`.
    public func listAll(
        prefix: String, countLimit: Int, completion: @escaping Completion<[ObjectSummary]>
    ) {
        listPages(prefix: prefix, following: [], countLimit: countLimit, completion: completion)
    }

    private func listPages(
        prefix: String, following earlierPages: [[ObjectSummary]], countLimit: Int,
        completion: @escaping Completion<[ObjectSummary]>
    ) {
        list(prefix: prefix, after: earlierPages.last?.last?.key) { [self] result in
            switch result {
            case .failure(let error): completion(.failure(error))
            case .success(let page):
                let pages = earlierPages + [page.objects]
                if pages.reduce(0, { $0 + $1.count }) > countLimit {
                    let cause = "\(url)/\(prefix) has more than \(countLimit) objects."
                    completion(.failure(ObjectStorageError(.rejected, cause)))
                } else if page.isTruncated {
                    listPages(
                        prefix: prefix, following: pages, countLimit: countLimit,
                        completion: completion)
                } else {
                    completion(.success(Array(pages.joined())))
                }
            }
        }
    }
}
