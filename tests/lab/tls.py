"""Certificates that are made at run time, and the options that use them."""
from __future__ import annotations

import os
import shlex
import ssl
from typing import Any

from lab.needs import require
from lab.process import run

TLS_PORT = 6380
EC_KEY = "ec -pkeyopt ec_paramgen_curve:P-256"


class Certificates:
    """A certificate authority in folder, with one certificate for servers and clients alike."""

    def __init__(self, folder: str = ".", name: str = "good") -> None:
        require("openssl")
        self.base = os.path.abspath(os.path.join(folder, name))
        self.ca, self.ca_key = f"{self.base}-ca.crt", f"{self.base}-ca.key"
        self.request(f"{name} CA", self.ca, self.ca_key, EC_KEY,
                     "-addext", "keyUsage=critical,keyCertSign,cRLSign")  # RFC 5280 4.2.1.3
        self.cert, self.key = self.issue("node")

    @staticmethod
    def request(name: str, cert: str, key: str, kind: str, *more: str) -> None:
        run("openssl", "req", "-x509", "-nodes", "-newkey", *shlex.split(kind), "-days", "2",
            "-subj", f"/CN={name}", "-out", cert, "-keyout", key, *more)

    def issue(self, name: str, kind: str = EC_KEY) -> tuple[str, str]:
        """Returns the files of a certificate and its key. Earlier ones are replaced."""
        cert, key = f"{self.base}-{name}.crt", f"{self.base}-{name}.key"
        self.request(name, cert, key, kind, "-CA", self.ca, "-CAkey", self.ca_key,
                     "-addext", "basicConstraints=critical,CA:FALSE")
        return cert, key

    def directives(self) -> list[str]:
        return ["--tls-cert-file", self.cert, "--tls-key-file", self.key,
                "--tls-ca-cert-file", self.ca]

    def cli_options(self) -> list[str]:
        """For redis-cli, redis-benchmark and pollis-bench."""
        return ["--tls", "--cert", self.cert, "--key", self.key, "--cacert", self.ca]

    def redis_options(self) -> dict[str, Any]:
        """For python3-redis."""
        return {"ssl": True, "ssl_certfile": self.cert, "ssl_keyfile": self.key,
                "ssl_ca_certs": self.ca, "ssl_check_hostname": False}

    def context(self, shows: Certificates | None) -> ssl.SSLContext:
        """For a client that trusts this authority, and has the certificate of shows."""
        context = ssl.create_default_context(cafile=self.ca)
        context.check_hostname = False
        if shows:
            context.load_cert_chain(shows.cert, shows.key)
        return context
