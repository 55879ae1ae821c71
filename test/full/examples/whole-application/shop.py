"""A Django site with uploads, and a Celery job for each. It has the default settings of both, and knows nothing of Holdfast."""
import os

import django
from celery import Celery
from django.conf import settings

settings.configure(
    SECRET_KEY="test",
    ALLOWED_HOSTS=["*"],
    ROOT_URLCONF=__name__,
    MEDIA_ROOT=os.path.abspath("files"),
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}},
    LOGGING={"version": 1, "handlers": {"console": {"class": "logging.StreamHandler"}}, "root": {"handlers": ["console"]}},
)
django.setup()

from django.core.files.storage import default_storage
from django.core.wsgi import get_wsgi_application
from django.db import connection
from django.http import HttpResponse, JsonResponse
from django.urls import path

app = Celery("shop", broker=f"redis://{os.environ['ADDRESS']}:6380")
app.conf.beat_schedule = {"tick": {"task": "shop.tick", "schedule": 2}}


def record(kind, name):
    with connection.cursor() as cursor:
        cursor.execute("insert into events values (%s, %s)", [kind, name])


@app.task(name="shop.measure")
def measure(name):
    default_storage.size(name)
    record("job", name)


@app.task(name="shop.tick")
def tick():
    record("tick", os.environ["HOLDFAST_EPOCH"])


def upload(request):
    name = default_storage.save(request.FILES["file"].name, request.FILES["file"])
    record("upload", name)
    measure.delay(name)
    return HttpResponse(status=201)


def events(request, kind):
    with connection.cursor() as cursor:
        cursor.execute("select name from events where kind = %s", [kind])
        names = [name for (name,) in cursor.fetchall()]
    if kind == "upload":
        names = [name for name in names if default_storage.exists(name) and default_storage.open(name).read().startswith(name.encode())]
    return JsonResponse(names, safe=False)


def migrate(request):
    with connection.cursor() as cursor:
        cursor.execute("create table if not exists events (kind text, name text)")
    return HttpResponse()


urlpatterns = [
    path("healthz", lambda request: HttpResponse()),
    path("migrate", migrate),
    path("upload", upload),
    path("events/<kind>", events),
]
application = get_wsgi_application()
