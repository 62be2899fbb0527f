"""Client certificates, as a server sees them."""

import ssl

import pytest
import trio
import trio.testing

from tests.support.saved_pem import SAVED_FORMS
from yakt.ops.certs import make_authority, make_certificates
from yakt.ops.command_config.client_settings import load_client_settings
from yakt.ops.command_config.key_stores import tls_context


@pytest.mark.parametrize(("inline", "named"), [("key", "certificate"), ("certificate", "key")])
async def test_one_half_of_an_identity_may_be_inline_and_the_other_in_a_file(tmp_path, inline, named):
    make_authority(tmp_path)
    make_certificates(tmp_path, {1: ["broker"]}, ["alice"])
    files = {"key": tmp_path / "alice.key", "certificate": tmp_path / "alice.pem"}
    pem = files[inline].read_text().replace("\n", " ")
    path = tmp_path / "client.properties"
    path.write_text(
        f"security.protocol=SSL\nssl.ca.location={tmp_path}/ca.pem\n"
        f"ssl.{inline}.pem={pem}\nssl.{named}.location={files[named]}\n"
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(tmp_path / "node1.pem", tmp_path / "node1.key")
    context.load_verify_locations(tmp_path / "ca.pem")
    context.verify_mode = ssl.CERT_REQUIRED
    near, far = trio.testing.memory_stream_pair()
    client = trio.SSLStream(near, load_client_settings(path).tls, server_hostname="broker")
    server = trio.SSLStream(far, context, server_side=True)
    async with trio.open_nursery() as nursery:
        nursery.start_soon(client.do_handshake)
        nursery.start_soon(server.do_handshake)
    assert server.getpeercert()["subject"] == ((("commonName", "alice"),),)


def test_pem_stores_are_read_however_they_were_saved(tmp_path):
    make_authority(tmp_path)
    make_certificates(tmp_path, {}, ["alice"])
    authority = (tmp_path / "ca.pem").read_text()
    identity = (tmp_path / "alice.key").read_text() + (tmp_path / "alice.pem").read_text()
    properties = {"ssl.truststore.location": str(tmp_path / "trust"), "ssl.keystore.location": str(tmp_path / "key")}
    for name, save in SAVED_FORMS.items():
        (tmp_path / "trust").write_text((tmp_path / "alice.pem").read_text() + save(authority))
        (tmp_path / "key").write_text(save(identity))
        assert len(tls_context(properties).get_ca_certs()) == 1, name
