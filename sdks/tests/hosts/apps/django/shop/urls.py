from django.http import HttpRequest, JsonResponse
from django.urls import path

from shop.workflows import order


def create(request: HttpRequest, number: int) -> JsonResponse:
    return JsonResponse(order.start(number).run_id, safe=False)


def pay(request: HttpRequest, run_id: str) -> JsonResponse:
    handle = order.handle(run_id)
    handle.signal("paid")
    return JsonResponse(handle.result(), safe=False)


urlpatterns = [path("orders/<int:number>", create), path("payments/<run_id>", pay)]
