import os, requests

def call(method, path, body=None):
    headers = {"Authorization": f"Bearer {os.environ['MILLRACE_KEY']}"}
    url = os.environ["MILLRACE_URL"] + path
    response = requests.request(method, url, json=body, headers=headers, timeout=60)
    if not response.ok:
        raise requests.HTTPError(f"{response.status_code} {response.text}")
    return response.json()

def send_invoice(order):
    run = {"data": order, "dedupeKey": f"invoice-{order['id']}"}
    return call("POST", "/v1/jobs/invoice/runs", run)  # {"id": 42, "duplicate": False}
