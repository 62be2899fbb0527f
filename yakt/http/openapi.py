"""The OpenAPI document, generated from the routes and from the declarations of the commands that they run."""

from collections.abc import Sequence

from yakt.http.rest.routes import RouteSpec
from yakt.http.rest.schemas import ANSWERS, BODIES, COUNT, TEXT, Json
from yakt.line.arguments import ArgumentType, Boolean, Choice, Integer, OffsetOrTime, Text
from yakt.line.declarations import COMMANDS
from yakt.line.registry import Option

_WARNING = {"type": "string", "description": "how the write can lose records or break clients; normally absent"}
_LINK = {"description": 'the URL of the next page, with `rel="next"`; absent on the last page', "schema": TEXT}
_OFFSET = {"description": "the offset of the state that was read", "schema": TEXT}
_PARTITIONS = {
    "type": "array",
    "items": {"$ref": "#/components/schemas/PartitionRecord"},
    "description": "where one topic is shown: all its partitions, or one page of them with `limit` or `after`",
}
_LOGINS = {
    "password": {"type": "http", "scheme": "basic", "description": "a user and the password from `SCRAM SET`"},
    "certificate": {"type": "mutualTLS", "description": "a client certificate that the node's CA has signed"},
}


def document(routes: Sequence[RouteSpec], version: str) -> Json:
    """OpenAPI 3.1, as JSON values."""
    paths: dict[str, Json] = {}
    for spec in routes:
        paths.setdefault(spec.path, {})[spec.method.lower()] = _operation(spec)
    paths["/v1/lines"] = {"post": _lines()}
    paths.update(_plain())
    return {
        "openapi": "3.1.0",
        "info": {
            "title": "YAKt",
            "version": version,
            "summary": "A KRaft metadata quorum over HTTP",
            "description": "The query parameters are the options of the line protocol. Errors are problem details "
            "(RFC 9457) with the line protocol's `code`, `retry` and `applied`.",
            "license": {"name": "Apache-2.0", "identifier": "Apache-2.0"},
        },
        "paths": paths,
        "security": [{}, *({name: []} for name in _LOGINS)],  # Only a node with `[access]` requires a login.
        "components": {"schemas": _schemas(), "securitySchemes": _LOGINS},
    }


def _operation(spec: RouteSpec) -> Json:
    command = COMMANDS.get(spec.command)
    parts = [part[1:-1] for part in spec.path.split("/") if part.startswith("{")]
    parameters = [
        {"name": part, "in": "path", "required": True, "schema": {"type": "string", "minLength": 1}} for part in parts
    ]
    parameters += [
        {"name": name, "in": "query", "description": text, "schema": {"type": "string"}}
        for name, text in spec.query.items()
    ]
    parameters += [_parameter(option) for option in spec.line_options]
    operation: Json = {
        "operationId": _name(spec),
        "summary": spec.text,
        "description": f"`{command.usage}`",
        "tags": ["names in existing request collections" if spec.is_alias else spec.path.split("/")[2]],
        "parameters": parameters,
        "responses": {str(spec.status): _response(spec), "default": _problem()},
    }
    if spec.status == 405:
        operation["responses"]["405"] = _problem()
    elif spec.status == 201:
        operation["responses"]["200"] = {
            "description": "With `check=true`: the records that the request would write (a dry run)."
        }
    if spec.record is not None:
        schema = {"$ref": f"#/components/schemas/{spec.record}.in"}
        operation["requestBody"] = {"required": True, "content": {"application/json": {"schema": schema}}}
    return operation


def _parameter(option: Option) -> Json:
    return {"name": option.key, "in": "query", "description": option.text, "schema": _schema_of(option.type)}


def _schema_of(type: ArgumentType) -> Json:
    match type:
        case Integer(low=low, high=high):
            return {"type": "integer", "minimum": low, "maximum": high}
        case OffsetOrTime():
            return {"oneOf": [_schema_of(Integer()), {"type": "string", "format": "date-time"}]}
        case Boolean():
            return {"type": "boolean"}
        case Choice(choices=choices):
            return {"enum": list(choices)}
        case Text(high=high, low=low):
            return {"type": "string", "minLength": low, "maxLength": high}
    return {"type": "string", "description": type.form}


def _name(spec: RouteSpec) -> str:
    words = [part.strip("{}") for part in spec.path.split("/") if part and part != "v1"]
    return "_".join([spec.method.lower(), *words])


def _response(spec: RouteSpec) -> Json:
    if spec.answers is None:
        schema: Json = {"type": "object", "properties": {"warning": _WARNING}}
    elif spec.answers.endswith("[]"):
        schema = {"type": "array", "items": {"$ref": f"#/components/schemas/{spec.answers[:-2]}"}}
    else:
        schema = {"$ref": f"#/components/schemas/{spec.answers}"}
        if COMMANDS.get(spec.command).kind == "write":  # with check=true it answers with the records
            schema = {"anyOf": [schema, {"$ref": "#/components/schemas/Check"}]}
    response: Json = {"description": "The request succeeded.", "content": {"application/json": {"schema": schema}}}
    if spec.paged:
        response["headers"] = {"Link": _LINK, "YAKt-Offset": _OFFSET}
    return response


