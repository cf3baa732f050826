import logging, time, requests
from api import call, send_invoice

consumer = "/v1/streams/orders/consumers/invoices"
while True:
    try:
        page = call("GET", f"{consumer}/events?type=order.placed&wait=25")
        for event in page["events"]:
            send_invoice(event["data"])
        if page["next"] != page["after"]:
            call("PUT", consumer, {"offset": page["next"], "from": page["after"]})
    except requests.RequestException as error:
        logging.warning(error)
        time.sleep(1)
