"""Logs in with Kerberos: the SASL mechanism GSSAPI (RFC 4752), through the system's library and the package gssapi.

Credentials are acquired anew for each login. With a keytab, the library keeps the tickets in a cache in memory, and
replaces them when half of their lifetime is over. A ticket cache is read again, so `kinit` can renew it meanwhile.
"""

import importlib
import os
import secrets
import socket
import threading
import time
from collections.abc import Mapping, Sequence
from math import inf
from typing import Any

import trio

from yakt.extras import command_to_install
from yakt.kafka.client import Exchange, KafkaError, KafkaRefusalError
from yakt.metadata.printable import printable
from yakt.net.address import Address
from yakt.ops.command_config.jaas_file import path_of, shown_path, system_properties, warn_of_system_properties

GSSAPI = "GSSAPI"
KDC_S = 10.0
"""How long a login waits for its ticket. The library itself tries a silent KDC for half a minute or more."""
_NO_SECURITY_LAYER = b"\x01\0\0\0"
_UNKNOWN_SERVICE, _UNREACHED_KDC, _NO_CACHE = 0x96C73A07, 0x96C73A9C, 0x96C73AC3
"""The minor status codes KRB5KDC_ERR_S_PRINCIPAL_UNKNOWN, KRB5_KDC_UNREACH and KRB5_FCC_NOFILE."""
_KERBEROS_CODES = range(0x96C73A00, 0x96C73B00)
_UNSPECIFIED_FAILURE = 13 << 16
"""The major status GSS_S_FAILURE (RFC 2744)."""
_KEYTAB = "client_keytab"


def kerberos_login(properties: Mapping[str, str], options: Mapping[str, str]) -> "KerberosLogin":
    """The login that the `sasl.*` properties and the options of Krb5LoginModule describe. Raises ValueError."""
    principal = options.get("principal", "")
    if keytab := properties.get("sasl.kerberos.keytab"):
        principal = properties.get("sasl.kerberos.principal", principal)
    elif options.get("useKeyTab", "").lower() == "true":
        keytab = options.get("keyTab", "/etc/krb5.keytab")
    stores = []
    if options.get("useTicketCache", "").lower() == "true" or not keytab:
        stores.append({"ccache": options["ticketCache"]} if "ticketCache" in options else {})
    if keytab:
        keytab = str(path_of(keytab.removeprefix("FILE:")))
        if not stores:
            _check_readable(keytab, "the keytab")
        stores.append({_KEYTAB: f"FILE:{keytab}", "ccache": f"MEMORY:{secrets.token_hex()}"})
    if configuration := system_properties().get("java.security.krb5.conf"):
        _check_readable(configuration, "java.security.krb5.conf of KAFKA_OPTS,")
        os.environ["KRB5_CONFIG"] = configuration  # GSSAPI has no other way to name the file.
    warn_of_system_properties(r"java\.security\.krb5\.(realm|kdc)", "name the realm and its KDC in krb5.conf")
    warn_of_system_properties(r"sun\.security\.krb5\.principal", "set the JAAS option principal")
    service = properties.get("sasl.kerberos.service.name") or "kafka"
    return KerberosLogin(principal, options.get("serviceName") or service, stores)


def _check_readable(path: str, what: str) -> None:
    try:
        os.close(os.open(path, os.O_RDONLY | getattr(os, "O_NONBLOCK", 0)))  # Windows lacks that flag.
    except OSError as exc:
        raise ValueError(f"{what} {printable(shown_path(path))} cannot be read: {exc.strerror}") from None