def _problem() -> Json:
    schema = {"$ref": "#/components/schemas/Problem"}
    return {"description": "The request failed.", "content": {"application/problem+json": {"schema": schema}}}


def _lines() -> Json:
    return {
        "operationId": "post_lines",
        "summary": "Run lines of the line protocol. The answer has a JSON object for each line of the replies.",
        "description": "\n".join(f"- `{spec.usage}`: {spec.text}" for spec in COMMANDS if spec.kind != "connection"),
        "tags": ["lines"],
        "requestBody": {"required": True, "content": {"text/plain": {"schema": {"type": "string"}}}},
        "responses": {
            "200": {"description": "The replies.", "content": {"application/x-ndjson": {"schema": {"type": "string"}}}},
            "default": _problem(),
        },
    }


def _plain() -> dict[str, Json]:
    """The routes that are not part of `yakt.http.rest`."""

    def get(name: str, text: str, media: str, schema: Json, parameters: Sequence[Json] = ()) -> Json:
        return {
            "get": {
                "operationId": name,
                "summary": text,
                "tags": ["operations"],
                "parameters": list(parameters),
                "responses": {
                    "200": {"description": "The request succeeded.", "content": {media: {"schema": schema}}},
                    "default": _problem(),
                },
            }
        }

    watch = [
        {
            "name": "since",
            "in": "query",
            "description": "the offset or time of the first change to send; by default, the next one",
            "schema": _schema_of(OffsetOrTime()),
        },
        {"name": "kind", "in": "query", "description": "only changes of this kind, such as `topic`", "schema": TEXT},
        {
            "name": "match",
            "in": "query",
            "description": "only changes of entities whose name matches this glob",
            "schema": TEXT,
        },
        {
            "name": "origin",
            "in": "query",
            "description": "true: each event also says who made the change and why, as in HISTORY",
            "schema": {"type": "boolean"},
        },
        {
            "name": "Last-Event-ID",
            "in": "header",
            "description": "the id of the last event received; browsers send it when they reconnect",
            "schema": COUNT,
        },
    ]
    verbose = [
        {
            "name": "verbose",
            "in": "query",
            "description": "include the reasons and their codes",
            "schema": TEXT,
            "allowEmptyValue": True,
        }
    ]
    readyz = get("readyz", "Whether a write sent to this node would commit.", "text/plain", TEXT, verbose)
    voterz = get("voterz", "Whether this node is ready, is a voter and has caught up.", "text/plain", TEXT, verbose)
    for probe in (readyz, voterz):
        probe["get"]["responses"]["503"] = {
            "description": "The check failed.",
            "content": {"text/plain": {"schema": TEXT}},
        }
    return {
        "/v1/watch": get(
            "watch",
            "Stream each change as a server-sent event. Its id is for `Last-Event-ID`.",
            "text/event-stream",
            TEXT,
            watch,
        ),
        "/status": get("status", "The state of this node and of the quorum.", "application/json", {"type": "object"}),
        "/livez": get("livez", "Whether this process answers.", "text/plain", TEXT),
        "/readyz": readyz,
        "/voterz": voterz,
        "/metrics": get("metrics", "Metrics for Prometheus.", "text/plain", TEXT),
    }


def _schemas() -> Json:
    schemas: Json = {}
    for name, (properties, required) in BODIES.items():
        schemas[f"{name}.in"] = {"type": "object", "properties": properties, "required": list(required)}
    for name, fields in ANSWERS.items():
        schemas[name] = {
            "type": "object",
            "properties": {
                "type": {"const": "metadata"},
                "name": {"const": name},
                "fields": {"type": "object", "properties": fields, "required": list(fields)},
                "timestamp": {"type": "string", "format": "date-time"},
                "offset": COUNT,
                "warning": _WARNING,
            },
            "required": ["type", "name", "fields", "timestamp", "offset"],
        }
    schemas["TopicRecord"]["properties"]["partitions"] = _PARTITIONS
    groups = {"type": "object", "additionalProperties": {"type": "array", "items": {"type": "object"}}}
    schemas["MetadataFetched"] = {
        "type": "object",
        "properties": {
            "kind": {"enum": ["diff", "snapshot"]},
            "offset": {**COUNT, "description": "the `offset` to send in the next request"},
            "upserted": groups,
            "deleted": groups,
            "state": groups,
            "reason": {"enum": ["old", "compacted", "ahead"]},
            "more": {"type": "boolean"},
        },
        "required": ["kind", "offset"],
    }
    schemas["Check"] = {
        "type": "object",
        "properties": {
            "check": {"const": True},
            "records": {"type": "array", "items": {"type": "object"}},
            "warning": _WARNING,
        },
        "required": ["check", "records"],
    }
    schemas["Problem"] = {
        "type": "object",
        "properties": {
            "type": TEXT,
            "title": TEXT,
            "status": {"type": "integer"},
            "detail": TEXT,
            "code": TEXT,
            "kafka": {"type": "integer"},
            "hint": TEXT,
            "retry": {"type": "boolean"},
            "applied": {"enum": ["no", "maybe"]},
        },
        "required": ["type", "title", "status", "detail", "code", "retry", "applied"],
    }
    return schemas
