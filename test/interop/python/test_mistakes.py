"""Bad arguments, settings and files."""

import pickle
import time
from datetime import datetime

import felix_streams as felix
import pytest
from felix_streams._settings import Context, admin_urls, resolve

from support.brokers import free_address, sign

URL = "http://127.0.0.1"


@pytest.mark.parametrize(
    ("call", "message"),
    [
        (lambda s: s.publish({"a": 1}), "payload must be str or bytes, not dict"),
        (lambda s: s.publish(None, key="k"), "payload must be str or bytes, not NoneType"),
        (lambda s: s.send("a", key=7), "key must be str or bytes, not int"),
        (lambda s: s.send("a", headers={"n": 1}), "a header value must be"),
        (lambda s: s.send("a", headers="ab"), "headers must be a mapping"),
        (lambda s: s.send("a", id="x" * 256), "id must have 1 to 255 bytes"),
        (lambda s: s.send("a", id="x", idempotent=False), "id requires idempotent"),
        (lambda s: s.send("a", key="k" * 100_000), "exceed 95 KiB"),
        (lambda s: s.send(bytes(5 << 20)), "exceeds the 4 MiB"),
        (lambda s: s.delete(None), "requires a key"),
        (lambda s: s.value(None), "key must be str or bytes"),
        (lambda s: s.subscribe(prefix="a"), "unknown option prefix"),
        (lambda s: s.subscribe(key=None), "key must be str or bytes"),
        (lambda s: s.subscribe(key=[]), "the key filter is empty"),
        (lambda s: s.subscribe(start="4,2@a"), "pass a saved position as after"),
        (lambda s: s.subscribe(start=5), "requires shard"),
        (lambda s: s.subscribe(start="earliest", last=1), "mutually exclusive"),
        (lambda s: s.subscribe(since=datetime(2027, 1, 1)), "with a time zone"),
        (lambda s: s.subscribe(after=5), "after must be"),
        (lambda s: s.subscribe(after=""), "after is empty"),
        (lambda s: s.subscribe(after="nonsense"), "nonsense"),
        (lambda s: s.subscribe(interval=1), "requires latest_per_key"),
        (lambda s: s.table(buffer_bytes=0), "buffer_bytes must be at least 1"),
        (lambda s: s.table(keys=["a"]), "unknown option keys"),
    ],
)
def test_bad_arguments(broker, call, message):
    with felix.Client() as client, pytest.raises((TypeError, ValueError, felix.InvalidRequestError), match=message):
        call(client.stream("demo"))


@pytest.mark.parametrize(
    ("url", "options", "message"),
    [
        (None, {}, "no URL: pass one or set FELIX_HTTP_URL"),
        ("127.0.0.1:5080", {}, "must be a URL such as"),
        ("http://127.0.0.1:port", {}, "must be a URL such as"),
        ("http://ann:secret@127.0.0.1", {}, "^a URL must have neither credentials nor a query$"),
        (URL, {"token": "t"}, "no tenant"),
        (URL, {"tenant": "dev"}, "no token"),
        (URL, {"tenant": "dev", "token": ""}, "not empty"),
        (URL, {"tenant": "dev", "token_file": "missing"}, "cannot read the token file .*missing"),
        (URL, {"tenant": "dev", "token": "t", "timeout": 3600}, "at most 600 seconds"),
        (URL, {"tenant": "dev", "token": "t", "cert_file": "a"}, "must be set together"),
        (URL, {"tenant_id": "dev"}, "unknown option tenant_id"),
        ("https://127.0.0.1", {"tenant": "dev", "token": "t", "ca_file": __file__}, "no valid PEM certificate"),
    ],
)
def test_bad_settings(url, options, message):
    with pytest.raises((TypeError, felix.ConfigError), match=message):
        felix.Client(url, **options)


def test_arguments_precede_variables_which_precede_the_context_file(tmp_path, monkeypatch):
    (tmp_path / "data/dev").mkdir(parents=True)
    (tmp_path / "data/dev/context.yaml").write_text("tenant: 007\ntoken: '@token'\n")
    (tmp_path / "data/dev/token").write_text("context")
    (tmp_path / "other").write_text("file")
    assert (resolve(URL).tenant, resolve(URL).token()) == ("007", "context")
    monkeypatch.setenv("FELIX_TENANT", "shop\r")
    monkeypatch.setenv("FELIX_TOKEN_FILE", "other")
    assert (resolve(URL).tenant, resolve(URL).token()) == ("shop", "file")
    monkeypatch.setenv("FELIX_TOKEN", "variable")
    assert resolve(URL).token == "variable"
    monkeypatch.setenv("FELIX_TOKEN", "@other")
    assert resolve(URL).token() == "file"
    assert resolve(URL, token="argument").token == "argument"
    monkeypatch.setenv("FELIX_HTTP_URL", "https://a.invalid/felix/, ws://b.invalid:1/v1/websocket")
    assert resolve().urls == ["wss://a.invalid/felix/v1/websocket", "ws://b.invalid:1/v1/websocket"]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_files_from_windows(broker, tmp_path, encoding):
    def saved(name, text):
        (tmp_path / name).write_text(f"{text}\n\n", encoding=encoding, newline="\r\n")
        return tmp_path / name

    issuer = felix.TokenIssuer(signing_key_file=saved("key", broker.key.read_text()))
    token = saved("token", issuer.mint("ann", read="demo"))
    with felix.Client(token_file=token, context=saved("context", "tenant: dev")) as client:
        assert client.stream("demo").value("absent") is None
    ca_file = saved("ca", "# Autorité\n" + (broker.directory / "data/tls/tls.crt").read_text())
    assert resolve("https://127.0.0.1", ca_file=ca_file).tls.context().cert_store_stats()["x509"] == 1


