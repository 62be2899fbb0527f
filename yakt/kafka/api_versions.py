"""ApiVersions: the supported APIs, and the supported and finalized features."""

import re

from yakt.image.image import MetadataImage
from yakt.kafka.apis import API_VERSIONS, APIS, SASL_AUTHENTICATE, SASL_HANDSHAKE
from yakt.kafka.error_codes import ErrorCode
from yakt.kafka.messages import connections as wire
from yakt.metadata.features import KRAFT_VERSION, SUPPORTED

_SOFTWARE_NAME = re.compile(r"[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?")
CLUSTER_ID_SINCE = 5
"""The first version whose requests name the cluster that the client expects."""
ZERO_MINIMA_SINCE = 4
"""The first version whose clients understand a supported feature with a minimum of 0."""


def unsupported_version() -> wire.ApiVersionsResponse:
    """The response to an unsupported version of ApiVersions itself: it has the versions that the client may use."""
    api = API_VERSIONS
    return wire.ApiVersionsResponse(
        ErrorCode.UNSUPPORTED_VERSION, (wire.ApiVersion(api.key, api.min_version, api.max_version),)
    )


def api_versions(
    request: wire.ApiVersionsRequest, version: int, image: MetadataImage, cluster_id: str, *, has_sasl: bool
) -> wire.ApiVersionsResponse:
    """The supported APIs and the features of `image`. The SASL APIs are listed only on a SASL listener."""
    if version >= API_VERSIONS.flexible_since and not (
        _SOFTWARE_NAME.fullmatch(request.client_software_name)
        and _SOFTWARE_NAME.fullmatch(request.client_software_version)
    ):
        return wire.ApiVersionsResponse(ErrorCode.INVALID_REQUEST)
    if version >= CLUSTER_ID_SINCE and request.cluster_id not in (None, cluster_id):
        return wire.ApiVersionsResponse(ErrorCode.INCONSISTENT_CLUSTER_ID)
    levels = {row.name: row.level for row in image.features.rows()} | {KRAFT_VERSION: image.kraft_version}
    return wire.ApiVersionsResponse(
        api_keys=tuple(
            wire.ApiVersion(api.key, api.min_version, api.max_version)
            for api in APIS.values()
            if has_sasl or api not in (SASL_HANDSHAKE, SASL_AUTHENTICATE)
        ),
        supported_features=tuple(
            wire.SupportedFeature(name, least, most)
            for name, (least, most) in SUPPORTED.items()
            if least > 0 or (most > 0 and version >= ZERO_MINIMA_SINCE)
        ),
        finalized_features_epoch=image.end_offset - 1,
        finalized_features=tuple(
            wire.FinalizedFeature(name, level, level) for name, level in sorted(levels.items()) if level > 0
        ),
    )
