"""A Django site with sessions in each region's files. A request makes two queries, and waits WORK_MS as if for another service."""
import os
import time

from django.conf import settings
from django.core.wsgi import get_wsgi_application
from django.db import connection
from django.http import HttpResponse, HttpResponseRedirect
from django.urls import path

settings.configure(
    ALLOWED_HOSTS=["*"],
    SECRET_KEY="for this benchmark only",
    ROOT_URLCONF=__name__,
    MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
    SESSION_ENGINE="django.contrib.sessions.backends.file",
    SESSION_FILE_PATH=os.getcwd(),
    DATABASES={"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"], "CONN_MAX_AGE": None}},
)


def page(request):
    if request.method == "POST":
        request.session["user"] = "visitor"
    elif "user" not in request.session:
        return HttpResponseRedirect("/login")
    with connection.cursor() as cursor:
        for _ in range(2):
            cursor.execute("select 1")
    time.sleep(int(os.environ["WORK_MS"]) / 1000)
    return HttpResponse("page")


urlpatterns = [path("healthz", lambda request: HttpResponse("ok")), path("login", page), path("page", page)]
application = get_wsgi_application()
