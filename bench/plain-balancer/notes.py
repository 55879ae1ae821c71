"""A Django site on read replicas. A POST stores a note, and a GET looks for it. Each makes QUERIES queries, and waits WORK_MS."""
import os
import time

import django
from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import models
from django.db.models.expressions import RawSQL
from django.http import HttpResponse, JsonResponse
from django.urls import path

options = {
    "ALLOWED_HOSTS": ["*"],
    "SECRET_KEY": "for this benchmark only",
    "ROOT_URLCONF": __name__,
    "MIDDLEWARE": [],
    "DATABASES": {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"], "CONN_MAX_AGE": None}},
}
with open("guide_settings.py") as guide:
    exec(guide.read().replace("7435", os.environ["READS_PORT"]), {}, options)
settings.configure(**options)
django.setup()


class Note(models.Model):
    key = models.TextField(primary_key=True)

    class Meta:
        app_label = "notes"
        db_table = "notes"


def note(request, service, key):
    if request.method == "POST":
        Note.objects.bulk_create([Note(key=key)], ignore_conflicts=True)
    notes = Note.objects.filter(key=key).annotate(standby=RawSQL("pg_is_in_recovery()", []))
    results = [notes.values_list("standby", flat=True).first() for _ in range(int(os.environ["QUERIES"]))]
    time.sleep(int(os.environ["WORK_MS"]) / 1000)
    return JsonResponse({"isFound": None not in results, "isFromStandby": all(results)})


urlpatterns = [path("healthz", lambda request: HttpResponse("ok")), path("<service>/<key>", note)]
application = get_wsgi_application()
