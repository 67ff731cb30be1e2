import os

from django.http import HttpResponse
from django.urls import path

SECRET_KEY = "for a lesson only"
ALLOWED_HOSTS = ["*"]
ROOT_URLCONF = __name__
TIME_ZONE = "Europe/Berlin"
USE_TZ = True
INSTALLED_APPS = ["django.contrib.contenttypes", "django.contrib.auth"]
DATABASES = {
    "default": {
        "ENGINE": "django.db.backends.postgresql",
        "NAME": os.environ["POSTGRES_DB"],
        "USER": os.environ["POSTGRES_USER"],
        "PASSWORD": os.environ["POSTGRES_PASSWORD"],
        "HOST": "db",
    }
}


def index(_request):
    from django.contrib.auth.models import User

    return HttpResponse(f"Django answers, {User.objects.count()} users")


urlpatterns = [path("", index)]
