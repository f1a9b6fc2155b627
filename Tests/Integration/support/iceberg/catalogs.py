"""The catalogs of the tests. Each has the sink's `settings`, and loads the table of a topic for the readers."""

import http
import json
import os
import re
import secrets
import time
import traceback
import urllib.parse

from botocore.auth import SigV4Auth
from botocore.awsrequest import AWSRequest
from botocore.credentials import Credentials
from pyiceberg import exceptions
from pyiceberg.catalog.sql import SqlCatalog
from pyiceberg.io import load_file_io
from pyiceberg.partitioning import PartitionSpec
from pyiceberg.schema import Schema
from pyiceberg.table import CommitTableRequest, StaticTable, Table
from pyiceberg.typedef import IcebergBaseModel

from support.iceberg.readers import REGION, s3_properties
from support.storage.object_store import ACCESS_KEY, SECRET_KEY, exchange

NAMESPACE = "default"
STATUSES = {
    exceptions.NoSuchTableError: 404,
    exceptions.NoSuchNamespaceError: 404,
    exceptions.TableAlreadyExistsError: 409,
    exceptions.NamespaceAlreadyExistsError: 409,
    exceptions.CommitFailedException: 409,
    exceptions.ValidationError: 400,
    ValueError: 400,
}


def read_file(io, location):
    with io.new_input(location).open() as stream:
        return stream.read()


def json_response(status, body):
    return status, {"Content-Type": "application/json"}, json.dumps(body).encode()


def error_response(status, message, kind=None):
    kind = kind or http.HTTPStatus(status).phrase.replace(" ", "") + "Exception"
    return json_response(status, {"error": {"message": message, "type": kind, "code": status}})


class PathCatalog:
    def __init__(self, warehouse, properties=None):
        """`properties` are PyIceberg's settings for the store."""
        self.warehouse, self.properties = warehouse, properties or {}
        self.settings = {"iceberg.catalog.type": "hadoop", "iceberg.catalog.warehouse": warehouse}

    def load(self, topic):
        """Follows the version hint, as readers do."""
        directory = f"{self.warehouse}/{topic}/metadata"
        version = int(read_file(load_file_io(self.properties, directory), f"{directory}/version-hint.text"))
        return StaticTable.from_metadata(f"{directory}/v{version}.metadata.json", self.properties)


class Version3Catalog(SqlCatalog):
    """PyIceberg validates and applies the updates to a table of version 3, but cannot serialize the result."""

    @staticmethod
    def _write_metadata(metadata, io, metadata_path):
        if metadata.format_version == 3 and metadata.next_row_id is None:
            metadata = metadata.model_copy(update={"next_row_id": 0})
        with io.new_output(metadata_path).create() as stream:
            stream.write(IcebergBaseModel.model_dump_json(metadata).encode())


class RESTCatalog:
    """The REST protocol in front of PyIceberg's SQL catalog, whose commit is one conditional UPDATE statement.

    An `Endpoint` serves `respond`. `authorize` returns the response that rejects a request, or None. `table_fields`
    returns additional fields for the response that loads a table.
    """

    def __init__(self, directory, warehouse, properties=None):
        self.warehouse, self.properties = warehouse, properties or {}
        self.uri = f"sqlite:///{os.path.join(directory, secrets.token_hex(4))}.db?timeout=60"
        self.sql = Version3Catalog("test", uri=self.uri, warehouse=warehouse, **self.properties)
        self.io = load_file_io(self.properties, warehouse)
        self.prefix, self.authorize, self.table_fields = None, lambda request: None, lambda location: {}
        self.settings = {"iceberg.catalog.type": "rest", "iceberg.catalog.warehouse": "lake"}

    @staticmethod
    def identifier(topic):
        return NAMESPACE, topic.replace(".", "_")

    def load(self, topic):
        return self.sql.load_table(self.identifier(topic))

    def create(self, topic, schema, **options):
        self.sql.create_namespace_if_not_exists(NAMESPACE)
        return self.sql.create_table(self.identifier(topic), schema, **options)

    def respond(self, request):
        if rejection := self.authorize(request):
            return rejection
        path = urllib.parse.urlsplit(request.path).path
        if path == "/v1/config":
            return json_response(200, {"defaults": {}, "overrides": {"prefix": self.prefix} if self.prefix else {}})
        base = f"/v1/{self.prefix}/namespaces" if self.prefix else "/v1/namespaces"
        if not path.startswith(base):
            return error_response(400, f"The path {path} does not start with {base}.")
        parts = [urllib.parse.unquote(part) for part in path.removeprefix(base).split("/")[1:]]
        try:
            return self.route(request.command, parts, json.loads(request.body or "{}"))
        except Exception as error:
            status = next((status for kind, status in STATUSES.items() if isinstance(error, kind)), 500)
            if status == 500:
                traceback.print_exc()
            kind = re.sub("^(Table|Namespace)(?=Already)", "", type(error).__name__).replace("Error", "Exception")
            return error_response(status, str(error), kind)

    def route(self, method, parts, body):
        namespace = tuple(parts[0].split("\x1f")) if parts else ()
        match method, parts[1:]:
            case "POST", [] if not parts:
                self.sql.create_namespace(tuple(body["namespace"]))
                return json_response(200, body)
            case "GET" | "HEAD", [] if parts:
                properties = self.sql.load_namespace_properties(namespace)
                return json_response(200, {"namespace": namespace, "properties": properties})
            case "POST", ["tables"]:
                return self.table_response(self.create_table(namespace, body).metadata_location)
            case "GET" | "HEAD", ["tables", name] | ["tables", name, "credentials"]:
                return self.table_response(self.sql.load_table((*namespace, name)).metadata_location)
            case "POST", ["tables", name]:
                return self.table_response(self.commit(namespace, name, body).metadata_location)
            case "POST", ["tables", _, "metrics"]:
                return 204, {}, b""
        return error_response(405, f"The catalog does not implement {method} {parts}.")

    def create_table(self, namespace, body):
        return self.sql.create_table(
            (*namespace, body["name"]),
            Schema.model_validate(body["schema"]),
            location=body.get("location"),
            partition_spec=PartitionSpec.model_validate(body.get("partition-spec") or {"fields": []}),
            properties=body.get("properties", {}),
        )

    def commit(self, namespace, name, body):
        identifier = {"identifier": {"namespace": namespace, "name": name}}
        request = CommitTableRequest.model_validate_json(json.dumps(body | identifier))
        # The catalog uses only the name of this object, and loads the table itself.
        table = Table((*namespace, name), None, None, None, self.sql)
        return self.sql.commit_table(table, request.requirements, request.updates)

    def table_response(self, location):
        metadata = json.loads(read_file(self.io, location))
        fields = self.table_fields(metadata["location"])
        return json_response(200, {"metadata-location": location, "metadata": metadata, **fields})