class KerberosLogin:
    """The credential `stores` are tried in their order. Without a `principal`, the store's default one logs in."""

    mechanism = GSSAPI
    name = "NAME"
    """The brokers derive the user's name from the principal, by rules that a client does not know."""
    refusal_advice = (
        "check that its keytab has the present key of its principal, that sasl.kerberos.principal.to.local.rules "
        "cover your realm, and that the clocks agree; its log has the reason"
    )

    def __init__(self, principal: str, service: str, stores: Sequence[Mapping[str, str]]) -> None:
        try:
            self._gssapi = importlib.import_module("gssapi")
        except ImportError:
            raise ValueError(
                "Kerberos (GSSAPI, the default of sasl.mechanism) needs another package: "
                f"{command_to_install('gssapi')}. On Debian, building it needs gcc, python3-dev and libkrb5-dev"
            ) from None
        self._error: type[Exception] = self._gssapi.exceptions.GSSError
        self._principal = principal
        self._service = service
        self._stores = stores
        self._java_names: dict[str, str] = {}
        """The hosts for which only Java's name has worked. Trying the other would need the KDC at every login."""
        self._lock = threading.Lock()
        """Logins take turns, because one may replace the tickets that another is using."""
        self._busy_since = inf

    def __str__(self) -> str:
        return printable(self._principal) or "the default principal"

    @property
    def awaited_server(self) -> str | None:
        return "the Kerberos KDC" if self._lock.locked() else None

    async def log_in(self, address: Address, exchange: Exchange) -> None:
        """Prove both identities, and decline a security layer, which Kafka never uses. Raises KafkaError."""
        context, first = await self._begin_in_thread(address.host)
        try:
            last = context.step(await exchange(first))
            context.unwrap(await exchange(last or b""))
            await exchange(context.wrap(_NO_SECURITY_LAYER, False).message)
        except (self._error, self._gssapi.exceptions.GeneralError) as exc:
            raise KafkaError(
                f"the Kerberos login at {address} has failed ({_reason(exc)}): check the address"
            ) from None

    async def _begin_in_thread(self, host: str) -> tuple[Any, bytes]:
        """A call of the library cannot be cancelled. While one hangs, further logins fail without another thread."""
        now = time.monotonic()
        left_s = min(now, self._busy_since) + KDC_S - now
        with trio.move_on_after(max(left_s, 0)):
            return await trio.to_thread.run_sync(self._begin, host, abandon_on_cancel=True)
        raise KafkaError(
            f"the Kerberos KDC has not answered within {KDC_S:g} s: check its address in krb5.conf, and DNS"
        )

    def _begin(self, host: str) -> tuple[Any, bytes]:
        """A security context and its first token, which holds the ticket for the broker. This blocks."""
        failures = []
        with self._lock:
            self._busy_since = time.monotonic()
            try:
                for store in self._stores:
                    try:
                        return self._begin_with(store, host)
                    except self._error as exc:
                        failures.append(self._explain(exc, store))
            finally:
                self._busy_since = inf
        raise failures[-1]

    def _begin_with(self, store: Mapping[str, str], host: str) -> tuple[Any, bytes]:
        gssapi = self._gssapi
        kerberos = gssapi.MechType.kerberos
        own = gssapi.Name(self._principal, gssapi.NameType.kerberos_principal) if self._principal else None
        credentials = gssapi.Credentials(name=own, usage="initiate", mechs=[kerberos], store=dict(store) or None)

        def begin(target: Any) -> tuple[Any, bytes]:
            flags = [gssapi.RequirementFlag.mutual_authentication, gssapi.RequirementFlag.integrity]
            context = gssapi.SecurityContext(name=target, creds=credentials, mech=kerberos, flags=flags)
            return context, context.step()

        if host not in self._java_names:
            try:
                return begin(gssapi.Name(f"{self._service}@{host}", gssapi.NameType.hostbased_service))
            except self._error as exc:
                if getattr(exc, "min_code", 0) != _UNKNOWN_SERVICE:
                    raise
        name = self._java_names.get(host) or _name_in_java(host)
        begun = begin(gssapi.Name(f"{self._service}/{name}", gssapi.NameType.kerberos_principal))
        self._java_names[host] = name
        return begun

    def _explain(self, error: Exception, store: Mapping[str, str]) -> KafkaError:
        problem = f"Kerberos has no ticket for {self} ({_reason(error)})"
        code = getattr(error, "min_code", 0)
        if code == _UNREACHED_KDC:
            return KafkaError(f"{problem}: check that the KDC of krb5.conf is running")
        if code == _NO_CACHE and _KEYTAB in store:  # The library ignores a keytab that it cannot use.
            problem = f"Kerberos has found no key for {self}"
        if code == _UNKNOWN_SERVICE:
            advice = "check sasl.kerberos.service.name, and use the host name that the broker's principal has"
        elif _KEYTAB in store:
            advice = f"check that the keytab {printable(store[_KEYTAB])} has the present key of this principal"
        else:
            advice = "get a new ticket with kinit, or name a keytab"
        return KafkaRefusalError(f"{problem}: {advice}")


def _name_in_java(host: str) -> str:
    """The host in a broker's principal, according to Kafka's tools. The library's own choice depends on krb5.conf.

    Java looks up the name of an IP address, and takes a name as it is.
    """
    try:
        return socket.getnameinfo((host, 0), 0)[0].lower()
    except (OSError, UnicodeError):  # The host is not an IP address.
        return host.lower()


def _reason(error: Any) -> str:
    """The library's own words. The minor status is the more specific one, unless it is only a filler."""
    if not hasattr(error, "maj_code"):
        return printable(str(error)[:300])
    statuses = error.get_all_statuses(error.maj_code, True)
    if error.min_code in _KERBEROS_CODES or error.routine_code == _UNSPECIFIED_FAILURE:
        statuses = error.get_all_statuses(error.min_code, False)
    return printable("; ".join(statuses)[:300])
