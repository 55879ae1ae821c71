# Django's admin site in one region. $1: a Python with Django, psycopg2 and gunicorn.
set -eu
export DJANGO_SETTINGS_MODULE=site_settings DJANGO_SUPERUSER_PASSWORD="$USER_PASSWORD"
if [ ! -e installed ]; then
  "$1" -m django --version >version
  env -u DJANGO_SETTINGS_MODULE "$1" -m django startproject project .
  # The generated settings have one SECRET_KEY for all regions, and keep sessions in the database.
  cat >site_settings.py <<SETTINGS
import os
from project.settings import *
DEBUG = False
ALLOWED_HOSTS = ["localhost", os.environ.get("BIND", "127.0.0.1")]
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": os.environ["PGDATABASE"]}}
LOGGING = {"version": 1, "handlers": {"log": {"class": "logging.StreamHandler"}}, "root": {"handlers": ["log"]}}
SETTINGS
  "$1" manage.py migrate --verbosity 0
  "$1" manage.py createsuperuser --noinput --username staff --email staff@example.com
  touch installed
fi
exec "$1" -m gunicorn --bind "${BIND:-127.0.0.1}:$PORT" --threads 4 project.wsgi
