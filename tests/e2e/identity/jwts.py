"""Reading and writing JWTs. Unlike a library, this also writes tokens that are wrong."""

import base64
import json
import uuid

from joserfc import jwk
from joserfc.jws import JWSRegistry

LEEWAY = 60


def encode(content):
    data = content if isinstance(content, bytes) else json.dumps(content).encode()
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


def claims_of(token):
    return json.loads(base64.urlsafe_b64decode(token.split(".")[1] + "=="))


def new_key(kind="RSA", size=2048):
    return jwk.generate_key(kind, size, {"kid": uuid.uuid4().hex})


def sign(header, claims, key):
    """Members that are None are left out."""
    parts = ({name: value for name, value in part.items() if value is not None} for part in (header, claims))
    signed = ".".join(map(encode, parts))
    return f"{signed}.{encode(JWSRegistry.algorithms[header['alg']].sign(signed.encode(), key))}"
