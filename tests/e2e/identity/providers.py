"""The two real identity providers, each behind a front that notes the requests and can go down."""

import hashlib
import http.client
import json
import secrets
import subprocess
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qsl, urlsplit

import flask
import httpx
import oidc_provider_mock
import werkzeug.serving
from authlib import jose
from jwts import LEEWAY, claims_of, encode, new_key, sign
from kit import npm
from werkzeug.middleware.proxy_fix import ProxyFix

DISCOVERY, KEYS = "/.well-known/openid-configuration", "/jwks"
# The secret of the client `confidential`. Basic authentication has to escape some of its characters.
SECRET = "HIDDEN+secret:/%"


class Front(BaseHTTPRequestHandler):
    def do_GET(self):
        provider = self.server.provider
        provider.requests.append(self.path)
        provider.is_answering.wait(60)
        body = self.rfile.read(int(self.headers.get("content-length", 0)))
        status, headers, content = provider.answers.get(self.path) or self.forward(provider.backend, body)
        self.send_response(status)
        for name, value in headers:
            if name.lower() not in ("connection", "content-length", "date", "server", "transfer-encoding"):
                self.send_header(name, value)
        self.send_header("content-length", str(len(content)))
        self.end_headers()
        self.wfile.write(content)

    def do_POST(self):
        self.do_GET()

    def do_PUT(self):
        self.do_GET()

    def forward(self, port, body):
        connection = http.client.HTTPConnection("127.0.0.1", port, timeout=60)
        try:
            headers = {**self.headers, "x-forwarded-proto": urlsplit(self.server.provider.url).scheme}
            connection.request(self.command, self.path, body or None, headers)
            response = connection.getresponse()
            return response.status, response.getheaders(), response.read()
        finally:
            connection.close()

    def log_message(self, *_):
        pass


def serve(server):
    threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
    return server


class Provider:
    """It knows the clients `crane`, `other` and `confidential`.

    `requests` has the paths that it was asked for. `answers` replaces its answer for a path: (status, headers, body).
    Requests hang while `is_answering` is clear. To save time, it can begin with the key of another one, `like`.
    """

    def __init__(self, stack, tls=None, like=None):
        self.stack, self.tls, self.requests, self.answers, self.port, self.front = stack, tls, [], {}, 0, None
        self.http = stack.enter_context(httpx.Client(verify=False, timeout=60))
        self.is_answering = threading.Event()
        self.is_answering.set()
        self.up()
        stack.callback(self.down)
        self.url = f"{'https' if tls else 'http'}://127.0.0.1:{self.port}"
        self.key = like.key if like else new_key()
        self.backend = self.start(like)
        self.endpoints = self.http.get(self.url + DISCOVERY).json()
        self.requests.clear()

    def up(self):
        self.front = ThreadingHTTPServer(("127.0.0.1", self.port), Front)
        self.front.provider, self.port = self, self.front.server_port
        if self.tls:
            self.front.socket = self.tls.wrap_socket(self.front.socket, server_side=True)
        serve(self.front)

    def down(self):
        """Refuses connections until `up`."""
        if self.front:
            self.front.shutdown()
            self.front.server_close()
            self.front = None

    def rotate(self):
        """Signs with a new key from now on, and withdraws the old one."""
        self.key = new_key()
        self.backend = self.start()

    def answer(self, path, document):
        self.answers[path] = (200, [("content-type", "application/json")], json.dumps(document).encode())

    def settings(self, name, more=""):
        """An entry of the configuration. It is a table, so dotted keys of the top level have to come before it."""
        return f'\n[api.issuers.{name}]\nurl = "{self.url}"\naudience = "crane"\n{more}\n'

    def code(self, sub, client="crane", redirect_uri="http://127.0.0.1:9/", scope="openid email profile groups"):
        """Signs in as a browser would, and returns what a page has afterward. Nothing visits `redirect_uri`."""
        verifier, nonce = secrets.token_urlsafe(32), secrets.token_urlsafe(16)
        query = {"client_id": client, "redirect_uri": redirect_uri, "response_type": "code", "scope": scope}
        query |= {"code_challenge": encode(hashlib.sha256(verifier.encode()).digest()), "code_challenge_method": "S256"}
        self.http.cookies.clear()
        response = self.http.get(self.endpoints["authorization_endpoint"], params={**query, "nonce": nonce})
        for _ in range(10):
            location = response.headers.get("location")
            if location is None:
                assert response.is_success, response.text
                response = self.http.post(response.url, data=self.form(sub, response.text))
            elif location.startswith(redirect_uri):
                code = dict(parse_qsl(urlsplit(location).query)).get("code")
                assert code, location
                return {"code": code, "code_verifier": verifier, "redirect_uri": redirect_uri, "nonce": nonce}
            else:
                response = self.http.get(response.url.join(location))
        raise AssertionError(f"the sign-in does not end: {response.text}")

    def token(self, sub, claims=None, /, client="crane", **more):
        """An ID token from the code flow, for an account that now has these claims."""
        claims = {**(claims or {}), **more}
        self.account(sub, claims)
        form = {**self.code(sub, client), "grant_type": "authorization_code", "client_id": client, **self.credentials}
        response = self.http.post(self.endpoints["token_endpoint"], data=form)
        assert response.is_success, response.text
        token = response.json()["id_token"]
        assert claims.items() <= claims_of(token).items(), "provider.mjs has to list each claim"
        return token

    def altered(self, token, header=None, key=None, **claims):
        """A token with other claims, which the provider's key signs again. None removes a claim."""
        key = key or self.key
        return sign({"alg": "RS256", "kid": key.kid, **(header or {})}, {**claims_of(token), **claims}, key)

    def expiring(self, token, seconds):
        """A token that a node accepts for at least so many more seconds, and less than one more."""
        expiry = int(time.time()) + 1 + seconds - LEEWAY
        return self.altered(token, exp=expiry, iat=expiry - 3600)