def test_wrong_addresses(broker):
    for url, message in [
        (f"http://{free_address()}", "cannot connect to .* HTTP port"),
        (f"http://{broker.address}", "HTTP port"),
        (f"http://{broker.setting('admin')}", r"status 40\d; .* HTTP port"),
        (broker.url.replace("http", "https"), "use http://"),
    ]:
        with pytest.raises(felix.ConnectError, match=message), felix.Client(url):
            pass
    with felix.Client([f"http://{free_address()}", broker.url]) as client:
        assert client.stream("demo").value("absent") is None


def test_wrong_tokens(broker):
    claims = {"tid": "dev", "exp": time.time() + 100}
    for options, message in [
        ({"token": "nonsense"}, "not a JWT"),
        ({"token": f"Bearer {broker.short_token(100)}"}, "Bearer"),
        ({"token": broker.short_token(-10)}, "expired"),
        ({"token": broker.short_token(100), "tenant": "shop"}, "tenant"),
        ({"token": sign(claims)}, "signed with|signing key"),
        ({"token": lambda: 1 / 0}, "cannot get a token: ZeroDivisionError"),
        ({"token": lambda: None}, "signed out"),
    ]:
        with pytest.raises(felix.AuthenticationError, match=message), felix.Client(**options):
            pass


def test_a_rejection_names_its_cause_once(broker):
    for token, cause in [("nonsense", "not a JWT"), (f"Bearer {broker.short_token(100)}", "Bearer")]:
        with pytest.raises(felix.AuthenticationError) as failure, felix.Client(token=token):
            pass
        assert str(failure.value).count(cause) == 1


def test_a_missing_stream(broker):
    with felix.Client() as client:
        stream = client.stream("missing")
        for call in (stream.table, stream.subscribe, lambda: stream.value("k"), lambda: stream.publish("a", key="k")):
            with pytest.raises(felix.NotFoundError, match="missing") as failure:
                call()
    copy = pickle.loads(pickle.dumps(failure.value))
    assert (type(copy), copy.code, str(copy)) == (felix.NotFoundError, "not_found", str(failure.value))


@pytest.mark.parametrize(
    ("options", "message"),
    [
        ({}, "needs a permission"),
        ({"reed": "s"}, "unknown option reed"),
        ({"read": "*"}, "must consist of"),
        ({"read": None}, "must be a name"),
        ({"read": "s", "session": None}, "session must be a str"),
        ({"read": felix.Grant("s", key_prefix=None)}, "key_prefix must be a str"),
        ({"read": felix.Grant("s", key_prefix="")}, "must not be empty"),
        ({"read": felix.Grant("s", key="a", key_prefix="b")}, "both key and key_prefix"),
        ({"consume": felix.Grant("s", key="a")}, "whole stream"),
        ({"read_cache": felix.Grant("c", key="a*")}, "must not end with"),
    ],
)
def test_a_bad_grant_is_never_a_wider_one(broker, options, message):
    with pytest.raises((TypeError, ValueError), match=message):
        felix.TokenIssuer(signing_key_file=broker.key).mint("ann", **options)


def test_issuer_mistakes(broker, monkeypatch):
    with pytest.raises(felix.ConfigError, match="felix token keygen"):
        felix.TokenIssuer(signing_key="data/dev/key.pem")
    foreign = sign({"tid": "dev"})
    with pytest.raises(ValueError, match="this issuer's key"):
        felix.TokenIssuer(signing_key_file=broker.key).revoke(foreign)
    with pytest.raises(felix.UnsupportedError, match="not the HTTP data API"):
        felix.TokenIssuer(signing_key_file=broker.key, admin=broker.url).sign_out("ann", session="s")
    admins = [free_address(), broker.setting("admin")]
    assert felix.TokenIssuer(signing_key_file=broker.key, admin=admins).sign_out("ann", session="s") == []
    monkeypatch.setattr("felix_streams._admin.RETRY_TIME", 0)
    with pytest.raises(felix.ConnectError, match="sign out at"):
        felix.TokenIssuer(signing_key_file=broker.key, admin=admins[0]).sign_out("ann", session="s")


def test_an_admin_address_without_a_scheme_uses_tls_except_on_loopback():
    plain = ["127.0.0.1:5001", "localhost:5001", "[::1]:5001"]
    secure = ["felix.example.com:5001", "192.0.2.1:5001", "localhost.example.com"]
    want = [*(f"http://{a}" for a in plain), *(f"https://{a}" for a in secure), "http://felix.example.com"]
    assert admin_urls(Context(None), [*plain, *secure, "http://felix.example.com/"]) == want
