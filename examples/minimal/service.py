# A service that follows docs/guide/application-requirements.md, which has its tables.
import json, os, signal, threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
import psycopg2

leaving = threading.Event()

class Service(BaseHTTPRequestHandler):
    def answer(self, status, body="", **headers):
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name.replace("_", "-"), value)
        self.send_header("content-length", str(len(body.encode())))
        self.end_headers()
        self.wfile.write(body.encode())

    def do_GET(self):
        if self.path == "/healthz":
            return self.answer(503 if leaving.is_set() else 200)
        level = int(self.headers.get("x-holdfast-level", 0))
        self.answer(200, "tea, and what others like" if level < 1 else "tea")

    def do_POST(self):
        key = self.headers.get("idempotency-key")
        item = self.rfile.read(int(self.headers.get("content-length", 0))).decode()
        if key is None:
            return self.answer(400, "send an Idempotency-Key")
        retry, session = "nothing-done", None  # until COMMIT is sent
        try:
            session = psycopg2.connect(os.environ["DATABASE_URL"], connect_timeout=2)
            cursor = session.cursor()  # begins a transaction
            cursor.execute(
                """INSERT INTO request_keys AS k (key, request) VALUES (%s, %s)
                   ON CONFLICT (key) DO UPDATE SET asked = k.asked + 1 RETURNING request, answer""",
                (key, item),
            )
            request, answer = cursor.fetchone()
            if request != item:
                return self.answer(422, "this key belongs to another request")
            if answer is None:
                cursor.execute("INSERT INTO orders (item) VALUES (%s) RETURNING id", (item,))
                answer = json.dumps({"id": cursor.fetchone()[0]})
                cursor.execute("UPDATE request_keys SET answer = %s WHERE key = %s", (answer, key))
            retry = "writer-changing"
            session.commit()
            self.answer(201, answer, content_type="application/json")
        except psycopg2.Error as error:
            if error.pgcode is None or error.pgcode.startswith(("08", "57P", "53300", "25006", "40001")):
                self.answer(503, x_holdfast_retry=retry, retry_after="1")
            else:
                self.answer(500)
        except Exception:
            self.answer(500)  # another try would not help
        finally:
            if session is not None:
                session.close()

server = ThreadingHTTPServer(("", int(os.environ["PORT"])), Service)
server.daemon_threads = False  # requests that are under way may end

def leave(*_):
    leaving.set()
    threading.Timer(5, server.shutdown).start()

signal.signal(signal.SIGTERM, leave)
print("ready", flush=True)
server.serve_forever()
server.server_close()
