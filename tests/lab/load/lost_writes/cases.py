"""Three sound applications, and twelve that differ from one of them by one weakness."""

import shutil
from dataclasses import dataclass
from pathlib import Path

HERE = Path(__file__).parent
REQUESTS = {
    "orders": (
        *("service/proxy", "--path", "/orders", "-d", '{"item": "{{id}}"}'),
        *("-H", "Content-Type: application/json", "-H", "Authorization: Bearer example-token"),
        *("--read", "/orders/{{response.id}}"),
    ),
    "notes": (
        *("httproute/notes", "-X", "PUT", "--path", "/notes/{{id}}", "-d", "milk"),
        *("--read", "/notes/{{id}}"),
    ),
    "guestbook": ("compose/proxy", "-d", "message={{id}}", "--read", "/"),
}
"""The arguments with which `load` writes to each application and reads from it."""


@dataclass(frozen=True)
class Case:
    """An application, the cause that must be named, and the disturbances that should show it."""

    application: str
    cause: str = ""
    aim: str = "all"
    disturb: str = "crash,delete,scale,node,drain,rollout"
    edits: tuple[tuple[str, str, str], ...] = ()
    """The weakness: in each file, a text and its replacement."""

    def write(self, directory):
        """Write the application's files, with the weakness."""
        shutil.copytree(HERE / self.application, directory, dirs_exist_ok=True)
        for name, old, new in self.edits:
            text = (directory / name).read_text()
            assert text.count(old) == 1, f"{name} must contain {old!r} once"
            (directory / name).write_text(text.replace(old, new))


def weak(application, cause, aim, *edits):
    return Case(application, cause, aim, "crash,delete", edits)


CLAIM = """  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}
"""
BATCHES = """const batch = [];
setInterval(() => {
  for (const row of batch.splice(0)) {
    database.query("INSERT INTO orders VALUES ($1, $2)", row).catch(console.error);
  }
}, 4000);

async function addOrder(item) {
  const [order] = (await database.query("SELECT nextval('orders_id_seq') AS id")).rows;
  batch.push([order.id, item]);
  return order;
"""
INSERT = """async function addOrder(item) {
  const sql = "INSERT INTO orders (item) VALUES ($1) RETURNING id";
  return (await database.query(sql, [item])).rows[0];
"""
LATE_FLUSH = "--innodb-flush-log-at-trx-commit=0, --innodb-flush-log-at-timeout=5"
MARIADB = '"mysql:host=db;dbname=guestbook", "root", "example"'

CASES = {
    "orders": Case("orders"),
    "orders-empty-dir": weak(
        "orders",
        "no-volume",
        "statefulset/db",
        ("kubernetes.yaml", CLAIM, "        - {name: data, emptyDir: {}}\n"),
    ),
    "orders-wrong-mount": weak(
        "orders",
        "no-volume",
        "statefulset/db",
        ("kubernetes.yaml", "mountPath: /var/lib/postgresql/data", "mountPath: /var/lib/postgres"),
    ),
    "orders-deep-probe": weak(
        "orders",
        "unready",
        "statefulset/db",
        ("server.cjs", "return [200, {}]", 'return [200, (await database.query("SELECT 1")).rows]'),
        ("kubernetes.yaml", "port: 3000}\n ", "port: 3000}\n            failureThreshold: 1\n "),
    ),
    "orders-one-connection": weak(
        "orders",
        "no-reconnect",
        "statefulset/db",
        ("server.cjs", "pg.Pool({ connectionTimeoutMillis: 2000 });", "pg.Client();"),
        (
            "server.cjs",
            "server.listen(3000);",
            "database.connect().then(() => server.listen(3000));",
        ),
    ),
    "orders-batches": weak("orders", "in-memory", "api", ("server.cjs", INSERT, BATCHES)),
    "notes": Case("notes"),
    "notes-snapshots": weak(
        "notes",
        "unflushed",
        "redis",
        ("kubernetes.yaml", '          args: [--appendonly, "yes", --appendfsync, always]\n', ""),
    ),
    "notes-no-volume": weak(
        "notes",
        "no-volume",
        "redis",
        (
            "kubernetes.yaml",
            "          volumeMounts: [{name: data, mountPath: /data}]\n" + CLAIM,
            "",
        ),
    ),
    "notes-two-stores": weak(
        "notes",
        "separate-data",
        "redis",
        ("kubernetes.yaml", "  serviceName: redis\n", "  serviceName: redis\n  replicas: 2\n"),
    ),
    "notes-early-pop": weak(
        "notes",
        "in-memory",
        "worker",
        ("notes.py", 'redis("LRANGE", "jobs", "0", "99")', 'redis("LPOP", "jobs", "100") or []'),
    ),
    "guestbook": Case("guestbook"),
    "guestbook-anonymous-volume": weak(
        "guestbook",
        "no-volume",
        "db",
        ("compose.yaml", '    volumes: ["data:/var/lib/mysql"]\n', ""),
    ),
    "guestbook-late-flush": weak(
        "guestbook",
        "unflushed",
        "db",
        (
            "compose.yaml",
            "    image: mariadb:11\n",
            f"    image: mariadb:11\n    command: [{LATE_FLUSH}]\n",
        ),
    ),
    "guestbook-sqlite-each": weak(
        "guestbook",
        "separate-data",
        "app",
        ("index.php", MARIADB, '"sqlite:/tmp/guestbook.db", null, null'),
        ("compose.yaml", "    build: .\n", "    build: .\n    deploy: {replicas: 2}\n"),
    ),
}
