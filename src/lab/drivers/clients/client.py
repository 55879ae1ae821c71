"""A SQL client of the lab: `client.py MODE URL NAME`. See `../workload.ts` for what it does and prints."""
import contextlib
import itertools
import random
import sys

import psycopg
from psycopg import pq

mode, address, name = sys.argv[1:]


class Libpq:
    """PQexec for the simple protocol, PQexecParams for the extended one."""

    def __init__(self):
        self.connection = pq.PGconn.connect(address.encode())

    def run(self, sql, *values):
        # libpq would return no result, which the binding reports as a MemoryError.
        if self.connection.status != pq.ConnStatus.OK:
            raise psycopg.OperationalError("the connection is closed")
        if mode == "libpq-simple":
            result = self.connection.exec_((sql % tuple(f"'{value}'" for value in values)).encode())
        else:
            numbered = sql % tuple(f"${n + 1}" for n in range(len(values)))
            result = self.connection.exec_params(numbered.encode(), [str(value).encode() for value in values])
        if result.status == pq.ExecStatus.FATAL_ERROR:
            raise psycopg.errors.error_from_result(result)
        return result.get_value(0, 0).decode() if result.ntuples else ""

    @contextlib.contextmanager
    def transaction(self):
        try:
            self.run("begin")
            yield
            self.run("commit")
        except psycopg.Error:
            with contextlib.suppress(psycopg.Error):
                self.run("rollback")
            raise


class Psycopg:
    """Prepares a statement at its fifth use, and deallocates all after a rollback."""

    def __init__(self):
        self.connection = psycopg.connect(address, autocommit=True)
        self.transaction = self.connection.transaction

    def run(self, sql, *values):
        cursor = self.connection.execute(sql, values)
        return cursor.fetchone()[0] if cursor.description else ""


def work(session, kind, tag):
    insert = "insert into ledger (tag) values (%s) returning id"
    if kind == 0:
        return session.run(insert, tag)
    with session.transaction():
        if kind == 3:
            generated = session.run(insert, tag)
            session.run("insert into lines (ledger_id, tag) values (%s, %s)", generated, tag)
            return generated
        low, high = sorted(random.sample(range(1, 201), 2))
        if kind == 1:
            session.run("select balance from accounts where id = %s for update", low)
        session.run("update accounts set balance = balance - 1 where id = %s", low)
        session.run("update accounts set balance = balance + 1 where id = %s", high)
        return session.run("insert into ledger (tag, low, high) values (%s, %s, %s)", tag, low, high)


session = None
for n in itertools.count():
    tag = f"{name}-{n}"
    try:
        session = session or (Psycopg() if mode == "psycopg" else Libpq())
        print(tag, "ok", work(session, n % 4, tag), flush=True)
    except psycopg.Error as error:
        print(tag, error.sqlstate or "closed", flush=True)
        if error.sqlstate != "40001":
            session = None
    if not sys.stdin.readline():
        break
