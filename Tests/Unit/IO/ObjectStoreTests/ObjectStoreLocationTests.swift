import ObjectAccess
import Ports
import Testing

@testable import ObjectStore

@Suite struct ObjectStoreLocationTests {
    private func configuration(of url: String, _ variables: [String: String] = [:]) throws
        -> S3Configuration
    {
        guard case .s3(let bucket) = try ObjectStoreLocation(url: url) else {
            throw ObjectStorageError(.rejected, "not an S3 URL")
        }
        return try S3Configuration(bucket, variables: variables)
    }

    @Test(arguments: [
        ("s3://b", "s3://b"), ("s3://b/p//q/?region=r", "s3://b/p/q"),
        ("file:///a%20b/c/", "file:///a b/c"),
    ])
    func `the description of a location is its normalized URL without parameters`(
        url: String, expected: String
    ) throws {
        #expect(try ObjectStoreLocation(url: url).description == expected)
    }

    @Test(arguments: [
        ("gs://b", "scheme"), ("/tmp", "scheme"), ("file://tmp/a", "three slashes"),
        ("s3://", "bucket name"), ("s3://key:secret@b", "bucket name"), ("s3://b/../c", "prefix"),
        ("s3://b/%zz", "escape"), ("file:///a%00", "control"), ("s3://b?endpont=x", "endpont"),
        ("s3://b?endpoint=host:1", "http://"), ("s3://b?endpoint=http://u:secret@h", "http://"),
        ("s3://b?endpoint=http:///", "http://"), ("s3://b?path-style", "true or false"),
        ("s3://b?storage-class=GLACIER", "restoring"), ("s3://b?checksum=md5", "sha256"),
    ])
    func `a malformed URL is rejected with a reason that contains no secret`(
        url: String, reason: String
    ) {
        let error = #expect(throws: ObjectStoreLocationError.self) {
            try ObjectStoreLocation(url: url)
        }
        #expect(error?.description.contains(reason) == true)
        #expect(error?.description.contains("secret") == false)
    }

    @Test func `the parameters of a URL take precedence over the AWS environment variables`() throws
    {
        let variables = [
            "AWS_ENDPOINT_URL": "http://all", "AWS_ENDPOINT_URL_S3": "http://s3", "AWS_REGION": "",
            "AWS_DEFAULT_REGION": "r1",
        ]
        let implicit = try configuration(of: "s3://b", variables)
        #expect(implicit.endpoint == "http://s3" && implicit.region == "r1")
        let explicit = try configuration(of: "s3://b?endpoint=http://url&region=r2", variables)
        #expect(explicit.endpoint == "http://url" && explicit.region == "r2")
        #expect(throws: ObjectStorageError.self) {
            try configuration(of: "s3://b", ["AWS_ENDPOINT_URL": "host"])
        }
    }

    @Test(arguments: [
        ("s3://b", false), ("s3://b.c", true), ("s3://b?endpoint=http://h", true),
        ("s3://b?endpoint=http://h&path-style=false", false),
    ])
    func `a custom endpoint or a dot in the bucket name selects path style by default`(
        url: String, usesPathStyle: Bool
    ) throws {
        #expect(try configuration(of: url).usesPathStyle == usesPathStyle)
    }
}
