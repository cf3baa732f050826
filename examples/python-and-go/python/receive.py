import os
from flask import Flask, request
from verify import verify

app = Flask(__name__)

@app.post("/webhooks")
def receive():
    if not verify(os.environ["WEBHOOK_SECRET"], request.headers, request.get_data()):
        return "invalid signature", 401
    print(request.headers["webhook-id"], request.json["data"])
    return "", 204
