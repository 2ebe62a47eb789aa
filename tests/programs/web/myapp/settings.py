"""A Django site that stores its jobs in PostgreSQL if DATABASE_URL is set."""

import os

SECRET_KEY = "test"
ALLOWED_HOSTS = ["*"]
ROOT_URLCONF = "myapp.urls"
TIME_ZONE = "UTC"

if "DATABASE_URL" in os.environ:
    from psycopg.conninfo import conninfo_to_dict

    options = conninfo_to_dict(os.environ["DATABASE_URL"])
    INSTALLED_APPS = ["django_apscheduler"]
    DATABASES = {
        "default": {"ENGINE": "django.db.backends.postgresql", "NAME": options.pop("dbname"), "OPTIONS": options},
    }
