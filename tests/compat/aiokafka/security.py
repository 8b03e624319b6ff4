"""TLS and SASL, as the variables of ../README.md describe them."""

import ssl
from os import environ

from aiokafka.abc import AbstractTokenProvider


class Token(AbstractTokenProvider):
    async def token(self):
        return environ["COMPAT_TOKEN"]


def security():
    """The options that every client needs."""
    protocol = environ.get("COMPAT_PROTOCOL", "PLAINTEXT")
    options = {"security_protocol": protocol}
    if protocol.endswith("SSL"):
        context = ssl.create_default_context(cafile=environ["COMPAT_CA"])
        context.load_cert_chain(environ["COMPAT_KEYSTORE"])
        options["ssl_context"] = context
    if protocol.startswith("SASL"):
        options["sasl_mechanism"] = environ["COMPAT_MECHANISM"]
        options["sasl_plain_username"] = environ["COMPAT_USER"]
        options["sasl_plain_password"] = environ["COMPAT_PASSWORD"]
        options["sasl_oauth_token_provider"] = Token()
    return options
