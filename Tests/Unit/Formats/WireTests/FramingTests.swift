import Bytes
import Model
import PrivateMessages
import Testing
import Wire
import WireMessages

@Suite("Request and response framing")
struct FramingTests {
    @Test func `a non-flexible request frame consists of length, version 1 header and body`() throws
    {
        let frame = try encodeRequest(
            MetadataRequest(), version: 1, correlationID: 7, clientID: "me")
        #expect(
            frame.array == [
                0, 0, 0, 16, 0, 3, 0, 1, 0, 0, 0, 7, 0, 2, 0x6d, 0x65, 0, 0, 0, 0,
            ])
    }

    @Test func `a flexible request header keeps the int16 length of the client ID`() throws {
        let frame = try encodeRequest(
            ApiVersionsRequest(clientSoftwareName: "a", clientSoftwareVersion: "1"), version: 3,
            correlationID: 1, clientID: nil)
        #expect(
            frame.array == [
                0, 0, 0, 16, 0, 18, 0, 3, 0, 0, 0, 1, 0xff, 0xff, 0, 2, 0x61, 2, 0x31, 0,
            ])
    }

    @Test func `the number of tagged fields in a request header is limited`() throws {
        func header(tags: Int) throws -> RequestHeader {
            var writer = ByteWriter()
            writer.int16(ApiKey.fetch.rawValue)
            writer.int16(12)
            writer.int32(1)
            writer.int16(-1)
            writer.unsignedVarint(UInt32(tags))
            for tag in 0..<tags {
                writer.unsignedVarint(UInt32(tag))
                writer.unsignedVarint(0)
            }
            var reader = ByteReader(writer.finish())
            return try RequestHeader(request: &reader)
        }
        #expect(try header(tags: RequestHeader.taggedFieldsMax).correlationID == 1)
        #expect(throws: DecodeError.tooManyElements) {
            try header(tags: RequestHeader.taggedFieldsMax + 1)
        }
    }

    @Test func `a request frame round-trips at every version`() throws {
        for version in FetchRequest.validVersions {
            let frame = try encodeRequest(
                FetchRequest(maxBytes: 5), version: version, correlationID: 9, clientID: "c")
            #expect(frame.integer(at: 0, as: Int32.self) == Int32(frame.count - 4))
            var reader = ByteReader(frame.suffix(from: 4))
            let header = try RequestHeader(request: &reader)
            #expect(header.apiKey == .fetch)
            #expect(header.requestApiVersion == version)
            #expect(header.correlationID == 9)
            #expect(header.clientID == "c")
            #expect(try FetchRequest(from: &reader, version: version).maxBytes == 5)
            #expect(reader.remaining == 0)
        }
    }

    @Test func `a response frame round-trips at every version`() throws {
        for version in MetadataResponse.validVersions {
            var message = MetadataResponse()
            message.controllerID = version >= 1 ? 3 : -1
            let frame = try encodeResponse(message, version: version, correlationID: 4)
            let response = try decodeResponse(
                MetadataResponse.self, version: version, from: frame.suffix(from: 4))
            #expect(response.correlationID == 4)
            #expect(response.message == message)
        }
    }

    @Test func `an ApiVersions response uses header version 0 at every version`() throws {
        for version in ApiVersionsResponse.validVersions {
            let frame = try encodeResponse(
                ApiVersionsResponse(), version: version, correlationID: 1)
            // The error code directly follows the length and the correlation ID.
            #expect(frame.integer(at: 8, as: Int16.self) == 0)
            #expect(ApiKey.apiVersions.responseHeaderVersion(version) == 0)
        }
        #expect(ApiKey.fetch.responseHeaderVersion(12) == 1)
        #expect(ApiKey.fetch.responseHeaderVersion(11) == 0)
    }

    @Test func `an ApiVersions response with UNSUPPORTED_VERSION is decoded as version 0`() throws {
        let rejection = ApiVersionsResponse(
            errorCode: .unsupportedVersion,
            apiKeys: [.init(apiKey: 18, minVersion: 0, maxVersion: 2)])
        let frame = try encodeResponse(rejection, version: 0, correlationID: 1)
        let response = try ApiVersionsResponse.negotiated(version: 4, from: frame.suffix(from: 4))
        #expect(response.message == rejection)

        let successFrame = try encodeResponse(ApiVersionsResponse(), version: 4, correlationID: 1)
        let other = try ApiVersionsResponse.negotiated(
            version: 4, from: successFrame.suffix(from: 4))
        #expect(other.message == ApiVersionsResponse())
    }

    @Test func `a request with an unknown API key is decoded with the non-flexible header`() throws
    {
        var reader = ByteReader([0x7f, 0, 0, 9, 0, 0, 0, 1, 0, 1, 0x61])
        let header = try RequestHeader(request: &reader)
        #expect(header.apiKey.descriptor == nil)
        #expect(header.apiKey.description == "UNKNOWN(32512)")
        #expect(header.clientID == "a")
    }
}

@Suite("API key table")
struct ApiKeyTests {
    @Test func `the API key table has each API's name, versions and listeners`() throws {
        let descriptor = try #require(ApiKey.createTopics.descriptor)
        #expect(descriptor.name == "CreateTopics")
        #expect(descriptor.versions == 2...7)
        #expect(descriptor.firstFlexibleVersion == 5)
        #expect(descriptor.isForwarded)
        #expect(descriptor.isOnBrokers)
        #expect(descriptor.isOnControllers)
        #expect(ApiKey.vote.descriptor?.needsClusterAction == true)
        #expect(ApiKey.vote.descriptor?.isOnBrokers == false)
        #expect(ApiKey.initProducerId.descriptor?.versions == 0...6)
        #expect(ApiKey.initProducerId.descriptor?.stableVersions == 0...5)
        #expect(ApiKey(rawValue: 4).descriptor == nil)
        #expect(ApiKey(rawValue: -1).descriptor == nil)
    }

    @Test func `the API key table matches the generated request types`() {
        let privateKeys = PrivateMessageCatalogue.requests.map { $0.apiKey }
        #expect(ApiKey.all.map(\.key) == MessageCatalogue.requests.map { $0.apiKey } + privateKeys)
        #expect(ApiKey.all.map(\.key).filter(\.isPrivate) == privateKeys)
        #expect(ApiKey.all.allSatisfy { $0.key.descriptor == $0 })
        for unused: Int16 in [.min, 127, 128, 19_999, 20_127, 20_128, .max] {
            #expect(ApiKey(rawValue: unused).descriptor == nil)
        }
        #expect(ApiKey.all.map(\.key) == ApiKey.all.map(\.key).sorted())
        for request in MessageCatalogue.requests {
            #expect(request.apiKey.descriptor?.versions == request.validVersions)
            #expect(request.apiKey.descriptor?.firstFlexibleVersion == request.firstFlexibleVersion)
            #expect(MessageCatalogue.request(request.apiKey) == request)
        }
    }
}
