import os
from importlib import import_module

from django.core.wsgi import get_wsgi_application

import crane

os.environ.setdefault("DJANGO_SETTINGS_MODULE", "shop.settings")
application = get_wsgi_application()
import_module("shop.workflows")  # so that open runs continue before the first request
crane.running()
