"""The validity of a broker's certificate, and when its end is near."""

import msgspec

NOTICE_MAX_S = 14 * 86400
NOTICE_MIN_S = 600
_NOTICE_SHARE = 1 / 4
"""Programs such as cert-manager renew a certificate when a third of its life is left. The warning must come later."""


class Validity(msgspec.Struct, frozen=True, gc=False):
    """The period of the certificate that expires first in a chain, in seconds since 1970."""

    begins_at: int
    expires_at: int
    is_authority: bool = False
    """Whether that certificate is a CA's."""

    @property
    def notice_s(self) -> float:
        """How long before the end the warning starts."""
        share_s = _NOTICE_SHARE * (self.expires_at - self.begins_at)
        return min(max(share_s, NOTICE_MIN_S), NOTICE_MAX_S)


class BrokerCertificate(msgspec.Struct, frozen=True, gc=False):
    """The client certificate with which one registration of a broker last reached the active controller."""

    id: int
    epoch: int
    validity: Validity
