"""api_server.py DIRECTORY serves the part of the Kubernetes API that storage pods use, at port 443 of loopback.

The directory is their service account's. Each Secret is a file NAME.json there, and is empty while that is missing. The file
`pod` has the only pod.
"""

import base64
import http.server
import json
import pathlib
import ssl
import sys

ACCOUNT = pathlib.Path(sys.argv[1])


def merged(target, patch):
    """This is RFC 7386."""
    if not isinstance(patch, dict):
        return patch
    result = dict(target) if isinstance(target, dict) else {}
    for name, value in patch.items():
        result[name] = merged(result.get(name), value)
    return {name: value for name, value in result.items() if value is not None}


class Handler(http.server.BaseHTTPRequestHandler):
    def answer(self, status, body):
        text = json.dumps(body).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def do_GET(self):
        kind, name = self.path.split("?")[0].split("/")[-2:]
        if self.headers["Authorization"] != "Bearer " + (ACCOUNT / "token").read_text():
            return self.answer(401, {"message": "Unauthorized"})
        if kind == "nodes":
            return self.answer(200, {"metadata": {"labels": {"topology.kubernetes.io/zone": "zone-" + name}}})
        if name == "pods":
            return self.answer(200, {"items": [json.loads((ACCOUNT / "pod").read_text())]})
        file = ACCOUNT / f"{name}.json"
        secret = json.loads(file.read_text()) if file.exists() else {"metadata": {"name": name, "resourceVersion": "0"}}
        if self.command == "PATCH":
            patch = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            version = secret["metadata"]["resourceVersion"]
            if patch["metadata"].get("resourceVersion", version) != version:
                return self.answer(409, {"message": "the object has been modified"})
            secret = merged(merged(secret, patch), {"metadata": {"resourceVersion": str(int(version) + 1)}})
            for key, text in secret.pop("stringData", {}).items():
                secret.setdefault("data", {})[key] = base64.b64encode(text.encode()).decode()
            file.with_suffix(".new").write_text(json.dumps(secret))
            file.with_suffix(".new").rename(file)
        return self.answer(200, secret)

    do_PATCH = do_GET


server = http.server.HTTPServer(("127.0.0.1", 443), Handler)
tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
tls.load_cert_chain(ACCOUNT / "ca.crt", ACCOUNT / "server.key")
server.socket = tls.wrap_socket(server.socket, server_side=True)
server.serve_forever()