class NodeJs:
    """The process of provider.mjs."""

    def __init__(self, stack, log):
        command = ["node", npm.scripts(Path(__file__).parent) / "provider.mjs"]
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": stack.enter_context(log.open("w"))}
        self.log, self.process = log, stack.enter_context(subprocess.Popen(command, text=True, **pipes))

    def order(self, **order):
        print(json.dumps(order), file=self.process.stdin, flush=True)
        answer = self.process.stdout.readline()
        assert answer, self.log.read_text()
        return json.loads(answer)


class OidcProvider(Provider):
    """`oidc-provider` of npm. It checks PKCE, and only `confidential` has a secret. It asks for `login`, `password`."""

    credentials = {}

    def __init__(self, stack, nodejs, methods=("client_secret_basic", "client_secret_post"), like=None):
        self.nodejs, self.methods = nodejs, methods
        super().__init__(stack, like=like)

    def start(self, like=None):
        return self.nodejs.order(url=self.url, keys=[self.key.as_dict(private=True)], methods=self.methods)

    def account(self, sub, claims):
        self.nodejs.order(url=self.url, sub=sub, claims=claims)

    def form(self, sub, page):
        return {"prompt": "login", "login": sub, "password": "any"} if 'name="login"' in page else {"prompt": "consent"}

    def access_token(self, audience, **claims):
        """The token of a service, from the client credentials grant."""
        self.account("service", claims)
        form = {"grant_type": "client_credentials", "resource": f"urn:{audience}"}
        response = self.http.post(self.endpoints["token_endpoint"], data=form, auth=("service", "service"))
        assert response.is_success, response.text
        return response.json()["access_token"]


class Mock(Provider):
    """`oidc-provider-mock` of PyPI, which demands a secret but accepts any. Its page asks for `sub`."""

    credentials = {"client_secret": SECRET}

    def start(self, like=None):
        if like:
            # The mock takes its address from each request, so one instance can be several issuers.
            return like.backend
        app, key = oidc_provider_mock.app(), jose.RSAKey.import_key(self.key.as_dict(private=True))

        @app.before_request
        def use_key():
            flask.g.oidc_provider_mock_storage.jwk = key

        server = serve(werkzeug.serving.make_server("127.0.0.1", 0, ProxyFix(app), threaded=True))
        self.stack.callback(server.shutdown)
        return server.server_port

    def account(self, sub, claims):
        self.http.put(f"{self.url}/users/{sub}", json=claims).raise_for_status()

    def form(self, sub, page):
        return {"sub": sub}