class OAuth:
    """Issues tokens for client credentials, and rejects a request without a valid token."""

    CLIENT, SECRET, SCOPE = "sink", "s3cret&+", "PRINCIPAL_ROLE:ALL"

    def __init__(self, lifetime_seconds):
        self.lifetime_seconds, self.expiries = lifetime_seconds, {}

    def __call__(self, request):
        authorization = request.headers.get("Authorization", "")
        if request.path != "/v1/oauth/tokens":
            is_valid = time.monotonic() < self.expiries.get(authorization.removeprefix("Bearer "), 0)
            return None if is_valid else error_response(401, "The token is not valid.", "NotAuthorizedException")
        form = dict(urllib.parse.parse_qsl(request.body.decode()))
        expected = {"grant_type": "client_credentials", "client_id": self.CLIENT, "client_secret": self.SECRET}
        if form != expected | {"scope": self.SCOPE}:
            return json_response(401, {"error": "invalid_client"})
        token = secrets.token_hex()
        self.expiries[token] = time.monotonic() + self.lifetime_seconds
        return json_response(200, {"access_token": token, "token_type": "bearer", "expires_in": self.lifetime_seconds})


def require_sigv4(service):
    """Returns a function for `RESTCatalog.authorize` that computes each request's signature again with botocore."""

    def authorize(request):
        pattern = (
            f"Credential={ACCESS_KEY}/[0-9]+/{REGION}/{service}/aws4_request, ?SignedHeaders=(.*), ?Signature=(.*)"
        )
        if match := re.search(pattern, request.headers.get("Authorization", "")):
            headers = {name: request.headers[name] for name in match[1].split(";")}
            copy = AWSRequest(request.command, f"http://{request.headers['Host']}{request.path}", headers, request.body)
            copy.context["timestamp"] = request.headers["X-Amz-Date"]
            signer = SigV4Auth(Credentials(ACCESS_KEY, SECRET_KEY), service, REGION)
            if match[2] == signer.signature(signer.string_to_sign(copy, signer.canonical_request(copy)), copy):
                return None
        return error_response(403, "The signature does not match.")

    return authorize


def sigv4_settings(service):
    settings = {
        "rest.sigv4-enabled": "true",
        "rest.signing-name": service,
        "rest.signing-region": REGION,
        "s3.access-key-id": ACCESS_KEY,
        "s3.secret-access-key": SECRET_KEY,
    }
    return {f"iceberg.catalog.{name}": value for name, value in settings.items()}


class SeaweedFSCatalog:
    """The REST catalog of SeaweedFS. Its commit is not atomic, so it suits only tests with a single writer."""

    # The catalog uses this bucket for requests without a prefix.
    TABLE_BUCKET = "warehouse"

    def __init__(self, store, port):
        self.port, self.properties = port, s3_properties(f"http://127.0.0.1:{store.port}")
        self.request(store.port, "PUT", "/buckets", json.dumps({"name": self.TABLE_BUCKET}))
        self.settings = sigv4_settings("s3tables") | {
            "iceberg.catalog.type": "rest",
            "iceberg.catalog.uri": f"http://127.0.0.1:{port}",
            "iceberg.catalog.warehouse": f"s3://{self.TABLE_BUCKET}/",
        }

    @staticmethod
    def request(port, method, path, body=""):
        request = AWSRequest(method, f"http://127.0.0.1:{port}{path}", {"Content-Type": "application/json"}, body)
        SigV4Auth(Credentials(ACCESS_KEY, SECRET_KEY), "s3tables", REGION).add_auth(request)
        status, _, response = exchange(port, method, path, body, dict(request.headers))
        assert status == 200, (status, response)
        return json.loads(response)

    def load(self, topic):
        response = self.request(self.port, "GET", f"/v1/namespaces/{NAMESPACE}/tables/{topic}")
        return StaticTable.from_metadata(response["metadata-location"], self.properties)
